//! The bounded buffer in which best-effort data, such as statistics, waits for the next flush to
//! the store.

use std::collections::{BTreeMap, BTreeSet};

use super::dropped::Dropped;

/// A collection `C` that accepts updates while it has fewer than `LIMIT` items. A full buffer keeps
/// its items, and drops and counts each further update.
///
/// The owner keeps the buffer in a mutex, and decides how to flush it and whether to retry a failed
/// write.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer<C, const LIMIT: usize> {
    items: C,
    dropped: u64,
}

/// A collection that a [`WriteBuffer`] can hold.
pub(crate) trait ItemCount {
    /// How many items count against the buffer's limit.
    fn item_count(&self) -> usize;
}

impl<C: Default + ItemCount, const LIMIT: usize> WriteBuffer<C, LIMIT> {
    /// Returns the buffer's contents, so that the caller can add the items of one update. If the
    /// buffer is full, counts the update as dropped and returns `None`.
    pub(crate) fn admit(&mut self) -> Option<&mut C> {
        if self.items.item_count() >= LIMIT {
            self.count_dropped();
            return None;
        }
        Some(&mut self.items)
    }

    pub(crate) const fn items(&self) -> &C {
        &self.items
    }

    /// The buffered items, for changing or removing them. To add items, use [`Self::admit`].
    pub(crate) const fn items_mut(&mut self) -> &mut C {
        &mut self.items
    }

    /// Empties the buffer, and returns its items.
    pub(crate) fn take(&mut self) -> C {
        std::mem::take(&mut self.items)
    }

    /// Counts an update that will never reach the store.
    pub(crate) const fn count_dropped(&mut self) {
        self.dropped += 1;
    }

    /// How many updates were dropped. `buffer` is the buffer's name in metrics.
    pub(crate) const fn dropped(&self, buffer: &'static str) -> Dropped {
        Dropped { buffer, count: self.dropped }
    }
}

impl<T> ItemCount for Vec<T> {
    fn item_count(&self) -> usize {
        self.len()
    }
}

impl<T> ItemCount for BTreeSet<T> {
    fn item_count(&self) -> usize {
        self.len()
    }
}

impl<K, V> ItemCount for BTreeMap<K, V> {
    fn item_count(&self) -> usize {
        self.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A buffer for two items that was offered `numbers` one by one.
    fn buffer_with(numbers: &[u8]) -> WriteBuffer<Vec<u8>, 2> {
        let mut buffer = WriteBuffer::<Vec<u8>, 2>::default();
        for number in numbers {
            if let Some(items) = buffer.admit() {
                items.push(*number);
            }
        }
        buffer
    }

    #[test]
    fn a_full_buffer_keeps_its_oldest_items_and_counts_the_dropped_updates() {
        let buffer = buffer_with(&[1, 2, 3, 4, 5]);
        assert_eq!(*buffer.items(), [1_u8, 2]);
        assert_eq!(buffer.dropped("numbers"), Dropped { buffer: "numbers", count: 3 });
    }

    #[test]
    fn draining_the_write_buffer_makes_room_and_keeps_the_count_of_dropped_updates() {
        let mut buffer = buffer_with(&[1, 2, 3]);
        assert_eq!(buffer.take(), [1_u8, 2]);
        assert!(buffer.admit().is_some());
        assert_eq!(buffer.dropped("numbers").count, 1);
    }

    #[test]
    fn an_update_that_crosses_the_write_buffers_size_limit_is_kept_whole() {
        let mut buffer = buffer_with(&[1]);
        buffer.admit().unwrap().extend_from_slice(&[2, 3]);
        assert_eq!(*buffer.items(), [1_u8, 2, 3]);
        assert!(buffer.admit().is_none());
    }
}
