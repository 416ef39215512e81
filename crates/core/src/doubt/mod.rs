//! The warnings (*doubts*) that an operator gets before deciding a key whose outcome is unknown: by
//! a *release*, which lets its retry run, or a *resolve*, which records its result. Deleting a key
//! can raise them too.
//!
//! A decision can cost money in two ways. After a release, the customer may pay twice. After a
//! resolve, the customer may hear "paid" for a request that never ran. [`doubts`] lists the facts
//! that point to either. The dashboard's key page, the command line, bulk decisions, file uploads
//! and approvals all call it.
//!
//! Warnings must be rare, or nobody reads them. So a declined key raises none. Nor does another
//! client's key with the same label, such as an order number, unless a line of a provider's export
//! (the *evidence*) could refer to that key. `evidence` has the checks of such a line.

mod evidence;

pub use latchkey_basics::MatchBy;

pub use evidence::{Evidence, TimeRange, accepts_export_from_now};

use self::evidence::{line_fits, too_old_to_release, too_old_to_resolve};
use crate::key::identity::Identity;
use crate::label::Standing;
use crate::record::{FinalKind, Record};
use crate::time::StoreTime;

/// Stands for "no outage" as the time at which the store's last outage has ended.
const NO_OUTAGE: StoreTime = StoreTime(0);

/// What an operator wants to do with a key: allow a retry, or record its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Let the next retry run.
    Release,
    /// Record the key's final outcome, which retries then get.
    Resolve(FinalKind),
}

/// Another key with the same label or key value as the key that is being decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherKey {
    /// Which identifier the two keys share, such as the label or the key value.
    pub shares: MatchBy,
    /// Whether both keys are in the same namespace.
    pub is_same_namespace: bool,
    /// Whether the clients of both keys have the same name.
    pub is_same_client: bool,
    /// Whether the rules of both keys have the same name.
    pub is_same_rule: bool,
    /// Whether the other key is an [order](crate::record::order).
    pub is_order: bool,
    /// Whether one key's request is a [follow-up](crate::label::second_success::are_two_steps) to
    /// the other key's, so that the two cannot be the same operation.
    pub is_other_step: bool,
    /// Whether the other key's request has taken effect.
    pub standing: Standing,
    /// When the other key reached its current state, such as running or succeeded.
    pub at: StoreTime,
    /// The other key's identity, if its record still exists.
    pub identity: Option<Identity>,
}

/// Why some keys may be missing among the [`OtherKeys`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gap {
    /// Reading the other keys with the same label or key value from the store failed.
    Unreadable,
    /// Too many keys share the label or key value to look at them all.
    TooManyKeys,
    /// Too many keys share the label to check them all. At least this many of them belong to the
    /// same client and have succeeded.
    TooManyPayments(u64),
    /// Too many keys of other clients share the label to check them all. The search is complete
    /// only for the client whose key the operator is deciding.
    OtherClients,
}

/// The keys with the same label or key value as the key that is being decided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtherKeys {
    /// The keys that were found with the same label or key value.
    pub keys: Vec<OtherKey>,
    /// Why the search for keys with the same label or key value may be incomplete. `None` if it is
    /// complete.
    pub gap: Option<Gap>,
}

/// An operator's intended decision about a key, with the facts that it is checked against.
#[derive(Clone, Copy, Debug)]
pub struct Case<'a> {
    /// The record of the key to decide.
    pub record: &'a Record,
    /// What the operator wants to do.
    pub decision: Decision,
    /// The line of a payment provider's export on which the decision is based. `None` if a person
    /// decides.
    pub evidence: Option<Evidence>,
    /// The other keys with the same label or key value.
    pub others: &'a OtherKeys,
}

