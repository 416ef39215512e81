//! How a label's history (the list of keys that have had the label) is named and encoded in the
//! store, and the changes to its stored text.

use latchkey_core::label::{self, LabelHistory, LabelledKey};
use latchkey_core::time::StoreTime;

use super::DroppedKey;
use crate::tables::text::{self, Text};
use crate::{Kept, Name, StoreError, Value};

/// Decodes a stored history. A missing entry gives an empty history.
pub(super) fn decode(value: Option<&Value>) -> Result<LabelHistory, StoreError> {
    let text = value.map(text::read).transpose()?;
    parse(text)
}

fn parse(text: Option<&str>) -> Result<LabelHistory, StoreError> {
    let Some(text) = text else { return Ok(LabelHistory::default()) };
    serde_json::from_str(text).map_err(|error| StoreError::Unreadable(error.to_string()))
}

/// The name of the history that `client` gets once the label's `shared` history is full.
pub(super) fn client_history_name(shared: Name, client: &str) -> Name {
    Name(label::client_history_name(&shared.0, client))
}

/// A label's history with only `key`, and its expiry. `None` if the key needs no history.
pub(super) fn new_history(key: &LabelledKey) -> Option<(Value, StoreTime)> {
    let (change, _) = with_keys(None, [key].into_iter(), LabelHistory::add);
    let Text::Put(text, Kept::Until(end)) = change? else { return None };
    Some((text::value(&text), end))
}

/// Adds `keys` to the label's history in `text` with the function `add`, which returns whether it
/// has changed anything. Returns what to write, and the updated history:
///
/// * `(Some, Some)` if the history has changed.
/// * `(None, Some)` if it was already up to date.
/// * `(None, None)` if `text` is unreadable.
pub(super) fn with_keys<'a>(
    text: Option<&str>,
    keys: impl Iterator<Item = &'a LabelledKey>,
    add: fn(&mut LabelHistory, &LabelledKey) -> bool,
) -> (Option<Text>, Option<LabelHistory>) {
    let Ok(mut history) = parse(text) else { return (None, None) };

    let mut has_changed = false;
    for key in keys {
        has_changed |= add(&mut history, key);
    }

    let change = if has_changed { put(&history) } else { None };
    (change, Some(history))
}

/// The write that takes the evicted `keys` out of the history in `text`, or deletes the history if
/// no key is left. `None` if it has none of them, or if `text` is unreadable.
pub(super) fn without_keys(text: Option<&str>, keys: &[&DroppedKey]) -> Option<Text> {
    let mut history = parse(text).ok()?;

    let mut has_changed = false;
    for key in keys {
        has_changed |= history.remove_dropped(key.identity, key.last_seen);
    }

    if !has_changed {
        return None;
    }
    if history.keys.is_empty() {
        return Some(Text::Delete);
    }
    put(&history)
}

fn put(history: &LabelHistory) -> Option<Text> {
    let text = serde_json::to_string(history).ok()?;
    Some(Text::Put(text, Kept::Until(history.expires_at())))
}
