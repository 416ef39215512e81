//! The keys without a final result. Concurrent requests share one read.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use latchkey_api::keys::{KeyState, KeySummary};
use latchkey_api::list::PAGE_MAX;
use latchkey_api::statistics::Open;
use latchkey_state::StoreError;
use tokio::time::timeout;

use super::Admin;
use super::problem::ApiResult;

/// How old the keys may be that are counted.
const FRESH: Duration = Duration::from_secs(1);

/// How old they may be if reading takes longer than [`PATIENCE`], because very many keys are open.
const STALE: Duration = Duration::from_secs(10);
const PATIENCE: Duration = Duration::from_millis(10);

/// The most keys in a list.
const KEYS_MAX: usize = PAGE_MAX;

/// The most keys that are read for it. Reading more would slow down the store.
pub const OPEN_READ_MAX: usize = 30_000;

/// How many are read from the store at once.
pub const OPEN_CHUNK: usize = 1_000;

/// The keys without a final result at one moment.
pub(super) struct OpenKeys {
    pub(super) keys: Vec<KeySummary>,
    /// Whether the store has more.
    pub(super) more: bool,
    /// The store's time.
    pub(super) now_us: u64,
    /// When reading began.
    began: Instant,
}

/// The keys that were read last, and whose turn it is to read.
#[derive(Default)]
pub(super) struct LastOpen {
    last: Mutex<Option<Arc<OpenKeys>>>,
    turn: tokio::sync::Mutex<()>,
}

impl LastOpen {
    /// The last keys, if they were read since then.
    fn since(&self, since: Option<Instant>) -> Option<Arc<OpenKeys>> {
        // The value is replaced as a whole, so a poisoned lock is safe to use.
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner).clone();
        last.filter(|last| since.is_none_or(|since| last.began >= since))
    }
}

impl Admin {
    /// The keys without a final result, as they are now.
    pub(super) async fn open_keys(&self) -> ApiResult<Arc<OpenKeys>> {
        self.open_since(Some(Instant::now())).await
    }

    /// How many keys are open now, or were a moment ago.
    pub(super) async fn open(self: &Arc<Self>) -> ApiResult<Open> {
        let admin = Arc::clone(self);
        let now = Instant::now();
        let mut reading =
            tokio::spawn(async move { admin.open_since(now.checked_sub(FRESH)).await });
        let read = match (
            timeout(PATIENCE, &mut reading).await,
            self.open.since(now.checked_sub(STALE)),
        ) {
            (Ok(read), _) => read,
            (Err(_), Some(open)) => return Ok(open.count()),
            (Err(_), None) => reading.await,
        };
        let read =
            read.unwrap_or_else(|error| Err(StoreError::Unavailable(error.to_string()).into()));
        Ok(read?.count())
    }

    /// Reads the keys, unless another request has since then.
    async fn open_since(&self, since: Option<Instant>) -> ApiResult<Arc<OpenKeys>> {
        let _turn = self.open.turn.lock().await;
        if let Some(open) = self.open.since(since) {
            return Ok(open);
        }
        let open = Arc::new(self.read_open().await?);
        let mut last = self.open.last.lock().unwrap_or_else(PoisonError::into_inner);
        *last = Some(Arc::clone(&open));
        Ok(open)
    }

    async fn read_open(&self) -> ApiResult<OpenKeys> {
        let began = Instant::now();
        let (mut stuck, mut others) = (Vec::new(), Vec::new());
        let (mut read, mut after) = (0, None);
        loop {
            let (records, next) = self.driver.open(after, OPEN_CHUNK).await?;
            let view = self.view();
            read += records.len();
            for (identity, record) in &records {
                let key = view.summary(identity, record);
                if key.stuck {
                    stuck.push(key);
                } else if others.len() < KEYS_MAX {
                    others.push(key);
                }
            }
            after = next;
            if after.is_none() || read >= OPEN_READ_MAX || stuck.len() >= KEYS_MAX {
                // Stuck keys need you, so the others make room.
                let mut keys = stuck;
                keys.extend(others);
                keys.truncate(KEYS_MAX);
                let (more, now_us) = (after.is_some() || read > keys.len(), view.moment.now.0);
                return Ok(OpenKeys { keys, more, now_us, began });
            }
        }
    }
}

impl OpenKeys {
    fn count(&self) -> Open {
        let mut open = Open { more: self.more, ..Open::default() };
        for key in &self.keys {
            open.stuck += u64::from(key.stuck);
            *match key.state {
                KeyState::InProgress => {
                    let age_s = self.now_us.saturating_sub(key.created_at_us) / 1_000_000;
                    open.oldest_in_progress_s = open.oldest_in_progress_s.max(Some(age_s));
                    &mut open.in_progress
                }
                KeyState::Lost => &mut open.lost,
                KeyState::Retryable => &mut open.retryable,
                KeyState::Exhausted => &mut open.exhausted,
                KeyState::Held => &mut open.held,
                // Completed between listing and reading: it is not open.
                KeyState::Completed => continue,
            } += 1;
        }
        open
    }
}
