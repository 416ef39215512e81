//! Checks the line of a payment provider's export (the *evidence*) on which an operator bases a
//! decision about a stuck key.
//!
//! A line can mislead in two ways. It may be about another key, such as one with the same *label*
//! (an order number, for example). Or it may be older than the key's last attempt.
//!
//! A *release* lets the key's retry run, and a *resolve* records its result.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Case, Decision, Doubt, MatchBy, OtherKey, is_same_series, last_claim};
use crate::label::Standing;
use crate::record::Record;
use crate::time::StoreTime;

/// How far a provider's clock may be behind the store's.
const CLOCKS_DIFFER: Duration = Duration::from_secs(5);

/// A time that is not known exactly. A date without a zone covers more than a day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeRange {
    /// The lower bound of the time range.
    pub earliest: StoreTime,
    /// The upper bound of the time range.
    pub latest: StoreTime,
}

/// The line of a payment provider's export on which a decision about a stuck key is based.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Which identifier matches this line of the payment provider's export to a stored key.
    pub names_key_by: MatchBy,
    /// The timestamp in the line of the payment provider's export.
    pub line_time: Option<TimeRange>,
    /// The earliest time at which the payment can have begun, according to the payment provider's
    /// export. `None` if the export does not show that.
    #[serde(default)]
    pub payment_began: Option<StoreTime>,
    /// When the provider's file was exported, as the operator states it.
    pub exported_at: Option<StoreTime>,
    /// Whether the operator states that the line of the payment provider's export is about this
    /// key's client.
    pub is_limited_to_client: bool,
    /// Whether the operator states that the line of the payment provider's export is about this
    /// key's rule.
    pub is_limited_to_rule: bool,
    /// Whether the line of the payment provider's export is about an operation other than paying,
    /// such as a refund.
    #[serde(default)]
    pub is_other_operation: bool,
    /// How many other payments with the label the provider's export shows from before this request.
    #[serde(default)]
    pub earlier_payments: usize,
}

/// Whether the line of the payment provider's export could refer to the key `other`.
pub(super) fn line_fits(case: &Case<'_>, other: &OtherKey) -> bool {
    let Some(evidence) = &case.evidence else { return false };
    if other.shares != evidence.names_key_by {
        return false;
    }

    let is_client_ruled_out = evidence.is_limited_to_client && !other.is_same_client;
    let is_rule_ruled_out = evidence.is_limited_to_rule && !other.is_same_rule;
    if is_client_ruled_out || is_rule_ruled_out {
        return false;
    }
    !is_earlier_instalment(case, evidence, other)
}

/// Whether `other` is an earlier instalment, to which the export's line cannot refer.
///
/// Instalment 1 succeeded in May, and instalment 2 got stuck in June. If their rule says that
/// labels repeat, a line that is dated in June is about instalment 2. A line without a date fits
/// both. So does a "paid" line, unless the export also lists instalment 1, which may have been
/// settled in June.
fn is_earlier_instalment(case: &Case<'_>, evidence: &Evidence, other: &OtherKey) -> bool {
    let is_instalment = case.record.terms.label_repeats && is_same_series(other);
    let has_ended = matches!(other.standing, Standing::Succeeded | Standing::Declined);
    if !is_instalment || !has_ended {
        return false;
    }
    let Some(line) = evidence.line_time else { return false };

    let first_claim = case.record.created_at;
    let other_ended_by = other.at.plus(CLOCKS_DIFFER);
    let is_line_later = line.latest >= first_claim && line.earliest > other_ended_by;
    if other_ended_by >= first_claim || !is_line_later {
        return false;
    }
    case.decision == Decision::Release || shows_earlier_instalments(case, evidence)
}

/// Whether the payment provider's export shows an earlier payment for each instalment with the
/// label that is known to have succeeded.
fn shows_earlier_instalments(case: &Case<'_>, evidence: &Evidence) -> bool {
    let series = case.others.keys.iter().filter(|other| is_same_series(other));
    let succeeded = series.filter(|other| other.standing == Standing::Succeeded);
    evidence.earlier_payments >= succeeded.count()
}

