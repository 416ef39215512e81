//! Error messages for failed requests.

use latchkey_api::problem::{Code, Problem};

/// Why a request to the admin API has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The server has not answered.
    Unreachable,
    /// The server says why.
    Problem(Box<Problem>),
    /// The response, which has this HTTP status, is not in the API's format. A proxy may have sent
    /// it.
    Foreign(u16),
}

// === impl Failure ===

impl Failure {
    /// Reads an error response.
    #[must_use]
    pub fn read(status: u16, body: &str) -> Self {
        match serde_json::from_str(body) {
            Ok(problem) => Self::Problem(Box::new(problem)),
            Err(_) => Self::Foreign(status),
        }
    }

    /// The code, if the server sent one.
    #[must_use]
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Problem(problem) => problem.code.known(),
            Self::Unreachable | Self::Foreign(_) => None,
        }
    }

    /// Whether one has to sign in first.
    #[must_use]
    pub fn is_signed_out(&self) -> bool {
        self.code() == Some(Code::Unauthenticated)
    }

    /// Whether it was not found.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        self.code() == Some(Code::NotFound)
    }

    /// Whether it may be temporary, so that a retry makes sense.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Unreachable => true,
            Self::Foreign(status) => *status >= 500,
            Self::Problem(problem) => problem.status >= 500 || problem.status == 429,
        }
    }

    /// Whether a change may have been made although the request for it failed.
    #[must_use]
    pub fn leaves_change_unknown(&self) -> bool {
        match self {
            Self::Unreachable => true,
            Self::Foreign(status) => !(400..500).contains(status),
            Self::Problem(problem) => problem.code == Code::Internal,
        }
    }

    /// In few words.
    #[must_use]
    pub fn title(&self) -> String {
        match self {
            Self::Unreachable => "Can't reach the Latchkey server".to_owned(),
            // The API's title is about a request's body, and you have filled in a form.
            Self::Problem(problem) if problem.status == Code::Unprocessable.status() => {
                "Not accepted".to_owned()
            }
            Self::Problem(problem) => problem.title.clone(),
            Self::Foreign(status) => format!("Unexpected response with status {status}"),
        }
    }

    /// What happened, and what to do.
    #[must_use]
    pub fn detail(&self) -> String {
        match self {
            Self::Unreachable => {
                "If it is down, gateways may be rejecting requests too: check /readyz at the \
                 address that gateways call."
                    .to_owned()
            }
            Self::Problem(problem) => problem.detail.clone(),
            Self::Foreign(_) => {
                "It did not come from the Latchkey API. A proxy may have answered, or the server \
                 may have another version. Reload the page."
                    .to_owned()
            }
        }
    }

    /// The request's id, to find it in the server's log.
    #[must_use]
    pub fn request(&self) -> Option<&str> {
        match self {
            Self::Problem(problem) => {
                Some(problem.request.as_str()).filter(|request| !request.is_empty())
            }
            Self::Unreachable | Self::Foreign(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(code: Code) -> Failure {
        let problem = Problem {
            r#type: String::new(),
            title: code.title().to_owned(),
            status: code.status(),
            detail: "Why.".to_owned(),
            code: code.into(),
            subcode: None,
            request: "ab12".to_owned(),
        };
        Failure::read(code.status(), &serde_json::to_string(&problem).unwrap())
    }

    #[test]
    fn the_servers_own_words_are_shown() {
        let failure = problem(Code::ReadOnly);
        assert_eq!(failure.title(), "This server is read-only");
        assert_eq!(failure.detail(), "Why.");
        assert_eq!(failure.request(), Some("ab12"));
        assert!(!failure.may_pass());
    }

    #[test]
    fn temporary_failures_differ_from_permanent_ones() {
        assert!(problem(Code::StoreUnavailable).may_pass());
        assert!(problem(Code::TooManyRequests).may_pass());
        assert!(Failure::Unreachable.may_pass());
        assert!(!problem(Code::Forbidden).may_pass());
        assert!(problem(Code::Unauthenticated).is_signed_out());
    }

    #[test]
    fn a_change_without_a_definite_answer_may_have_been_made() {
        let lost = [Failure::Unreachable, Failure::Foreign(504), problem(Code::Internal)];
        assert!(lost.iter().all(Failure::leaves_change_unknown));
        let refused =
            [problem(Code::Forbidden), problem(Code::Unprocessable), Failure::Foreign(403)];
        assert!(!refused.iter().any(Failure::leaves_change_unknown));
    }

    #[test]
    fn an_error_page_of_a_proxy_is_not_read_as_a_problem() {
        assert_eq!(Failure::read(502, "<html>"), Failure::Foreign(502));
        assert!(Failure::Foreign(502).may_pass());
        assert!(!Failure::Foreign(200).may_pass());
    }
}
