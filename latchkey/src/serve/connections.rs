//! How many connections a listener has.
//!
//! If there is no room, a new connection replaces the oldest one without an authenticated request.
//! So strangers cannot keep gateways or operators out. Operators also replace each other, so that one
//! of them cannot keep the others out. Gateways wait instead, because they need their connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::endpoint::Caller;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;
use tracing::warn;

/// The maximum for gateways: 1000 gateways, with eight workers each and two calls per worker.
const GATEWAYS_MAX: u32 = 16_384;

/// The maximum without an authenticated request. An unfinished TLS greeting takes 90 kB.
const STRANGERS_MAX: usize = 1_024;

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
    all: VecDeque<(Arc<Caller>, AbortHandle, Instant)>,
    /// Those that turned out to be known.
    known: VecDeque<AbortHandle>,
    warned: Option<Instant>,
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
        let is_crowded = strangers.are_too_many().await;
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
    pub(super) fn add(&mut self, caller: Arc<Caller>, task: AbortHandle, connections: usize) {
        self.all.push_back((caller, task, Instant::now()));
        if self.all.len() + self.known.len() > 2 * connections + 64 {
            self.all.retain(|(_, task, _)| !task.is_finished());
            self.known.retain(|task| !task.is_finished());
        }
    }

    /// Whether the oldest one has to go. Waits while it is young.
    async fn are_too_many(&mut self) -> bool {
        while self.all.len() >= STRANGERS_MAX {
            self.all.retain(|(caller, task, _)| {
                let is_known = caller.is_known();
                self.known.extend(is_known.then(|| task.clone()));
                !is_known && !task.is_finished()
            });
            match self.all.front().filter(|_| self.all.len() >= STRANGERS_MAX) {
                Some((.., since)) if since.elapsed() > STRANGER_GRACE => return true,
                Some(_) => tokio::time::sleep(STRANGER_GRACE / 50).await,
                None => {}
            }
        }
        false
    }

    /// Closes the oldest connection without an authenticated request. If there is none, closes the oldest
    /// one at all, if that is allowed.
    fn close_oldest(&mut self, also_known: bool) -> bool {
        while let Some((caller, task, _)) = self.all.pop_front() {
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
            strangers.add(caller, task.abort_handle(), connections.count());
            tasks.push(task);
        }
        tasks.iter().map(|task| task.is_finished()).collect()
    }
}
