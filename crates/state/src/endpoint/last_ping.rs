//! Uses the server's last *ping*, a regular read of the store's clock, to answer gateways'
//! heartbeats, and to fail batches fast while the store is down.
//!
//! * **After a ping that was answered**, a heartbeat gets the time of that ping. So idle gateways
//!   cost the store nothing, however many there are.
//! * **After a ping or a whole batch has failed**, batches wait a moment for an extra ping. If the
//!   store does not answer it, the server says that it has applied nothing. The gateway then need
//!   not wait for the batch's deadline, and has time to try several other servers.
//!
//! A heartbeat is an empty batch. Pings write nothing, and neither do other reads on which no reply
//! to a gateway depends.

use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_core::time::StoreTime;
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::{CallError, Endpoint, STORE_TIMEOUT};
use crate::driver::PING_INTERVAL;
use crate::{Applied, Driver};

/// For how long gateways' heartbeats are answered from the last ping of the store. The next ping is
/// overdue by then.
const REUSED_FOR: Duration = PING_INTERVAL.saturating_mul(2);

/// From this round-trip time on, gateways pace their calls by the latency. Heartbeats must then
/// reach the store, so that gateways can measure that latency.
const FAR_ROUND_TRIP: Duration = Duration::from_millis(10);

/// How long a batch waits for the extra ping that rechecks a failed store, in addition to two round
/// trips.
const EXTRA_PING_WAIT: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct LastPing {
    result: watch::Sender<Ping>,
    /// Locked while a ping rechecks a failed store. All batches share that ping, so a slow store
    /// gets no more work.
    extra_ping: Arc<Mutex<()>>,
}

#[derive(Clone, Debug, Default)]
enum Ping {
    /// No ping has ended yet.
    #[default]
    None,
    Answered {
        store_time: StoreTime,
        at: Instant,
    },
    Failed {
        why: String,
    },
}

impl Endpoint {
    /// Takes the result of a ping: the store's time, or why it failed. The first failure in a row
    /// also asks the filters to end their streams to this server.
    pub fn note_ping(&self, result: Result<StoreTime, String>) {
        let has_failed = result.is_err();
        let ping = match result {
            Ok(store_time) => Ping::Answered { store_time, at: Instant::now() },
            Err(why) => Ping::Failed { why },
        };

        let before = self.0.last_ping.result.send_replace(ping);
        if has_failed && !matches!(before, Ping::Failed { .. }) {
            // Let Envoy pick another server. Later streams may stay, because the store can recover.
            let ends_later_streams = false;
            self.end_streams(ends_later_streams);
        }
    }

    /// Treats a failed batch as a failed ping. The next regular ping may be a second away, and a
    /// gateway makes only three calls for a client's request.
    pub(super) fn note_failed_batch(&self, why: &str) {
        // Skip sharded stores: if one Redis Cluster master hangs, each ping waits for it, but other
        // keys still work.
        if self.0.driver.parts() == 1 {
            self.note_ping(Err(why.to_owned()));
        }
    }

    /// Answers a heartbeat from the last ping. `None` if that ping failed or is stale, or the
    /// store's latency is high.
    pub(super) fn heartbeat_from_last_ping(&self) -> Option<Applied> {
        let Ping::Answered { store_time, at } = *self.0.last_ping.result.borrow() else {
            return None;
        };
        let age = at.elapsed();
        if age > REUSED_FOR || round_trip(&self.0.driver) >= FAR_ROUND_TRIP {
            return None;
        }

        // Gateways need a lower bound of the store's clock, and the store read its clock before
        // `at`.
        let now = store_time.plus(age);
        Some(Applied { now, results: Vec::new(), standings: Vec::new(), incidents: Vec::new() })
    }

    /// Fails if the last ping has failed, and the store still does not answer.
    pub(super) async fn reject_while_store_is_lost(&self) -> Result<(), CallError> {
        let has_failed = matches!(*self.0.last_ping.result.borrow(), Ping::Failed { .. });
        // Only a store on a network has a time limit. A local store fails for all its servers
        // alike, so the gateway gains nothing by failing over.
        if !has_failed || self.0.driver.time_limit().is_none() {
            return Ok(());
        }

        let mut results = self.0.last_ping.result.subscribe();
        self.start_extra_ping();
        let wait = EXTRA_PING_WAIT + 2 * round_trip(&self.0.driver);
        let _may_be_late = timeout(wait, results.changed()).await;

        let result = results.borrow().clone();
        match result {
            Ping::Failed { why } => Err(CallError::StoreLost(why)),
            Ping::None | Ping::Answered { .. } => Ok(()),
        }
    }

    /// Pings the store in the background. The ping goes on when batches stop waiting for it, so a
    /// store that is only slow is soon used again.
    fn start_extra_ping(&self) {
        let Ok(guard) = Arc::clone(&self.0.last_ping.extra_ping).try_lock_owned() else { return };
        let endpoint = self.clone();
        tokio::spawn(async move {
            let pinged = timeout(STORE_TIMEOUT, endpoint.0.driver.ping()).await;
            drop(guard);
            if let Ok(result) = pinged {
                endpoint.note_ping(result.map_err(|error| error.to_string()));
            }
        });
    }
}

fn round_trip(driver: &Driver) -> Duration {
    driver.round_trip()
}