/// A warning: a fact that speaks against an operator's decision about a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// Nobody saw the end of an attempt, so the service may still be working on it.
    StillWorking {
        /// When the service is assumed to have stopped working on the attempt.
        until: StoreTime,
    },
    /// The service has said that this key's request has succeeded.
    ServiceSaidDone,
    /// The record is a paid order. If the record is deleted, any key can pay the order again.
    OrderPaid,
    /// Another key with the same label has succeeded.
    OtherKeySucceeded(OtherKey),
    /// Another key with the same label may have had an effect, or may still run.
    OtherKeyOpen(OtherKey),
    /// The line of the payment provider's export on which the decision is based could refer to
    /// another key.
    LineFitsOtherKey(OtherKey),
    /// The provider's export, or its line about this key, is older than the request.
    EvidenceTooOld {
        /// The time of the payment provider's export, or of its line about this key.
        evidence_at: StoreTime,
        /// The earliest time at which a payment provider's export, or its line, would be recent
        /// enough for the key.
        needed_at: StoreTime,
    },
    /// Nothing shows that the line of the provider's export was written after the last attempt.
    EvidenceUndated {
        /// The earliest time at which a payment provider's export would be recent enough to decide
        /// the key.
        needed_at: StoreTime,
    },
    /// The other keys with the same label or key value could not be checked.
    CannotCheck(Gap),
}

/// The warnings against the operator's decision about a key in `case`, at the time `now`.
#[must_use]
pub fn doubts(case: &Case<'_>, now: StoreTime) -> Vec<Doubt> {
    let record = case.record;
    let is_release = case.decision == Decision::Release;

    let is_paid_order = record.is_order() && record.paid_try().is_some();
    if is_release && is_paid_order && !record.needs_decision(now, NO_OUTAGE) {
        return vec![Doubt::OrderPaid];
    }
    if !record.unresolved() {
        // An operator can only delete a completed key. That lets a retry run, so it is checked as a
        // `Release`.
        return if is_release { against_delete(case) } else { Vec::new() };
    }

    match case.decision {
        Decision::Release if record.lets_retry_run(now) => against_needless_release(case),
        Decision::Release => against_release(case, now),
        Decision::Resolve(kind) if kind.may_be_receipt() => against_success(case),
        // Resolving the key as failed is risky too: the client may then pay again with a new key.
        Decision::Resolve(_) => against_failure(record, now),
    }
}

/// The warnings against the decision in `case` if the upstream itself has reported the key's
/// outcome.
///
/// The server asks by the upstream's idempotency key, so the answer "done" is about this very
/// request. An answer also ends the upstream's work on it. But the upstream does not know if the
/// label's other keys paid.
#[must_use]
pub fn doubts_after_answer(case: &Case<'_>, now: StoreTime) -> Vec<Doubt> {
    if matches!(case.decision, Decision::Resolve(kind) if kind.may_be_receipt()) {
        return Vec::new();
    }

    let mut doubts = doubts(case, now);
    if case.record.listening_at(now).is_none() {
        doubts.retain(|doubt| !matches!(doubt, Doubt::StillWorking { .. }));
    }
    doubts
}

/// Whether one of the `others` with the label of this `record` has paid, or is paying now.
#[must_use]
pub fn has_other_key_paid(record: &Record, others: &OtherKeys) -> bool {
    let case = Case { record, decision: Decision::Release, evidence: None, others };
    others.keys.iter().any(|other| {
        let has_paid = matches!(other.standing, Standing::Succeeded | Standing::Running);
        has_paid && !other.is_other_step && is_same_payment(&case, other)
    })
}

/// The warning, if any, against re-executing a key with a [stored
/// error](crate::transition::stored_error).
///
/// `order-7` got 404, and its client has since paid with a new key. A late retry of the first key
/// must not pay again.
///
/// If the new key got 404 too, only one of the two may run again: the later key, which the client
/// still uses. But if the earlier key was deleted, its retry can already run, so the later key
/// keeps its stored error.
#[must_use]
pub fn against_rerun(record: &Record, others: &OtherKeys) -> Option<Doubt> {
    let case = Case { record, decision: Decision::Release, evidence: None, others };

    let mut runs_instead = None;
    for other in others.keys.iter().filter(|other| is_same_payment(&case, other)) {
        match other.standing {
            Standing::Succeeded => return Some(Doubt::OtherKeySucceeded(other.clone())),
            Standing::Running | Standing::Unknown | Standing::WaitsForRetry => {
                return Some(Doubt::OtherKeyOpen(other.clone()));
            }
            Standing::Declined => {
                let is_later = other.at >= record.changed_at;
                let is_gone = other.identity.is_none();
                if is_later || is_gone {
                    runs_instead = Some(Doubt::OtherKeyOpen(other.clone()));
                }
            }
        }
    }

    runs_instead.or_else(|| cannot_check(&case))
}

