//! The decision for one line of a payment provider's export: which key it names, what happens to
//! that key, and why.

use latchkey_core::doubt::Evidence;

use super::approval::Approval;
use super::response::Paid;
use super::verdict::LineVerdict;

/// What one line does.
pub(crate) struct Ruling {
    pub(crate) verdict: LineVerdict,
    pub(crate) detail: String,
    /// The index of the one key that the line names, or nearly names.
    pub(crate) key: Option<usize>,
    /// The response to record, if the line resolves its key.
    pub(crate) paid: Option<Paid>,
    /// What a change rests on.
    pub(crate) evidence: Option<Evidence>,
    /// Only for a change that needs two operators.
    pub(crate) approval: Option<Approval>,
}

impl Ruling {
    pub(crate) fn new(verdict: LineVerdict, detail: impl Into<String>) -> Self {
        Self {
            verdict,
            detail: detail.into(),
            key: None,
            paid: None,
            evidence: None,
            approval: None,
        }
    }

    /// Whether the line only proposes its change.
    pub(super) fn is_proposal(&self) -> bool {
        self.approval.as_ref().is_some_and(Approval::is_proposal)
    }

    /// The index of the key that the line resolves or releases.
    pub(crate) fn changed_key(&self) -> Option<usize> {
        let is_change = matches!(self.verdict, LineVerdict::ToResolve | LineVerdict::ToRelease);
        if is_change { self.key } else { None }
    }
}
