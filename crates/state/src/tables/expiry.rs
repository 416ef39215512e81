//! Computes when a store entry without a TTL expires, by its collection's expiry rule. Table reads
//! and the expiry sweep share this code, so the sweep deletes only what reads already treat as
//! missing.

use latchkey_core::time::StoreTime;
use serde_json::{Map, Value};

use crate::collections::{End, ExpiryRule};
use crate::{Collection, Name};

/// When a store entry expires, according to its collection's expiry rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryEnd {
    At(StoreTime),
    /// The store entry lacks a timestamp field from which its collection computes the expiry time.
    Unknown,
    /// The store entry's collection does not derive expiry times from its entries' storage names or
    /// fields.
    NotDeclared,
}

impl EntryEnd {
    pub(super) fn of(collection: Collection, name: Name, text: &str) -> Self {
        match collection.expiry() {
            ExpiryRule::SweptByField { ends, .. } => {
                earliest_end(ends, text).map_or(Self::Unknown, Self::At)
            }
            ExpiryRule::SweptByName { after } => Self::At(time_in_name(name).plus(after)),
            ExpiryRule::Never
            | ExpiryRule::StoreDrops
            | ExpiryRule::SweptByHook { .. }
            | ExpiryRule::ByOwner => Self::NotDeclared,
        }
    }

    pub(super) fn has_passed(self, now: StoreTime) -> bool {
        matches!(self, Self::At(end) if end <= now)
    }
}

/// When the JSON row in `text` expires. Each of `ends` names a time field and a duration after it,
/// and the earliest sum counts. `None` if the row is no JSON object, or lacks one of the fields.
fn earliest_end(ends: &[End], text: &str) -> Option<StoreTime> {
    // Parse only the first JSON object, because a signature may follow it.
    let mut objects = serde_json::Deserializer::from_str(text).into_iter::<Map<String, Value>>();
    let fields = objects.next()?.ok()?;

    let mut earliest = StoreTime(u64::MAX);
    for end in ends {
        let time = StoreTime(fields.get(end.field)?.as_u64()?);
        earliest = earliest.min(time.plus(end.after));
    }
    Some(earliest)
}

/// The time that the first eight bytes of a name give, in seconds.
pub(super) fn time_in_name(Name(name): Name) -> StoreTime {
    let seconds = name.first_chunk().map_or(0, |seconds| u64::from_be_bytes(*seconds));
    StoreTime::from_unix_s(seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collections::SESSION_IDLE;

    fn end_of_session(text: &str) -> EntryEnd {
        EntryEnd::of(Collection::Sessions, Name([0; 32]), text)
    }

    #[test]
    fn a_stored_session_expires_at_its_earliest_deadline_even_if_a_signature_follows_its_json() {
        let idle = end_of_session("{\"ends_at_us\":9000000000,\"used_at_us\":5}\n0a1b");
        assert_eq!(idle, EntryEnd::At(StoreTime(5).plus(SESSION_IDLE)));
        let over = end_of_session(r#"{"ends_at_us":7,"used_at_us":5}"#);
        assert_eq!(over, EntryEnd::At(StoreTime(7)));
    }

    #[test]
    fn a_stored_session_that_lacks_one_of_its_timestamps_has_an_unknown_expiry() {
        for text in ["", "{", "[7]", r#"{"ends_at_us":7}"#, r#"{"ends_at_us":"7","used_at_us":5}"#]
        {
            assert_eq!(end_of_session(text), EntryEnd::Unknown, "{text}");
        }
    }
}
