//! Deletes expired entries of the audit log, and records that in the chain.

use std::time::Duration;

use latchkey_state::{Collection, Driver, StoreError};

use super::CHUNK;
use super::chain::{AuditLog, LINKS_CHUNK};
use super::link::{Link, StoredLink};
use crate::Signer;

/// The pause between two steps. Payments must not wait long for the store.
const PAUSE: Duration = Duration::from_millis(100);

/// A server without the secret cannot sign what it deletes. So it gives the others this time to be first, in µs.
const UNSIGNED_DELAY_US: u64 = 60_000_000;

impl AuditLog {
    /// Deletes the entries that were written before `expired_before_us`, and their links. If there are no such
    /// entries, it only reads.
    ///
    /// # Errors
    /// If the store cannot be reached. What is left is still a valid log.
    pub async fn trim(&self, expired_before_us: u64) -> Result<(), StoreError> {
        let signer = self.secrets.signer().await;
        let delay_us = if signer.has_secret() { 0 } else { UNSIGNED_DELAY_US };
        let before = expired_before_us.saturating_sub(delay_us);
        let Some((latest_expired, _)) = self.driver.log(Some(before), 1).await?.pop() else {
            return Ok(());
        };
        // Not the time itself. After a wrong clock, that time could excuse entries that are yet to be written.
        let trimmed_before = latest_expired.saturating_add(1);
        self.record_trimming(trimmed_before, &signer).await?;
        // Entries go first, so that none is ever without its link.
        while self.driver.drop_log_before(trimmed_before, CHUNK).await? == CHUNK {
            tokio::time::sleep(PAUSE).await;
        }
        self.drop_links(trimmed_before, &signer).await
    }

    async fn record_trimming(
        &self,
        trimmed_before: u64,
        signer: &Signer,
    ) -> Result<(), StoreError> {
        // An unsigned link proves nothing to those who check signatures, and they would have to accept it.
        if self.lacks_secret().await? {
            return Ok(());
        }
        if let Some(latest) = self.latest_link(signer).await?
            && latest.link.trimmed_before >= Some(trimmed_before)
            && (latest.is_signed || !signer.has_secret())
        {
            return Ok(());
        }
        let link = Link {
            trimmed_before: Some(trimmed_before),
            trimmed_at: Some(self.driver.moment().now.0),
            ..Link::default()
        };
        self.add_link(link).await.map(drop)
    }

    /// Deletes the links that name only deleted entries. The latest of them stays: a link of 0.3.0 does not
    /// sign its number, so it cannot show by itself that the links before it have expired.
    async fn drop_links(&self, trimmed_before: u64, signer: &Signer) -> Result<(), StoreError> {
        let mut after = Driver::log_name(trimmed_before);
        let mut has_kept_one = false;
        loop {
            let rows = self.driver.log_rows(Collection::Chain, Some(after), LINKS_CHUNK).await?;
            let mut expired = Vec::new();
            for row in &rows {
                after = row.name;
                let stored = StoredLink::read(row, signer);
                let records_this_trimming = stored.link.trimmed_before >= Some(trimmed_before);
                if stored.next_number() >= trimmed_before || records_this_trimming {
                    continue;
                }
                if has_kept_one {
                    expired.push(row.name);
                }
                has_kept_one = true;
            }
            self.driver.drop_links(&expired).await?;
            if rows.len() < LINKS_CHUNK {
                return Ok(());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
