//! The server's background task that asks upstream services whether a key's request took effect, if
//! its outcome is unknown, and applies their answers.
//!
//! An *address* is the URL at which a service takes such questions.
//!
//! `find` looks for keys that are due, and `queue` paces them for each address. `ask` sends one
//! question, and `decide` changes its key as an operator would. `success` stores a "done" before
//! anything else can go wrong. `again` handles an operator's request to ask again.

pub(crate) mod again;
mod ask;
mod decide;
mod find;
mod queue;
mod success;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use latchkey_api::questions::Answer;
use latchkey_state::StoreError;
use tokio::task::{Id, JoinError, JoinSet};
use tracing::error;

use crate::Admin;
use crate::questions::addresses;
use crate::secrets::random::random_hex;
use queue::Queue;

/// How often keys that wait for the rate limit are looked at.
const TICK: Duration = Duration::from_millis(20);

/// `None` if no question was sent, for example because another server was first.
type Asked = Result<Option<Answer>, StoreError>;

/// Sends the questions of one server. To drop it ends the questions that are under way.
pub struct Asker {
    admin: Arc<Admin>,
    /// A random id, under which this server reserves its questions in the store.
    server: String,
    /// By address.
    queues: BTreeMap<String, Queue>,
    running: JoinSet<Asked>,
    /// The address of each question that is under way.
    addresses: HashMap<Id, String>,
    /// The latest error of the store during a question. The next [`Self::find_keys`] returns it.
    failure: Option<StoreError>,
}

impl std::fmt::Debug for Asker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Asker").finish_non_exhaustive()
    }
}

impl Asker {
    pub(crate) fn new(admin: Arc<Admin>) -> Self {
        Self {
            admin,
            server: random_hex::<8>(),
            queues: BTreeMap::new(),
            running: JoinSet::new(),
            addresses: HashMap::new(),
            failure: None,
        }
    }

    /// Replaces the waiting keys with those that are due now.
    ///
    /// # Errors
    /// If the store cannot be reached, or has failed during a question since the last call.
    pub async fn find_keys(&mut self) -> Result<(), StoreError> {
        // Empty all queues first, because `due_keys` leaves out the addresses that have no due key.
        for queue in self.queues.values_mut() {
            queue.replace(Vec::new());
        }
        let rate = self.admin.settings.webhooks.ask_rate;
        for (url, keys) in find::due_keys(&self.admin).await? {
            self.queues.entry(url).or_insert_with(|| Queue::new(rate)).replace(keys);
        }
        // Let the other servers know which addresses have answered, and which have failed.
        addresses::share(&self.admin).await?;
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Asks about the waiting keys, as fast as the limits allow, and never returns. Questions that
    /// are under way go on if you drop the future.
    pub async fn keep_asking(&mut self) {
        loop {
            self.start_questions();
            let has_waiting_keys = self.queues.values().any(Queue::has_waiting_keys);
            tokio::select! {
                Some(ended) = self.running.join_next_with_id() => self.note_end(ended),
                () = tokio::time::sleep(TICK), if has_waiting_keys => {}
                else => std::future::pending::<()>().await,
            }
        }
    }

    /// Starts as many questions as the limits allow now.
    pub(crate) fn start_questions(&mut self) {
        let now = self.admin.driver.moment().now;
        for (url, queue) in &mut self.queues {
            while !self.admin.webhooks.is_paused(url)
                && let Some(identity) = queue.start(now)
            {
                let asking = ask::about(Arc::clone(&self.admin), self.server.clone(), identity);
                self.addresses.insert(self.running.spawn(asking).id(), url.clone());
            }
        }
    }

    /// Waits for the end of one question. Returns `false` if none is under way.
    #[cfg(test)]
    pub(crate) async fn finish_question(&mut self) -> bool {
        let Some(ended) = self.running.join_next_with_id().await else { return false };
        self.note_end(ended);
        true
    }

    /// Tells the queue of a finished question how it has ended, so that the next one can start.
    fn note_end(&mut self, ended: Result<(Id, Asked), JoinError>) {
        let (id, answer) = match ended {
            Ok((id, Ok(answer))) => (id, answer),
            Ok((id, Err(failure))) => {
                self.failure = Some(failure);
                (id, None)
            }
            Err(error) => {
                error!(%error, "a question has failed");
                (error.id(), None)
            }
        };
        if let Some(queue) = self.addresses.remove(&id).and_then(|url| self.queues.get_mut(&url)) {
            queue.end(answer, self.admin.driver.moment().now);
        }
    }
}
