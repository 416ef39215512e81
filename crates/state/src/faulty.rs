//! A store for tests that fails chosen compare-and-swap calls.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::stores::memory::MemoryStore;
use crate::{
    Addition, Answers, Change, Collection, Driver, Dropped, Name, Space, Store, StoreClock,
    StoreError, SwapResult, Value, Write,
};
use async_trait::async_trait;
use latchkey_core::record::counter::Counts;

/// How the test store's compare-and-swap calls fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Nothing is done, and the store says that it is unavailable.
    IsDown,
    /// The store applies the write, but its answer is lost.
    LosesAnswer,
    /// The store applies the write, but never answers.
    Hangs,
    /// The store applies the write after a second.
    IsSlow,
    /// The store applies all writes, but the answer for the entry with this name is lost.
    LosesAnswerFor(Name),
    /// The store applies all writes of a call, but loses the first write's answer, and answers the
    /// second write with an "unreadable" error.
    FailsFirstTwo,
    /// The write succeeds, but other tasks may run before and after it.
    Yields,
}

/// An in-memory store whose compare-and-swap calls fail from call number `first` to call number
/// `last`.
#[derive(Debug)]
pub struct Faulty {
    /// The underlying store.
    pub store: Arc<MemoryStore>,
    /// How the compare-and-swap calls fail.
    fault: Mutex<Fault>,
    /// The number of the first compare-and-swap call that fails.
    pub first: AtomicUsize,
    /// The number of the last compare-and-swap call that fails.
    pub last: AtomicUsize,
    /// How many calls to compare and swap this store has received.
    pub swaps: AtomicUsize,
    /// How many values all compare-and-swap calls have tried to write.
    pub puts: AtomicUsize,
    /// How many entries the store's `list` and `look_up` calls have read.
    pub entries_read: AtomicUsize,
    /// Whether the store's `list` calls fail while all other calls work.
    pub fails_lists: AtomicBool,
    /// Whether the store's next `list` call reads its entries at once, but returns them only after
    /// a second.
    pub delays_next_list: AtomicBool,
    /// Whether the store skips the extra entries that should be created with a write, as a Redis
    /// cluster mostly does.
    pub skips_additions: AtomicBool,
}

impl Faulty {
    /// A store that does not fail yet, and a driver that is connected to it.
    pub async fn start(
        store: Arc<MemoryStore>,
        clock: StoreClock,
        fault: Fault,
    ) -> (Arc<Self>, Arc<Driver>) {
        let faulty = Arc::new(Self {
            store,
            fault: fault.into(),
            first: AtomicUsize::new(0),
            last: AtomicUsize::new(0),
            swaps: AtomicUsize::new(0),
            puts: AtomicUsize::new(0),
            entries_read: AtomicUsize::new(0),
            fails_lists: AtomicBool::new(false),
            delays_next_list: AtomicBool::new(false),
            skips_additions: AtomicBool::new(false),
        });

        let driver = Arc::new(Driver::new(faulty.clone(), clock));
        driver.ping().await.unwrap();
        faulty.swaps.store(0, Ordering::SeqCst);
        (faulty, driver)
    }

    /// An empty store that does not fail yet, and a driver that is connected to it.
    pub async fn empty(clock: &StoreClock) -> (Arc<Self>, Arc<Driver>) {
        Self::start(Arc::new(MemoryStore::new(clock.clone())), clock.clone(), Fault::IsDown).await
    }

    /// Makes the compare-and-swap calls from number `first` to `last` fail. Calls are numbered
    /// from 1.
    pub fn fail(&self, first: usize, last: usize) {
        self.first.store(first, Ordering::SeqCst);
        self.last.store(last, Ordering::SeqCst);
    }

    /// Gives all compare-and-swap calls this fault, until [`Self::recover`].
    pub fn fail_all(&self, fault: Fault) {
        *self.fault.lock().unwrap() = fault;
        self.fail(1, usize::MAX);
    }

    /// Lets all compare-and-swap calls succeed again.
    pub fn recover(&self) {
        self.fail(0, 0);
    }

