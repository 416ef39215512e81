//! The keys that an operator has ticked in the list, each as it was on the screen.
//!
//! The server changes a key only if it still has the version (fence and revision) that you saw.

use std::collections::BTreeMap;

use latchkey_api::keys::KeySummary;

use crate::logic::series::most_first;

/// The selected keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The keys, by identity.
    keys: BTreeMap<String, KeySummary>,
    /// The identity of the key that was toggled last, where a range begins.
    last: Option<String>,
}

/// The identity in `rows` that is `step` away from `current`, stopping at both ends. Without a
/// current row, a step down gives the first row, and a step up the last.
#[must_use]
pub fn moved(rows: &[String], current: Option<&str>, step: isize) -> Option<String> {
    let last = rows.len().checked_sub(1)?;
    let here = current.and_then(|current| rows.iter().position(|row| row == current));
    let there = match here {
        Some(here) => here.saturating_add_signed(step).min(last),
        None if step < 0 => last,
        None => 0,
    };
    rows.get(there).cloned()
}

// === impl Selection ===

impl Selection {
    /// How many keys are selected.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Whether no key is selected.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The keys, the oldest first.
    #[must_use]
    pub fn keys(&self) -> Vec<KeySummary> {
        let keys = most_first(self.keys.values().collect(), |key| u64::MAX - key.created_at_us.0);
        keys.into_iter().cloned().collect()
    }

    /// Whether this key is selected.
    #[must_use]
    pub fn has(&self, identity: &str) -> bool {
        self.keys.contains_key(identity)
    }

    /// Selects `keys`, too.
    pub fn add(&mut self, keys: &[KeySummary]) {
        keys.iter().for_each(|key| self.set(key, true));
    }

    /// Selects or deselects `key`.
    pub fn toggle(&mut self, key: &KeySummary) {
        let on = !self.has(&key.identity);
        self.set(key, on);
        self.last = Some(key.identity.clone());
    }

    /// Toggles `key`, and does the same to all rows between it and the last toggled one.
    pub fn toggle_range(&mut self, rows: &[KeySummary], key: &KeySummary) {
        let on = !self.has(&key.identity);
        let index = |identity: &str| rows.iter().position(|row| row.identity == identity);
        let from = self.last.as_deref().and_then(index);
        match (from, index(&key.identity)) {
            (Some(from), Some(to)) => {
                let range = rows.get(from.min(to)..=from.max(to)).unwrap_or_default();
                range.iter().for_each(|row| self.set(row, on));
            }
            (None, _) | (_, None) => self.set(key, on),
        }
        self.last = Some(key.identity.clone());
    }

    /// Selects all `rows`, or deselects them if all are selected.
    pub fn toggle_all(&mut self, rows: &[KeySummary]) {
        let on = !rows.iter().all(|row| self.has(&row.identity));
        rows.iter().for_each(|row| self.set(row, on));
        self.last = None;
    }

    fn set(&mut self, key: &KeySummary, on: bool) {
        if on {
            self.keys.entry(key.identity.clone()).or_insert_with(|| key.clone());
        } else {
            self.keys.remove(&key.identity);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::gateways::tests::key;
    use latchkey_api::keys::KeyState;
    use latchkey_api::keys::operations::Selected;

    fn rows(count: usize) -> Vec<KeySummary> {
        (0..count).map(|at| key(&at.to_string(), KeyState::Held)).collect()
    }

    fn names(selection: &Selection) -> Vec<&str> {
        selection.keys.keys().map(String::as_str).collect()
    }

    #[test]
    fn a_range_goes_from_the_last_row_in_either_direction() {
        let rows = rows(6);
        let mut selection = Selection::default();
        selection.toggle(&rows[4]);
        selection.toggle_range(&rows, &rows[2]);
        assert_eq!(names(&selection), ["2", "3", "4"]);
        selection.toggle_range(&rows, &rows[3]);
        assert_eq!(names(&selection), ["4"], "what is done to the row is done to the range");
    }

    #[test]
    fn a_selected_key_stays_as_it_was_on_the_screen() {
        let mut rows = rows(1);
        let mut selection = Selection::default();
        selection.toggle(&rows[0]);
        rows[0].revision += 1;
        selection.toggle_range(&rows[..0], &key("9", KeyState::Lost));
        assert_eq!(Selected::of(&selection.keys()[0]).seen.revision, rows[0].revision - 1);
        assert_eq!(names(&selection), ["0", "9"]);
    }

    #[test]
    fn selecting_all_twice_selects_none_of_them() {
        let rows = rows(4);
        let mut selection = Selection::default();
        selection.add(&rows[..1]);
        selection.toggle_all(&rows[1..]);
        assert_eq!(selection.len(), 4, "what was selected on another page stays");
        selection.toggle_all(&rows[1..]);
        assert_eq!(names(&selection), ["0"]);
    }

    #[test]
    fn the_current_row_moves_and_stops_at_the_ends() {
        let rows: Vec<_> = ["a", "b", "c"].map(str::to_owned).to_vec();
        assert_eq!(moved(&rows, None, 1).as_deref(), Some("a"));
        assert_eq!(moved(&rows, None, -1).as_deref(), Some("c"));
        assert_eq!(moved(&rows, Some("b"), 1).as_deref(), Some("c"));
        assert_eq!(moved(&rows, Some("c"), 1).as_deref(), Some("c"));
        assert_eq!(moved(&rows, Some("gone"), 1).as_deref(), Some("a"));
        assert_eq!(moved(&[], None, 1), None);
    }
}
