//! The status' texts for gateways that are silent, missing, different or paused.
//!
//! A *silent* gateway has stopped calling the servers, and has no successor. It is *missed* if
//! successes have fallen since then. A `Finding` with an empty remedy is only a note.

use std::collections::BTreeSet;

use latchkey_api::gateways::WORKER_SILENCE_MAX_S;
use latchkey_api::overview::status::{Finding, FindingKind, clock};
use latchkey_api::text::many;
use latchkey_core::time::HOUR_S;

use super::Facts;
use super::findings::{line, since, urgent};
use crate::monitoring::evidence::silent::Silent;
use crate::monitoring::gateways::is_rollout_stuck;

const DIFFERENT: &str = "Live gateways have different configurations or filter versions";

impl Facts {
    /// A finding for the gateways whose requests are missing, and a note for the others that
    /// have fallen silent in the last hour.
    pub(super) fn silent_gateways(&self) -> (Option<Finding>, Option<Finding>) {
        let all = self.evidence.silent_gateways(&self.workers, HOUR_S).into_iter();
        let (missed, others): (Vec<_>, Vec<_>) = all.partition(|silent| silent.is_missed);
        let remedy = "Its clients may be getting errors. Check that it runs, has the filter, and \
                      reaches a server. If you have removed it, this finding ends after 15 \
                      minutes.";
        (
            self.describe_silent(&missed, ", and no other gateway has taken its requests", remedy)
                .map(urgent),
            self.describe_silent(&others, "", ""),
        )
    }

    /// Names the gateway that fell silent last, and counts the others.
    fn describe_silent(
        &self,
        all: &[Silent<'_>],
        consequence: &str,
        remedy: &str,
    ) -> Option<Finding> {
        let &Silent { namespace, gateway, since_s, .. } =
            all.iter().max_by_key(|silent| silent.since_s)?;
        let has_live_replica = self.workers.iter().any(|worker| {
            worker.namespace == namespace
                && worker.node == gateway
                && worker.silence().as_secs() <= WORKER_SILENCE_MAX_S
        });

        let subject = if has_live_replica { "A replica of the gateway" } else { "The gateway" };
        let at = clock(since_s);
        let mut text = format!("{subject} {gateway} has been silent since {at}{consequence}");
        if let others @ 1.. = all.len() as u64 - 1 {
            text += &format!(". The same holds for {}", many(others, "more gateway"));
        }
        Some(since(since_s, line(FindingKind::Gateways, text, "/gateways", remedy)))
    }

    /// A finding for the gateways that have rejected their rules, and one for each kind of pause.
    pub(super) fn rules_of_gateways(&self) -> Vec<Finding> {
        let mut rejecting = BTreeSet::new();
        let mut paths = BTreeSet::new();
        let mut rules = BTreeSet::new();
        let workers = self.workers.iter();
        for worker in workers.filter(|worker| worker.silence().as_secs() <= WORKER_SILENCE_MAX_S) {
            if worker.revision.has_rejected_rules {
                rejecting.insert(&worker.node);
            }
            if let Some(modes) = &worker.rules {
                paths.extend(&modes.paused_paths);
                rules.extend(
                    modes.paused_rules.iter().filter(|rule| modes.enforcing.contains(rule)),
                );
            }
        }

        let kinds = [
            (
                rejecting,
                "New rules were rejected, and the old ones still run, on",
                "Do not restart Envoy. Find the reason in its log, put the last valid file back, \
                 and run `latchkey apply`.",
            ),
            (paths, "Paused, so new requests get 503:", "End the pause with `latchkey resume`."),
            (
                rules,
                "A switch to enforcing is unfinished, so new requests get 503 under the rule",
                "Give each gateway the paused rules, and run `latchkey apply` again.",
            ),
        ];
        let mut findings = Vec::new();
        for (names, text, remedy) in kinds.into_iter().filter(|(names, ..)| !names.is_empty()) {
            let text = format!("{text} {}", listed(&names));
            findings.push(line(FindingKind::Gateways, text, "/gateways", remedy));
        }
        findings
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

/// The first few `names`, and the number of the others.
fn listed(names: &BTreeSet<&String>) -> String {
    const SHOWN_MAX: usize = 5;
    let shown: Vec<&str> = names.iter().take(SHOWN_MAX).map(|name| name.as_str()).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        others => format!("{} and {others} more", shown.join(", ")),
    }
}
