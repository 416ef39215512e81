//! Adapts a response to each client that gets it, because many clients can share one response.
//!
//! A stored response is *replayed* to every retry of its key. A [`Reader`] is a client that needs
//! the gateway's errors in another format. A [`Recipient`] is a request that must not get just any
//! response of its key: a webhook event from an unauthenticated sender, who may only have guessed
//! the event's id, or a JSON-RPC request, whose response must repeat its ids.

use std::time::Duration;

use latchkey_core::config::Rule;
use latchkey_core::http::page;
use latchkey_core::http::problem::{
    KEY_STATUS_HEADER, Kind, Problem, SHOULD_RETRY, STANDING_HEADER,
};
use latchkey_core::http::rpc::{ErrorResponse, Protocol};
use latchkey_core::record::Response;
use latchkey_core::request::age::AGE;
use latchkey_core::request::headers::{EXPOSE, ours};
use latchkey_core::request::recipient::{Fit, Recipient};
use latchkey_core::retention::strangers::is_event_refusal;

use super::errors::retry_later;
use super::{EXECUTED, HttpResponse, REPLAYED, RETRY_AFTER, first_header};

/// A kind of client that cannot read errors as `application/problem+json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A library for gRPC-Web or Connect.
    Rpc(Protocol),
    /// A person, whose browser has sent a form.
    Person,
}

impl Reader {
    /// Detects a gRPC-Web, Connect or browser client. `header` returns a request header by its name
    /// in lower case.
    #[must_use]
    pub fn of_request<'a>(header: impl Fn(&'static str) -> Option<&'a [u8]>) -> Option<Self> {
        if let Some(protocol) = Protocol::of_request(&header) {
            return Some(Self::Rpc(protocol));
        }
        page::is_navigation(header).then_some(Self::Person)
    }
}

impl HttpResponse {
    /// Converts the gateway's own error to the format that `reader` needs. `None` for any other
    /// response.
    #[must_use]
    pub fn for_reader(&self, reader: Reader) -> Option<Self> {
        let problem = self.problem.as_ref()?;
        let ErrorResponse { status, mut headers, body } = match reader {
            Reader::Rpc(protocol) => protocol.error(problem, self.retry_after_s()),
            Reader::Person => ErrorResponse {
                status: self.status,
                headers: page::HEADERS.map(|(name, value)| (name.to_owned(), value.into())).into(),
                body: page::page(problem).into_bytes(),
            },
        };

        headers.extend(self.headers.iter().filter(|(name, _)| name != "content-type").cloned());
        Some(Self { status, headers, body, ..self.clone() })
    }

    /// The seconds in the `Retry-After` header, once [`Self::draw`] has added it.
    fn retry_after_s(&self) -> Option<u32> {
        let value = first_header(&self.headers, RETRY_AFTER)?;
        std::str::from_utf8(value).ok()?.parse().ok()
    }

    /// Adapts a response that the service gave to another request: redacts it for an
    /// unauthenticated webhook sender, or rewrites its JSON-RPC ids. `None` if no change is needed.
    #[must_use]
    pub fn for_recipient(&self, recipient: &Recipient, rule: &Rule) -> Option<Self> {
        if self.outcome == EXECUTED {
            return None;
        }

        if self.is_problem {
            return self.error_for_recipient(recipient);
        }

        // `made_for` identifies the request that the service has answered: its body, or its ids.
        let made_for = self.made_for.as_deref();
        let is_refusal =
            rule.is_for_events() && is_event_refusal(self.status, self.has_key_succeeded);
        if is_refusal && recipient.has_other_body(made_for) && self.outcome == REPLAYED {
            // Tell the sender to retry: the stored rejection may be that of a forged webhook event
            // with another body. Only an old record has such a rejection for all bodies.
            return Some(Self::problem(&retry_later(Duration::ZERO, rule), &rule.responses));
        }

        let response = match recipient.fit(made_for, self.status, &self.headers, &self.body) {
            Fit::Whole => return None,
            Fit::Changed(response) => response,
            // `Refused` means that the response may belong to other JSON-RPC calls. A replay
            // becomes an error, and a failure that duplicates share keeps only its status.
            Fit::Refused if self.outcome == REPLAYED => {
                return Some(self.error_for_other_ids(rule));
            }
            Fit::Refused => Response::new(self.status, Vec::new(), Vec::new()),
        };
        Some(self.with_content(response))
    }

    /// The gateway's error as `recipient` may see it. `None` if no change is needed.
    fn error_for_recipient(&self, recipient: &Recipient) -> Option<Self> {
        let is_unauthenticated = matches!(recipient, Recipient::Stranger(_));
        if !is_unauthenticated {
            return None;
        }

        // The error for a response that was not stored includes its `Location`, which an
        // unauthenticated sender must not see.
        let headers = self.headers.iter().filter(|(name, _)| name != "location").cloned();
        Some(Self { headers: headers.collect(), ..self.clone() })
    }

    /// This response with the status, headers and body of the adapted `response`.
    fn with_content(&self, response: Response) -> Self {
        let Response { status, mut headers, body, .. } = response;
        // Fitting may have dropped the gateway's own headers, so restore them exactly once.
        headers.retain(|header| !is_added_by_gateway(header));
        headers.extend(self.headers.iter().filter(|header| is_added_by_gateway(header)).cloned());

        Self {
            status,
            headers,
            body,
            retry_after: None,
            echo: self.echo.clone(),
            outcome: self.outcome,
            is_problem: false,
            problem: None,
            made_for: None,
            has_route_headers: false,
            has_key_succeeded: self.has_key_succeeded,
        }
    }

    fn error_for_other_ids(&self, rule: &Rule) -> Self {
        let detail = format!(
            "The request was processed with status {}, but its response cannot be given the `id` \
             of this retry. Send the first request unchanged, or look up the operation. Do not \
             use a new key.",
            self.status
        );
        let problem = Problem::new(Kind::ReplayUnavailable, 409, detail);
        Self { outcome: REPLAYED, ..Self::problem(&problem, &rule.responses).exposed() }
    }
}

/// Whether the gateway has added this header to the service's response.
fn is_added_by_gateway((name, value): &(String, Vec<u8>)) -> bool {
    let (expose_name, expose_value) = EXPOSE;
    [ours::REPLAYED, ours::STATUS, STANDING_HEADER, KEY_STATUS_HEADER, AGE].contains(&name.as_str())
        || SHOULD_RETRY.contains(&name.as_str())
        || (name == expose_name && value == expose_value.as_bytes())
}