/// Whether a payment provider's export may release the key for a retry if the operator gives its
/// export time only as "now".
///
/// If the key has run again, this same export may have released it. An operator who repeats the
/// command passes "now" again, although the export is older than the last attempt.
#[must_use]
pub fn accepts_export_from_now(record: &Record) -> bool {
    !has_run_before(record)
}

/// Whether the key has had an earlier attempt, or its order has had another payment attempt.
fn has_run_before(record: &Record) -> bool {
    record.attempt > 1 || record.tries().count() > 1
}

/// Warns if a provider's "not paid" may be older than the key's last attempt, and so cannot justify
/// a release.
///
/// Either the line's own times prove that, or the operator states that the file was exported after
/// the attempt ended. Such a file would also list a successful payment.
pub(super) fn too_old_to_release(
    case: &Case<'_>,
    evidence: &Evidence,
    now: StoreTime,
) -> Option<Doubt> {
    let began = last_claim(case.record);
    let may_run_until = case.record.may_run_until(now).unwrap_or_default();
    let ended = may_run_until.max(case.record.changed_at).max(began);

    if let Some(line) = evidence.line_time {
        if line.latest < began {
            return Some(Doubt::EvidenceTooOld { evidence_at: line.latest, needed_at: began });
        }
        // A file that was exported before the attempt began cannot have a line about it.
        let is_contradicted = evidence.exported_at.is_some_and(|at| at < began);
        if !is_contradicted && is_about_last_attempt(case, evidence, line, ended) {
            return None;
        }
    }

    match evidence.exported_at {
        Some(exported_at) if exported_at >= ended => None,
        Some(evidence_at) => Some(Doubt::EvidenceTooOld { evidence_at, needed_at: ended }),
        None => Some(Doubt::EvidenceUndated { needed_at: ended }),
    }
}

/// Whether only the key's last attempt, which ended at `ended`, can have caused a line of the
/// payment provider's export. `line` is that line's time.
///
/// A recent time alone proves nothing. Say that key `b` pays order 7, and the provider then refuses
/// key `a`. A daily export that begins between the two shows only the refusal.
fn is_about_last_attempt(
    case: &Case<'_>,
    evidence: &Evidence,
    line: TimeRange,
    ended: StoreTime,
) -> bool {
    let record = case.record;
    let names_request = evidence.names_key_by == MatchBy::UpstreamKey;
    if names_request && record.attempt == 1 {
        return line.earliest >= last_claim(record);
    }

    let fits_other_key_of_order = record.tries().count() > 1 && !names_request;
    if fits_other_key_of_order || case.others.keys.iter().any(|other| line_fits(case, other)) {
        return false;
    }

    let mut earlier_attempts =
        record.attempts.iter().filter(|attempt| attempt.fence != record.fence);
    if earlier_attempts.any(|attempt| attempt.counted_fate().may_be_success()) {
        return false;
    }

    let needed_at = if record.attempt > 1 { ended } else { last_claim(record) };
    evidence.payment_began.is_some_and(|began| began >= needed_at)
}

/// Warns if the provider's export shows a payment from before the key's first attempt, which
/// belongs to another request.
pub(super) fn too_old_to_resolve(record: &Record, evidence: &Evidence) -> Option<Doubt> {
    let evidence_at = match (evidence.line_time, evidence.exported_at) {
        (Some(line), Some(exported_at)) => line.latest.min(exported_at),
        (Some(line), None) => line.latest,
        (None, Some(exported_at)) => exported_at,
        (None, None) => return None,
    };
    // Use the earlier time: a record that was recreated after a data loss is newer than its
    // attempt's claim.
    let needed_at = record.created_at.min(last_claim(record));
    let is_too_old = evidence_at.plus(CLOCKS_DIFFER) < needed_at;
    is_too_old.then_some(Doubt::EvidenceTooOld { evidence_at, needed_at })
}
