//! Tracks the health of the service URLs at which the server asks whether a request took effect.
//!
//! One wrong secret makes every question fail while payments work. Each key would only show that
//! after 30 minutes. So a server notes how its calls end, and shares that once a second in a row
//! that all servers read.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::key::identity::framed_digest;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Kept, Moment, Name, StoreError};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tracing::{error, info};

use crate::Admin;
use crate::webhooks::host_of;

/// An address is failing once it has given no valid answer for this long.
const FAILING: Duration = Duration::from_mins(1);

/// Without further questions, what is known of an address ends after this. Overdue keys get one a
/// minute.
const KEPT: Duration = Duration::from_mins(3);

/// How the calls to one address have ended. Times are in µs, and 0 means never.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Calls {
    last_answer_us: StoreTime,
    /// The first failure after the last answer.
    pub(crate) first_failure_us: StoreTime,
    last_failure_us: StoreTime,
    /// What went wrong in the last failure.
    pub(crate) failure: String,
}

impl Calls {
    /// Whether the failures since the last answer span a minute, and the latest of them is recent.
    fn is_failing(&self, now: StoreTime) -> bool {
        self.first_failure_us > StoreTime(0)
            && self.last_failure_us >= self.first_failure_us.plus(FAILING)
            && now.since(self.last_failure_us) < KEPT
    }

    /// Adds what another server, or a later time, has seen.
    fn add(&mut self, other: &Self) {
        self.last_answer_us = self.last_answer_us.max(other.last_answer_us);
        if other.last_failure_us >= self.last_failure_us {
            self.last_failure_us = other.last_failure_us;
            self.failure.clone_from(&other.failure);
        }
        // An answer ends all failures before it. So the first failure is the earliest known one
        // after the last answer.
        let failures = [self.first_failure_us, other.first_failure_us, self.last_failure_us];
        let after_answer = failures.into_iter().filter(|at| *at > self.last_answer_us);
        self.first_failure_us = after_answer.min().unwrap_or(StoreTime(0));
    }
}

#[derive(Default)]
struct Address {
    /// The calls that are not in the row yet.
    unshared: Calls,
    /// The row, as this server has last written it.
    shared: Calls,
}

/// This server's calls, by address. The settings name the addresses, so the map stays small.
#[derive(Default)]
pub(crate) struct Addresses(Mutex<BTreeMap<String, Address>>);

impl Addresses {
    /// A call to `url` has ended, with a valid answer unless there is a `failure`.
    pub(crate) fn note(&self, url: &str, failure: Option<&String>, now: StoreTime) {
        let call = match failure {
            Some(why) => Calls { last_failure_us: now, failure: why.clone(), ..Calls::default() },
            None => Calls { last_answer_us: now, ..Calls::default() },
        };
        self.all().entry(url.to_owned()).or_default().unshared.add(&call);
    }

    /// Whether `url` was failing when this server last called it.
    pub(crate) fn is_failing(&self, url: &str, now: StoreTime) -> bool {
        self.all().get(url).is_some_and(|address| address.shared.is_failing(now))
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Address>> {
        // No change can leave the map half done.
        self.0.lock()
    }
}

/// Writes this server's latest calls into the rows, and logs when an address begins or ceases to
/// fail.
pub(crate) async fn share(admin: &Admin) -> Result<(), StoreError> {
    let now = admin.driver.moment().now;
    let mut news = Vec::new();
    for (url, address) in admin.addresses.all().iter_mut() {
        let mut calls = std::mem::take(&mut address.unshared);
        // A failing address can ask for a pause with 429, and then gets no calls. Count the pause
        // as a further failure, so that the address does not seem to have recovered.
        if address.shared.first_failure_us > StoreTime(0) && admin.webhooks.is_paused(url) {
            calls.add(&Calls { last_failure_us: now, ..address.shared.clone() });
        }
        if calls != Calls::default() {
            news.push((url.clone(), calls, address.shared.is_failing(now)));
        }
    }

    for (url, calls, was_failing) in news {
        let add = |row: Option<Calls>, moment: Moment| {
            let mut row = row.unwrap_or_default();
            row.add(&calls);
            (Some(RowChange::Put(row.clone(), Kept::Until(moment.now.plus(KEPT)))), row)
        };
        let shared = table(admin).update(name(admin, &url), add).await?;

        let host = host_of(&url);
        match (was_failing, shared.is_failing(now)) {
            (false, true) => error!(
                host,
                failure = shared.failure,
                "the address for questions has given no valid answer for a minute. Test it with \
                 `latchkey ask-test`, or a lookup with `latchkey lookup-test`"
            ),
            (true, false) => info!(host, "the address for questions answers again"),
            (true, true) | (false, false) => {}
        }
        admin.addresses.all().entry(url).or_default().shared = shared;
    }
    Ok(())
}

/// What all servers have seen of `url`, if it is failing.
pub(crate) async fn failing(admin: &Admin, url: &str) -> Result<Option<Calls>, StoreError> {
    let row = table(admin).get(name(admin, url)).await?;
    Ok(row.filter(|calls| calls.is_failing(admin.driver.moment().now)))
}

/// The name of the row for `url`. A URL can contain a password, and its digest would confirm a
/// guess. So the name is made of its host and its rules.
fn name(admin: &Admin, url: &str) -> Name {
    let mut parts = vec![host_of(url)];
    for (namespace, rule, asked) in admin.settings.webhooks.asked.rules() {
        if asked.url == url {
            parts.push(format!("{}/{rule}", namespace.unwrap_or_default()));
        }
    }
    Name(framed_digest(parts.iter().map(String::as_bytes)))
}

fn table(admin: &Admin) -> Table<Calls> {
    Table::new(admin.driver.side_data(), Collection::Questions)
}
