//! Finds double payments: keys that have succeeded after another key with the same label, such as an order number.

use super::{LabelledKey, Standing};
use crate::key::identity::Identity;
use crate::record::order::is_uuid;
use crate::record::{Record, Subject};
use crate::time::StoreTime;
use crate::transition::duplicates::Finding;

/// A key's entry in the index of keys by label, with its record unless that has expired.
type Key<'a> = (LabelledKey, Option<&'a Record>);

/// A successful payment with a label under which another key had already paid.
#[derive(Clone, Copy, Debug)]
pub struct SecondSuccess<'a> {
    /// The key that has paid again.
    pub identity: Identity,
    /// The record of the key that has paid again.
    pub record: &'a Record,
    /// The entry for the list of suspected duplicates. All servers compute the same entry, whichever of the label's
    /// payments they have stored.
    pub finding: Finding,
}

/// The double payments under `rule` among one client's `keys` with the same label. Rules are compared
/// because a refund under another rule has the same label, but is not a second payment.
#[must_use]
pub fn second_successes<'a>(
    rule: &str,
    keys: &[Key<'a>],
    now: StoreTime,
) -> Vec<SecondSuccess<'a>> {
    let mut successes: Vec<_> = keys
        .iter()
        .filter(|(key, _)| key.rule == rule || key.is_order)
        .filter(|key| counts_as_payment(key))
        .collect();
    // If the service confirms a key's payment after another with its label, that key is flagged as a suspected
    // duplicate at once. Sort it last, so that this function flags the same key, which repairs a lost write.
    let is_suspected_by_done = |record: &Record| record.is_said_done() && is_suspected(record);
    successes.sort_by_key(|(key, record)| {
        (record.is_some_and(is_suspected_by_done), key.fence, &key.identity)
    });

    let mut found = Vec::new();
    for (place, success @ (key, record)) in successes.iter().enumerate() {
        if repeats_one_of(success, successes.get(..place).unwrap_or_default())
            && let (Some(identity), Some(record)) = (Identity::from_hex(&key.identity), *record)
        {
            let fence = record.known_success().map_or(record.fence, |attempt| attempt.fence);
            let finding = Finding::of_second_payment(fence, now);
            found.push(SecondSuccess { identity, record, finding });
        }
    }
    found
}

/// Whether the successful key `success` may duplicate the operation of one of the label's `earlier` payments.
fn repeats_one_of(success: &Key<'_>, earlier: &[&Key<'_>]) -> bool {
    fn request<'k>((note, record): &'k Key<'_>) -> &'k str {
        record.map_or(&note.request, |record| &record.subject.request)
    }
    let (note, record) = success;
    let mut rivals = Vec::new();
    for other @ (other_note, other_record) in earlier {
        if note.is_order && other_note.is_order {
            if record
                .zip(*other_record)
                .is_some_and(|(one, other)| is_one_uuid(&one.subject, &other.subject))
            {
                return true;
            }
        } else if note.rule == other_note.rule
            && !has_other_method(request(other), request(success))
        {
            rivals.push(request(other));
        }
    }
    // Capturing an earlier payment is not a double payment, but capturing it twice is.
    rivals.contains(&request(success))
        || rivals.first().is_some_and(|first| !is_later_step(first, request(success)))
}

/// Whether two orders' ids are the same UUID, ignoring letter case. Older filters send no digest of the
/// lower-case id, so the labels are compared too.
fn is_one_uuid(one: &Subject, other: &Subject) -> bool {
    let in_lower_case =
        |subject: &Subject| subject.lower_case_order.as_deref().copied().or(subject.order);
    let differ_in_label =
        one.rule == other.rule && one.label != other.label && is_uuid(one.label.as_bytes());
    in_lower_case(one) == in_lower_case(other) || differ_in_label
}

/// Whether `request` continues what `first` has begun, as `POST /payments/7/capture` follows `POST /payments`.
/// Both are a method and a path, or empty if unknown. A path with only one more segment, such as
/// `/payments/wallet`, counts as another way to pay, and not as a later step.
fn is_later_step(first: &str, request: &str) -> bool {
    let segments = |request| {
        str::split(request, '/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>()
    };
    let further = segments(request).strip_prefix(segments(first).as_slice()).map_or(0, <[_]>::len);
    has_other_method(first, request) || !first.is_empty() && further >= 2
}

/// Whether one request is a later step of the other, such as a payment's capture, and so cannot be its
/// duplicate.
#[must_use]
pub fn are_two_steps(one: &str, other: &str) -> bool {
    is_later_step(one, other) || is_later_step(other, one)
}

fn has_other_method(one: &str, other: &str) -> bool {
    one.split_once(' ')
        .zip(other.split_once(' '))
        .is_some_and(|((one, _), (other, _))| one != other)
}

/// Whether a key counts in the search for double payments: it has succeeded, or an earlier attempt may have
/// paid and no operator will review the key. Operators review unresolved keys and suspected duplicates.
///
/// Example: a proxy answers attempt 1 with 503 while the service charges, and attempt 2 is refused as a
/// duplicate.
fn counts_as_payment((key, record): &Key<'_>) -> bool {
    if key.standing == Standing::Succeeded {
        return true;
    }
    let Some(record) = record else { return false };
    let mut earlier = record.attempts.iter().filter(|attempt| attempt.fence != record.fence);
    let may_have_paid = Standing::of(record) == Standing::Unknown
        && earlier.any(|attempt| attempt.counted_fate().may_have_acted());
    may_have_paid && !record.unresolved() && !is_suspected(record)
}

fn is_suspected(record: &Record) -> bool {
    record.history.iter().any(|past| past.suspected)
}
