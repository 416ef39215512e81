//! Adapts a stored response to the request that gets its replay. Two kinds of requests need that,
//! because they can have the first request's key and still differ from it:
//!
//! * A webhook without authentication. Anybody can send an event's id, so only the very same
//!   request gets the stored body (`event`).
//! * A JSON-RPC retry with a new `id`, which its response must have too (`json_rpc`).
//!
//! So a stored response has a *note*, `made_for`, that identifies the request that it has answered.
//! An old record's response may have none, and neither has a response from an operator or from
//! the service's answer to a question.

mod event;
mod json_rpc;

use crate::config::Rule;
use crate::fingerprint::{BodyMode, Parts, Recipe, Secret};
use crate::record::{Response, Terms};

/// The stored header in which an old record has its note. It must never reach a client.
pub const MADE_FOR_HEADER: &str = "x-latchkey-made-for";

/// A request whose replay may have to be rewritten or redacted.
#[derive(Clone, Debug)]
pub enum Recipient {
    /// A request, such as a webhook, from a sender who is not authenticated.
    Stranger(event::Delivery),
    /// JSON-RPC under a rule that ignores `id`.
    JsonRpc(json_rpc::Calls),
}

/// Whether a stored response is replayed to a request unchanged, changed, or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fit {
    /// Replay the stored response unchanged.
    Whole,
    /// Send this rewritten or redacted response instead of the stored one.
    Changed(Response),
    /// No replay, because the response may belong to another JSON-RPC call.
    Refused,
}

impl Recipient {
    /// Detects an unauthenticated webhook or a JSON-RPC call, whose replay may need changes. `None`
    /// for an ordinary request, which gets its replay unchanged.
    #[must_use]
    pub fn of(rule: &Rule, terms: &Terms, request: &Parts<'_>, secrets: &[Secret]) -> Option<Self> {
        let previous_recipes = rule.previous.iter().flat_map(|previous| &previous.fingerprints);
        let mut recipes = rule.fingerprints.iter().chain(previous_recipes);

        if let Some(unauthenticated) = terms.strangers {
            // If callers surely have no authentication, and the rule ignores bodies, whoever knows
            // a key would get its response. So such requests are treated like webhooks.
            let ignores_body = recipes.clone().any(|recipe| recipe.body == BodyMode::Ignore);
            let is_webhook = unauthenticated.are_events;
            if is_webhook || (unauthenticated.is_certain && ignores_body) {
                return Some(Self::Stranger(event::Delivery::of(request, ignores_body, secrets)));
            }
        }

        if !recipes.any(ignores_id) {
            return None;
        }
        json_rpc::Calls::of(request.body).map(Self::JsonRpc)
    }

    /// What to store with the response to identify this request: an event's digests, or the
    /// JSON-RPC ids.
    #[must_use]
    pub fn note(&self) -> &[u8] {
        match self {
            Self::Stranger(delivery) => delivery.note(),
            Self::JsonRpc(calls) => calls.note(),
        }
    }

    /// Stores this request's webhook digests or JSON-RPC ids in `response`, to record which request
    /// it answers.
    pub fn leave_note(&self, response: &mut Response) {
        response.made_for = Some(self.note().to_vec());
    }

    /// Adapts a stored response for its replay to this request. `made_for` identifies the original
    /// request.
    #[must_use]
    pub fn fit(
        &self,
        made_for: Option<&[u8]>,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: &[u8],
    ) -> Fit {
        match self {
            Self::Stranger(delivery) => delivery.fit(made_for, status, headers, body),
            Self::JsonRpc(calls) if made_for == Some(calls.note()) => Fit::Whole,
            Self::JsonRpc(calls) => calls.fit(made_for, status, headers, body),
        }
    }

    /// The keyed digest of a webhook's whole body, for its claim. With it, the server can keep the
    /// service's refusal of a forged body from being replayed to the real event.
    #[must_use]
    pub fn signed_body(&self, secret: &Secret) -> Option<[u8; 32]> {
        let Self::Stranger(delivery) = self else { return None };
        Some(secret.keyed(b"event body", delivery.body_digest()))
    }

    /// Whether this webhook's body is known to differ from that of the original request, whose
    /// digests are in `made_for`. Operators should hear of that: it may be another event with the
    /// same id, which gets a replay and so is lost to the service.
    #[must_use]
    pub fn has_other_body(&self, made_for: Option<&[u8]>) -> bool {
        let Self::Stranger(delivery) = self else { return false };
        made_for.is_some_and(|note| delivery.has_other_body(note))
    }
}

/// Whether requests whose JSON bodies differ in `id` have the same fingerprint.
fn ignores_id(recipe: &Recipe) -> bool {
    recipe.body == BodyMode::Ignore || recipe.body_exclude.iter().any(|path| path == "id")
}

/// Removes and returns the value that says which request a stored `response` has answered.
pub fn take_note(response: &mut Response) -> Option<Vec<u8>> {
    let header = response.headers.extract_if(.., |(name, _)| name == MADE_FOR_HEADER).next();
    response.made_for.take().or(header.map(|(_, note)| note))
}

#[cfg(test)]
mod tests;
