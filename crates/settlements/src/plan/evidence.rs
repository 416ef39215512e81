//! Builds the evidence by which `core` checks whether a payment provider's export may decide a key:
//! facts of the line, such as its time, and what the operator states about the file, such as when
//! it was exported.
//!
//! A line *resolves* a stuck key by recording it as paid, or *releases* it so that its retry runs.
//! `core` answers with *doubts*: facts that speak against such a decision.

use latchkey_api::settlements::{MatchBy, SettleChoices};
use latchkey_core::doubt::{self, Case, Decision, Evidence, OtherKeys, TimeRange};
use latchkey_core::record::FinalKind;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;

use crate::file::time;

/// What the operator states about all lines of a file.
#[derive(Clone, Copy)]
pub(super) struct Statements {
    /// Which name of a key the lines have.
    pub(super) by: MatchBy,
    exported_at: Option<StoreTime>,
    /// Whether the operator has said "now", and not a time.
    is_exported_now: bool,
    /// Whether the operator has named the client that the lines are about.
    is_limited_to_client: bool,
    /// Whether the operator has named their rule.
    is_limited_to_rule: bool,
}

impl Statements {
    pub(super) fn new(choices: &SettleChoices, exported_at: Option<StoreTime>) -> Self {
        Self {
            by: choices.by,
            exported_at,
            is_exported_now: time::is_exported_now(choices),
            is_limited_to_client: !choices.client.is_empty(),
            is_limited_to_rule: !choices.rule.is_empty(),
        }
    }

    /// The evidence of a line with this time. What only the key's other lines can show, such as
    /// `payment_began`, is left for the caller to fill in.
    pub(super) const fn evidence(&self, line_time: Option<TimeRange>) -> Evidence {
        Evidence {
            names_key_by: self.by,
            line_time,
            payment_began: None,
            exported_at: self.exported_at,
            is_limited_to_client: self.is_limited_to_client,
            is_limited_to_rule: self.is_limited_to_rule,
            is_other_operation: false,
            earlier_payments: 0,
        }
    }

    /// The evidence of a line that would release the key with this `record`.
    pub(super) fn evidence_for_release(
        &self,
        line_time: Option<TimeRange>,
        record: &Record,
    ) -> Evidence {
        // "Now" does not count for a key that has run again: this same file may have released it,
        // and would then be older than the last attempt.
        let counts = !self.is_exported_now || doubt::accepts_export_from_now(record);
        let exported_at = if counts { self.exported_at } else { None };
        Evidence { exported_at, ..self.evidence(line_time) }
    }
}

/// Whether a payment at `line_time` is too old to be the request of `record`.
pub(super) fn is_before_request(line_time: Option<TimeRange>, record: &Record) -> bool {
    // Ask `core` as if the line resolved the key, with no other keys and no statements about the
    // file, and look only for the doubt about the line's age.
    let case = Case {
        record,
        decision: Decision::Resolve(FinalKind::Succeeded),
        evidence: Some(Statements::new(&SettleChoices::default(), None).evidence(line_time)),
        others: &OtherKeys::default(),
    };
    let doubts = doubt::doubts(&case, record.changed_at);
    doubts.iter().any(|doubt| matches!(doubt, doubt::Doubt::EvidenceTooOld { .. }))
}
