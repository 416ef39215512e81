//! The source of a decision about a key: an operator's look at one key, a selection, a payment
//! provider's export, or a service's answer. The source says which doubts (facts that speak against
//! the decision) may be overridden.

use latchkey_api::Named as _;
use latchkey_api::keys::doubts;
use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_core::doubt::Evidence;
use latchkey_core::record::LocationDigest;

/// What a decision rests on.
#[derive(Clone, Debug)]
pub(crate) enum Grounds {
    /// A person has looked at this one key, and overrides doubts of these kinds.
    OneKey { despite: Vec<DoubtKind> },
    /// A person has selected several keys. A killed process stops all of its work at once, so they
    /// can know that much about all keys.
    Selection { has_service_stopped: bool },
    /// A line of a payment provider's export asks for the decision.
    File(Evidence),
    /// A record in the service's own API shows the request as done.
    Lookup(Evidence),
    /// The upstream service has answered the server's question whether the request took effect.
    Answer,
    /// The key replays a stored error that shows no sign of an effect, and is deleted so that its
    /// retry runs. If that error is a redirect, `location` is the digest of its target.
    StoredError { location: Option<LocationDigest> },
}

/// The doubts about a decision, split by whether they still forbid it.
#[derive(Clone, Debug, Default)]
pub(super) struct Weighed {
    /// The doubts that the operator has overridden.
    pub(super) overridden: Vec<Doubt>,
    /// The doubts that forbid the decision.
    pub(super) standing: Vec<Doubt>,
}

impl Grounds {
    pub(super) const fn evidence(&self) -> Option<Evidence> {
        match self {
            Self::File(evidence) | Self::Lookup(evidence) => Some(*evidence),
            Self::OneKey { .. }
            | Self::Selection { .. }
            | Self::Answer
            | Self::StoredError { .. } => None,
        }
    }

    /// Splits `doubts`. A person who has looked at this one key overrides those of the
    /// kinds in `despite`, and with `force` the doubt that the service may still be working.
    pub(super) fn weigh(&self, doubts: Vec<Doubt>, force: bool) -> Weighed {
        let overrides = |doubt: &Doubt| match self {
            Self::OneKey { despite } => doubt.is_overridden(despite, force),
            Self::Selection { has_service_stopped } => {
                *has_service_stopped && doubt.kind == DoubtKind::StillWorking
            }
            Self::File(_) | Self::Lookup(_) | Self::Answer | Self::StoredError { .. } => false,
        };
        let (overridden, standing) = doubts.into_iter().partition(overrides);
        Weighed { overridden, standing }
    }

    /// Why nothing was changed, and what to do.
    pub(super) fn objection(&self, standing: &[Doubt]) -> String {
        let facts: Vec<_> = standing.iter().map(|doubt| doubt.fact.as_str()).collect();
        let kinds = doubts::kinds(standing);
        let names: Vec<_> = kinds.iter().map(|kind| kind.name()).collect();
        let how = match self {
            Self::OneKey { .. } => "If you are sure, repeat the change",
            Self::Selection { .. } if kinds == [DoubtKind::StillWorking] => {
                "If you are sure, repeat the change"
            }
            Self::Selection { .. }
            | Self::File(_)
            | Self::Lookup(_)
            | Self::Answer
            | Self::StoredError { .. } => "If you are sure, change this key on its own",
        };
        format!(
            "{} Nothing was changed. {how} with --despite {}, or `despite` in the API.",
            facts.join(" "),
            names.join(",")
        )
    }
}
