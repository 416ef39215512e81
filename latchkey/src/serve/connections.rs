//! How many connections a listener has.
//!
//! If there is no room, a new connection replaces the oldest one without an authenticated request.
//! So strangers cannot keep gateways or operators out. Operators also replace each other, so that one
//! of them cannot keep the others out. Gateways wait instead, because they need their connections.
//! An address that floods the listener only replaces its own connections, and delays no other.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::endpoint::Caller;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;
use tracing::warn;

/// The maximum for gateways: 1000 gateways, with eight workers each and two calls per worker.
const GATEWAYS_MAX: u32 = 16_384;

/// The maximum without an authenticated request. An unfinished TLS greeting takes 90 kB.
const STRANGERS_MAX: usize = 768;

/// The same for the admin API, where one takes up to 250 kB with HTTP/2.
const ADMIN_STRANGERS_MAX: usize = 128;

/// An address with more of them loses one at once, unless a gateway or an operator has used it.
const FLOOD: usize = 64;

/// How long such a connection keeps its place. When a fleet connects at once, gateways must not replace
/// each other.
const STRANGER_GRACE: Duration = Duration::from_millis(250);

/// The maximum for metrics: a few Prometheus servers.
const SCRAPERS_MAX: u32 = 64;

/// The maximum for the admin API. A dashboard has up to six.
const OPERATORS_MAX: u32 = 512;

/// The files of the store, the log, the runtime and the listeners.
const OWN_FILES: u32 = 128;

/// How often a full listener is logged.
const WARN: Duration = Duration::from_secs(60);

/// The maximum for each listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) gateways: u32,
    pub(super) scrapers: u32,
    pub(super) operators: u32,
}

/// The connections of a listener, with a limit.
#[derive(Clone, Debug)]
pub(super) struct Connections {
    most: u32,
    /// Whether a new connection can replace one with an authenticated request.
    replaces_known: bool,
    free: Arc<Semaphore>,
}

/// Connections without an authenticated request, the oldest first. May also contain others.
#[derive(Debug, Default)]
pub(super) struct Strangers {
    all: VecDeque<Connection>,
    /// Those that turned out to be known, and all addresses that such connections had.
    known: VecDeque<AbortHandle>,
    known_addresses: HashSet<Option<IpAddr>>,
    warned: Option<Instant>,
}

#[derive(Debug)]
struct Connection {
    caller: Arc<Caller>,
    address: Option<IpAddr>,
    task: AbortHandle,
    since: Instant,
}

// === impl Limits ===

impl Limits {
    /// The limits for a given number of open files. Gateways get most of them.
    pub(super) fn within(files: u32) -> Self {
        let (scrapers, operators) =
            ((files / 16).min(SCRAPERS_MAX), (files / 8).min(OPERATORS_MAX));
        let rest = files.saturating_sub(OWN_FILES + scrapers + operators);
        Self { gateways: rest.clamp(1, GATEWAYS_MAX), scrapers, operators }
    }
}

// === impl Connections ===

impl Connections {
    /// No connections yet, and up to `most`.
    pub(super) fn none(most: u32, replaces_known: bool) -> Self {
        Self { most, replaces_known, free: Arc::new(Semaphore::new(most as usize)) }
    }

    /// The number of connections.
    #[must_use]
    pub(super) fn count(&self) -> usize {
        (self.most as usize).saturating_sub(self.free.available_permits())
    }

    /// Waits for room for another connection, and makes room if a stranger has it.
    pub(super) async fn enter(&self, strangers: &mut Strangers) -> Option<OwnedSemaphorePermit> {
        let most = if self.replaces_known { ADMIN_STRANGERS_MAX } else { STRANGERS_MAX };
        let is_crowded = strangers.are_too_many(most).await;
        if is_crowded || self.free.available_permits() == 0 {
            let closed = strangers.close_oldest(self.replaces_known && !is_crowded);
            if strangers.warned.is_none_or(|it| it.elapsed() > WARN) {
                strangers.warned = Some(Instant::now());
                warn!(connections = self.count(), closed, "too many connections");
            }
        }
        self.free.clone().acquire_owned().await.ok()
    }

    /// Waits until all connections end. Call this after the last `enter`.
    pub(super) async fn gone(&self) {
        // The semaphore is never closed.
        let _ = self.free.acquire_many(self.most).await;
    }
}

// === impl Strangers ===

impl Strangers {
    /// Adds a connection to a listener that now has `connections`.
    pub(super) fn add(
        &mut self,
        (caller, address): (Arc<Caller>, Option<IpAddr>),
        task: AbortHandle,
        connections: usize,
    ) {
        self.all.push_back(Connection { caller, address, task, since: Instant::now() });
        if self.all.len() + self.known.len() > 2 * connections + 64 {
            self.sort();
            self.known.retain(|task| !task.is_finished());
        }
    }