    fn fault(&self) -> Fault {
        *self.fault.lock().unwrap()
    }

    /// Counts a compare-and-swap call, and returns whether it has to fail.
    fn next_swap_fails(&self) -> bool {
        let nth = 1 + self.swaps.fetch_add(1, Ordering::SeqCst);
        self.first.load(Ordering::SeqCst) <= nth && nth <= self.last.load(Ordering::SeqCst)
    }

    async fn apply(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        if self.skips_additions.load(Ordering::SeqCst) {
            let results = self.store.swap(collection, writes).await;
            return Answers::without_additions(results, additions);
        }
        self.store.swap_and_add(collection, writes, additions).await
    }

    /// Fails the other calls too while all compare-and-swaps fail with [`Fault::IsDown`].
    fn ensure_up(&self) -> Result<(), StoreError> {
        let down = self.last.load(Ordering::SeqCst) == usize::MAX && self.fault() == Fault::IsDown;
        if down { Err(connection_reset()) } else { Ok(()) }
    }
}

async fn yield_randomly() {
    for _ in 0..fastrand::u8(0..3) {
        tokio::task::yield_now().await;
    }
}

fn connection_reset() -> StoreError {
    StoreError::Down("connection reset".to_owned())
}

#[async_trait]
impl Store for Faulty {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.swap_and_add(collection, writes, &[]).await.results
    }

    async fn swap_and_add(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        let puts = writes.iter().filter(|write| matches!(write.change, Change::Put(..)));
        self.puts.fetch_add(puts.count(), Ordering::SeqCst);
        if !self.next_swap_fails() {
            return self.apply(collection, writes, additions).await;
        }

        let fault = self.fault();
        let names: Vec<_> = writes.iter().map(|write| write.name).collect();
        let lost = || Answers::failed(connection_reset(), names.len(), additions);
        match fault {
            Fault::IsDown => return lost(),
            Fault::IsSlow => tokio::time::sleep(Duration::from_secs(1)).await,
            Fault::Yields => yield_randomly().await,
            Fault::LosesAnswer | Fault::Hangs | Fault::LosesAnswerFor(_) | Fault::FailsFirstTwo => {
            }
        }

        let Answers { mut results, mut added } = self.apply(collection, writes, additions).await;
        match fault {
            Fault::LosesAnswer => return lost(),
            Fault::Hangs => std::future::pending().await,
            Fault::LosesAnswerFor(name) => {
                if let Some(index) = names.iter().position(|written| *written == name) {
                    results[index] = Err(connection_reset());
                }
            }
            Fault::FailsFirstTwo => {
                results[0] = Err(connection_reset());
                results[1] = Err(StoreError::Unreadable("no lease".to_owned()));
            }
            Fault::Yields => yield_randomly().await,
            Fault::IsDown | Fault::IsSlow => {}
        }

        for (addition, is_added) in additions.iter().zip(&mut added) {
            *is_added &= results[addition.write].is_ok();
        }
        Answers { results, added }
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        self.ensure_up()?;
        if self.fails_lists.load(Ordering::SeqCst) {
            return Err(connection_reset());
        }

        let listed = self.store.list(collection, after, limit).await?;
        self.entries_read.fetch_add(listed.len(), Ordering::SeqCst);
        if self.delays_next_list.swap(false, Ordering::SeqCst) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Ok(listed)
    }

    async fn look_up(
        &self,
        collection: Collection,
        names: Vec<Name>,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        self.ensure_up()?;
        self.entries_read.fetch_add(names.len(), Ordering::SeqCst);
        self.store.look_up(collection, names).await
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        self.ensure_up()?;
        self.store.counts().await
    }

    async fn space(&self) -> Result<Space, StoreError> {
        self.ensure_up().map(|()| Space::default())
    }

    async fn drop_expired(&self, limit: usize) -> Result<Dropped, StoreError> {
        self.ensure_up()?;
        self.store.drop_expired(limit).await
    }
}
