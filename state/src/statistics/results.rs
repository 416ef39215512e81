//! Deduplicates the gateways' reports of results, which a gateway may send to several servers.
//!
//! A gateway repeats a report whose reply was lost. So before a server counts a report, it adds a receipt with the
//! report's id to the store. If another receipt is there, another copy has counted. No call waits for that:
//! reports wait in memory, also while the store is away, and one flush writes the receipts for all of them.

use std::collections::BTreeMap;

use latchkey_core::key::identity::framed_digest;
use latchkey_core::time::MINUTE_US;
use parking_lot::{Mutex, MutexGuard};

use super::{RequestResult, seconds};
use crate::tables::dropped::{DropCounter, Dropped};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// How long the store remembers that a gateway's statistics report was counted. A duplicate that arrives later,
/// because the gateway was cut off, is counted again.
const RECEIPT_KEPT_US: u64 = 15 * MINUTE_US;

/// The most counters of request results that are buffered: up to 35 MB with the longest rule and client names.
/// Further reports from gateways are dropped.
const COUNTS_MAX: usize = 50_000;

/// The most ids of gateway reports that one request to the store writes for deduplication.
const RECEIPTS_AT_ONCE: usize = 500;

/// The furthest that a gateway's reported request counts are backdated, in s, because readers of the statistics
/// assume that older time buckets no longer change.
const AGE_MAX_S: u64 = 90;

/// One Envoy worker's request counts for a few seconds, by rule, client and the result that the client got.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) namespace: String,
    /// When the reported requests got their results, by the store's clock, in s.
    pub(crate) at_s: u64,
    pub(crate) counts: Vec<ResultCount>,
}

#[derive(Debug)]
pub(crate) struct ResultCount {
    pub(crate) rule: String,
    pub(crate) client: String,
    pub(crate) result: RequestResult,
    pub(crate) requests: u64,
}

/// The gateways' reports of request results, buffered until their ids are stored for deduplication.
#[derive(Debug, Default)]
pub(crate) struct ResultReports {
    waiting: Mutex<Waiting>,
    dropped: DropCounter,
}

#[derive(Debug, Default)]
struct Waiting {
    /// The gateways' buffered reports, each with a random text that is stored under the report's id. After a lost
    /// reply, that text lets this server recognise its own write.
    reports: BTreeMap<Name, (String, Report)>,
    counts: usize,
}

impl ResultReports {
    pub(crate) fn put(&self, id: &[u8], report: Report) {
        let name = Name(framed_digest([b"results", report.namespace.as_bytes(), id]));
        let mut waiting = self.lock();
        if waiting.reports.contains_key(&name) || report.counts.is_empty() {
            return;
        }
        if waiting.counts + report.counts.len() > COUNTS_MAX {
            return self.dropped.count_one();
        }
        waiting.counts += report.counts.len();
        waiting.reports.insert(name, (fastrand::u64(..).to_string(), report));
    }

    /// Calls `count` with each buffered gateway report of request results that no server has counted yet.
    pub(crate) async fn flush(
        &self,
        driver: &Driver,
        mut count: impl FnMut(&Report),
    ) -> Result<(), StoreError> {
        let receipts: Vec<_> = self
            .lock()
            .reports
            .iter()
            .map(|(name, (receipt, _))| (*name, receipt.clone()))
            .collect();
        for part in receipts.chunks(RECEIPTS_AT_ONCE) {
            let now = driver.moment().now;
            let kept = Kept::Until(now.plus(RECEIPT_KEPT_US));
            let entries = part.iter().map(|(name, receipt)| (*name, receipt.clone(), kept));
            let answers =
                driver.side_data().add_all(Collection::Statistics, entries.collect()).await;
            for ((name, receipt), answer) in part.iter().zip(answers) {
                let is_first = answer?.is_none_or(|stored| stored == *receipt);
                if let Some(mut report) = self.remove(name, receipt).filter(|_| is_first) {
                    report.at_s = report.at_s.max(seconds(now).saturating_sub(AGE_MAX_S));
                    count(&report);
                }
            }
        }
        Ok(())
    }

    /// Removes a gateway's report from the buffer, if `name` and the random text `receipt` match. `None` if another
    /// flush has removed it.
    fn remove(&self, name: &Name, receipt: &str) -> Option<Report> {
        let mut waiting = self.lock();
        waiting.reports.get(name).filter(|(own, _)| own == receipt)?;
        let (_, report) = waiting.reports.remove(name)?;
        waiting.counts -= report.counts.len();
        Some(report)
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.dropped.named("results")
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }
}
