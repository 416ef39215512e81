//! One server's connection to the store. A server dies or freezes here, between two of its writes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use latchkey_core::record::counter::Counts;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{
    Addition, Answers, Change, Collection, Name, Store, StoreError, SwapResult, Value, Write,
};
use tokio::sync::oneshot;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Condition {
    #[default]
    Healthy,
    WithoutStore,
    /// The store answers reads, and rejects writes.
    Full,
    Frozen,
    Dead,
}

#[derive(Debug)]
pub(crate) struct StoreLink {
    store: Arc<MemoryStore>,
    state: Mutex<State>,
    /// Rises with each request, so the world can tell when a server has nothing left to do.
    requests: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    condition: Condition,
    /// The condition that begins after this many more writes.
    coming: Option<(u32, Condition)>,
    frozen_tasks: Vec<oneshot::Sender<()>>,
}

impl StoreLink {
    pub(crate) fn new(store: Arc<MemoryStore>) -> Self {
        Self { store, state: Mutex::default(), requests: AtomicU64::new(0) }
    }

    pub(crate) fn condition(&self) -> Condition {
        self.state.lock().unwrap().condition
    }

    /// Whether the server works, and no fault is about to begin.
    pub(crate) fn is_reliable(&self) -> bool {
        let state = self.state.lock().unwrap();
        state.condition == Condition::Healthy && state.coming.is_none()
    }

    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    pub(crate) fn fail_now(&self, condition: Condition) {
        self.state.lock().unwrap().condition = condition;
    }

    pub(crate) fn fail_after(&self, writes: u32, condition: Condition) {
        self.state.lock().unwrap().coming = Some((writes, condition));
    }

    /// Ends every fault but death.
    pub(crate) fn recover(&self) {
        let mut state = self.state.lock().unwrap();
        if state.condition != Condition::Dead {
            // Dropping their senders wakes the frozen tasks.
            *state = State::default();
        }
    }

    /// Returns when a request or its answer has passed the link.
    async fn pass(&self) -> Result<(), StoreError> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        loop {
            let (thaw, thawed) = oneshot::channel();
            {
                let mut state = self.state.lock().unwrap();
                match state.condition {
                    Condition::Healthy | Condition::Full => return Ok(()),
                    Condition::WithoutStore => return Err(StoreError::Down("no route".to_owned())),
                    Condition::Frozen | Condition::Dead => state.frozen_tasks.push(thaw),
                }
            }
            let _dropped = thawed.await;
        }
    }

    fn count_write(&self) {
        let mut state = self.state.lock().unwrap();
        match state.coming {
            Some((0, condition)) => (state.condition, state.coming) = (condition, None),
            Some((writes, condition)) => state.coming = Some((writes - 1, condition)),
            None => {}
        }
    }
}

#[async_trait]
impl Store for StoreLink {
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
        let count = writes.len();
        let failed = |error| Answers {
            results: vec![Err(error); count],
            added: vec![false; additions.len()],
        };
        if let Err(error) = self.pass().await {
            return failed(error);
        }
        let is_write = writes.iter().any(|write| matches!(write.change, Change::Put(..)));
        if is_write && self.condition() == Condition::Full {
            return failed(StoreError::Down("it is full".to_owned()));
        }
        let answers = self.store.swap_and_add(collection, writes, additions).await;
        // The other collections get writes in an order that depends on hashing, or on random names.
        if is_write && matches!(collection, Collection::Records | Collection::Questions) {
            self.count_write();
        }
        self.pass().await.map_or_else(failed, |()| answers)
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        self.pass().await?;
        self.store.list(collection, after, limit).await
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        self.pass().await?;
        self.store.counts().await
    }
}