/// Whether one of the `others` with this key's label has paid, may have paid, or cannot be checked.
#[must_use]
pub fn is_order_taken(record: &Record, others: &OtherKeys) -> bool {
    let case = Case { record, decision: Decision::Release, evidence: None, others };
    if cannot_check(&case).is_some() {
        return true;
    }
    others.keys.iter().any(|other| {
        let may_have_paid =
            matches!(other.standing, Standing::Succeeded | Standing::Running | Standing::Unknown);
        may_have_paid && is_same_payment(&case, other)
    })
}

/// The warnings for an operator who wants to delete a completed key. Empty if the stored outcome
/// may be a success, because the operator already knows that a retry would pay again.
fn against_delete(case: &Case<'_>) -> Vec<Doubt> {
    if case.record.may_have_stored_receipt() {
        return Vec::new();
    }

    let mut doubts = Vec::new();
    if case.record.is_said_done() {
        doubts.push(Doubt::ServiceSaidDone);
    }
    doubts.extend(case.others.keys.iter().filter_map(|other| of_same_payment(case, other)));
    doubts.extend(cannot_check(case));
    doubts
}

/// The warnings against releasing a key whose next retry would run anyway. If an unknown outcome
/// once blocked the key, that retry first checks the label's other keys, and a release or a delete
/// would bypass that check.
fn against_needless_release(case: &Case<'_>) -> Vec<Doubt> {
    if !case.record.looks_at_other_keys() {
        return Vec::new();
    }
    // An earlier release has accepted what the other keys had done until then.
    let accepted_at = case.record.attempts.other_keys_accepted_at;
    let changed_since = case.others.keys.iter().filter(|other| other.at > accepted_at);
    changed_since.filter_map(|other| of_same_payment(case, other)).collect()
}

/// The warning against re-executing the key in `case` because the key `other` with its label has
/// paid, or may pay. `None` if `other` was declined, or is for a different payment.
fn of_same_payment(case: &Case<'_>, other: &OtherKey) -> Option<Doubt> {
    if !is_same_payment(case, other) {
        return None;
    }
    match other.standing {
        Standing::Succeeded => Some(Doubt::OtherKeySucceeded(other.clone())),
        Standing::Running | Standing::Unknown | Standing::WaitsForRetry => {
            Some(Doubt::OtherKeyOpen(other.clone()))
        }
        Standing::Declined => None,
    }
}

/// The warnings for an operator who wants to treat the record's request as if it had no effect.
fn against_failure(record: &Record, now: StoreTime) -> Vec<Doubt> {
    if record.is_said_done() {
        return vec![Doubt::ServiceSaidDone];
    }
    Vec::from_iter(still_working(record, now))
}

/// The warnings for an operator who wants to let a blocked key's retry run.
fn against_release(case: &Case<'_>, now: StoreTime) -> Vec<Doubt> {
    let mut doubts = against_failure(case.record, now);
    for other in &case.others.keys {
        let is_own_decline = other.standing == Standing::Declined && is_same_series(other);
        if is_same_payment(case, other) {
            doubts.extend(of_same_payment(case, other));
        } else if line_fits(case, other) && !is_own_decline {
            doubts.push(Doubt::LineFitsOtherKey(other.clone()));
        }
    }

    if let Some(evidence) = &case.evidence {
        doubts.extend(too_old_to_release(case, evidence, now));
    }
    doubts.extend(cannot_check(case));
    doubts
}

