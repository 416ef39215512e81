//! Reads and caches the *open* keys, which have no final result, for operators' lists and counts.
//! Concurrent requests share one read.
//!
//! An open key is running, *stuck* (it needs an operator's decision), or *waiting* for its client's
//! retry. There can be very many waiting keys, so each caller says how many of those to read. A
//! *proposal* is a change to a key that waits for a second operator.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_api::keys::{KeyState, KeySummary};
use latchkey_api::statistics::Open;
use latchkey_core::time::StoreTime;
use latchkey_state::StoreError;
use latchkey_state::driver::ReadLimits;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::operations::{proposal, proposal_pointers, proposed_keys};
use super::view::View;
use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;

/// How long a read is reused for counts. A slow read is reused for ten times as long as it took, so
/// that the server spends at most a tenth of its time reading.
const FRESH: Duration = Duration::from_secs(1);

/// How old a read may be that is used because a new one is slow.
const STALE: Duration = Duration::from_secs(30);
/// How long a caller waits for a new read before an older one will do.
const WAIT_FOR_FRESH: Duration = Duration::from_millis(10);

/// The most keys that lists and searches look at: about 40 MB.
const KEYS_MAX: usize = 50_000;

/// The most keys of each kind that are read for that. Reading more would slow down the store.
pub const OPEN_READ_MAX: usize = ReadLimits::STUCK.stuck_or_running;

/// How many waiting keys of each kind are read if stuck keys matter more: the largest page of a
/// list.
pub(crate) const SOME_WAITING: usize = latchkey_api::keys::list::PAGE_MAX;

/// How many keys beyond [`KEYS_MAX`] are gathered before the least urgent ones make room.
const SURPLUS: usize = 10_000;

/// How many of the keys that wait for a retry are read. Stuck and running keys always are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitingKeys {
    Skipped,
    /// Few enough that nobody waits for stuck keys because of them.
    Some,
    /// As many as the store can bear, which can take seconds.
    All,
}

/// The keys without a final result at one moment.
pub(crate) struct OpenKeys {
    keys: Vec<KeySummary>,
    /// The keys with a proposal that are not among `keys`, such as a completed one that is to be
    /// deleted.
    other_proposed: Vec<KeySummary>,
    /// Whether the store has more.
    pub(crate) more: bool,
    /// The store's time.
    pub(crate) now: StoreTime,
    /// The numbers of all keys that were read, by namespace.
    counted: BTreeMap<String, Open>,
    /// Whether the store has keys that were not even counted.
    has_unread_keys: bool,
    /// When reading began, and how long it took. Unlike the store's clock, this one never jumps
    /// back, so a read that began after a request has seen all changes before that request.
    began: Instant,
    took: Duration,
}

/// The last read for each of [`WaitingKeys`], so that a quick read never waits behind a slow one.
#[derive(Default)]
pub(crate) struct LastOpen {
    skipped: LastRead,
    some: LastRead,
    all: LastRead,
}

/// The keys that were read last, and whose turn it is to read.
#[derive(Default)]
struct LastRead {
    last: Mutex<Option<Arc<OpenKeys>>>,
    turn: tokio::sync::Mutex<()>,
}

impl OpenKeys {
    pub(crate) fn within(&self, scope: &Scope) -> impl Iterator<Item = &KeySummary> + use<'_> {
        let scope = scope.clone();
        self.keys.iter().filter(move |key| scope.has(&key.namespace))
    }

    /// The same, and the other keys whose proposal waits.
    pub(crate) fn with_proposed(&self, scope: &Scope) -> Vec<&KeySummary> {
        self.keys
            .iter()
            .chain(&self.other_proposed)
            .filter(|key| scope.has(&key.namespace))
            .collect()
    }

    /// How old the read is at the store's time `now`. Leases end and keys expire by the store's
    /// clock, so the read is also old if only that clock has moved on.
    fn age(&self, now: StoreTime) -> Duration {
        self.began.elapsed().max(now.since(self.now))
    }

    fn counted(&self, scope: &Scope) -> Open {
        let mut total = Open { more: self.has_unread_keys, ..Open::default() };
        for (_, open) in self.counted.iter().filter(|(namespace, _)| scope.has(namespace)) {
            total = Open {
                in_progress: total.in_progress + open.in_progress,
                lost: total.lost + open.lost,
                retryable: total.retryable + open.retryable,
                exhausted: total.exhausted + open.exhausted,
                held: total.held + open.held,
                asking: total.asking + open.asking,
                stuck: total.stuck + open.stuck,
                needs_person: total.needs_person + open.needs_person,
                needs_approval: total.needs_approval + open.needs_approval,
                oldest_in_progress_s: total.oldest_in_progress_s.max(open.oldest_in_progress_s),
                more: total.more,
            };
        }
        total
    }
}

