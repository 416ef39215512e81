//! Which keys and clients had their requests rejected.

use latchkey_core::key::identity::Identity;
use latchkey_core::strangers::KEYS_MAX_DEFAULT;
use latchkey_core::time::StoreTime;

use super::clashes::Clashes;
use super::history::Histories;
use super::note::{CountedOperation, Who};
use super::{Blocked, Clash, HISTORY_DAYS, History, Note, Statistic};
use crate::allowances::{Allowances, Share};
use crate::tables::buffered::{Evidence as _, Pending};
use crate::tables::dropped::Dropped;
use crate::{Driver, Incident, StoreError};

const HISTORY_US: u64 = HISTORY_DAYS * 24 * 60 * 60 * 1_000_000;

/// The evidence of all servers, and what this one has not written yet.
#[derive(Debug, Default)]
pub struct Rejections {
    clashes: Pending<Clashes>,
    keys: Pending<Blocked>,
    clients: Pending<Histories>,
    strangers_keys: Allowances,
    strangers_clients: Allowances,
}

impl Rejections {
    pub(super) fn note(&self, now: StoreTime, notes: &[Note]) {
        for Note { counted, what } in notes {
            let (who, what) = match (counted, what) {
                (CountedOperation::Claim(who), Some(what)) => (who, *what),
                (
                    CountedOperation::Complete(who, Some(failure))
                    | CountedOperation::Fail(who, Some(failure)),
                    Some(_),
                ) => (who, *failure),
                _ => continue,
            };
            if self.may_have_history(now, who) {
                self.clients.add(who.client.as_bytes(), now, |it| it.add(now, what, who));
            }
            if Statistic::REJECTIONS.contains(&what) {
                self.note_key(now, what, who);
            }
        }
    }

    /// If a rule takes the client from a header, a stranger can make up any number of clients.
    fn may_have_history(&self, now: StoreTime, who: &Who) -> bool {
        let share = Share { namespace: &who.namespace, rule: &who.rule, lifetime_us: HISTORY_US };
        let client = who.client.as_bytes();
        match who.strangers {
            Some(_) => self.strangers_clients.admit(share, client, KEYS_MAX_DEFAULT, now),
            // Only claims have terms, but an outcome follows its claim.
            None => !self.strangers_clients.excludes(share, client, KEYS_MAX_DEFAULT),
        }
    }

    /// Whether the rejections of a key may have an entry for `lifetime_us`.
    fn may_count_for_key(
        &self,
        now: StoreTime,
        what: Statistic,
        who: &Who,
        lifetime_us: u64,
    ) -> bool {
        let Some(strangers) = who.strangers else { return true };
        // Such a key is never dropped, and its operator needs to know whether a client waits.
        let stays = !strangers.is_certain && matches!(what, Statistic::Held | Statistic::Exhausted);
        let share = Share { namespace: &who.namespace, rule: &who.rule, lifetime_us };
        stays || self.strangers_keys.admit(share, &who.identity.0, strangers.keys_max, now)
    }

    fn note_key(&self, now: StoreTime, what: Statistic, who: &Who) {
        let [conflicts, mismatches] =
            [Statistic::Conflicts, Statistic::Mismatches].map(|it| u64::from(it == what));
        let lifetime_us = if what == Statistic::Held { who.held_ttl_us } else { who.ttl_us };
        let until_us = now.plus(lifetime_us).0;
        let blocked = Blocked { mismatches, retries: 1 - mismatches, last_at_us: now.0, until_us };
        if self.may_count_for_key(now, what, who, lifetime_us) {
            self.keys.add(&who.identity.0, now, |it| it.merge(&blocked, now));
        }
        if conflicts + mismatches > 0 {
            // The label of a different request would name the key after an order that never ran.
            let label = if mismatches > 0 { String::new() } else { who.label.clone() };
            let [namespace, rule, client] = who.names().map(str::to_owned);
            let last_at_us = now.0;
            let clash = Clash {
                namespace,
                rule,
                client,
                label,
                conflicts,
                mismatches,
                duplicates: 0,
                last_at_us,
            };
            self.clashes.add(&[], now, |it| it.add(who.identity, clash));
        }
    }

    pub(super) fn note_duplicate(&self, now: StoreTime, incident: &Incident) {
        let Incident { identity, namespace, rule, client, label, .. } = incident.clone();
        let last_at_us = now.0;
        let clash =
            Clash { namespace, rule, client, label, duplicates: 1, last_at_us, ..Clash::default() };
        self.clashes.add(&[], now, |it| it.add(identity, clash));
    }

    pub(crate) fn dropped(&self) -> [Dropped; 3] {
        [
            self.clashes.dropped("conflicts"),
            self.clients.dropped("client_reports"),
            self.keys.dropped("rejected_retries"),
        ]
    }

    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.clashes.flush(driver, is_last).await?;
        self.clients.flush(driver, is_last).await?;
        self.keys.flush(driver, is_last).await
    }

    /// The keys with conflicts, mismatches or suspected duplicates in the last day, by identity.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn clashes(&self, driver: &Driver) -> Result<Vec<(String, Clash)>, StoreError> {
        Ok(self.clashes.read(driver, &[]).await?.list())
    }

    /// The rejected retries of a key.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_key(&self, driver: &Driver, key: Identity) -> Result<Blocked, StoreError> {
        self.keys.read(driver, &key.0).await
    }

    /// The namespaces that have a client with this name, sorted.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn namespaces_of_client(
        &self,
        driver: &Driver,
        client: &str,
    ) -> Result<Vec<String>, StoreError> {
        Ok(self.clients.read(driver, client.as_bytes()).await?.namespaces())
    }

    /// What a client got in the namespaces that are `wanted`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_client(
        &self,
        driver: &Driver,
        client: &str,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<History, StoreError> {
        Ok(self.clients.read(driver, client.as_bytes()).await?.joined(wanted, driver.moment().now))
    }
}
