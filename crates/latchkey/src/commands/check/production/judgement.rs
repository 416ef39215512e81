//! The result of one item on the checklist of `latchkey check --production`.

use serde::Serialize;

/// `Ok` if the item holds so far. `?` ends the judging of an item with its first flaw.
pub(super) type Judgement<T = ()> = Result<T, Flaw>;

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

/// Replaces an item's usual remedy. The field is private, so that a test finds all such remedies
/// here, and runs them.
#[derive(Clone, Copy)]
pub(super) struct Remedy(&'static str);

pub(super) const RUN_CHECK: Remedy = Remedy(
    "Run `latchkey check --envoy FILE` with any --against or --resources, and follow its advice.",
);
pub(super) const RUN_STATUS: Remedy = Remedy("Run `latchkey status`, and follow its advice.");
pub(super) const WRITE_TO_DISK: Remedy = Remedy(
    "Run `CONFIG SET appendonly yes appendfsync always` in Redis, and only then put both into its configuration file.",
);
pub(super) const ACCEPT_IF_SAFE: Remedy = Remedy(
    "Pass `--accept durable-store` once you know that a crash or a failover loses no key. See docs/stores.md.",
);

pub(super) struct Flaw {
    pub(super) result: ItemResult,
    pub(super) what: String,
    /// `None` stands for the item's usual remedy.
    pub(super) remedy: Option<&'static str>,
}

impl ItemResult {
    pub(super) fn because(self, what: impl Into<String>) -> Flaw {
        Flaw { result: self, what: what.into(), remedy: None }
    }

    pub(super) fn with_remedy(self, what: impl Into<String>, remedy: Remedy) -> Flaw {
        Flaw { result: self, what: what.into(), remedy: Some(remedy.0) }
    }
}

pub(super) fn fails_if(is_wrong: bool, what: impl Into<String>) -> Judgement {
    if is_wrong { Err(ItemResult::Fail.because(what)) } else { Ok(()) }
}

pub(super) fn unknown_if(is_unclear: bool, what: impl Into<String>) -> Judgement {
    if is_unclear { Err(ItemResult::Unknown.because(what)) } else { Ok(()) }
}