impl LastOpen {
    const fn with(&self, waiting: WaitingKeys) -> &LastRead {
        match waiting {
            WaitingKeys::Skipped => &self.skipped,
            WaitingKeys::Some => &self.some,
            WaitingKeys::All => &self.all,
        }
    }
}

impl LastRead {
    fn get(&self, is_usable: impl Fn(&OpenKeys) -> bool) -> Option<Arc<OpenKeys>> {
        let last = self.last.lock().clone();
        last.filter(|last| is_usable(last))
    }
}

/// The keys without a final result, from a read that began after this call.
pub(crate) async fn open_keys(admin: &Admin, waiting: WaitingKeys) -> ApiResult<Arc<OpenKeys>> {
    let now = Instant::now();
    cached_or_read(admin, waiting, |last| last.began >= now).await
}

/// The open keys as they were a moment ago. If a new read takes longer than [`WAIT_FOR_FRESH`], it
/// goes on in the background, and an older read answers if there is one.
pub(crate) async fn recent_keys(admin: &Arc<Admin>) -> ApiResult<Arc<OpenKeys>> {
    let reader = Arc::clone(admin);
    let now = admin.driver.moment().now;
    let is_fresh = move |last: &OpenKeys| last.age(now) < FRESH.max(10 * last.took);
    let mut reading =
        tokio::spawn(async move { cached_or_read(&reader, WaitingKeys::All, is_fresh).await });

    let read = match timeout(WAIT_FOR_FRESH, &mut reading).await {
        Ok(read) => read,
        Err(_) => match admin.open_keys.all.get(|last| last.age(now) < STALE) {
            Some(older) => return Ok(older),
            None => reading.await,
        },
    };
    read.unwrap_or_else(|error| Err(StoreError::Down(error.to_string()).into()))
}

/// How many keys are open now, or were a moment ago. Only the count of waiting keys can be older
/// than a list that this server has returned.
pub(crate) async fn count_open_keys(admin: &Arc<Admin>, scope: &Scope) -> ApiResult<Open> {
    let recent = recent_keys(admin).await?;
    let open = recent.counted(scope);

    let reads_of_lists = [&admin.open_keys.skipped, &admin.open_keys.some];
    let newer_reads = reads_of_lists.map(|read| read.get(|last| last.began > recent.began));
    let Some(newest) = newer_reads.into_iter().flatten().max_by_key(|read| read.began) else {
        return Ok(open);
    };
    Ok(Open { retryable: open.retryable, more: open.more, ..newest.counted(scope) })
}

/// Reads the keys, unless the last read is still usable.
async fn cached_or_read(
    admin: &Admin,
    waiting: WaitingKeys,
    is_usable: impl Fn(&OpenKeys) -> bool,
) -> ApiResult<Arc<OpenKeys>> {
    let reads = admin.open_keys.with(waiting);
    let _turn = reads.turn.lock().await;
    if let Some(open) = reads.get(is_usable) {
        return Ok(open);
    }

    let open = Arc::new(read_open(admin, waiting).await?);
    let mut last = reads.last.lock();
    *last = Some(Arc::clone(&open));
    Ok(open)
}

