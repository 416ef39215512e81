//! The verdicts for the lines of a payment provider's export, such as `resolved` or `ignored`, and
//! their counts.
//!
//! An operator uploads such a file to decide stuck keys, in a job called a settlement. It
//! *resolves* a key by recording it as paid, *releases* it so that its retry runs, or *keeps* it
//! for longer. A verdict such as `ToResolve` is a plan, which the job replaces with the result.

use std::collections::BTreeMap;

use latchkey_api::keys::operations::OperationOutcome;
use serde::{Deserialize, Serialize};

/// What a line does, or why it does nothing. The result file has these names in its column
/// `latchkey_result`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LineVerdict {
    /// Its key was recorded as paid.
    Resolved,
    /// Its key's next retry may run.
    Released,
    /// Its key is to be recorded as paid.
    ToResolve,
    /// Its key is to be released.
    ToRelease,
    /// Its key had been released before.
    AlreadyReleased,
    /// Its key had a final result before.
    AlreadyCompleted,
    /// Its key has changed since the preview.
    Changed,
    /// The change of its key has failed.
    Failed,
    /// The store did not confirm the change.
    Unknown,
    /// The operator has not said what its value means.
    Undecided,
    /// It names no stuck key.
    NotStuck,
    /// It repeats an earlier line.
    Duplicate,
    /// It matches several keys.
    SeveralKeys,
    /// It contradicts another line.
    Conflict,
    /// A fact speaks against its change, so a person must look.
    Unsafe,
    /// It is damaged, or gives an invalid response.
    Invalid,
    /// It decides nothing.
    Ignored,
    /// Its change waits for a second operator.
    NeedsApproval,
    /// It shows an order that was paid more than once.
    PaidTwice,
    /// Its key is to be kept for longer.
    ToKeep,
    /// Its key is kept for longer.
    Kept,
}

/// How many lines have each verdict.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Tally(pub(crate) BTreeMap<LineVerdict, usize>);

impl LineVerdict {
    /// The verdict of a line whose change of its key has had this `outcome`.
    #[must_use]
    pub const fn of(outcome: OperationOutcome) -> Self {
        match outcome {
            OperationOutcome::Resolved => Self::Resolved,
            OperationOutcome::Released => Self::Released,
            OperationOutcome::AlreadyReleased => Self::AlreadyReleased,
            OperationOutcome::AlreadyCompleted => Self::AlreadyCompleted,
            OperationOutcome::Changed | OperationOutcome::Live | OperationOutcome::NotFound => {
                Self::Changed
            }
            OperationOutcome::Kept => Self::Kept,
            OperationOutcome::Forgotten
            | OperationOutcome::Reopened
            | OperationOutcome::AlreadyReopened
            | OperationOutcome::NotFoundYet
            | OperationOutcome::Refused
            | OperationOutcome::TooSoon => Self::Failed,
            OperationOutcome::NeedsApproval => Self::NeedsApproval,
            OperationOutcome::Unknown => Self::Unknown,
        }
    }

    /// Its name in the result file.
    #[must_use]
    pub fn name(self) -> String {
        serde_json::to_string(&self).unwrap_or_default().replace('"', "")
    }

    /// Whether the line needs the operator's attention.
    #[must_use]
    pub const fn is_problem(self) -> bool {
        matches!(
            self,
            Self::AlreadyCompleted
                | Self::Changed
                | Self::Failed
                | Self::SeveralKeys
                | Self::Conflict
                | Self::Unsafe
                | Self::Invalid
                | Self::NeedsApproval
                | Self::PaidTwice
        )
    }

    /// What this many lines have in common.
    pub(super) fn sentence(self, lines: usize) -> String {
        // The words for one line, and for several if these differ.
        let (one, many) = match self {
            Self::Resolved => ("resolved", None),
            Self::Released => ("released", None),
            Self::ToResolve => ("still to resolve", None),
            Self::ToRelease => ("still to release", None),
            Self::ToKeep => ("still to keep longer", None),
            Self::Kept => ("kept longer", None),
            Self::AlreadyReleased => ("already released", None),
            Self::AlreadyCompleted => ("already completed: skipped", None),
            Self::Changed => ("changed since the preview: skipped", None),
            Self::Failed => ("failed", None),
            Self::Unknown => ("with an unknown result", None),
            Self::Undecided => ("without your decision: no change", None),
            Self::NotStuck => ("is not stuck", Some("are not stuck")),
            Self::Duplicate => ("repeats an earlier line", Some("repeat an earlier line")),
            Self::SeveralKeys => {
                ("matches several keys: no change", Some("match several keys: no change"))
            }
            Self::Conflict => {
                ("contradicts another line: no change", Some("contradict another line: no change"))
            }
            Self::Unsafe => {
                ("needs a closer look: no change", Some("need a closer look: no change"))
            }
            Self::Invalid => ("is invalid: no change", Some("are invalid: no change")),
            Self::NeedsApproval => {
                ("waiting for a second operator, who settles the same file or selection", None)
            }
            Self::Ignored => ("decides nothing", Some("decide nothing")),
            Self::PaidTwice => (
                "shows an order that was paid more than once: no change",
                Some("show an order that was paid more than once: no change"),
            ),
        };

        let text = if lines == 1 { one } else { many.unwrap_or(one) };
        format!("{} {text}.", count(lines))
    }
}

impl Tally {
    /// Counts `verdicts`.
    pub fn of(verdicts: impl Iterator<Item = LineVerdict>) -> Self {
        let mut tally = Self::default();
        for verdict in verdicts {
            *tally.0.entry(verdict).or_default() += 1;
        }
        tally
    }

    /// How many lines have a `wanted` verdict.
    pub fn count(&self, wanted: impl Fn(LineVerdict) -> bool) -> usize {
        self.0.iter().filter(|(verdict, _)| wanted(**verdict)).map(|(_, lines)| lines).sum()
    }

    /// How many keys are still to change.
    #[must_use]
    pub fn left(&self) -> usize {
        self.count(|verdict| {
            matches!(verdict, LineVerdict::ToResolve | LineVerdict::ToRelease | LineVerdict::ToKeep)
        })
    }

    /// Gives a line another verdict.
    pub fn change(&mut self, from: LineVerdict, to: LineVerdict) {
        self.0.entry(from).and_modify(|lines| *lines = lines.saturating_sub(1));
        *self.0.entry(to).or_default() += 1;
        self.0.retain(|_, lines| *lines > 0);
    }

    /// A sentence for each verdict, with its number of lines.
    #[must_use]
    pub fn text(&self) -> String {
        self.0.iter().map(|(verdict, lines)| verdict.sentence(*lines)).collect::<Vec<_>>().join(" ")
    }
}

/// `2,351`.
pub(crate) fn count(number: usize) -> String {
    latchkey_api::text::count(number as u64)
}
