//! Chooses the connection that a full listener closes: the oldest one without an authenticated
//! request.
//!
//! An address that floods the listener only replaces its own connections, and delays no other
//! address.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::endpoint::Caller;
use tokio::task::AbortHandle;

use super::limits::GATEWAYS_MAX;

/// An address with more unauthenticated connections floods the listener, unless a gateway or an
/// operator has used that address.
const FLOOD_CONNECTIONS: usize = 64;

/// How long an unauthenticated connection keeps its place. When a fleet connects at once, gateways
/// must not replace each other before their first request.
const GRACE: Duration = Duration::from_millis(250);

/// How often a full listener looks again whether a connection can go.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How many entries the lists may have beyond twice the open connections, before they are pruned.
const PRUNE_SLACK: usize = 64;

/// How often a full listener is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The connections of one listener that have not sent an authenticated request.
#[derive(Debug, Default)]
pub(super) struct Unauthenticated {
    /// The oldest connection comes first. A connection that authenticates or ends stays until the
    /// next `prune`.
    queue: VecDeque<Connection>,
    /// The connections that left the queue because they authenticated, and their addresses.
    authenticated: VecDeque<AbortHandle>,
    authenticated_addresses: HashSet<Option<IpAddr>>,
    warned_at: Option<Instant>,
}

#[derive(Debug)]
struct Connection {
    caller: Arc<Caller>,
    address: Option<IpAddr>,
    task: AbortHandle,
    accepted_at: Instant,
}

/// The connections in the queue that come from one address.
struct AddressUsage {
    count: usize,
    oldest_position: usize,
}

impl Unauthenticated {
    /// Adds a new connection to a listener that now has `open_connections`.
    pub(super) fn add(
        &mut self,
        caller: Arc<Caller>,
        address: Option<IpAddr>,
        task: AbortHandle,
        open_connections: usize,
    ) {
        self.queue.push_back(Connection { caller, address, task, accepted_at: Instant::now() });
        // Forget ended connections once they clearly outnumber the open ones, and not on each
        // accept.
        if self.queue.len() + self.authenticated.len() > 2 * open_connections + PRUNE_SLACK {
            self.prune();
            self.authenticated.retain(|task| !task.is_finished());
        }
    }

    /// Leaves only the connections in the queue that are open and still unauthenticated.
    fn prune(&mut self) {
        // Keep this set from growing without a limit.
        if self.authenticated_addresses.len() > GATEWAYS_MAX as usize {
            self.authenticated_addresses.clear();
        }
        self.queue.retain(|connection| {
            let is_authenticated = connection.caller.is_known();
            if is_authenticated {
                self.authenticated.push_back(connection.task.clone());
                self.authenticated_addresses.insert(connection.address);
            }
            !is_authenticated && !connection.task.is_finished()
        });
    }

    /// Waits until the queue has fewer than `max` connections (`false`), or until its first
    /// connection may be closed to make room (`true`). It prunes the queue meanwhile.
    ///
    /// If an address floods the listener, its oldest connection moves to the front, and may be
    /// closed at once. Otherwise the oldest connection first gets its [`GRACE`].
    pub(super) async fn must_close_one(&mut self, max: usize) -> bool {
        while self.queue.len() >= max {
            self.prune();
            if self.queue.len() < max {
                break;
            }

            if let Some(position) = self.oldest_of_flood()
                && let Some(flooding) = self.queue.remove(position)
            {
                self.queue.push_front(flooding);
                return true;
            }
            if self.queue.front().is_some_and(|oldest| oldest.accepted_at.elapsed() > GRACE) {
                return true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        false
    }

    /// The position of the oldest connection of the address that floods the listener most.
    fn oldest_of_flood(&self) -> Option<usize> {
        let mut by_address = HashMap::new();
        for (position, connection) in self.queue.iter().enumerate() {
            let first = AddressUsage { count: 0, oldest_position: position };
            by_address.entry(connection.address).or_insert(first).count += 1;
        }
        by_address.retain(|address, connections| {
            connections.count > FLOOD_CONNECTIONS && !self.authenticated_addresses.contains(address)
        });

        let largest_flood =
            by_address.into_values().max_by_key(|flood| (flood.count, flood.oldest_position))?;
        Some(largest_flood.oldest_position)
    }

    /// Closes the first unauthenticated connection of the queue. If there is none, closes the
    /// oldest authenticated connection, if that is allowed. Returns whether it has closed a
    /// connection.
    pub(super) fn close_first(&mut self, may_close_authenticated: bool) -> bool {
        while let Some(Connection { caller, task, .. }) = self.queue.pop_front() {
            if caller.is_known() {
                self.authenticated.push_back(task);
            } else if !task.is_finished() {
                task.abort();
                return true;
            }
        }

        while may_close_authenticated && let Some(task) = self.authenticated.pop_front() {
            if !task.is_finished() {
                task.abort();
                return true;
            }
        }
        false
    }

    /// Returns `true` at most once within [`WARNING_INTERVAL`].
    pub(super) fn take_turn_to_warn(&mut self) -> bool {
        let is_due = self.warned_at.is_none_or(|warned_at| warned_at.elapsed() > WARNING_INTERVAL);
        if is_due {
            self.warned_at = Some(Instant::now());
        }
        is_due
    }
}
