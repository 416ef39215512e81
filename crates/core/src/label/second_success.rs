//! Finds double payments: keys that have succeeded after another key with the same label, such as
//! an order number.

use super::{LabelledKey, Standing};
use crate::key::identity::Identity;
use crate::record::order::{OrderDigest, is_uuid};
use crate::record::{Record, Subject, SubjectKind};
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
    /// The entry for the list of suspected duplicates. All servers compute the same entry,
    /// whichever of the label's payments they have stored.
    pub finding: Finding,
}

/// The double payments under `rule` among one client's `keys` with the same label.
///
/// Rules are compared because a refund under another rule has the same label, but is not a second
/// payment. Orders under `once_per` are included whatever their rule, since several rules can share
/// them.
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

    // Sort by fence, which is the time of a key's claim, so that the later payment counts as the
    // duplicate. There is one exception. Say that key A gets stuck, key B pays, and then the
    // service says that A was done too. A is then flagged as a suspected duplicate at once. Sort A
    // last, so that this function also flags A, and not B. If the write of A's entry in the list of
    // duplicates was lost, it is then made again.
    successes.sort_by_key(|(key, record)| {
        (record.is_some_and(is_suspected_by_done), key.fence, &key.identity)
    });

    let mut found = Vec::new();
    for (index, success) in successes.iter().enumerate() {
        let (key, record) = success;
        let earlier = successes.get(..index).unwrap_or_default();
        if repeats_one_of(success, earlier)
            && let Some(identity) = Identity::from_hex(&key.identity)
            && let Some(record) = *record
        {
            let fence = record.known_success().map_or(record.fence, |attempt| attempt.fence);
            let finding = Finding::of_second_payment(fence, now);
            found.push(SecondSuccess { identity, record, finding });
        }
    }
    found
}

/// Whether the successful key `success` may duplicate the operation of one of the label's `earlier`
/// payments.
fn repeats_one_of(success: &Key<'_>, earlier: &[&Key<'_>]) -> bool {
    let (key, record) = success;
    let request = request_of(success);

    // The method and path of each earlier payment with the same rule and method.
    let mut earlier_requests = Vec::new();
    for other in earlier {
        let (other_key, other_record) = other;
        if key.is_order && other_key.is_order {
            // Two orders with one label are different operations, such as a payment and its refund,
            // unless their ids are one UUID in two spellings.
            if let Some(record) = record
                && let Some(other_record) = other_record
                && is_one_uuid(&record.subject, &other_record.subject)
            {
                return true;
            }
        } else if key.rule == other_key.rule && !has_other_method(request_of(other), request) {
            earlier_requests.push(request_of(other));
        }
    }

    // The same request again is a duplicate. So is any other, unless it is a later step of the
    // first: capturing an earlier payment is not a double payment, but capturing it twice is.
    if earlier_requests.contains(&request) {
        return true;
    }
    let Some(first) = earlier_requests.first() else { return false };
    !is_later_step(first, request)
}

/// The method and path of the key's request: from its record, or else from the index.
fn request_of<'k>((key, record): &'k Key<'_>) -> &'k str {
    record.map_or(&key.request, |record| &record.subject.request)
}

/// Whether two orders' ids are the same UUID, ignoring letter case. Old records have no digest of
/// the lower-case id, so the labels are compared too.
fn is_one_uuid(one: &Subject, other: &Subject) -> bool {
    // Both orders are in one label's list, which ignores case. So labels that differ do so only in
    // case.
    let differ_in_label =
        one.rule == other.rule && one.label != other.label && is_uuid(one.label.as_bytes());
    order_in_lower_case(one) == order_in_lower_case(other) || differ_in_label
}

/// The digest of the order's id, with any UUID in it in lower case.
fn order_in_lower_case(subject: &Subject) -> Option<OrderDigest> {
    let SubjectKind::Order { digest, lower_case } = subject.kind else { return None };
    Some(lower_case.unwrap_or(digest))
}

/// Whether `request` continues what `first` has begun, as `POST /payments/7/capture` follows
/// `POST /payments`. Both are a method and a path, or empty if unknown. A path with only one more
/// segment, such as `/payments/wallet`, counts as another way to pay, and not as a later step.
fn is_later_step(first: &str, request: &str) -> bool {
    let further_segments =
        segments(request).strip_prefix(segments(first).as_slice()).map_or(0, <[_]>::len);
    has_other_method(first, request) || (!first.is_empty() && further_segments >= 2)
}

fn segments(request: &str) -> Vec<&str> {
    request.split('/').filter(|segment| !segment.is_empty()).collect()
}

/// Whether one request is a later step of the other, such as a payment's capture, and so cannot be
/// its duplicate.
#[must_use]
pub fn are_two_steps(one: &str, other: &str) -> bool {
    is_later_step(one, other) || is_later_step(other, one)
}

/// Whether two requests, such as `POST /pay`, have different methods. False if one is unknown.
fn has_other_method(one: &str, other: &str) -> bool {
    let Some((method, _)) = one.split_once(' ') else { return false };
    let Some((other_method, _)) = other.split_once(' ') else { return false };
    method != other_method
}

/// Whether a key counts in the search for double payments: it has succeeded, or an earlier attempt
/// may have paid and no operator will review the key. Operators review unresolved keys and
/// suspected duplicates.
///
/// Example: a proxy answers attempt 1 with 503 while the service charges, and attempt 2 is refused
/// as a duplicate.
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

/// Whether the service has said "done" about the key, and the key is a suspected duplicate.
fn is_suspected_by_done(record: &Record) -> bool {
    record.is_said_done() && is_suspected(record)
}

fn is_suspected(record: &Record) -> bool {
    record.history.iter().any(|past| past.suspected)
}
