//! The result of one item on the checklist of `latchkey check --production`.

use serde::Serialize;

/// `Ok` has the evidence, as a sentence.
pub(super) type Judgement<T = String> = Result<T, Flaw>;

/// The worst comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ItemResult {
    /// A failure that `--accept` does not cover.
    #[serde(rename = "fail")]
    Unacceptable,
    /// Latchkey has seen that the item does not hold.
    Fail,
    /// A fact is missing.
    Unknown,
    /// Only the user can know. The command still succeeds.
    Question,
    Accepted,
    Pass,
}

pub(super) struct Flaw {
    pub(super) result: ItemResult,
    pub(super) what: String,
    /// `None` stands for the item's usual remedy.
    pub(super) remedy: Option<String>,
}

impl ItemResult {
    pub(super) fn because(self, what: impl Into<String>) -> Flaw {
        Flaw { result: self, what: what.into(), remedy: None }
    }

    pub(super) fn with_remedy(self, what: impl Into<String>, remedy: &str) -> Flaw {
        Flaw { result: self, what: what.into(), remedy: Some(remedy.to_owned()) }
    }
}

pub(super) fn fails_if(is_wrong: bool, what: impl Into<String>) -> Judgement<()> {
    if is_wrong { Err(ItemResult::Fail.because(what)) } else { Ok(()) }
}

pub(super) fn unknown_if(is_unclear: bool, what: impl Into<String>) -> Judgement<()> {
    if is_unclear { Err(ItemResult::Unknown.because(what)) } else { Ok(()) }
}
