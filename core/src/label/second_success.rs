//! Finds the keys that have paid an order which another key had paid before.

use super::{LabelledKey, Standing};
use crate::key::identity::Identity;
use crate::record::Record;
use crate::time::StoreTime;
use crate::transition::duplicates::Finding;

/// A success that is not its order's first.
#[derive(Clone, Copy, Debug)]
pub struct SecondSuccess<'a> {
    /// Its key.
    pub identity: Identity,
    /// That key's record.
    pub record: &'a Record,
    /// What is listed. All servers make the same finding, whichever success they have noted.
    pub finding: Finding,
}

/// The second successes under `rule` among the `keys` of one client and label, each with its record unless that
/// has expired. A refund under another rule has the same label, and pays nothing twice.
#[must_use]
pub fn second_successes<'a>(
    rule: &str,
    keys: &[(LabelledKey, Option<&'a Record>)],
    now: StoreTime,
) -> Vec<SecondSuccess<'a>> {
    let mut successes: Vec<_> = keys
        .iter()
        .filter(|(key, _)| key.rule == rule)
        .filter(|(key, record)| {
            key.standing == Standing::Succeeded || record.is_some_and(hides_success)
        })
        .collect();
    if successes.iter().all(|(key, _)| key.is_order) {
        return Vec::new();
    }
    // A "done" that finds another success lists its own key at once. That key counts as the later one, so this
    // makes the same finding, and repeats the entry if the store has not got it.
    let is_suspected_by_done =
        |record: &Record| record.is_said_done() && record.history.iter().any(|past| past.suspected);
    successes.sort_by_key(|(key, record)| {
        (record.is_some_and(is_suspected_by_done), key.fence, &key.identity)
    });

    let mut found = Vec::new();
    for (key, record) in successes.iter().skip(1) {
        if let (Some(identity), Some(record)) = (Identity::from_hex(&key.identity), *record) {
            let fence = record.known_success().map_or(record.fence, |attempt| attempt.fence);
            let finding = Finding::of_second_payment(fence, now);
            found.push(SecondSuccess { identity, record, finding });
        }
    }
    found
}

/// Whether the key has ended in doubt, and no list has it. A proxy answers attempt 1 with 503 while the service
/// charges, and attempt 2 is refused as a duplicate. Nobody will ever report that charge.
fn hides_success(record: &Record) -> bool {
    let mut earlier = record.attempts.iter().filter(|attempt| attempt.fence != record.fence);
    !record.unresolved()
        && Standing::of(record) == Standing::Unknown
        && earlier.any(|attempt| attempt.counted_fate().may_be_success())
        && !record.history.iter().any(|past| past.suspected)
}
