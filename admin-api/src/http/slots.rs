//! Limits how many long-running requests, such as downloads, one user of the admin API has at once.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

type Counts = Mutex<HashMap<String, usize>>;

/// How many slots each user has taken, by the user's name.
#[derive(Default)]
pub(crate) struct Slots(Arc<Counts>);

/// One of an actor's slots, until it is dropped.
pub(crate) struct Slot {
    counts: Arc<Counts>,
    actor: String,
}

impl Slots {
    /// Another slot for `actor`, unless it has `most` already.
    pub(crate) fn take(&self, actor: &str, most: usize) -> Option<Slot> {
        let mut counts = self.0.lock();
        let count = counts.entry(actor.to_owned()).or_default();
        if *count >= most {
            return None;
        }

        *count += 1;
        Some(Slot { counts: Arc::clone(&self.0), actor: actor.to_owned() })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        if let Some(count) = counts.get_mut(&self.actor) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.actor);
            }
        }
    }
}
