//! API types for doubts: warnings that an operator's decision about a key may be unsafe, such as
//! allowing a retry while the service may still be working.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::Open;
use crate::success::is_success;

/// A fact that speaks against a decision. The server refuses the decision unless `despite` has its kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Doubt {
    /// The kind.
    #[cfg_attr(feature = "openapi", schema(value_type = DoubtKind))]
    pub kind: Open<DoubtKind>,
    /// The fact, in sentences.
    pub fact: String,
    /// The identity of the other key that the fact is about, if that key still exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_key: Option<String>,
}

impl Doubt {
    /// Whether a change of one key overrides this doubt. With `force`, a person accepts that the service may still be
    /// working on the key, and nothing else.
    #[must_use]
    pub fn is_overridden(&self, despite: &[DoubtKind], force: bool) -> bool {
        despite.iter().any(|kind| self.kind == *kind)
            || (force && self.kind == DoubtKind::StillWorking)
    }
}

/// The kinds of doubts.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    EnumIter,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum DoubtKind {
    /// The service may still be working on the request.
    StillWorking,
    /// Another key with the same label has succeeded.
    OtherKeySucceeded,
    /// Another key with the same label is open.
    OtherKeyOpen,
    /// A line of a file could be about another key.
    LineFitsOtherKey,
    /// A line of a file may be older than the request.
    OldEvidence,
    /// Other keys could not be checked.
    CannotCheck,
    /// The service has answered a question about this key with "done".
    ServiceSaidDone,
    /// The order is paid. If you delete it, any request can pay it again.
    OrderPaid,
}

/// What speaks against each decision about a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyDoubts {
    /// Against a release, and against deleting the key.
    pub release: Vec<Doubt>,
    /// Against recording a success: a status below 400, except 307 and 308.
    pub success: Vec<Doubt>,
    /// Against recording any other status.
    pub failure: Vec<Doubt>,
}

impl KeyDoubts {
    /// The doubts against recording `status`. Without a status, those against a release or a delete.
    #[must_use]
    pub fn against(&self, status: Option<u16>) -> &[Doubt] {
        match status {
            None => &self.release,
            Some(status) if is_success(status) => &self.success,
            Some(_) => &self.failure,
        }
    }

    /// The doubts against any decision, each once.
    #[must_use]
    pub fn all(&self) -> Vec<&Doubt> {
        let mut all = Vec::new();
        for doubt in self.release.iter().chain(&self.success).chain(&self.failure) {
            if !all.contains(&doubt) {
                all.push(doubt);
            }
        }
        all
    }
}

/// The kinds of `doubts`, each once. This is what `despite` needs to override them all. A kind that this
/// version does not know cannot be overridden.
#[must_use]
pub fn kinds(doubts: &[Doubt]) -> Vec<DoubtKind> {
    let mut kinds: Vec<_> = doubts.iter().filter_map(|doubt| doubt.kind.known()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}
