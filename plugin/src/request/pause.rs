//! Applies the configuration's `paused` to the decision about a request.
//!
//! A paused request with a key still asks the server, with a claim that only looks. So a finished
//! key replays, and a stuck one keeps its error. Nothing runs, and no attempt is counted.

use latchkey_core::config::{Config, Target};
use latchkey_core::http::problem::{Kind, Problem};
use latchkey_core::http::retry_after::RetryAfter;

use super::choice::all_methods;
use super::{Decision, Headers};

/// Why a request must not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pause {
    /// An operator has paused its path.
    OfPath,
    /// Its rule is about to enforce.
    OfRule,
}

impl Pause {
    pub(crate) fn problem(self) -> Problem {
        let seconds = match self {
            Self::OfPath => 5,
            Self::OfRule => 1,
        };
        let detail =
            "This attempt was not sent, because the operation is paused. Retry with the same key.";
        Problem::new(Kind::Paused, 503, detail).retry_after(RetryAfter::spread(seconds, seconds))
    }
}

/// What a pause needs to know of a request's headers.
pub(super) struct Request {
    has_paused_path: bool,
    is_unsafe: bool,
}

impl Request {
    /// `None` if nothing is paused.
    pub(super) fn of(config: &Config, headers: &Headers) -> Option<Self> {
        if config.paused.is_empty() {
            return None;
        }

        let methods = all_methods(headers.first(":method")?, headers);
        let target = Target::new(methods, b"", headers.first(":path")?);
        Some(Self {
            has_paused_path: config.paused.has_path(&target),
            is_unsafe: target.is_unsafe(),
        })
    }

    /// What becomes of the `decision` that the rule with this index would make without a pause.
    pub(super) fn decide(
        &self,
        config: &Config,
        rule: Option<usize>,
        decision: Decision,
    ) -> Decision {
        let rule = rule.and_then(|index| config.rules.get(index));
        let pause = if self.has_paused_path && (self.is_unsafe || rule.is_some()) {
            Pause::OfPath
        } else if rule.is_some_and(|rule| config.paused.rules.contains(&rule.name)) {
            Pause::OfRule
        } else {
            return decision;
        };

        match (decision, pause) {
            (Decision::Guard(mut plan), _) => {
                plan.pause = Some(pause);
                Decision::Guard(plan)
            }
            (decision, Pause::OfRule) | (decision @ Decision::Reject(_), _) => decision,
            (Decision::ReadBody(mut undecided), Pause::OfPath) => {
                undecided.must_wait = true;
                Decision::ReadBody(undecided)
            }
            (
                Decision::Pass
                | Decision::Unmatched
                | Decision::Unkeyed
                | Decision::Bypass
                | Decision::Observe(_)
                | Decision::ObserveRefused(_),
                Pause::OfPath,
            ) => Decision::Reject(pause.problem()),
        }
    }
}
