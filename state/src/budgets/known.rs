//! The budgets that claims have used. Only gateways know their limits, so servers list them for operators.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::budget::{AccountId, Limits};
use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use crate::driver::{ListedText, Text};
use crate::statistics::Width;
use crate::tables::dropped::DropCounter;
use crate::{Collection, Driver, Kept, Name, StoreError};

/// The most budgets of clients that a server lists in a day.
pub const KNOWN_MAX: usize = 20_000;

/// A budget is listed as long as the statistics that count its retries.
const LISTED_US: u64 = Width::Minute.kept_s() * 1_000_000;

/// How often the store learns that a budget is still in use.
const REWRITTEN_US: u64 = 30 * 60 * 1_000_000;

/// The most entries in a request to the store.
const CHUNK: usize = 200;

/// The limits of each budget, and when this server wrote them.
#[derive(Debug, Default)]
pub(super) struct Known {
    written: Mutex<BTreeMap<AccountId, (Limits, StoreTime)>>,
    unwritten: Mutex<BTreeMap<AccountId, Limits>>,
    /// Uses of budgets for which the list had no room.
    pub(super) dropped: DropCounter,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    namespace: String,
    rule: String,
    client: Option<String>,
    window_s: u32,
    ratio_permille: u32,
    min_per_s: u32,
    used_at_us: u64,
}

impl Known {
    pub(super) fn note<'a>(
        &self,
        accounts: impl Iterator<Item = (&'a AccountId, Limits)>,
        now: StoreTime,
    ) {
        let mut written = lock(&self.written);
        let mut unwritten = lock(&self.unwritten);
        for (id, limits) in accounts {
            let is_current = |(known, at): &(Limits, StoreTime)| {
                *known == limits && now.since(*at) < REWRITTEN_US
            };
            // Each user of an app can be a client, but rules are few.
            let has_room = written.len() < KNOWN_MAX * if id.client.is_some() { 1 } else { 2 };
            if written.get(id).map_or(has_room, |it| !is_current(it)) {
                written.insert(id.clone(), (limits, now));
                unwritten.insert(id.clone(), limits);
            } else if !written.contains_key(id) {
                self.dropped.count_one();
            }
        }
    }

    pub(super) async fn flush(&self, driver: &Driver) -> Result<(), StoreError> {
        let now = driver.moment().now;
        lock(&self.written).retain(|_, (_, at)| now.since(*at) < LISTED_US);
        let due: Vec<_> = lock(&self.unwritten).extract_if(.., |_, _| true).take(CHUNK).collect();
        let names: Vec<_> = due.iter().map(|(id, _)| Name(id.digest())).collect();
        let written =
            driver.side_data().update_all(Collection::Budgets, &names, |at, _, moment| {
                let (AccountId { namespace, rule, client, window_s }, limits) = due[at].clone();
                let (Limits { ratio_permille, min_per_s, .. }, used_at_us) = (limits, moment.now.0);
                let stored = Stored {
                    namespace,
                    rule,
                    client,
                    window_s,
                    ratio_permille,
                    min_per_s,
                    used_at_us,
                };
                // Texts and numbers serialise.
                (
                    Some(Text::Put(
                        serde_json::to_string(&stored).unwrap_or_default(),
                        Kept::Listed,
                    )),
                    (),
                )
            });
        let result = written.await.into_iter().collect::<Result<(), _>>();
        if result.as_ref().is_err_and(StoreError::is_temporary) {
            lock(&self.unwritten).extend(due);
        }
        result
    }

    pub(super) async fn list(
        &self,
        driver: &Driver,
    ) -> Result<BTreeMap<AccountId, Limits>, StoreError> {
        let unwritten = lock(&self.unwritten).clone();
        let (mut all, mut after, now) = (BTreeMap::new(), None, driver.moment().now);
        for _ in 0..2 * KNOWN_MAX / (5 * CHUNK) {
            let texts = driver.side_data().texts(Collection::Budgets, after, 5 * CHUNK).await?;
            all.extend(texts.iter().filter_map(|(_, text)| read(text, now)));
            after = texts.get(5 * CHUNK - 1).map(|(name, _)| *name);
            if after.is_none() {
                break;
            }
        }
        all.extend(unwritten);
        Ok(all)
    }
}

/// Looks at some budgets, and drops those that are no longer used.
///
/// # Errors
/// If the store cannot be reached.
pub async fn sweep(driver: &Driver) -> Result<(), StoreError> {
    let after = Name(std::array::from_fn(|_| fastrand::u8(..)));
    let after = Some(after).filter(|_| fastrand::u8(..) > 15);
    for ListedText { name, text } in
        driver.side_data().listed_texts(Collection::Budgets, after, CHUNK).await?
    {
        if text.is_ok_and(|text| read(&text, driver.moment().now).is_none()) {
            driver.side_data().delete(Collection::Budgets, name).await?;
        }
    }
    Ok(())
}

fn read(text: &str, now: StoreTime) -> Option<(AccountId, Limits)> {
    let Stored { namespace, rule, client, window_s, ratio_permille, min_per_s, used_at_us } =
        serde_json::from_str(text).ok()?;
    let limits = Limits { ratio_permille, min_per_s, window_s };
    let is_listed = now.since(StoreTime(used_at_us)) < LISTED_US + REWRITTEN_US;
    is_listed.then_some((AccountId { namespace, rule, client, window_s }, limits))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Entries are independent, so a poisoned lock is safe to use.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
