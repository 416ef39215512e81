//! Counts the connections of a listener, and makes room for new ones.
//!
//! If there is no room, a new connection replaces the oldest one without an authenticated request.
//! So callers without a token cannot keep gateways or operators out.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::warn;

use super::kind::ListenerKind;
use super::unauthenticated::Unauthenticated;

/// The connections of a listener, with a limit.
#[derive(Clone, Debug)]
pub(crate) struct Connections {
    kind: ListenerKind,
    max: u32,
    free: Arc<Semaphore>,
}

impl Connections {
    /// No connections yet, and room for `max`.
    pub(crate) fn new(kind: ListenerKind, max: u32) -> Self {
        Self { kind, max, free: Arc::new(Semaphore::new(max as usize)) }
    }

    /// The number of connections.
    pub(crate) fn count(&self) -> usize {
        (self.max as usize).saturating_sub(self.free.available_permits())
    }

    /// Whether more than half of the room is used.
    pub(super) fn is_crowded(&self) -> bool {
        self.count() > self.free.available_permits()
    }

    /// Waits for room for another connection, and returns the permit that it must hold. If there is
    /// no room, closes a connection that may be replaced.
    pub(super) async fn enter(
        &self,
        unauthenticated: &mut Unauthenticated,
    ) -> Option<OwnedSemaphorePermit> {
        let too_many_unauthenticated =
            unauthenticated.must_close_one(self.kind.unauthenticated_max()).await;
        if too_many_unauthenticated || self.free.available_permits() == 0 {
            let may_close_authenticated =
                self.kind.replaces_authenticated() && !too_many_unauthenticated;
            let closed = unauthenticated.close_first(may_close_authenticated);
            if unauthenticated.take_turn_to_warn() {
                warn!(connections = self.count(), closed, "too many connections");
            }
        }

        self.free.clone().acquire_owned().await.ok()
    }

    /// Waits until all connections end. Call this after the last `enter`.
    pub(super) async fn all_ended(&self) {
        // The semaphore is never closed.
        let _ = self.free.acquire_many(self.max).await;
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::time::Duration;

    use latchkey_state::endpoint::Caller;

    use super::*;
    use crate::serve::listeners::limits::GATEWAYS_MAX;
    use ListenerKind::{Admin, State};

    #[tokio::test]
    async fn a_new_connection_replaces_the_oldest_unauthenticated_one() {
        assert_eq!(ended(State, [true, false, false, false]).await, [false, true, false, false]);
        assert_eq!(ended(Admin, [true, false, false, false]).await, [false, true, false, false]);
    }

    #[tokio::test]
    async fn operators_replace_the_oldest_of_them() {
        assert_eq!(ended(Admin, [true; 4]).await, [true, false, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_from_one_address_delays_and_replaces_no_other_connection() {
        let (connections, mut unauthenticated) =
            (Connections::new(State, GATEWAYS_MAX), Unauthenticated::default());
        let (began, mut tasks) = (tokio::time::Instant::now(), Vec::new());
        for number in 0..2 * State.unauthenticated_max() {
            connections.enter(&mut unauthenticated).await;
            let task = tokio::spawn(std::future::pending::<()>());
            let address = IpAddr::from([127, 0, 0, if number == 0 { 1 } else { 2 }]);
            unauthenticated.add(Arc::default(), Some(address), task.abort_handle(), number);
            tasks.push(task);
        }
        while !tasks[1].is_finished() {
            tokio::task::yield_now().await;
        }
        assert_eq!((tasks[0].is_finished(), began.elapsed()), (false, Duration::ZERO));
    }

    /// Which connections were closed for others, with room for three.
    async fn ended<const N: usize>(kind: ListenerKind, known: [bool; N]) -> Vec<bool> {
        let connections = Connections::new(kind, 3);
        let mut unauthenticated = Unauthenticated::default();
        let mut tasks = Vec::new();
        for known in known {
            let permit = connections.enter(&mut unauthenticated).await;
            let task = tokio::spawn(async move {
                let _permit = permit;
                std::future::pending::<()>().await;
            });
            let caller = Arc::new(Caller::default());
            if known {
                caller.accept();
            }
            unauthenticated.add(caller, None, task.abort_handle(), connections.count());
            tasks.push(task);
        }
        tasks.iter().map(|task| task.is_finished()).collect()
    }
}
