//! The status' texts for gateways that are silent, missing or different.
//!
//! A *silent* gateway has stopped calling the servers, and has no successor. It is *missed* if
//! successes have fallen since then. A `Finding` with an empty remedy is only a note.

use latchkey_api::overview::status::{Finding, FindingKind, clock};
use latchkey_api::text::many;

use super::Facts;
use super::findings::{line, since, urgent};
use crate::monitoring::evidence::silent::Silent;
use crate::monitoring::gateways::is_rollout_stuck;

const DIFFERENT: &str = "Live gateways have different configurations or filter versions";

impl Facts {
    /// A finding for the gateways whose requests are missing, and a note for the other silent ones.
    pub(super) fn silent_gateways(&self) -> (Option<Finding>, Option<Finding>) {
        let all = self.evidence.silent_gateways(&self.workers).into_iter();
        let (missed, others): (Vec<_>, Vec<_>) = all.partition(|silent| silent.is_missed);
        let remedy = "Its clients may be getting errors. Check that it runs, has the filter, and \
                      reaches a server. If you have removed it, this finding ends after 15 \
                      minutes.";
        (
            describe(&missed, ", and no other gateway has taken its requests", remedy).map(urgent),
            describe(&others, "", ""),
        )
    }

    /// A line if no gateway is connected, or if gateways differ. A difference is normal during a
    /// rollout, so it is only a note until the rollout is stuck.
    pub(super) fn gateways(&self) -> Option<Finding> {
        let fleet = self.gateways.as_ref()?;
        let differ = fleet.configurations > 1 || fleet.versions > 1;
        let (text, remedy) = if fleet.workers == 0 {
            ("No gateways connected in the last minute", "Check Envoy with `latchkey check`.")
        } else if differ && is_rollout_stuck(&self.workers) {
            (DIFFERENT, "Finish the rollout, or roll it back.")
        } else if differ {
            (DIFFERENT, "")
        } else {
            return None;
        };
        Some(line(FindingKind::Gateways, text.to_owned(), "/gateways", remedy))
    }
}

/// Names the gateway that fell silent last, and counts the others.
fn describe(all: &[Silent<'_>], consequence: &str, remedy: &str) -> Option<Finding> {
    let &Silent { gateway, since_s, .. } = all.iter().max_by_key(|silent| silent.since_s)?;
    let at = clock(since_s);
    let mut text = format!("The gateway {gateway} has been silent since {at}{consequence}");
    if let others @ 1.. = all.len() as u64 - 1 {
        text += &format!(". The same holds for {}", many(others, "more gateway"));
    }
    Some(since(since_s, line(FindingKind::Gateways, text, "/gateways", remedy)))
}
