//! The settings of a rule that are stored with each key, so that a server needs no configuration to
//! decide.

use std::time::Duration;

use super::strangers::Strangers;

/// The settings of a rule that are stored with each of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// The policy for unknown outcomes. The record keeps the strictest policy of all claims.
    pub on_ambiguous: OnAmbiguous,
    /// The limit on the key's executions that may have had an effect, at least 1. The record keeps the lowest value
    /// of all claims.
    pub attempts_max: u32,
    /// How long a claim holds without renewal.
    pub lease: Duration,
    /// How long a record is kept after its last transition.
    pub ttl: Duration,
    /// How long a stuck or resolved record is kept. See [`crate::retention`].
    pub held_ttl: Duration,
    /// The limits for unauthenticated requests. One authenticated claim sets this to `None` for good.
    pub strangers: Option<Strangers>,
    /// Whether the upstream key replaces the client's. The first claim decides.
    /// `None` in older records.
    pub derives_key: Option<bool>,
    /// Whether two operators have to agree on a change to the key. True once any claim has carried this setting.
    pub second_person: bool,
    /// Whether different operations have the same label on purpose, as instalments do.
    pub label_repeats: bool,
    /// A checksum of the rule's `outcomes` setting, which classifies responses. 0 in old records, and for a
    /// rule in enforce mode without `once_per`.
    pub outcomes: u32,
}

/// What happens if the outcome is unknown. Ordered by strictness.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnAmbiguous {
    /// A retry after an unknown outcome runs. Choose `reexecute` only if your service rolls back,
    /// or removes duplicates by the UUID that Latchkey sends it for each key.
    Reexecute,
    /// The Latchkey server asks your service, at the URL in the server's setting `ask`, whether the
    /// attempt went through, and follows the answer. Without an answer from your service, `ask`
    /// works like `hold`.
    Ask,
    /// A retry after an unknown outcome gets 409 until an operator resolves or releases the key.
    Hold,
}

impl OnAmbiguous {
    /// Whether an unknown outcome keeps retries from running.
    #[must_use]
    pub const fn holds(self) -> bool {
        match self {
            Self::Ask | Self::Hold => true,
            Self::Reexecute => false,
        }
    }

    /// The policy's name in a rule.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Reexecute => "reexecute",
            Self::Ask => "ask",
            Self::Hold => "hold",
        }
    }
}
