//! The state of one entry's compare-and-swap loop in [`SideData::update_all`].
//!
//! The server reads the entry, and the caller's `decide` returns an optional change and a result.
//! The store applies the change only if the entry still has the version that was read. Otherwise
//! it returns the newer value, and `decide` runs again.
//!
//! [`SideData::update_all`]: super::SideData::update_all

use std::collections::HashMap;

use latchkey_core::time::StoreTime;

use super::rounds::{ROUNDS_MAX, busy};
use super::text::{Text, read};
use crate::clocks::{Clocks, Moment};
use crate::{Change, Name, StoreError, SwapResult, Swapped, Value, Version, Write};

/// The update of one entry, which ends with a result `T` for the caller.
pub(super) struct EntryUpdate<T> {
    /// What the next round sends to the store: a read, or a conditional write.
    write: Write,
    /// The result to return to the caller if the pending write succeeds.
    result_if_written: Option<T>,
    /// Set once the update has finished.
    result: Option<Result<T, StoreError>>,
    /// How many writes missed their deadline. Each took a second, so they get fewer retries than
    /// compare-and-swap conflicts do.
    void_writes: usize,
}

impl<T> EntryUpdate<T> {
    /// An update that begins by reading its entry.
    pub(super) fn new(name: Name) -> Self {
        Self {
            write: Write::read(name, None),
            result_if_written: None,
            result: None,
            void_writes: 0,
        }
    }

    pub(super) fn is_pending(&self) -> bool {
        self.result.is_none()
    }

    pub(super) fn next_write(&self) -> Write {
        self.write.clone()
    }

    /// Lets the next round make `change`, if the entry still has the version `expected`.
    pub(super) fn prepare_write(
        &mut self,
        change: Text,
        expected: Option<Version>,
        now: StoreTime,
        result: T,
    ) {
        self.write = Write { expected, ..change.write(self.write.name, now) };
        self.result_if_written = Some(result);
    }

    /// Finishes the update after the store's `answer`, or prepares its next round.
    pub(super) fn on_answer(
        &mut self,
        answer: Result<SwapResult, StoreError>,
        clocks: &Clocks,
        decide: impl FnOnce(Option<&str>, Moment) -> (Option<Text>, T),
    ) {
        if let Err(error) = self.advance(answer, clocks, decide) {
            self.result = Some(Err(error));
        }
    }

    /// Does the work of [`Self::on_answer`]. An error ends the update.
    fn advance(
        &mut self,
        answer: Result<SwapResult, StoreError>,
        clocks: &Clocks,
        decide: impl FnOnce(Option<&str>, Moment) -> (Option<Text>, T),
    ) -> Result<(), StoreError> {
        let SwapResult { now, result: swapped } = answer?;
        let name = self.write.name;
        let moment = clocks.record_reading(&name, now);

        let current = match (swapped, self.result_if_written.take()) {
            (Swapped::Done, Some(result)) => {
                self.result = Some(Ok(result));
                return Ok(());
            }
            // This round was a read, which is sent as a comparison with "no entry". So `Done` means
            // that the entry is missing, and an existing entry comes back as `Changed`.
            (Swapped::Done, None) => None,
            (Swapped::Changed(current), _) => current,
            // The write has missed its deadline, and had no effect. Begin again with a read.
            (Swapped::Void, _) => {
                self.write = Write::read(name, None);
                self.void_writes += 1;
                return if self.void_writes < ROUNDS_MAX { Ok(()) } else { Err(busy()) };
            }
        };

        let text = current.as_ref().map(read).transpose()?;
        match decide(text, moment) {
            (Some(change), result) => {
                let expected = current.as_ref().map(|value| value.version);
                self.prepare_write(change, expected, moment.now, result);
            }
            (None, result) => self.result = Some(Ok(result)),
        }
        Ok(())
    }

    /// The result for the caller. An update that is still pending has run out of rounds.
    pub(super) fn finish(self, cache: &mut HashMap<Name, Value>) -> Result<T, StoreError> {
        // Cache the value even if the write failed: the next compare-and-swap detects a stale
        // entry.
        if let Change::Put(value, _) = self.write.change {
            cache.insert(self.write.name, value);
        }

        self.result.unwrap_or_else(|| Err(busy()))
    }
}
