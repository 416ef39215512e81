//! Each client's request outcomes in the last months, for the report that operators share with that
//! client.
//!
//! Each server counts in memory, and regularly merges its counts into one store entry for each
//! client name. It learns the outcomes from its own replies, and from gateways' reports of errors.

mod history;

use std::time::Duration;

use latchkey_core::retention::strangers::KEYS_MAX_DEFAULT;
use latchkey_core::time::{DAY_S, StoreTime};

pub use history::{Example, HISTORY_DAYS, History, IDLE_DAYS};

use crate::statistics::{Note, OTHERS, Report, Who};
use crate::tables::allowances::{Allowances, Share};
use crate::tables::buffered::Buffered;
use crate::tables::dropped::Dropped;
use crate::{Driver, StoreError};
use history::Histories;

const HISTORY: Duration = Duration::from_secs(HISTORY_DAYS * DAY_S);

/// Each client's daily request outcomes from all servers, including what this server has not
/// written yet.
#[derive(Debug, Default)]
pub struct ClientReports {
    clients: Buffered<Histories>,
    /// Limits how many distinct clients of unauthenticated senders are tracked.
    unauthenticated_clients: Allowances,
    /// Limits how many distinct clients are tracked from gateways' error reports. A request that is
    /// rejected without a claim can carry any client name.
    rejected_clients: Allowances,
}

impl ClientReports {
    /// Adds to each client's history what it got for the operations in `notes`, each of which this
    /// server has just answered.
    pub(crate) fn note(&self, now: StoreTime, notes: &[Note]) {
        for note in notes {
            if let Some((who, _)) = note.seen_by_client()
                && self.may_have_history(now, who)
            {
                self.clients.add(who.client.as_bytes(), now, |histories| histories.add(now, note));
            }
        }
    }

    /// Adds the errors and conflicts in a gateway's `report` to each client's daily request
    /// outcomes.
    pub(crate) fn note_results(&self, now: StoreTime, report: &Report) {
        let Report { namespace, counts, .. } = report;
        for count in counts {
            let has_trouble = count.result.is_error() || count.conflicts > 0;
            // `OTHERS` stands for all clients that the gateway has not counted by name.
            if !has_trouble || count.client == OTHERS {
                continue;
            }

            let share = Share { namespace, rule: &count.rule, lifetime: HISTORY };
            let client = count.client.as_bytes();
            if self.rejected_clients.admit(share, client, KEYS_MAX_DEFAULT, now) {
                self.clients
                    .add(client, now, |histories| histories.add_results(now, namespace, count));
            }
        }
    }

    /// Whether this client has or gets a place in the quota of clients whose outcomes are kept. If
    /// a rule takes the client from a header, an unauthenticated sender can make up any number of
    /// clients.
    fn may_have_history(&self, now: StoreTime, who: &Who) -> bool {
        let share = Share { namespace: &who.namespace, rule: &who.rule, lifetime: HISTORY };
        let client = who.client.as_bytes();
        match who.unauthenticated {
            // The sender may be unauthenticated.
            Some(_) => self.unauthenticated_clients.admit(share, client, KEYS_MAX_DEFAULT, now),
            // Only claims say whether the sender is authenticated. So skip any other operation if
            // the quota for unauthenticated clients has no room for its client.
            None => !self.unauthenticated_clients.excludes(share, client, KEYS_MAX_DEFAULT),
        }
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.clients.dropped("client_reports")
    }

    /// Writes the counts that are due to the store. The server's last flush (`is_last`) writes all.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.clients.flush(driver.side_data(), is_last).await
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
        Ok(self.clients.read(driver.side_data(), client.as_bytes()).await?.namespaces())
    }

    /// A client's daily request outcomes in the namespaces that are `wanted`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_client(
        &self,
        driver: &Driver,
        client: &str,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<History, StoreError> {
        Ok(self.of_clients(driver, &[client.as_bytes()], wanted).await?.pop().unwrap_or_default())
    }

    /// The same for distinct `clients`, read in one round trip.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_clients(
        &self,
        driver: &Driver,
        clients: &[&[u8]],
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<History>, StoreError> {
        let all = self.clients.read_all(driver.side_data(), clients).await?;
        Ok(all.iter().map(|histories| histories.joined(&wanted, driver.moment().now)).collect())
    }
}
