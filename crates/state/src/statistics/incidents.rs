//! Counts granted claims, unknown outcomes and suspected duplicates since the server started, by
//! rule, for metrics.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::{NO_RULE, RULES_MAX};
use crate::{Incident, IncidentKind};

/// One rule's counts of granted claims, unknown outcomes and suspected duplicates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IncidentCounts {
    /// Executions that this server allowed.
    pub claims: u64,
    /// Requests that ended without a known result.
    pub unknown_results: u64,
    /// Requests that may have run twice.
    pub duplicates: u64,
}

#[derive(Debug, Default)]
pub(super) struct Incidents(Mutex<BTreeMap<String, IncidentCounts>>);

impl Incidents {
    pub(super) fn add(&self, incident: &Incident) {
        self.count(&incident.rule, |counts| match incident.kind {
            IncidentKind::UnknownResult => counts.unknown_results += 1,
            IncidentKind::SuspectedDuplicate => counts.duplicates += 1,
        });
    }

    /// Counts the claim if it was granted, and starts the rule's other metrics at 0. Prometheus
    /// misses the first increase of a series that starts above 0.
    pub(super) fn claim(&self, rule: &str, is_granted: bool) {
        self.count(rule, |counts| counts.claims += u64::from(is_granted));
    }

    /// Applies `change` to the counts of `rule`. Rules beyond [`RULES_MAX`] share one set of
    /// counts.
    fn count(&self, rule: &str, change: impl FnOnce(&mut IncidentCounts)) {
        let mut rules = self.0.lock();
        if let Some(counts) = rules.get_mut(rule) {
            return change(counts);
        }

        let rule = if rules.len() < RULES_MAX { rule } else { NO_RULE };
        change(rules.entry(rule.to_owned()).or_default());
    }

    pub(super) fn list(&self) -> Vec<(String, IncidentCounts)> {
        let rules = self.0.lock();
        rules.iter().map(|(rule, counts)| (rule.clone(), *counts)).collect()
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::key::identity::Identity;

    use super::*;

    #[test]
    fn rules_beyond_the_cardinality_limit_share_one_set_of_incident_counters() {
        let incidents = Incidents::default();
        for rule in 0..RULES_MAX + 2 {
            let (identity, client, request_id) = (Identity([0; 32]), String::new(), String::new());
            let kind = IncidentKind::SuspectedDuplicate;
            let (namespace, rule, label) = (String::new(), rule.to_string(), String::new());
            incidents.add(&Incident { identity, namespace, rule, client, request_id, label, kind });
        }
        let list = incidents.list();
        assert_eq!(list.len(), RULES_MAX + 1);
        assert_eq!((list[0].0.as_str(), list[0].1.duplicates), (NO_RULE, 2));
    }
}
