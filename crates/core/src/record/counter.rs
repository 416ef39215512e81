//! Counters of rare events, such as suspected duplicates, which the store updates atomically with
//! the record.
//!
//! An *execution* is a gateway's work on one request. It owns the request's key for a *lease*.

/// Rare events that a store counts in the same atomic step that causes them, so that the count
/// survives restarts and adds up over a fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Counter {
    /// The store lost a record, and its execution restored it.
    Restored,
    /// An execution may have been a duplicate: another execution started while its outcome was
    /// unknown and unchecked, or it reported an outcome after it had lost the key. Counted once per
    /// execution.
    SuspectedDuplicates,
    /// A retry took over from an execution whose lease was lost.
    TakeOvers,
    /// A key became held: its outcome is unknown, and its retries are blocked.
    Holds,
    /// A record's retention ended before its outcome was known.
    ExpiredUnresolved,
}

impl Counter {
    /// All counters, in the order that stores keep them.
    pub const ALL: [Self; 5] = [
        Self::Restored,
        Self::SuspectedDuplicates,
        Self::TakeOvers,
        Self::Holds,
        Self::ExpiredUnresolved,
    ];

    /// The counter's name in stores, metrics and the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Restored => "restored",
            Self::SuspectedDuplicates => "suspected_duplicates",
            Self::TakeOvers => "take_overs",
            Self::Holds => "holds",
            Self::ExpiredUnresolved => "expired_unresolved",
        }
    }
}

/// How often each [`Counter`] has counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counts {
    /// How many records the store lost and their executions restored: [`Counter::Restored`].
    pub restored: u64,
    /// How many executions may have been duplicates: [`Counter::SuspectedDuplicates`].
    pub suspected_duplicates: u64,
    /// How often a retry took over from an execution that had lost its lease:
    /// [`Counter::TakeOvers`].
    pub take_overs: u64,
    /// How often an unknown outcome has blocked a key's retries: [`Counter::Holds`].
    pub holds: u64,
    /// How many records expired before their outcome was known: [`Counter::ExpiredUnresolved`].
    pub expired_unresolved: u64,
}

impl Counts {
    /// The value of `counter`.
    #[must_use]
    pub const fn get(&self, counter: Counter) -> u64 {
        match counter {
            Counter::Restored => self.restored,
            Counter::SuspectedDuplicates => self.suspected_duplicates,
            Counter::TakeOvers => self.take_overs,
            Counter::Holds => self.holds,
            Counter::ExpiredUnresolved => self.expired_unresolved,
        }
    }

    /// Adds `n` to `counter`.
    pub const fn add(&mut self, counter: Counter, n: u64) {
        let slot = match counter {
            Counter::Restored => &mut self.restored,
            Counter::SuspectedDuplicates => &mut self.suspected_duplicates,
            Counter::TakeOvers => &mut self.take_overs,
            Counter::Holds => &mut self.holds,
            Counter::ExpiredUnresolved => &mut self.expired_unresolved,
        };
        *slot = slot.saturating_add(n);
    }

    /// Adds each count in `other` to the same counter in `self`.
    pub fn add_all(&mut self, other: &Self) {
        for counter in Counter::ALL {
            self.add(counter, other.get(counter));
        }
    }
}
