//! Chooses the search terms under which a completed key is indexed.
//!
//! Operators search by the client's key, the label (such as an order number), the request id, or
//! the key that the upstream got (`upstream_key`). An `Item` maps one term to the key's identity.

use latchkey_core::record::{Record, Subject};

use super::entries::Item;
use super::stored_errors;
use super::successes::IndexedSuccess;
use crate::Name;

/// The search terms of one completed key.
pub(crate) struct SearchTerms(pub(super) Vec<Item>);

impl SearchTerms {
    /// The search terms of a completed `record`. It no longer has the client's `key`, so the caller
    /// supplies that.
    pub(crate) fn of(identity: Name, record: &Record, key: &str) -> Self {
        let Subject { label, request_id, .. } = &record.subject;
        let mut terms = vec![key, label, request_id, &record.candidate.upstream_key];

        // An order's record has a *try* for each key that has tried to pay it, the current one
        // last.
        //
        // Also index the previous key: if that key ended without a result, it is not indexed yet. A
        // paid order outlives its older keys' search terms, so index all its keys again. Doing that
        // after every key would take quadratic space.
        let earlier_max = if record.has_stored_success() { usize::MAX } else { 1 };
        for earlier in record.tries().rev().skip(1).take(earlier_max) {
            let Subject { key, request_id, .. } = &earlier.subject;
            terms.extend([key, request_id, &earlier.candidate.upstream_key].map(String::as_str));
        }

        let mut items = Vec::new();
        for term in terms {
            if !term.is_empty() {
                items.push(Item::new(term, &identity.0, record.expires_at()));
            }
        }
        // A success with a label leaves an item of its own, which outlives the key.
        if let Some(success) = IndexedSuccess::of(&identity.0, record) {
            items.push(Item::new(&success.term, &success.bytes, success.until));
        }
        items.extend(stored_errors::item(&identity.0, record));
        Self(items)
    }

    /// The record's search terms, plus the keys and ids of the observe mode `requests`, which need
    /// not be the record's latest attempt.
    pub(crate) fn with_observed<'s>(
        identity: Name,
        record: &Record,
        requests: impl Iterator<Item = &'s Subject>,
    ) -> Self {
        // Pass no key: an empty term is skipped, and the keys come from `requests`.
        let Self(mut items) = Self::of(identity, record, "");

        let terms = requests
            .flat_map(|request| [&request.key, &request.request_id])
            .filter(|term| !term.is_empty());
        items.extend(terms.map(|term| Item::new(term, &identity.0, record.expires_at())));

        items.sort_unstable();
        items.dedup();
        Self(items)
    }

    /// Only the search term for the key's rule and status. `None` unless the key has a stored
    /// error.
    pub(crate) fn of_stored_error(identity: Name, record: &Record) -> Option<Self> {
        stored_errors::item(&identity.0, record).map(|item| Self(vec![item]))
    }
}