    /// Leaves only open connections of strangers in `all`.
    fn sort(&mut self) {
        if self.known_addresses.len() > GATEWAYS_MAX as usize {
            self.known_addresses.clear();
        }
        self.all.retain(|it| {
            let is_known = it.caller.is_known();
            if is_known {
                self.known.push_back(it.task.clone());
                self.known_addresses.insert(it.address);
            }
            !is_known && !it.task.is_finished()
        });
    }

    /// Whether the first one has to go: that of a flood, or else the oldest. Waits while that is young.
    async fn are_too_many(&mut self, most: usize) -> bool {
        while self.all.len() >= most {
            self.sort();
            if self.all.len() < most {
                break;
            }
            if let Some(flooding) = self.oldest_of_flood().and_then(|at| self.all.remove(at)) {
                self.all.push_front(flooding);
                return true;
            }
            if self.all.front().is_some_and(|it| it.since.elapsed() > STRANGER_GRACE) {
                return true;
            }
            tokio::time::sleep(STRANGER_GRACE / 50).await;
        }
        false
    }

    fn oldest_of_flood(&self) -> Option<usize> {
        let mut counts = HashMap::<_, (usize, usize)>::new();
        for (at, it) in self.all.iter().enumerate() {
            counts.entry(it.address).or_insert((0, at)).0 += 1;
        }
        counts.retain(|address, (count, _)| {
            *count > FLOOD && !self.known_addresses.contains(address)
        });
        counts.into_values().max().map(|(_, at)| at)
    }

    /// Closes the oldest connection without an authenticated request. If there is none, closes the oldest
    /// one at all, if that is allowed.
    fn close_oldest(&mut self, also_known: bool) -> bool {
        while let Some(Connection { caller, task, .. }) = self.all.pop_front() {
            if caller.is_known() {
                self.known.push_back(task);
            } else if !task.is_finished() {
                task.abort();
                return true;
            }
        }
        while also_known && let Some(task) = self.known.pop_front() {
            if !task.is_finished() {
                task.abort();
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gateways_get_most_files_whatever_the_limit_is() {
        for files in [256, 1024, 4096, 20_000, u32::MAX] {
            let Limits { gateways, scrapers, operators } = Limits::within(files);
            assert!(OWN_FILES + gateways + scrapers + operators <= files, "{files}");
            assert!(gateways > scrapers + operators, "{files}");
        }
        assert_eq!(Limits::within(20_000).gateways, GATEWAYS_MAX);
    }

    #[tokio::test]
    async fn a_new_connection_replaces_the_oldest_stranger() {
        assert_eq!(ended(false, [true, false, false, false]).await, [false, true, false, false]);
        assert_eq!(ended(true, [true, false, false, false]).await, [false, true, false, false]);
    }

    #[tokio::test]
    async fn operators_replace_the_oldest_of_them() {
        assert_eq!(ended(true, [true; 4]).await, [true, false, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_from_one_address_delays_and_replaces_no_other_connection() {
        let (connections, mut strangers) =
            (Connections::none(GATEWAYS_MAX, false), Strangers::default());
        let (began, mut tasks) = (tokio::time::Instant::now(), Vec::new());
        for number in 0..2 * STRANGERS_MAX {
            connections.enter(&mut strangers).await;
            let task = tokio::spawn(std::future::pending::<()>());
            let address = IpAddr::from([127, 0, 0, if number == 0 { 1 } else { 2 }]);
            strangers.add((Arc::default(), Some(address)), task.abort_handle(), number);
            tasks.push(task);
        }
        while !tasks[1].is_finished() {
            tokio::task::yield_now().await;
        }
        assert_eq!((tasks[0].is_finished(), began.elapsed()), (false, Duration::ZERO));
    }

    /// Which connections were closed for others, with room for three.
    async fn ended<const N: usize>(replaces_known: bool, known: [bool; N]) -> Vec<bool> {
        let connections = Connections::none(3, replaces_known);
        let mut strangers = Strangers::default();
        let mut tasks = Vec::new();
        for known in known {
            let permit = connections.enter(&mut strangers).await;
            let task = tokio::spawn(async move {
                let _permit = permit;
                std::future::pending::<()>().await;
            });
            let caller = Arc::new(Caller::default());
            if known {
                caller.accept();
            }
            strangers.add((caller, None), task.abort_handle(), connections.count());
            tasks.push(task);
        }
        tasks.iter().map(|task| task.is_finished()).collect()
    }
}
