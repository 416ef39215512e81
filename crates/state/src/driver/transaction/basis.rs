//! The stored value on which a key's next decision is based: a guess, or what the store returned.
//!
//! The server writes a record by compare-and-swap: the store applies the write only if it has the
//! expected version. So the server can decide from a guess without reading first. After a wrong
//! guess, the store returns its value, and the server decides again.

use latchkey_core::budget::Budget;
use latchkey_core::operation::{Claim, Event, FilterEvent};
use latchkey_core::record::Record;
use latchkey_core::record::placeholder::{Placeholder, Stored};

use crate::clocks::Moment;
use crate::driver::owned::OwnedRecords;
use crate::formats::records::{self, VersionedRecord};
use crate::{Name, StoreError, Value, Version};

/// What the server knows about a key's stored value: nothing, a guess, or what the store returned.
pub(super) enum Basis {
    /// The server cannot guess the key's stored value, so it must read it.
    Unknown,
    /// A guess about the key's stored value, which the next compare-and-swap checks.
    Assumed(Content),
    /// The key's value as the store returned it during the current batch, and the time of that
    /// answer.
    Confirmed(Content, Moment),
}

/// A key's value in the store: nothing, a record or a pointer.
#[expect(clippy::large_enum_variant, reason = "a box would cost each payment an allocation")]
#[derive(Clone)]
pub(super) enum Content {
    Nothing,
    Record(VersionedRecord),
    /// An entry in place of a record, such as a pointer to the key's other storage name.
    Placeholder(Version, Placeholder),
}

impl Basis {
    /// Takes the basis, and leaves [`Self::Unknown`].
    pub(super) const fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Unknown)
    }

    /// Guesses the stored record from the event, and from `owned`, this server's cache of the
    /// records that it has granted. A correct guess saves a round trip.
    pub(super) fn guess(name: Name, event: &Event, owned: &OwnedRecords) -> Self {
        let Event::Filter { event, .. } = event else { return Self::Unknown };
        let execution = match event {
            FilterEvent::Claim(claim) => {
                return Self::Assumed(Content::guess_for_claim(name, claim, owned));
            }
            FilterEvent::Renew(_)
            | FilterEvent::Complete { .. }
            | FilterEvent::Fail(_)
            | FilterEvent::Unstored(_) => event.execution(),
        };

        match owned.take(&name, execution) {
            Some(cached) => Self::Assumed(Content::Record(cached)),
            // Not cached: the execution has claimed its key through another server, or long ago.
            None => Self::Unknown,
        }
    }
}

impl Content {
    /// Most claims are for new keys. But once a retry budget has allowed a retry (granted it a
    /// *retry token*), the server applies the claim again, now without its budget. It has cached
    /// the record of such a retry a moment ago.
    fn guess_for_claim(name: Name, claim: &Claim, owned: &OwnedRecords) -> Self {
        let has_budget = claim.budget != Budget::default();
        if has_budget {
            return Self::Nothing;
        }
        owned.take_retryable(&name).map_or(Self::Nothing, Self::Record)
    }

    pub(super) fn read(name: &Name, value: Option<&Value>) -> Result<Self, StoreError> {
        let Some(value) = value else { return Ok(Self::Nothing) };
        Ok(Self::of_stored(value.version, records::read(name, value)?))
    }

    pub(super) fn of_stored(version: Version, stored: Stored) -> Self {
        match stored {
            Stored::Record(record) => Self::Record(VersionedRecord { version, record }),
            Stored::Mark(placeholder) => Self::Placeholder(version, placeholder),
        }
    }

    pub(super) fn of_record(version: Option<Version>, record: Option<Record>) -> Self {
        match (version, record) {
            (Some(version), Some(record)) => Self::Record(VersionedRecord { version, record }),
            (None, _) | (_, None) => Self::Nothing,
        }
    }

    pub(super) const fn version(&self) -> Option<Version> {
        match self {
            Self::Nothing => None,
            Self::Record(VersionedRecord { version, .. }) | Self::Placeholder(version, _) => {
                Some(*version)
            }
        }
    }

    pub(super) const fn record(&self) -> Option<&Record> {
        match self {
            Self::Record(stored) => Some(&stored.record),
            Self::Nothing | Self::Placeholder(..) => None,
        }
    }
}
