//! The size of a *step*: what background work reads, rewrites or deletes at once.
//!
//! Payments may have to wait for a step, so a step is bounded in entries and in bytes. For example,
//! the sweep deletes 500 small keys in a step, but only two keys with responses of 1 MB.

/// A step ends with the entry that reaches this many bytes.
pub const STEP_BYTES: usize = 1 << 20;

/// How many entries to read while their size is unknown.
const SAMPLE_ENTRIES: usize = 16;

/// Counts the entries of a step, and says when the step must end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    entries_max: usize,
    entries: usize,
    bytes: usize,
    /// The average size of the entries that were counted last, also in an earlier step.
    entry_bytes: Option<usize>,
}

/// What a step has deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dropped {
    /// How many entries the step has deleted.
    pub entries: usize,
    /// Whether the step was full, so that more entries may be left.
    pub has_more: bool,
}

impl Step {
    pub(crate) const fn new(entries_max: usize) -> Self {
        Self { entries_max, entries: 0, bytes: 0, entry_bytes: None }
    }

    /// Counts `entries` whose values have `bytes` in all.
    pub(crate) fn add(&mut self, entries: usize, bytes: usize) {
        self.entries += entries;
        self.bytes += bytes;
        self.entry_bytes = bytes.checked_div(entries).or(self.entry_bytes);
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.entries >= self.entries_max || self.bytes >= STEP_BYTES
    }

    /// How many entries will probably fill the step, which must not be full yet. This is for
    /// requests whose size only their answer shows. The first request takes a small sample.
    pub(crate) fn entries_to_read(&self) -> usize {
        let fitting = match self.entry_bytes {
            Some(entry_bytes) => (STEP_BYTES - self.bytes).div_ceil(entry_bytes.max(1)),
            None => SAMPLE_ENTRIES,
        };
        fitting.min(self.entries_max - self.entries)
    }

    /// The step after this one. It needs no sample.
    pub(crate) const fn next(self) -> Self {
        Self { entries: 0, bytes: 0, ..self }
    }

    /// The result of a step that has deleted its entries.
    pub(crate) const fn dropped(&self) -> Dropped {
        Dropped { entries: self.entries, has_more: self.is_full() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_begin_with_a_sample_and_then_follow_the_size_of_entries() {
        for (entry_bytes, rest) in [(0, 484), (1_000, 484), (STEP_BYTES / 32, 16)] {
            let mut step = Step::new(500);
            assert_eq!(step.entries_to_read(), 16);
            step.add(16, 16 * entry_bytes);
            assert_eq!(step.entries_to_read(), rest);
        }

        let mut step = Step::new(500);
        step.add(1, 3 * STEP_BYTES);
        assert!(step.is_full());
        assert_eq!(step.next().entries_to_read(), 1);
    }
}