/// Reads the open keys page by page, counts all of them, and keeps the [`KEYS_MAX`] most urgent.
async fn read_open(admin: &Admin, waiting: WaitingKeys) -> ApiResult<OpenKeys> {
    let began = Instant::now();
    let mut keys = Vec::new();
    let mut counted = BTreeMap::<String, Open>::new();
    let mut records = admin.driver.open_records(match waiting {
        WaitingKeys::Skipped => ReadLimits::STUCK,
        WaitingKeys::Some => ReadLimits::with_waiting(SOME_WAITING),
        WaitingKeys::All => ReadLimits::with_waiting(OPEN_READ_MAX),
    });
    let mut has_dropped_keys = false;
    // A proposal is a change that waits for a second operator. Those of stuck and running keys are
    // read with each page. The others are found through an index of pointers.
    let mut proposed = proposed_keys::read(admin).await?;

    while let Some(page) = records.next().await? {
        let view = View::now(admin);
        let without_pointer: Vec<_> = page
            .iter()
            .filter(|(_, record)| !proposal_pointers::needs_pointer(view, record))
            .collect();
        let mut proposals = proposal::of_keys(admin, &without_pointer).await?;

        for (identity, record) in &page {
            let mut key = view.summary(identity, record);
            let by_pointer = proposed.keys.remove(identity).map(|key| key.proposed);
            if record.terms.second_person {
                proposals.remove(identity).or(by_pointer).unwrap_or_default().show_in(&mut key);
            }
            let open = counted.entry(key.namespace.clone()).or_default();
            open.needs_person += u64::from(view.needs_person(record));
            count(open, &key, view.moment.now);
            keys.push(key);
        }

        if keys.len() > KEYS_MAX + SURPLUS {
            has_dropped_keys |= keep_most_urgent(&mut keys);
        }
    }
    has_dropped_keys |= keep_most_urgent(&mut keys);

    // The proposals that are left belong to keys that no page had, such as completed ones.
    let mut other_proposed = Vec::new();
    for (identity, proposed_keys::ProposedKey { record, proposed }) in proposed.keys {
        let mut key = View::now(admin).summary(&identity, &record);
        proposed.show_in(&mut key);
        counted.entry(key.namespace.clone()).or_default().needs_approval += 1;
        other_proposed.push(key);
    }

    let has_unread_keys = records.lacks_stuck_keys()
        || proposed.is_cut
        || (waiting != WaitingKeys::Skipped && records.lacks_waiting_keys());
    Ok(OpenKeys {
        keys,
        other_proposed,
        more: has_dropped_keys || has_unread_keys,
        now: admin.driver.moment().now,
        counted,
        has_unread_keys,
        began,
        took: began.elapsed(),
    })
}

/// Stuck keys first, the oldest at the top. No two keys are equal, so pages never overlap.
pub(crate) fn urgency(key: &KeySummary) -> (Reverse<bool>, u64, &str) {
    (Reverse(key.stuck), key.created_at_us.0, &key.identity)
}

/// Cuts `keys` down to the [`KEYS_MAX`] most urgent, in any order. Returns whether it dropped any.
fn keep_most_urgent(keys: &mut Vec<KeySummary>) -> bool {
    if keys.len() <= KEYS_MAX {
        return false;
    }
    keys.select_nth_unstable_by(KEYS_MAX, |a, b| urgency(a).cmp(&urgency(b)));
    keys.truncate(KEYS_MAX);
    true
}

fn count(open: &mut Open, key: &KeySummary, now: StoreTime) {
    open.stuck += u64::from(key.stuck);
    open.needs_approval += u64::from(key.proposed_by.is_some());

    let Some(state) = key.state.known() else { return };
    match state {
        KeyState::InProgress => {
            let age_s = now.since(key.created_at_us).as_secs();
            open.oldest_in_progress_s = open.oldest_in_progress_s.max(Some(age_s));
            open.in_progress += 1;
        }
        KeyState::Lost | KeyState::Held if key.asking => open.asking += 1,
        KeyState::Lost => open.lost += 1,
        KeyState::Retryable => open.retryable += 1,
        KeyState::Exhausted => open.exhausted += 1,
        KeyState::Held => open.held += 1,
        // Completed between listing and reading: it is not open.
        KeyState::Completed => {}
    }
}
