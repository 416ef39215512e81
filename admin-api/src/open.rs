//! The keys without a final result. Concurrent requests share one read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use latchkey_api::keys::{KeyState, KeySummary};
use latchkey_api::statistics::Open;
use latchkey_state::StoreError;
use tokio::time::timeout;

use super::Admin;
use super::list::urgency;
use super::problem::ApiResult;
use super::scope::Scope;

/// How old the keys may be that are counted. Reading them takes at most a tenth of the time.
const FRESH: Duration = Duration::from_secs(1);

/// How old they may be if reading takes longer than [`PATIENCE`], because very many keys are open.
const STALE: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_millis(10);

/// The most keys that lists and searches look at: about 40 MB.
const KEYS_MAX: usize = 50_000;

/// The most keys that are read for that. Reading more would slow down the store.
pub const OPEN_READ_MAX: usize = 250_000;

/// How many are read from the store at once.
pub const OPEN_CHUNK: usize = 1_000;

/// The keys without a final result at one moment.
pub(super) struct OpenKeys {
    keys: Vec<KeySummary>,
    /// Whether the store has more.
    pub(super) more: bool,
    /// The store's time.
    pub(super) now_us: u64,
    /// The numbers of all keys that were read, by namespace, and whether the store has even more.
    counted: (BTreeMap<String, Open>, bool),
    /// When reading began, and how long it took.
    began: Instant,
    took: Duration,
}

/// The keys that were read last, and whose turn it is to read.
#[derive(Default)]
pub(super) struct LastOpen {
    last: Mutex<Option<Arc<OpenKeys>>>,
    turn: tokio::sync::Mutex<()>,
}

impl OpenKeys {
    pub(super) fn within(&self, scope: &Scope) -> impl Iterator<Item = &KeySummary> + use<'_> {
        let scope = scope.clone();
        self.keys.iter().filter(move |key| scope.has(&key.namespace))
    }

    fn counted(&self, scope: &Scope) -> Open {
        let (counted, more) = &self.counted;
        let counted = counted.iter().filter(|(namespace, _)| scope.has(namespace));
        counted.fold(Open { more: *more, ..Open::default() }, |all, (_, it)| Open {
            in_progress: all.in_progress + it.in_progress,
            lost: all.lost + it.lost,
            retryable: all.retryable + it.retryable,
            exhausted: all.exhausted + it.exhausted,
            held: all.held + it.held,
            stuck: all.stuck + it.stuck,
            oldest_in_progress_s: all.oldest_in_progress_s.max(it.oldest_in_progress_s),
            more: all.more,
        })
    }
}

impl LastOpen {
    fn get(&self, is_fit: impl Fn(&OpenKeys) -> bool) -> Option<Arc<OpenKeys>> {
        // The value is replaced as a whole, so a poisoned lock is safe to use.
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner).clone();
        last.filter(|last| is_fit(last))
    }
}

impl Admin {
    /// The keys without a final result, as they are now.
    pub(super) async fn open_keys(&self) -> ApiResult<Arc<OpenKeys>> {
        let now = Instant::now();
        self.open_unless(|last| last.began >= now).await
    }

    /// The same as they were a moment ago.
    pub(super) async fn recent_keys(self: &Arc<Self>) -> ApiResult<Arc<OpenKeys>> {
        let admin = Arc::clone(self);
        let is_fresh = |last: &OpenKeys| last.began.elapsed() < FRESH.max(10 * last.took);
        let mut reading = tokio::spawn(async move { admin.open_unless(is_fresh).await });
        let read = timeout(PATIENCE, &mut reading).await;
        let read = match (read, self.open.get(|last| last.began.elapsed() < STALE)) {
            (Ok(read), _) => read,
            (Err(_), Some(open)) => return Ok(open),
            (Err(_), None) => reading.await,
        };
        read.unwrap_or_else(|error| Err(StoreError::Unavailable(error.to_string()).into()))
    }

    /// How many keys are open now, or were a moment ago.
    pub(super) async fn open(self: &Arc<Self>, scope: &Scope) -> ApiResult<Open> {
        Ok(self.recent_keys().await?.counted(scope))
    }

    /// Reads the keys, unless the last ones are fit.
    async fn open_unless(&self, is_fit: impl Fn(&OpenKeys) -> bool) -> ApiResult<Arc<OpenKeys>> {
        let _turn = self.open.turn.lock().await;
        if let Some(open) = self.open.get(is_fit) {
            return Ok(open);
        }
        let open = Arc::new(self.read_open().await?);
        let mut last = self.open.last.lock().unwrap_or_else(PoisonError::into_inner);
        *last = Some(Arc::clone(&open));
        Ok(open)
    }

    async fn read_open(&self) -> ApiResult<OpenKeys> {
        let (began, mut keys, mut counted) = (Instant::now(), Vec::new(), BTreeMap::new());
        let (mut read, mut after, mut more) = (0, None, false);
        loop {
            let (records, next) = self.driver.open(after, OPEN_CHUNK).await?;
            let (view, is_last) =
                (self.view(), next.is_none() || read + OPEN_CHUNK >= OPEN_READ_MAX);
            let now_us = view.moment.now.0;
            for (identity, record) in &records {
                let key = view.summary(identity, record);
                count(counted.entry(key.namespace.clone()).or_default(), &key, now_us);
                keys.push(key);
            }
            if keys.len() > KEYS_MAX && (is_last || keys.len() > KEYS_MAX + 10 * OPEN_CHUNK) {
                // The oldest stuck keys need you most, so the others make room.
                keys.select_nth_unstable_by(KEYS_MAX, |a, b| urgency(a).cmp(&urgency(b)));
                keys.truncate(KEYS_MAX);
                more = true;
            }
            if is_last {
                let (more, counted, took) =
                    (more || next.is_some(), (counted, next.is_some()), began.elapsed());
                return Ok(OpenKeys { keys, more, now_us, counted, began, took });
            }
            (read, after) = (read + OPEN_CHUNK, next);
        }
    }
}

fn count(open: &mut Open, key: &KeySummary, now_us: u64) {
    open.stuck += u64::from(key.stuck);
    *match key.state {
        KeyState::InProgress => {
            let age_s = now_us.saturating_sub(key.created_at_us) / 1_000_000;
            open.oldest_in_progress_s = open.oldest_in_progress_s.max(Some(age_s));
            &mut open.in_progress
        }
        KeyState::Lost => &mut open.lost,
        KeyState::Retryable => &mut open.retryable,
        KeyState::Exhausted => &mut open.exhausted,
        KeyState::Held => &mut open.held,
        // Completed between listing and reading: it is not open.
        KeyState::Completed => return,
    } += 1;
}
