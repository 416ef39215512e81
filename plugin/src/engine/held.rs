//! The executions and memory that a worker's requests use, in total and per client.
//!
//! Each client gets a share of what the others leave free. So a client whose requests are slow or large
//! cannot stop those of others, however many there are.

use std::collections::BTreeMap;

use latchkey_core::config::Limits;

/// What requests hold at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// Requests that are claimed, executed or settled.
    pub executions: u64,
    /// Bytes of their headers and bodies.
    pub bytes: u64,
}

/// What all requests of a worker hold.
#[derive(Debug, Default)]
pub struct Ledger {
    total: Held,
    clients: BTreeMap<String, Held>,
}

// === impl Ledger ===

impl Ledger {
    /// A ledger with a `total`, but without clients.
    #[must_use]
    pub fn of(total: Held) -> Self {
        Self { total, clients: BTreeMap::new() }
    }

    /// The total of all clients.
    #[must_use]
    pub fn total(&self) -> Held {
        self.total
    }

    /// Adds a request of `client` with `bytes`. Returns false if there is no room.
    #[must_use]
    pub fn add(&mut self, client: &str, bytes: u64, limits: &Limits) -> bool {
        let room = self.has_room(client, Held { executions: 1, bytes }, limits);
        if room {
            self.add_regardless(client, bytes);
        }
        room
    }

    /// Adds a request that cannot be rejected, because it has already run.
    pub(super) fn add_regardless(&mut self, client: &str, bytes: u64) {
        let held = self.clients.entry(client.to_owned()).or_default();
        for held in [held, &mut self.total] {
            held.executions = held.executions.saturating_add(1);
            held.bytes = held.bytes.saturating_add(bytes);
        }
    }

    /// Whether there is room for `more` of `client`. A client that holds nothing needs no share.
    #[must_use]
    pub fn has_room(&self, client: &str, more: Held, limits: &Limits) -> bool {
        let own = self.clients.get(client).copied().unwrap_or_default();
        let fits = |own: u64, total: u64, more: u64, max: u64| {
            let (own, total) = (own.saturating_add(more), total.saturating_add(more));
            let free = max.saturating_sub(total);
            let percent = u64::from(limits.client_percent);
            let share = own.saturating_add(free).saturating_mul(percent);
            total <= max && (more == 0 || own == more || own.saturating_mul(100) <= share)
        };
        let executions_max = limits.executions_max.into();
        fits(own.executions, self.total.executions, more.executions, executions_max)
            && fits(own.bytes, self.total.bytes, more.bytes, limits.bytes_max)
    }

    /// A request of `client` holds `now` bytes instead of `before`.
    pub(super) fn change(&mut self, client: &str, before: u64, now: u64) {
        for held in self.clients.get_mut(client).into_iter().chain([&mut self.total]) {
            held.bytes = held.bytes.saturating_sub(before).saturating_add(now);
        }
    }

    /// A request of `client` with `bytes` is over.
    pub(crate) fn remove(&mut self, client: &str, bytes: u64) {
        self.change(client, bytes, 0);
        for held in self.clients.get_mut(client).into_iter().chain([&mut self.total]) {
            held.executions = held.executions.saturating_sub(1);
        }
        if self.clients.get(client).is_some_and(|held| held.executions == 0) {
            self.clients.remove(client);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(client_percent: u32) -> Limits {
        Limits {
            executions_max: 100,
            bytes_max: 1_000,
            waiters_max: 0,
            client_percent,
            listening_max: 0,
        }
    }

    fn fill(ledger: &mut Ledger, client: &str, bytes: u64) -> usize {
        (0..200).take_while(|_| ledger.add(client, bytes, &limits(50))).count()
    }

    #[test]
    fn clients_that_take_all_they_get_leave_room_for_another() {
        let mut ledger = Ledger::default();
        assert_eq!(fill(&mut ledger, "a", 0), 50);
        assert_eq!(fill(&mut ledger, "b", 0), 25);
        assert!(ledger.add("c", 0, &limits(50)));
        let mut ledger = Ledger::default();
        assert_eq!(fill(&mut ledger, "a", 100), 5);
        assert!(ledger.add("b", 100, &limits(50)));
    }

    #[test]
    fn a_first_request_needs_no_share() {
        let mut ledger = Ledger::default();
        assert!(ledger.add("a", 900, &limits(50)));
        assert!(!ledger.add("b", 101, &limits(50)), "it does not fit");
        assert!(ledger.add("b", 100, &limits(50)));
    }

    #[test]
    fn one_client_can_get_the_whole_limit() {
        let mut ledger = Ledger::default();
        assert!((0..100).all(|_| ledger.add("a", 10, &limits(100))));
        assert!(!ledger.add("a", 0, &limits(100)));
        for _ in 0..100 {
            ledger.remove("a", 10);
        }
        assert_eq!(ledger.total(), Held::default());
        assert!(ledger.clients.is_empty());
    }
}
