//! The webhook events that gateways have refused for good. They have no record, so the store keeps
//! a list of them.
//!
//! A gateway reports each refused delivery to a server as an `Observation`. The server adds it to
//! the one store entry of the gateway's namespace.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::Observation;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::clocks::Moment;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The most refused webhooks kept for a namespace, and the most pairs of rule and reason that are
/// counted.
const EVENTS_MAX: usize = 200;
const COUNTS_MAX: usize = 1024;

/// The most namespaces whose refused webhooks are read. A deployment has only a few namespaces.
const NAMESPACES_MAX: usize = 256;

/// How long a refused webhook stays in the list: a week, so that Friday night's are still there
/// after a holiday.
const LISTED: Duration = Duration::from_hours(7 * 24);

/// The webhook events that gateways have refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusals {
    /// How many webhook deliveries were ever refused, by rule and then by reason.
    pub counts: BTreeMap<String, BTreeMap<String, u64>>,
    /// The latest refused webhook events, the last one first.
    pub events: Vec<Refused>,
}

/// A refused webhook event. Events without an id share one entry for each rule, client and reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// The webhook event's id, as its sender shows it. Empty if it is unknown.
    pub id: String,
    /// The rule.
    pub rule: String,
    /// The sender.
    pub client: String,
    /// Why the webhook was refused, in the words of the access log.
    pub reason: String,
    /// Method and path of the webhook's last delivery.
    pub request: String,
    /// The request id of the webhook's last delivery, as in the gateway's log.
    pub request_id: String,
    /// How many deliveries of the webhook were refused.
    pub deliveries: u64,
    /// When the webhook's last delivery was refused.
    pub last_at_us: StoreTime,
}

impl Refused {
    /// Whether `report` is about another delivery of this event, refused for the same reason.
    fn is_same_event(&self, report: &Observation) -> bool {
        self.id == report.event_id
            && self.rule == report.rule
            && self.client == report.client
            && self.reason == report.rejected
    }
}

fn table(driver: &Driver) -> Table<Refusals> {
    Table::new(driver.side_data(), Collection::Refusals)
}

fn row_name(namespace: &str) -> Name {
    Name(Sha256::digest(namespace).into())
}

impl Refusals {
    /// Reads the refused webhooks of all namespaces, or of the namespaces in `only`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn read(
        driver: &Driver,
        only: Option<&BTreeSet<String>>,
    ) -> Result<Self, StoreError> {
        let wanted_names: Option<BTreeSet<Name>> =
            only.map(|namespaces| namespaces.iter().map(|namespace| row_name(namespace)).collect());

        let mut all = Self::default();
        for (name, Self { counts, events }) in table(driver).rows(NAMESPACES_MAX).await? {
            if wanted_names.as_ref().is_some_and(|wanted| !wanted.contains(&name)) {
                continue;
            }

            for (rule, reasons) in counts {
                for (reason, count) in reasons {
                    all.count(&rule, &reason, count);
                }
            }
            all.events.extend(events);
        }

        all.trim(driver.moment().now);
        Ok(all)
    }

    /// Adds a gateway's reports of refused webhooks to the store.
    pub(crate) async fn note(
        driver: &Driver,
        namespace: &str,
        reports: &[Observation],
    ) -> Result<(), StoreError> {
        if reports.is_empty() {
            return Ok(());
        }

        let add = |stored: Option<Self>, moment: Moment| {
            let mut list = stored.unwrap_or_default();
            for report in reports {
                list.add(report, moment.now);
            }
            list.trim(moment.now);
            (Some(RowChange::Put(list, Kept::Listed)), ())
        };
        table(driver).update(row_name(namespace), add).await
    }

    /// Counts one refused delivery, and puts its event first in the list, in place of any earlier
    /// entry for that event.
    fn add(&mut self, report: &Observation, now: StoreTime) {
        self.count(&report.rule, &report.rejected, 1);

        let earlier = self.events.extract_if(.., |event| event.is_same_event(report));
        let earlier_deliveries: u64 = earlier.map(|event| event.deliveries).sum();

        let event = Refused {
            id: report.event_id.clone(),
            rule: report.rule.clone(),
            client: report.client.clone(),
            reason: report.rejected.clone(),
            request: report.request.clone(),
            request_id: report.request_id.clone(),
            deliveries: earlier_deliveries + 1,
            last_at_us: StoreTime(now.0.saturating_sub(report.ago_us)),
        };
        self.events.insert(0, event);
    }

    /// Adds `count` deliveries. Ignores a new pair of rule and reason if [`COUNTS_MAX`] are
    /// counted.
    fn count(&mut self, rule: &str, reason: &str, count: u64) {
        if let Some(known) = self.counts.get_mut(rule).and_then(|reasons| reasons.get_mut(reason)) {
            *known += count;
        } else if self.counts.values().map(BTreeMap::len).sum::<usize>() < COUNTS_MAX {
            self.counts.entry(rule.to_owned()).or_default().insert(reason.to_owned(), count);
        }
    }

    /// Drops old and surplus events from the list of refused webhooks. Each pair of rule and reason
    /// gets an equal share of the list, so a flood of one pair cannot hide another.
    fn trim(&mut self, now: StoreTime) {
        self.events.retain(|event| now.since(event.last_at_us) <= LISTED);
        self.events.sort_by_key(|event| Reverse(event.last_at_us));

        // Rank each event among those with its rule and reason. The latest one has rank 1.
        let mut last_ranks = BTreeMap::new();
        let mut ranked = Vec::with_capacity(self.events.len());
        for event in self.events.drain(..) {
            let rank = last_ranks.entry((event.rule.clone(), event.reason.clone())).or_insert(0);
            *rank += 1;
            ranked.push((*rank, event));
        }

        // Keep each pair's latest event first, then each pair's second, and so on.
        ranked.sort_by_key(|(rank, _)| *rank);
        self.events.extend(ranked.into_iter().take(EVENTS_MAX).map(|(_, event)| event));
        self.events.sort_by_key(|event| Reverse(event.last_at_us));
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::micros;

    use super::*;

    fn refuse(list: &mut Refusals, id: u64, reason: &str, at_us: u64) {
        let (event_id, rule, rejected) = (id.to_string(), "hooks".to_owned(), reason.to_owned());
        list.add(
            &Observation { event_id, rule, rejected, ..Observation::default() },
            StoreTime(at_us),
        );
        list.trim(StoreTime(at_us));
    }

    #[test]
    fn a_flood_of_refused_webhooks_is_counted_and_evicts_none_refused_for_another_reason() {
        let mut list = Refusals::default();
        (1..=2).for_each(|at_us| refuse(&mut list, 7, "payload_too_large", at_us));
        (3..1003).for_each(|it| refuse(&mut list, it, "key_invalid", it));
        assert_eq!(list.counts["hooks"].values().collect::<Vec<_>>(), [&1000, &2]);
        let seen = |it: &Refused| (it.id.clone(), it.deliveries);
        assert_eq!(list.events.len(), EVENTS_MAX);
        assert_eq!(list.events.first().map(seen), Some(("1002".to_owned(), 1)));
        assert_eq!(list.events.last().map(seen), Some(("7".to_owned(), 2)));
    }

    #[test]
    fn the_details_of_a_refused_webhook_expire_after_a_week_but_it_stays_in_the_totals() {
        let mut list = Refusals::default();
        refuse(&mut list, 1, "key_missing", 1);
        refuse(&mut list, 2, "key_missing", micros(LISTED) + 2);
        assert_eq!((list.events.len(), list.counts["hooks"]["key_missing"]), (1, 2));
    }
}
