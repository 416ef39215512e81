//! A cache of connections that reconnects after a failure.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, FutureExt, Shared};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::connection::Connection;
use crate::StoreError;

/// How long a failed attempt to connect is cached, so that an outage causes no reconnect storm.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

pub(super) type Connected = Result<Arc<Connection>, StoreError>;

/// One connection for each `K`. Concurrent callers wait for the same attempt to connect.
pub(super) struct Connections<K> {
    attempts: Mutex<HashMap<K, CachedConnection>>,
    /// The runtime that opened the store. All connections run on it.
    runtime: Handle,
}

/// An attempt to connect, and then its connection or its error.
struct CachedConnection {
    since: Instant,
    connected: Shared<BoxFuture<'static, Connected>>,
}

// === impl Connections ===

impl<K: Clone + Eq + Hash> Connections<K> {
    pub(super) fn new() -> Self {
        Self { attempts: Mutex::default(), runtime: Handle::current() }
    }

    /// The cache keys, such as server addresses, that have connections.
    pub(super) fn keys(&self) -> Vec<K> {
        self.attempts.lock().keys().cloned().collect()
    }

    /// Takes over the connections of `fresh`. Requests in flight finish on the old connections.
    pub(super) fn replace(&self, fresh: &Self) {
        let fresh = std::mem::take(&mut *fresh.attempts.lock());
        *self.attempts.lock() = fresh;
    }

    /// The connections that work.
    pub(super) fn working(&self) -> Vec<Arc<Connection>> {
        self.attempts
            .lock()
            .values()
            .filter_map(CachedConnection::established)
            .filter(|connection| connection.works())
            .collect()
    }

    /// The cached connection for `key`. Calls `connect` if the cache has no working connection.
    pub(super) async fn get<F: Future<Output = Connected> + Send + 'static>(
        &self,
        key: K,
        connect: impl FnOnce() -> F,
    ) -> Connected {
        let connected = {
            let mut attempts = self.attempts.lock();
            attempts.retain(|_, attempt| !attempt.is_stale());
            attempts
                .entry(key)
                .or_insert_with(|| CachedConnection::new(connect(), &self.runtime))
                .connected
                .clone()
        };
        connected.await
    }
}

// === impl CachedConnection ===

impl CachedConnection {
    fn new(connect: impl Future<Output = Connected> + Send + 'static, runtime: &Handle) -> Self {
        // Connect in a separate task, which continues if callers time out.
        let task = runtime.spawn(connect);
        let connected = async move {
            task.await.unwrap_or_else(|error| Err(StoreError::Down(error.to_string())))
        };
        Self { since: Instant::now(), connected: connected.boxed().shared() }
    }

    /// The connection, if the attempt has already succeeded.
    fn established(&self) -> Option<Arc<Connection>> {
        self.connected.clone().now_or_never()?.ok()
    }

    /// Whether the attempt or its connection has failed, and it is time for another attempt.
    fn is_stale(&self) -> bool {
        if self.since.elapsed() <= RECONNECT_PAUSE {
            return false;
        }
        match self.connected.peek() {
            // The attempt is still running.
            None => false,
            Some(Ok(connection)) => !connection.works(),
            Some(Err(_)) => true,
        }
    }
}
