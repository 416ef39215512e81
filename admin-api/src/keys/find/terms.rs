//! What an operator searches for, and how well a key fits it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use latchkey_api::keys::{IDENTITY_DIGITS_MIN, KeySummary};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::{TEXT_MAX, read_key};
use crate::keys::tries;
use crate::keys::view::View;

/// The keys among which all texts of a request are searched.
pub(super) struct Filter {
    /// The namespaces that the operator may see.
    pub(super) scope: Scope,
    pub(super) client: Option<String>,
    pub(super) namespace: Option<String>,
}

/// One text that an operator searches for.
pub(super) struct SearchTerms<'a> {
    pub(super) filter: &'a Filter,
    pub(super) text: &'a str,
    /// `text` in lower case.
    pub(super) lower: String,
    /// The `Idempotency-Key` values that the text can mean: itself, and the same without the quotes
    /// of a header. In the id of a webhook's event, quotes are part of the key.
    pub(super) keys: BTreeSet<String>,
}

/// How well a key fits, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// The text is one of the key's names, or enough of its identity.
    Whole,
    /// The text names the key's client. The latest change comes first.
    Client(Reverse<u64>),
    /// The text is a part of the label or the key.
    Part,
}

impl Filter {
    pub(super) fn allows(&self, found: &KeySummary) -> bool {
        self.scope.has(&found.namespace)
            && self.client.as_ref().is_none_or(|client| found.client == *client)
            && self.namespace.as_ref().is_none_or(|namespace| found.namespace == *namespace)
    }
}

impl<'a> SearchTerms<'a> {
    /// Fails if `text` can be no name. `field` says where the request has the text.
    pub(super) fn new(field: &str, text: &'a str, filter: &'a Filter) -> ApiResult<Self> {
        let text = text.trim();
        if !(1..=TEXT_MAX).contains(&text.chars().count()) || text.contains(char::is_control) {
            let why = format!("{field}: use 1 to {TEXT_MAX} characters on one line.");
            return Err(ApiError::unprocessable(why));
        }

        let mut keys = BTreeSet::from([text.to_owned()]);
        if let Some(key) = read_key(text) {
            keys.insert(key.as_str().to_owned());
        }
        Ok(Self { filter, text, lower: text.to_lowercase(), keys })
    }

    /// The key, or the try of an order that the text names. A try is one key that was sent for the
    /// order.
    ///
    /// Key A was declined, and key B is stuck. Whoever searches for A gets A's fence (the version
    /// that a change must name), so that a script cannot release B by A's name.
    pub(super) fn summary(&self, admin: &Admin, identity: Identity, record: &Record) -> KeySummary {
        let named = record.tries().rfind(|tried| self.names_try(identity, tried)).unwrap_or(record);
        let mut summary = View::now(admin).summary(&identity, named);
        // A completed record does not have its key any more.
        if let Some(key) = self.clients_key(identity, named) {
            summary.key.clone_from(key);
        }
        // The text names an earlier try. Only the order's current try can need a decision.
        if !std::ptr::eq(named, record) {
            summary.is_earlier_try = true;
            summary.stuck = false;
            summary.asking = false;
        }
        summary
    }

    /// Whether the text is this try's upstream key, its request id, or its client's key.
    fn names_try(&self, identity: Identity, tried: &Record) -> bool {
        tried.candidate.upstream_key.eq_ignore_ascii_case(self.text)
            || tried.subject.request_id.eq_ignore_ascii_case(self.text)
            || self.clients_key(identity, tried).is_some()
    }

    /// The one of our `keys` that the client has sent for this try.
    fn clients_key(&self, identity: Identity, tried: &Record) -> Option<&String> {
        self.keys.iter().find(|key| tries::has_clients_key(identity, tried, key))
    }

    /// Whether the text is a whole name of `found`.
    pub(super) fn names(&self, found: &KeySummary) -> bool {
        self.rank(found) == Some(Rank::Whole)
    }

    /// How well `found` fits the search. `None` if it does not match.
    ///
    /// A new kind of whole name also goes into [`open_names`](super::open_names).
    pub(super) fn rank(&self, found: &KeySummary) -> Option<Rank> {
        let Self { text, lower, keys, .. } = self;
        if !self.filter.allows(found) {
            return None;
        }

        let label = found.label.to_lowercase();
        let is_id =
            [&found.upstream_key, &found.request_id].iter().any(|id| id.eq_ignore_ascii_case(text));
        let is_identity = text.len() >= IDENTITY_DIGITS_MIN && found.identity.starts_with(lower);
        // An observed order is also found with a name before its label, as in `payments:1001`.
        let is_named_order =
            found.observed && text.split_once(':').is_some_and(|(_, order)| order == found.label);
        if is_id || is_identity || is_named_order || label == *lower || keys.contains(&found.key) {
            return Some(Rank::Whole);
        }

        if found.client == *text {
            return Some(Rank::Client(Reverse(found.changed_at_us.0)));
        }

        let is_part = label.contains(lower) || found.key.to_ascii_lowercase().contains(lower);
        is_part.then_some(Rank::Part)
    }
}
