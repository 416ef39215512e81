//! A response to a client: fresh from the upstream, a replay, or an error of the gateway.
//!
//! A *replay* is the stored response of an earlier request with the same idempotency key. A
//! *problem* is an error of the gateway, by default as problem details in JSON. Many clients can
//! share one [`HttpResponse`], so whatever depends on the client, as in `for_recipient` and
//! `headers_for`, is added for each client, just before the response is sent.

mod errors;
mod facts;
mod fitting;
mod storing;

pub use errors::{
    login_unavailable, overloaded, state_unavailable, too_many_held, unknown, unknown_in_session,
    unknown_until_asked, unknown_while_listening, unreachable,
};
pub(crate) use facts::ResponseFacts;
pub use fitting::Reader;
pub use storing::{is_stream, outcome, retry_after};

use latchkey_core::config::{ResponseRule, Rule};
use latchkey_core::http::hint::{Hint, libraries_retry};
use latchkey_core::http::problem::{
    ErrorFormat, Kind, Problem, SHOULD_RETRY, STANDING_HEADER, key_headers, should_retry,
};
use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::record::Response;
use latchkey_core::record::key_standing::{KeyStanding, Standing};
use latchkey_core::request::cors;
use latchkey_core::request::headers::{EXPOSE, answered, ours, stored};
use latchkey_core::request::recipient::take_note;

/// A response to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// The HTTP status, from 200 to 599.
    pub status: u16,
    /// The headers in order, with repeated names as separate entries. `Retry-After` is added later.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The whole response body.
    pub body: Vec<u8>,
    /// The range from which [`HttpResponse::add_retry_after`] picks each client's `Retry-After`.
    pub retry_after: Option<RetryAfter>,
    /// The names of the request headers that [`HttpResponse::add_echo_headers`] copies into the response.
    pub echo: Vec<String>,
    /// The outcome's name in the access log. With the prefix `latchkey_`, also Envoy's response
    /// code details.
    pub outcome: &'static str,
    /// Whether the response is the gateway's own error.
    pub is_problem: bool,
    /// The details of the gateway's error, for [`HttpResponse::for_reader`].
    pub problem: Option<Box<Problem>>,
    /// Identifies the request for which the service made this response, for
    /// [`HttpResponse::for_recipient`].
    pub made_for: Option<Vec<u8>>,
    /// See [`Response::has_route_headers`].
    pub has_route_headers: bool,
    /// Whether the key is known to have succeeded. A rule can declare that for a status such
    /// as 409.
    pub has_key_succeeded: bool,
}

const RETRY_AFTER: &str = "retry-after";

/// The access log's outcome for a request that ran, and got the upstream's own response.
pub const EXECUTED: &str = "executed";

/// The outcome of a replay, for the access log.
pub const REPLAYED: &str = "replayed";

/// The outcome of a request that has passed unguarded although it has a key, for the access log.
pub const BYPASSED: &str = "bypassed";

impl HttpResponse {
    /// What the client gets, for the statistics: an error's code, [`EXECUTED`] or [`REPLAYED`].
    #[must_use]
    pub fn result(&self) -> &'static str {
        if !self.is_problem {
            // A failure that a waiting duplicate shares with the first request also counts as a
            // replay.
            return if self.outcome == EXECUTED { EXECUTED } else { REPLAYED };
        }