/// The warnings for an operator who wants to record the request as paid.
fn against_success(case: &Case<'_>) -> Vec<Doubt> {
    // The upstream's key names exactly this request, so the payment cannot be another key's.
    if case.evidence.is_some_and(|evidence| evidence.names_key_by == MatchBy::UpstreamKey) {
        return Vec::new();
    }

    let mut doubts = Vec::new();
    for other in &case.others.keys {
        // Skip keys whose requests had no effect: they cannot have paid.
        if matches!(other.standing, Standing::Declined | Standing::WaitsForRetry) {
            continue;
        }

        // If a line of the payment provider's export is matched by idempotency key, it says nothing
        // about other keys with the same label.
        let looks_at_label =
            case.evidence.is_none_or(|evidence| evidence.names_key_by == MatchBy::Label);
        if looks_at_label && is_same_payment(case, other) {
            doubts.push(if other.standing == Standing::Succeeded {
                Doubt::OtherKeySucceeded(other.clone())
            } else {
                Doubt::OtherKeyOpen(other.clone())
            });
        } else if line_fits(case, other) {
            doubts.push(Doubt::LineFitsOtherKey(other.clone()));
        }
    }

    if let Some(evidence) = &case.evidence {
        doubts.extend(too_old_to_resolve(case.record, evidence));
    }
    doubts.extend(cannot_check(case));
    doubts
}

/// Whether `other` is, by its label, for the same payment as the key that is being decided. A
/// customer can pay under two rules, by card and by wallet, so keys of other rules count unless the
/// operator limits the payment provider's export to one rule. Even then they count for a release,
/// which would pay again, unless the request is a refund or the like.
fn is_same_payment(case: &Case<'_>, other: &OtherKey) -> bool {
    let label_names_payment = other.shares == MatchBy::Label && !case.record.terms.label_repeats;
    // Two orders with one label are different operations, such as a payment and its refund.
    let are_two_orders = case.record.is_order() && other.is_order;
    let is_same_client = other.is_same_namespace && other.is_same_client;
    if !label_names_payment || are_two_orders || !is_same_client {
        return false;
    }

    other.is_same_rule || !ignores_other_rules(case)
}

/// Whether the operator has limited the export to the key's rule, and the decision cannot make a
/// customer pay again.
fn ignores_other_rules(case: &Case<'_>) -> bool {
    let Some(evidence) = &case.evidence else { return false };
    let would_pay_again = case.decision == Decision::Release && !evidence.is_other_operation;
    evidence.is_limited_to_rule && !would_pay_again
}

/// Whether `other` has the same namespace, client and rule as the key that an operator is deciding,
/// as two instalments of one order do.
const fn is_same_series(other: &OtherKey) -> bool {
    other.is_same_namespace && other.is_same_client && other.is_same_rule
}

/// Warns that the list of other keys is incomplete, if a missing key could change the decision:
/// because the export's line could be about it, or because it could be the same payment.
fn cannot_check(case: &Case<'_>) -> Option<Doubt> {
    let line_fits_others =
        case.evidence.is_some_and(|evidence| evidence.names_key_by != MatchBy::UpstreamKey);
    let gap = case.others.gap?;
    let matters = match gap {
        Gap::OtherClients => {
            line_fits_others && case.evidence.is_some_and(|evidence| !evidence.is_limited_to_client)
        }
        Gap::Unreadable | Gap::TooManyKeys | Gap::TooManyPayments(_) => {
            line_fits_others || !case.record.terms.label_repeats
        }
    };
    matters.then_some(Doubt::CannotCheck(gap))
}

/// Warns if the service may still be working on an attempt whose end nobody has seen.
fn still_working(record: &Record, now: StoreTime) -> Option<Doubt> {
    let until = record.may_run_until(now).filter(|until| *until > now)?;
    Some(Doubt::StillWorking { until })
}

/// When the last attempt began, read from its fencing token: the time of its claim, or a little
/// later.
#[must_use]
pub const fn last_claim(record: &Record) -> StoreTime {
    StoreTime(record.fence.0)
}
