//! Which keys and clients had their requests rejected.

use latchkey_core::identity::Identity;
use latchkey_core::time::StoreTime;

use super::clashes::Clashes;
use super::history::Histories;
use super::note::{CountedOperation, Who};
use super::{Blocked, Clash, History, Note, Statistic};
use crate::pending::{Evidence as _, Pending};
use crate::{Driver, Incident, StoreError};

/// The evidence of all servers, and what this one has not written yet.
#[derive(Debug, Default)]
pub struct Rejections {
    clashes: Pending<Clashes>,
    keys: Pending<Blocked>,
    clients: Pending<Histories>,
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
            self.clients.add(who.client.as_bytes(), now, |it| it.add(now, what, who));
            if Statistic::REJECTIONS.contains(&what) {
                self.note_key(now, what, who);
            }
        }
    }

    fn note_key(&self, now: StoreTime, what: Statistic, who: &Who) {
        let [conflicts, mismatches] =
            [Statistic::Conflicts, Statistic::Mismatches].map(|it| u64::from(it == what));
        let until_us =
            now.plus(if what == Statistic::Held { who.held_ttl_us } else { who.ttl_us }).0;
        let blocked = Blocked { mismatches, retries: 1 - mismatches, last_at_us: now.0, until_us };
        self.keys.add(&who.identity.0, now, |it| it.merge(&blocked, now));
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
