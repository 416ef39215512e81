//! Limits a worker's requests in flight (*executions*) and their memory, in total and per client.
//!
//! Each client gets a share of what the others leave free. So a client whose requests are slow or
//! large cannot stop those of others, however many there are.

use std::collections::BTreeMap;

use latchkey_core::config::Limits;

/// A number of requests in flight, and the memory that they use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// How many requests are in flight: claiming their key, running, or storing their outcome.
    pub executions: u64,
    /// The size of the headers and bodies that are in memory, in bytes.
    pub bytes: u64,
}

/// Accounts for a worker's requests in flight and their memory, in total and per client.
#[derive(Debug, Default)]
pub struct Ledger {
    total: Usage,
    clients: BTreeMap<String, Usage>,
    /// The bytes that are reserved for large responses which have yet to come. `total` lacks them.
    reserved: u64,
    reserved_by_client: BTreeMap<String, u64>,
}

/// A worker's limit on concurrent executions, or on the memory that they use.
struct Limit {
    max: u64,
    client_percent: u32,
}

impl Usage {
    pub(super) const fn plus(self, other: Self) -> Self {
        Self {
            executions: self.executions.saturating_add(other.executions),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    const fn replace_bytes(&mut self, before: u64, now: u64) {
        self.bytes = self.bytes.saturating_sub(before).saturating_add(now);
    }
}

impl Limit {
    /// Whether a client may use `more` executions or bytes, when it uses `own` and all clients use
    /// `total`.
    ///
    /// With a `max` of 100 and a per-client share of 50 %, the client `acme` gets up to 50. That
    /// leaves 50 to the client `globex`, which gets up to 25 of them.
    fn allows(&self, own: u64, total: u64, more: u64) -> bool {
        let total_after = total.saturating_add(more);
        if total_after > self.max {
            return false;
        }

        // A client's first request is bound only by `max`, and so is a check that adds nothing.
        if more == 0 || own == 0 {
            return true;
        }

        let own_after = own.saturating_add(more);
        let free_after = self.max.saturating_sub(total_after);
        let left_by_others = own_after.saturating_add(free_after);
        let share_times_100 = left_by_others.saturating_mul(u64::from(self.client_percent));
        own_after.saturating_mul(100) <= share_times_100
    }
}

// === impl Ledger ===

impl Ledger {
    /// A ledger that starts at the usage `total`, with nothing charged to any client.
    #[must_use]
    pub fn of(total: Usage) -> Self {
        Self { total, ..Self::default() }
    }

    /// The requests in flight and their memory, summed over all clients.
    #[must_use]
    pub fn total(&self) -> Usage {
        self.total
    }

    /// Counts a request of `client` and its `bytes` of memory. Returns false if that would exceed a
    /// limit.
    #[must_use]
    pub fn add(&mut self, client: &str, bytes: u64, limits: &Limits) -> bool {
        let has_room = self.has_room(client, Usage { executions: 1, bytes }, limits);
        if has_room {
            self.add_unchecked(client, bytes);
        }
        has_room
    }

    /// Counts a request and its memory without checking the limits, as needed for a request that
    /// has already run.
    pub(super) fn add_unchecked(&mut self, client: &str, bytes: u64) {
        let own = self.clients.entry(client.to_owned()).or_default();
        for usage in [own, &mut self.total] {
            usage.executions = usage.executions.saturating_add(1);
            usage.bytes = usage.bytes.saturating_add(bytes);
        }
    }

    /// Whether `client` may use `more`. A client that uses nothing yet is bound only by the total
    /// limit.
    #[must_use]
    pub fn has_room(&self, client: &str, more: Usage, limits: &Limits) -> bool {
        let own = self.of_client(client);
        let executions =
            Limit { max: limits.executions_max.into(), client_percent: limits.client_percent };
        let bytes = Limit { max: limits.bytes_max, client_percent: limits.client_percent };
        executions.allows(own.executions, self.total.executions, more.executions)
            && bytes.allows(own.bytes, self.total.bytes, more.bytes)
    }

    /// Whether `client` may use more `bytes`, if this ledger shares that limit with an `other` one.
    pub(super) fn has_bytes_next_to(
        &self,
        other: &Self,
        client: &str,
        bytes: u64,
        limits: &Limits,
    ) -> bool {
        let own = self.of_client(client).plus(other.of_client(client));
        let total = self.total.plus(other.total);
        let limit = Limit { max: limits.bytes_max, client_percent: limits.client_percent };
        limit.allows(own.bytes, total.bytes, bytes)
    }

    /// Whether `client` may reserve `bytes` for a response. The only reservation may have any size.
    pub(super) fn can_reserve(&self, client: &str, bytes: u64, limits: &Limits) -> bool {
        if bytes == 0 || self.reserved == 0 {
            return true;
        }

        let own_reserved = self.reserved_by_client.get(client).copied().unwrap_or(0);
        let own = self.of_client(client).bytes.saturating_add(own_reserved);
        let limit = Limit { max: limits.bytes_max, client_percent: limits.client_percent };
        limit.allows(own, self.total.bytes.saturating_add(self.reserved), bytes)
    }

    pub(super) fn reserve(&mut self, client: &str, bytes: u64) {
        if bytes > 0 {
            let own = self.reserved_by_client.entry(client.to_owned()).or_default();
            *own = own.saturating_add(bytes);
            self.reserved = self.reserved.saturating_add(bytes);
        }
    }

    pub(super) fn end_reservation(&mut self, client: &str, bytes: u64) {
        self.reserved = self.reserved.saturating_sub(bytes);
        if let Some(own) = self.reserved_by_client.get_mut(client) {
            *own = own.saturating_sub(bytes);
            if *own == 0 {
                self.reserved_by_client.remove(client);
            }
        }
    }

    fn of_client(&self, client: &str) -> Usage {
        self.clients.get(client).copied().unwrap_or_default()
    }

    /// Updates the memory charged for a request of `client` from `before` to `now` bytes.
    pub(super) fn change(&mut self, client: &str, before: u64, now: u64) {
        self.total.replace_bytes(before, now);
        if let Some(own) = self.clients.get_mut(client) {
            own.replace_bytes(before, now);
        }
    }

    /// Stops counting a finished request of `client`, and its `bytes` of memory.
    pub(crate) fn remove(&mut self, client: &str, bytes: u64) {
        self.change(client, bytes, 0);
        self.total.executions = self.total.executions.saturating_sub(1);

        let Some(own) = self.clients.get_mut(client) else { return };
        own.executions = own.executions.saturating_sub(1);
        if own.executions == 0 {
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
    fn clients_that_use_their_whole_share_of_a_workers_limits_leave_room_for_another() {
        let mut ledger = Ledger::default();
        assert_eq!(fill(&mut ledger, "a", 0), 50);
        assert_eq!(fill(&mut ledger, "b", 0), 25);
        assert!(ledger.add("c", 0, &limits(50)));
        let mut ledger = Ledger::default();
        assert_eq!(fill(&mut ledger, "a", 100), 5);
        assert!(ledger.add("b", 100, &limits(50)));
    }

    #[test]
    fn a_clients_first_request_may_exceed_its_share_of_memory() {
        let mut ledger = Ledger::default();
        assert!(ledger.add("a", 900, &limits(50)));
        assert!(!ledger.add("b", 101, &limits(50)), "it does not fit");
        assert!(ledger.add("b", 100, &limits(50)));
    }

    #[test]
    fn with_a_share_of_100_percent_one_client_can_use_a_workers_whole_limit() {
        let mut ledger = Ledger::default();
        assert!((0..100).all(|_| ledger.add("a", 10, &limits(100))));
        assert!(!ledger.add("a", 0, &limits(100)));
        for _ in 0..100 {
            ledger.remove("a", 10);
        }
        assert_eq!(ledger.total(), Usage::default());
        assert!(ledger.clients.is_empty());
    }
}
