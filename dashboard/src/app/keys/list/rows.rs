//! The reactive state behind the list of keys. Each row has its own signal, so it updates
//! separately.

use latchkey_api::keys::KeySummary;
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use crate::app::browser::dom;

/// A row. It is the same as long as its key is listed.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) identity: String,
    pub(super) key: ArcRwSignal<KeySummary>,
}

/// All rows.
#[derive(Clone, Copy)]
pub(super) struct Rows {
    pub(super) list: RwSignal<Vec<Row>>,
}

// === impl Rows ===

impl Rows {
    /// No rows.
    pub(super) fn new() -> Self {
        Self { list: RwSignal::new(Vec::new()) }
    }

    /// Shows `keys`, and returns how many there are.
    pub(super) fn show(self, keys: Vec<KeySummary>) -> usize {
        let before = self.list.get_untracked();
        let rows: Vec<Row> =
            keys.into_iter().map(|key| update_or_create(&before, without_lease(key))).collect();
        let count = rows.len();

        let has_same_keys = before.len() == count
            && before.iter().zip(&rows).all(|(before, now)| before.identity == now.identity);
        if has_same_keys {
            return count;
        }

        let had_focus = !dom::is_nothing_focused();
        self.list.set(rows);
        // A row that moves or disappears loses the focus.
        request_animation_frame(move || {
            if had_focus && dom::is_nothing_focused() {
                dom::focus_page();
            }
        });
        count
    }

    /// A key, as it is shown.
    pub(super) fn key(self, identity: &str) -> Option<KeySummary> {
        self.list.with_untracked(|rows| {
            let row = rows.iter().find(|row| row.identity == identity)?;
            Some(row.key.get_untracked())
        })
    }

    /// Gives all keys, as they are shown, to `act`.
    pub(super) fn with_keys(self, act: impl FnOnce(&[KeySummary])) {
        let keys: Vec<_> = self
            .list
            .with_untracked(|rows| rows.iter().map(|row| row.key.get_untracked()).collect());
        act(&keys);
    }

    /// All identities, in their order.
    pub(super) fn identities(self) -> Vec<String> {
        self.list.with_untracked(|rows| rows.iter().map(|row| row.identity.clone()).collect())
    }
}

/// The row for `key`: its row in `before` with the signal updated, or else a new row.
fn update_or_create(before: &[Row], key: KeySummary) -> Row {
    match before.iter().find(|row| row.identity == key.identity) {
        Some(row) => {
            if row.key.with_untracked(|before| *before != key) {
                row.key.set(key);
            }
            row.clone()
        }
        None => Row { identity: key.identity.clone(), key: ArcRwSignal::new(key) },
    }
}

/// Blanks what changes whenever a gateway renews the lease (its claim on a running key). The list
/// does not show that, so it must not redraw the row.
fn without_lease(key: KeySummary) -> KeySummary {
    // Each renewal moves the expiry too. Only that of stuck keys is shown.
    let expires_at = if key.stuck { key.expires_at_us } else { StoreTime(0) };
    KeySummary { lease_left_us: None, expires_at_us: expires_at, ..key }
}
