//! A store that fails at some of its swaps: for tests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::memory::MemoryStore;
use crate::{Collection, Driver, Name, Store, StoreClock, StoreError, SwapResult, Value, Write};
use async_trait::async_trait;
use latchkey_core::counter::Counts;

/// How swaps fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Nothing is done, and the store says that it is unavailable.
    Refuses,
    /// The swap is done, and its answer lost.
    LosesAnswer,
    /// The swap is done, and there is never an answer.
    Hangs,
    /// The swap is done after a second.
    IsSlow,
    /// All is done, and the answer for this entry lost.
    LosesAnswerFor(Name),
}

/// The store in memory. Swaps fail from the number `first` to the number `last`.
#[derive(Debug)]
pub struct Faulty {
    /// What it stores in.
    pub store: Arc<MemoryStore>,
    /// How swaps fail.
    pub fault: Fault,
    /// The first swap that fails.
    pub first: AtomicUsize,
    /// The last swap that fails.
    pub last: AtomicUsize,
    /// How many swaps it has seen.
    pub swaps: AtomicUsize,
}

impl Faulty {
    /// A sound one, and a driver that is in touch with it.
    pub async fn start(
        store: Arc<MemoryStore>,
        clock: StoreClock,
        fault: Fault,
    ) -> (Arc<Self>, Arc<Driver>) {
        let (first, last, swaps) = Default::default();
        let faulty = Arc::new(Self { store, fault, first, last, swaps });
        let driver = Arc::new(Driver::new(faulty.clone(), clock));
        driver.ping().await.unwrap();
        faulty.swaps.store(0, Ordering::SeqCst);
        (faulty, driver)
    }

    /// Lets these swaps fail. The first one has the number 1.
    pub fn fail(&self, first: usize, last: usize) {
        self.first.store(first, Ordering::SeqCst);
        self.last.store(last, Ordering::SeqCst);
    }

    fn fails(&self) -> bool {
        let nth = 1 + self.swaps.fetch_add(1, Ordering::SeqCst);
        self.first.load(Ordering::SeqCst) <= nth && nth <= self.last.load(Ordering::SeqCst)
    }

    fn is_down(&self) -> Result<(), StoreError> {
        let down = self.last.load(Ordering::SeqCst) == usize::MAX && self.fault == Fault::Refuses;
        if down { Err(reset()) } else { Ok(()) }
    }
}

fn reset() -> StoreError {
    StoreError::Unavailable("connection reset".to_owned())
}

#[async_trait]
impl Store for Faulty {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        if !self.fails() {
            return self.store.swap(collection, writes).await;
        }
        let names: Vec<_> = writes.iter().map(|write| write.name).collect();
        let lost = || names.iter().map(|_| Err(reset())).collect();
        match self.fault {
            Fault::Refuses => return lost(),
            Fault::IsSlow => tokio::time::sleep(Duration::from_secs(1)).await,
            Fault::LosesAnswer | Fault::Hangs | Fault::LosesAnswerFor(_) => {}
        }
        let mut answers = self.store.swap(collection, writes).await;
        match self.fault {
            Fault::LosesAnswer => return lost(),
            Fault::Hangs => std::future::pending().await,
            Fault::LosesAnswerFor(name) => {
                let lost = names.iter().position(|it| *it == name);
                lost.into_iter().for_each(|at| answers[at] = Err(reset()));
            }
            Fault::Refuses | Fault::IsSlow => {}
        }
        answers
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        self.is_down()?;
        self.store.list(collection, after, limit).await
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        self.is_down()?;
        self.store.counts().await
    }

    async fn drop_expired(&self, limit: usize) -> Result<usize, StoreError> {
        self.is_down()?;
        self.store.drop_expired(limit).await
    }
}
