//! A value that takes a while to read from the store, and that scrapes share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::time::timeout;

/// How old the value may be. Prometheus usually asks every 15 s or more.
const FRESH: Duration = Duration::from_secs(10);

/// How old it may be if reading takes longer than [`READ_TIMEOUT`]. That happens with a far store,
/// and while a flood of keys that wait for a retry is still in the list of unfinished keys.
const STALE: Duration = Duration::from_secs(90);
const READ_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The last value and its time. It is read at most once within [`FRESH`].
pub(super) struct Cached<T> {
    last: Arc<Mutex<Option<(Instant, T)>>>,
    /// Locked while the value is read.
    read_lock: Arc<Mutex<()>>,
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self { last: Arc::default(), read_lock: Arc::default() }
    }
}

impl<T: Clone + Send + 'static> Cached<T> {
    /// The last value if it is fresh, or else the result of `read`. `None` if `read` fails, or if
    /// it is slow and there is no recent value.
    pub(super) async fn get(
        &self,
        read: impl Future<Output = Option<T>> + Send + 'static,
    ) -> Option<T> {
        let Ok(guard) = timeout(READ_TIMEOUT, self.read_lock.clone().lock_owned()).await else {
            return self.last_within(STALE).await;
        };
        if let Some(value) = self.last_within(FRESH).await {
            return Some(value);
        }

        // A separate task goes on if this scrape gives up, so that the next one gets the value.
        let last = self.last.clone();
        let reading = tokio::spawn(async move {
            let value = read.await;
            *last.lock().await = value.clone().map(|value| (Instant::now(), value));
            drop(guard);
            value
        });

        match timeout(READ_TIMEOUT, reading).await {
            Ok(value) => value.ok().flatten(),
            Err(_) => self.last_within(STALE).await,
        }
    }

    async fn last_within(&self, age: Duration) -> Option<T> {
        let last = self.last.lock().await.clone();
        last.filter(|(read_at, _)| read_at.elapsed() < age).map(|(_, value)| value)
    }
}
