//! Why a command fails, and the exit codes.

use latchkey_admin_api::TokenError;
use latchkey_api::problem::{Code, NO_SUCH_PAGE, UNUSABLE_TOKEN};
use latchkey_envoy_files::InputError;
use serde_json::Value;

use crate::config::ConfigError;
use crate::text;

/// Exit code if nothing was done.
pub(crate) const EXIT_NOT_DONE: u8 = 1;

/// Exit code if the command line, a setting or the request is invalid.
pub(crate) const EXIT_USAGE: u8 = 2;

/// Exit code if the server or its store cannot be reached.
pub(crate) const EXIT_UNREACHABLE: u8 = 3;

/// Exit code if it is unknown whether the server changed something.
pub(crate) const EXIT_UNKNOWN: u8 = 4;

/// Exit code if the audit log has parts that its signed chain does not cover, and no other flaw.
pub(crate) const EXIT_NOT_COVERED: u8 = 5;

/// Why a command fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The command did not do what you asked, but nothing is broken.
    #[error("{0}")]
    NotDone(String),
    /// A change was sent, and its result is unknown.
    #[error("{0}")]
    Unknown(String),
    /// The audit log's chain can neither confirm nor contradict some entries.
    #[error("{0}")]
    NotCovered(String),
    /// The command line or a setting is wrong.
    #[error("{0}")]
    Usage(String),
    /// The server rejected the request, or failed.
    #[error("{message}")]
    ErrorResponse {
        /// The HTTP status.
        status: u16,
        /// The problem's code, if this version knows it.
        code: Option<Code>,
        /// For people.
        message: String,
    },
    /// No response, or one that is not from the admin API.
    #[error("{0}")]
    Unreachable(String),
}

impl Failure {
    /// The process's exit code.
    #[must_use]
    pub(crate) const fn exit_code(&self) -> u8 {
        match self {
            Self::NotDone(_) => EXIT_NOT_DONE,
            Self::NotCovered(_) => EXIT_NOT_COVERED,
            Self::Usage(_) => EXIT_USAGE,
            Self::ErrorResponse { status, .. } => of_status(*status),
            Self::Unreachable(_) => EXIT_UNREACHABLE,
            Self::Unknown(_) => EXIT_UNKNOWN,
        }
    }

    /// The problem in a response with `status` and `json`. `None` if it is not from the admin API.
    pub(crate) fn problem(status: u16, json: &str) -> Option<Self> {
        let problem: Value = serde_json::from_str(json).ok()?;
        let field = |name: &str| problem.get(name).and_then(Value::as_str);
        let slug = field("code")?;
        let detail = field("detail")?;
        let code = serde_json::from_value(Value::from(slug)).ok();
        let title = field("title").unwrap_or("Request failed");
        let request = field("request").unwrap_or_default();
        let subcode = field("subcode");

        let remedy = code.and_then(|code| remedy(code, subcode));
        let remedy = remedy.map(|advice| format!(" {advice}")).unwrap_or_default();
        let message = text::shown(&format!("{title} ({status} {slug}). {detail}"));
        let message = format!("{message}{remedy} (Request {}.)", text::shown(request));
        Some(Self::ErrorResponse { status, code, message })
    }
}

impl From<InputError> for Failure {
    fn from(error: InputError) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<TokenError> for Failure {
    fn from(error: TokenError) -> Self {
        match error {
            TokenError::Name | TokenError::NameOfService | TokenError::TooMany => {
                Self::Usage(format!("{error}."))
            }
            TokenError::Store(error) => Self::Unreachable(format!("{error}.")),
        }
    }
}

/// The exit code for this status. It says whether the user can fix the request.
pub(crate) const fn of_status(status: u16) -> u8 {
    if status >= 500 { EXIT_UNREACHABLE } else { EXIT_USAGE }
}

/// Advice for the command line, which the server cannot give.
fn remedy(code: Code, subcode: Option<&str>) -> Option<&'static str> {
    match code {
        Code::Unauthenticated | Code::Forbidden if subcode == Some(UNUSABLE_TOKEN) => None,
        Code::Unauthenticated => Some(
            "The token is invalid or has been revoked. Create one on the server with \
             `latchkey token create`, and set LATCHKEY_ADMIN_TOKEN or --token-file. The gateways' \
             token, from `latchkey serve --token-file` or LATCHKEY_TOKEN, does not work here.",
        ),
        Code::Forbidden => Some(
            "`latchkey me` shows your role and namespaces. To change keys, you need a token from \
             `latchkey token create --role operator` for their namespace.",
        ),
        Code::NotFound if subcode == Some(NO_SUCH_PAGE) => Some(
            "If the server has a base path (admin_base_path), add it to --server: \
             http://host:7072/base.",
        ),
        // Also for a new endpoint such as `POST /keys/find-many`, which an older server takes for
        // `GET /keys/{identity}`.
        Code::MethodNotAllowed => Some(
            "The server is probably older than this command line, and lacks this request. Upgrade \
             the server.",
        ),
        Code::WrongHost => Some("Or use one of those names in --server."),
        Code::StoreUnavailable => Some("`latchkey gateways` and `latchkey me` still work."),
        Code::BadRequest
        | Code::NotFound
        | Code::ReadOnly
        | Code::CrossOrigin
        | Code::NoSecret
        | Code::TooLarge
        | Code::UnsupportedMediaType
        | Code::Unprocessable
        | Code::TooManyRequests
        | Code::RequestTimeout
        | Code::Overloaded
        | Code::Internal => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_says_what_why_and_what_to_do() {
        let json =
            r#"{"code": "unauthenticated", "title": "No", "detail": "Why.", "request": "r"}"#;
        let failure = Failure::problem(401, json).unwrap();
        let text = failure.to_string();
        assert!(text.starts_with("No (401 unauthenticated). Why. "), "{text}");
        assert!(text.contains("`latchkey token create`") && text.ends_with("(Request r.)"));
        assert_eq!(failure.exit_code(), EXIT_USAGE);
    }

    #[test]
    fn the_subcode_selects_the_advice() {
        for (code, subcode, detail, has_advice) in [
            ("unauthenticated", Some(UNUSABLE_TOKEN), "Any text.", false),
            ("forbidden", None, "Any text.", true),
            ("method-not-allowed", None, "Any text.", true),
            ("not-found", Some(NO_SUCH_PAGE), "Any text.", true),
            ("not-found", None, "No such key.", false),
        ] {
            let json = serde_json::json!({ "code": code, "subcode": subcode, "detail": detail });
            let text = Failure::problem(400, &json.to_string()).unwrap().to_string();
            assert_eq!(!text.contains(&format!("{detail} (Request")), has_advice, "{text}");
        }
    }

    #[test]
    fn a_code_of_a_later_version_is_shown_too() {
        let failure = Failure::problem(503, r#"{"code": "later", "detail": "Why."}"#).unwrap();
        assert!(failure.to_string().contains("503 later"), "{failure}");
        assert_eq!(failure.exit_code(), EXIT_UNREACHABLE);
        assert!(Failure::problem(404, "<html>").is_none());
        assert!(Failure::problem(404, "{}").is_none());
    }
}