        let kind = match &self.problem {
            Some(problem) => Some(problem.kind),
            // An error for a webhook event has no `problem`, so find its kind by the outcome's
            // name.
            None => Kind::ALL.into_iter().find(|kind| kind.outcome() == self.outcome),
        };
        kind.map_or(self.outcome, Kind::slug)
    }

    /// The response for one of the gateway's own errors, in the rule's error format.
    #[must_use]
    pub fn problem(problem: &Problem, rule: &ResponseRule) -> Self {
        // Each error of a webhook event has status 503, so that its sender delivers it again.
        let is_event = rule.errors == ErrorFormat::Events;
        let status = if is_event { 503 } else { problem.status };
        let mut problem = Problem { status, ..problem.clone() };
        // Under `one_at_a_time`, a request has no key. Once an earlier request has ended, a retry
        // gets no replay, and would run again. So the error tells the client to check first.
        if rule.is_session && problem.retryable {
            problem = errors::check_first(&problem);
        }

        Self {
            status: problem.status,
            headers: problem.headers(rule.errors),
            body: problem.body(rule.errors),
            retry_after: problem.retry_after,
            echo: rule.echo.clone(),
            outcome: problem.kind.outcome(),
            is_problem: true,
            // A webhook sender must see status 503 to redeliver, so never convert its error to
            // gRPC-Web, Connect or HTML.
            problem: if is_event { None } else { Some(Box::new(problem)) },
            made_for: None,
            has_route_headers: false,
            has_key_succeeded: false,
        }
    }

    /// Builds the client's response from the upstream's response to its own request, as opposed to
    /// a replay.
    #[must_use]
    pub fn fresh(
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: Vec<u8>,
        rule: &ResponseRule,
    ) -> Self {
        let headers = headers.iter().filter(|(name, _)| answered(name)).cloned().collect();
        Self {
            status,
            headers,
            body,
            retry_after: None,
            echo: rule.echo.clone(),
            outcome: EXECUTED,
            is_problem: false,
            problem: None,
            made_for: None,
            has_route_headers: false,
            has_key_succeeded: false,
        }
    }

    /// The replay of a stored response.
    #[must_use]
    pub fn replay(mut response: Response, rule: &ResponseRule) -> Self {
        // A stored response may carry a note of the request that it answered, which no client sees.
        let made_for = take_note(&mut response);
        let Response { status, mut headers, body, has_route_headers, .. } = response;
        headers.push((ours::REPLAYED.to_owned(), b"true".to_vec()));

        let replay = Self {
            status,
            headers,
            body,
            retry_after: None,
            echo: rule.echo.clone(),
            outcome: REPLAYED,
            is_problem: false,
            problem: None,
            made_for,
            has_route_headers,
            has_key_succeeded: false,
        };
        // Some client libraries retry this status, but each retry would only get this replay again.
        if libraries_retry(status) { replay.without_retry() } else { replay }
    }

    /// The replay for a double click under `one_at_a_time`, which locks a login session. The client
    /// has sent no idempotency key, so it gets none of Latchkey's headers.
    fn of_double_click(response: Response, rule: &ResponseRule) -> Self {
        Self {
            outcome: REPLAYED,
            has_key_succeeded: response.status < 400,
            ..Self::fresh(response.status, &response.headers, response.body, rule)
        }
    }

    /// Adds `Idempotent-Replayed: false` if this is the upstream's own response, and not a replay
    /// or a gateway error.
    pub fn mark_first(&mut self) {
        if self.outcome == EXECUTED {
            self.headers.retain(|(name, _)| name != ours::REPLAYED);
            self.headers.push((ours::REPLAYED.to_owned(), b"false".to_vec()));
        }
    }

    /// Tells client libraries not to retry, whatever the upstream has advised.
    fn without_retry(mut self) -> Self {
        self.headers.retain(|(name, _)| !SHOULD_RETRY.contains(&name.as_str()));
        self.headers.extend(should_retry(false));
        self
    }

    /// Replaces the upstream's headers on whether to retry with the gateway's own from `hint`, if
    /// that is set.
    #[must_use]
    pub fn with_hint(mut self, hint: Option<Hint>) -> Self {
        if let Some(hint) = hint {
            self.headers.retain(|(name, _)| {
                !SHOULD_RETRY.contains(&name.as_str()) && name != STANDING_HEADER
            });
            self.headers.extend(hint.headers());
        }
        self
    }

    /// Adds the `key`'s state to this response. A gateway error gets the state, such as running or
    /// succeeded, and the HTTP status of the key's result or last attempt. A replay gets headers on
    /// whether to retry, if needed.
    #[must_use]
    pub fn with_key_standing(mut self, key: Option<KeyStanding>, rule: &ResponseRule) -> Self {
        let Some(key) = key else { return self };
        self.has_key_succeeded = key.standing == Standing::Succeeded;

        if !self.is_problem {
            let hint = Hint::for_result(key, self.status);
            return self.with_hint(hint);
        }

        self.headers.extend(key_headers(key));
        if let Some(problem) = &mut self.problem {
            problem.key = Some(key);
            self.body = problem.body(rule.errors);
        }
        self
    }

    /// Adds `Retry-After`, with the random number `random` as jitter. Call it once per client.
    pub fn add_retry_after(&mut self, random: u64) {
        if let Some(range) = self.retry_after {
            self.headers.retain(|(name, _)| name != RETRY_AFTER);
            let seconds = range.draw(random).to_string();
            self.headers.push((RETRY_AFTER.to_owned(), seconds.into_bytes()));
        }
    }

    /// Copies the rule's `echo` headers from the request into the response. Calls `request` only if
    /// the rule has such headers.
    pub fn add_echo_headers(&mut self, request: impl FnOnce() -> Vec<(Vec<u8>, Vec<u8>)>) {
        if self.echo.is_empty() {
            return;
        }

        let request = request();
        for name in &self.echo {
            if let Some((_, value)) = request.iter().find(|(header, _)| header == name.as_bytes()) {
                self.headers.retain(|(header, _)| header != name);
                self.headers.push((name.clone(), value.clone()));
            }
        }
    }

    /// The headers, with CORS headers for the origin of `request`. `None` if all origins get the
    /// same headers.
    pub fn headers_for(
        &self,
        request: impl FnOnce() -> Vec<(Vec<u8>, Vec<u8>)>,
    ) -> Option<Vec<(String, Vec<u8>)>> {
        // The gateway's error must be readable for the requesting origin. A replay has the CORS
        // headers of the first request's origin, which may be another one.
        let adapt_cors = if self.is_problem {
            cors::allow_error
        } else if self.outcome != EXECUTED && self.headers.iter().any(cors::is_permission) {
            cors::fit_replay
        } else {
            return None;
        };

        let mut headers = self.headers.clone();
        adapt_cors(&mut headers, &request());
        Some(headers)
    }

    /// Marks a response that could not be stored in time.
    #[must_use]
    pub fn unstored(mut self) -> Self {
        self.headers.push((ours::STATUS.to_owned(), b"unstored".to_vec()));
        self
    }

    /// Prepares a failure for the duplicates that waited for it: removes the first client's cookies
    /// and authentication challenges, as in a replay.
    #[must_use]
    pub fn shared(mut self, rule: &Rule) -> Self {
        self.headers.retain(|(name, _)| stored(name, rule.store.set_cookie));
        self.outcome = Kind::RetryLater.outcome();
        self
    }

    /// Exposes Latchkey's headers to cross-origin scripts (CORS).
    #[must_use]
    pub fn exposed(mut self) -> Self {
        let (name, value) = EXPOSE;
        self.headers.push((name.to_owned(), value.as_bytes().to_vec()));
        self
    }
}

/// The value of the first header with the name `wanted`.
pub(crate) fn first_header<'a>(headers: &'a [(String, Vec<u8>)], wanted: &str) -> Option<&'a [u8]> {
    let (_, value) = headers.iter().find(|(name, _)| name == wanted)?;
    Some(value)
}

#[cfg(test)]
mod tests;
