//! Evidence that servers gather in memory, and add to shared entries in the background.
//!
//! No request waits for the store, and a restart deletes nothing. A crash loses what has not waited long
//! enough to be written. A write whose answer is lost is repeated, and then counts twice. So the numbers
//! are approximate.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::key::identity::framed_digest;
use latchkey_core::time::StoreTime;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::dropped::{DropCounter, Dropped};
use crate::driver::Text;
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The most entries of one kind that wait for the store. Further ones are dropped.
const UNWRITTEN_MAX: usize = 20_000;

/// The most that one flush writes. The others go on adding up.
const WRITTEN_AT_ONCE: usize = 200;

/// What an entry holds.
pub(crate) trait Evidence: Clone + Default + Serialize + DeserializeOwned {
    /// Keeps the names of different kinds apart.
    const KIND: &str;

    /// Adds what happened later, and drops what is too old or too much.
    fn merge(&mut self, later: &Self, now: StoreTime);

    /// When the entry expires.
    fn until(&self, now: StoreTime) -> StoreTime;

    /// How long it adds up before it is written, in s.
    fn delay_s(&self) -> u64 {
        0
    }
}

/// What is not in the store yet, by subject, and since when.
#[derive(Debug, Default)]
pub(crate) struct Pending<T> {
    unwritten: Mutex<BTreeMap<Vec<u8>, (StoreTime, T)>>,
    /// Readers must not look while evidence is on its way.
    turn: tokio::sync::Mutex<()>,
    dropped: DropCounter,
}

impl<T: Evidence> Pending<T> {
    pub(crate) fn add(&self, subject: &[u8], now: StoreTime, change: impl FnOnce(&mut T)) {
        let mut unwritten = self.lock();
        if let Some((_, known)) = unwritten.get_mut(subject) {
            change(known);
        } else if unwritten.len() < UNWRITTEN_MAX {
            change(&mut unwritten.entry(subject.to_vec()).or_insert((now, T::default())).1);
        } else {
            self.dropped.count_one();
        }
    }

    /// The additions that found no room, or an unreadable entry in the store.
    pub(crate) fn dropped(&self, buffer: &'static str) -> Dropped {
        self.dropped.named(buffer)
    }

    /// Writes what has waited longest, and with `is_last` also what is not due. After an error, the next
    /// flush tries again.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        let _turn = self.turn.lock().await;
        loop {
            let due = self.take_due(driver.moment().now, is_last);
            let names: Vec<_> = due.iter().map(|(subject, _)| name::<T>(subject)).collect();
            let written = driver.side_data().update_all(
                Collection::Rejections,
                &names,
                |at, text, moment| {
                    let (_, (_, later)) = &due[at];
                    let all: T = merged(text, later, moment.now);
                    // Texts and numbers serialise.
                    let text = serde_json::to_string(&all).unwrap_or_default();
                    (Some(Text::Put(text, Kept::Until(all.until(moment.now)))), ())
                },
            );
            let mut result = Ok(());
            for (written, (subject, (since, earlier))) in written.await.into_iter().zip(&due) {
                if let Err(error) = written.clone()
                    && error.is_temporary()
                {
                    self.add(subject, *since, |later| {
                        let later_ones = std::mem::replace(later, earlier.clone());
                        later.merge(&later_ones, *since);
                    });
                    result = Err(error);
                } else if written.is_err() {
                    self.dropped.count_one();
                }
            }
            if !is_last || result.is_err() || due.len() < WRITTEN_AT_ONCE {
                return result;
            }
        }
    }

    /// What the store has, with what this server has not written yet.
    pub(crate) async fn read(&self, driver: &Driver, subject: &[u8]) -> Result<T, StoreError> {
        let _turn = self.turn.lock().await;
        let text = driver.side_data().text(Collection::Rejections, name::<T>(subject)).await?;
        let later = self.lock().get(subject).map(|(_, it)| it.clone()).unwrap_or_default();
        Ok(merged(text.as_deref(), &later, driver.moment().now))
    }

    fn take_due(&self, now: StoreTime, is_last: bool) -> Vec<(Vec<u8>, (StoreTime, T))> {
        let mut unwritten = self.lock();
        let is_due = |since: StoreTime, it: &T| now.since(since) >= it.delay_s() * 1_000_000;
        let due = unwritten.iter().filter(|(_, (since, it))| is_last || is_due(*since, it));
        let mut due: Vec<_> = due.map(|(subject, (since, _))| (*since, subject)).collect();
        if due.len() > WRITTEN_AT_ONCE {
            due.select_nth_unstable_by_key(WRITTEN_AT_ONCE, |(since, _)| *since);
        }
        let due: Vec<_> = due.iter().take(WRITTEN_AT_ONCE).map(|it| it.1.clone()).collect();
        due.iter().filter_map(|subject| unwritten.remove_entry(subject)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, (StoreTime, T)>> {
        // Entries are independent, so a poisoned lock is safe to use.
        self.unwritten.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn name<T: Evidence>(subject: &[u8]) -> Name {
    Name(framed_digest([T::KIND.as_bytes(), subject]))
}

/// A damaged entry starts again.
fn merged<T: Evidence>(text: Option<&str>, later: &T, now: StoreTime) -> T {
    let mut all: T = text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    all.merge(later, now);
    all
}
