//! One server's counters for one minute, with a bounded number of rows.
//!
//! A row counts one *pair* of rule and client. Once the rows run out, further clients share their
//! rule's overflow row, and further rules share one last row.

use std::collections::HashMap;
use std::sync::Arc;

use super::hours::Hour;
use super::{NO_RULE, Names, OTHERS, Sources, Statistic, Width, kept};

/// The most pairs of rule and client that are counted separately in a minute. Pairs with a
/// rejection get a second quota of the same size.
pub const PAIRS_MAX: usize = 512;

/// How many of the [`PAIRS_MAX`] rows of statistics are for single clients. The rest is for each
/// rule's overflow row, [`OTHERS`].
const NAMED_MAX: usize = PAIRS_MAX - 64;

/// The most namespaces whose sources are kept in a minute.
const NAMESPACES_MAX: usize = 256;

/// The store keeps statistics by whole minutes, each in parts of ten seconds.
pub(super) const SPAN: Width = Width::Minute;
const PART: Width = Width::TenSeconds;
const PARTS: usize = (SPAN.seconds() / PART.seconds()) as usize;

/// One counter for each `Statistic`, indexed by the statistic's position.
type Numbers = [u64; Statistic::COUNT];

/// The request statistics of one rule and client in one minute.
#[derive(Debug)]
struct Tally {
    /// The counts of each ten seconds.
    parts: [Numbers; PARTS],
    /// The counts that have already been added to the hourly totals.
    added_to_hour: Numbers,
}

type ByName<T> = HashMap<Arc<str>, T>;

/// This server's counts in one minute, by namespace, rule and client.
#[derive(Debug, Default)]
pub(super) struct Span {
    namespaces: ByName<ByName<ByName<Box<Tally>>>>,
    /// For each namespace: the gateways' workers that reported, and the paths that no rule guarded.
    sources: ByName<Sources>,
    /// How many pairs of rule and client use the regular quota of rows.
    pairs: usize,
    /// How many pairs of rule and client use the extra quota of rows for clients with a rejected
    /// request.
    rejected_pairs: usize,
    /// Whether the minute's counts have changed since the last write.
    pub(super) changed: bool,
    /// Whether a flush has taken this minute with any client in it.
    pub(super) has_flushed_clients: bool,
}

// === impl Span ===

impl Span {
    pub(super) fn has_clients(&self) -> bool {
        self.pairs > 0
    }

    /// Counts `what` another `n` times for the namespace, rule and client in `names`, or in an
    /// overflow row if there is no room for them.
    pub(super) fn add(&mut self, at_s: u64, names: Names<'_>, what: Statistic, n: u64) {
        if n == 0 {
            return;
        }

        // Once the regular rows for single clients are used up, a client still gets its own row for
        // a statistic that `needs_client`: one for which operators want to know the client, such as
        // a rejection.
        let uses_extra_quota =
            self.pairs >= NAMED_MAX && self.rejected_pairs < PAIRS_MAX && what.needs_client();
        let row = if uses_extra_quota { names } else { self.row_for(names) };
        if !self.has_row(row) {
            self.insert_row(row);
            if uses_extra_quota {
                self.rejected_pairs += 1;
            } else {
                self.pairs += 1;
            }
        }

        if let Some(counter) = self.counter_mut(row, at_s, what) {
            *counter = counter.saturating_add(n);
            self.changed = true;
        }
    }

    /// Changes the sources of `namespace`, unless the minute has too many other namespaces.
    pub(super) fn with_sources(&mut self, namespace: &str, change: impl FnOnce(&mut Sources)) {
        let has_room = self.sources.len() < NAMESPACES_MAX || self.sources.contains_key(namespace);
        if !has_room {
            return;
        }

        // Sources are stored in their namespace's heading, so list the namespace even without rows.
        self.namespaces.entry(Arc::from(namespace)).or_default();
        change(self.sources.entry(Arc::from(namespace)).or_default());
        self.changed = true;
    }

    /// Adds the statistics that were counted since the last call to the hourly totals in `hour`.
    pub(super) fn add_increments_to(&mut self, hour: &mut Hour) {
        for (namespace, rules) in &mut self.namespaces {
            for (rule, clients) in rules {
                for (client, tally) in clients {
                    let increments = tally.take_increments();
                    if !increments.is_empty() {
                        hour.add([namespace, rule, client], increments);
                    }
                }
            }
        }
        hour.trim();
    }

    /// Encodes the minute's totals for the store.
    pub(super) fn text(&self) -> String {
        let mut rows = Vec::new();
        for (namespace, rules) in &self.namespaces {
            rows.push(kept::heading(namespace, self.sources.get(namespace)));
            for (rule, clients) in rules {
                for (client, tally) in clients {
                    rows.push(kept::pair(rule, client, &tally.parts));
                }
            }
        }
        kept::text(&rows)
    }

    /// The row that counts a namespace, rule and client: their own, or an overflow row if the
    /// minute has too many rows.
    fn row_for<'n>(&self, names: Names<'n>) -> Names<'n> {
        if self.has_row(names) || self.pairs < NAMED_MAX {
            return names;
        }

        let [namespace, rule, _client] = names;
        let rule_overflow = [namespace, rule, OTHERS];
        // Leave one row for the last resort below, which has no namespace, rule or client.
        if self.has_row(rule_overflow) || self.pairs < PAIRS_MAX - 1 {
            return rule_overflow;
        }

        ["", NO_RULE, OTHERS]
    }

    fn has_row(&self, [namespace, rule, client]: Names<'_>) -> bool {
        self.namespaces
            .get(namespace)
            .and_then(|rules| rules.get(rule))
            .is_some_and(|clients| clients.contains_key(client))
    }

    fn insert_row(&mut self, [namespace, rule, client]: Names<'_>) {
        let rules = self.namespaces.entry(Arc::from(namespace)).or_default();
        let clients = rules.entry(Arc::from(rule)).or_default();
        let tally = Box::new(Tally { parts: [[0; _]; _], added_to_hour: [0; _] });
        clients.insert(Arc::from(client), tally);
    }

    fn counter_mut(&mut self, row: Names<'_>, at_s: u64, what: Statistic) -> Option<&mut u64> {
        let [namespace, rule, client] = row;
        let tally = self.namespaces.get_mut(namespace)?.get_mut(rule)?.get_mut(client)?;

        let part = usize::try_from(at_s % SPAN.seconds() / PART.seconds()).unwrap_or(0);
        tally.parts.get_mut(part)?.get_mut(what.position())
    }
}

// === impl Tally ===

impl Tally {
    /// Takes the counts that are not in the hourly totals yet, as pairs of a statistic's id and its
    /// increase.
    fn take_increments(&mut self) -> Vec<(u8, u64)> {
        let mut increments = Vec::new();
        for (position, added) in self.added_to_hour.iter_mut().enumerate() {
            let total = self.parts.iter().map(|part| part[position]).fold(0, u64::saturating_add);
            if total > *added {
                increments.push((position as u8, total - *added));
                *added = total;
            }
        }
        increments
    }
}
