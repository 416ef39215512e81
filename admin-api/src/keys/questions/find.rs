//! Finds the keys with an unknown outcome for which it is time to ask the service whether the
//! request took effect.
//!
//! The server's settings give each rule an *address*: the URL at which its service takes such
//! questions. The collection `questions` has a row for each key, with its *history* of questions.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_state::driver::ReadLimits;
use latchkey_state::{Moment, Name, StoreError};

use super::queue::WaitingKey;
use crate::Admin;
use crate::questions::history::{self, AskedAttempt};
use crate::webhooks::Lookup;

/// A key that this server can ask about now. Its history says whether a question is due.
pub(super) struct AskableKey<'a> {
    pub(super) attempt: AskedAttempt<'a>,
    pub(super) url: &'a str,
    /// Set if `url` is the service's ordinary API, in which the server searches for the request's
    /// result. Otherwise `url` answers Latchkey's own questions.
    pub(super) lookup: Option<&'a Lookup>,
}

impl<'a> AskableKey<'a> {
    /// `None` if the key's rule has no address, its outcome is known, or a gateway still waits for
    /// a late response. Also `None` if the rule only observed the request, and guarded nothing.
    pub(super) fn of(admin: &'a Admin, identity: Identity, record: &'a Record) -> Option<Self> {
        let rule = admin.settings.webhooks.asked.for_key(&record.subject)?;
        let lookup = rule.lookup.map(|index| &admin.settings.webhooks.lookups[index]);
        if record.is_observed() {
            return None;
        }

        let Moment { now, resumed_at, .. } = admin.driver.moment();
        let unknown =
            record.unknown_outcome(now, resumed_at).filter(|unknown| unknown.may_ask(now))?;
        let attempt = AskedAttempt {
            identity,
            record,
            is_trial: rule.is_trial,
            is_lookup: lookup.is_some(),
            unknown,
        };
        Some(Self { attempt, url: &rule.url, lookup })
    }
}

/// The keys that are due for a question, by address. While no key has an unknown outcome, this
/// costs only the read of the running keys.
pub(super) async fn due_keys(
    admin: &Admin,
) -> Result<BTreeMap<String, Vec<WaitingKey>>, StoreError> {
    let mut by_address: BTreeMap<String, Vec<WaitingKey>> = BTreeMap::new();
    let mut records = admin.driver.open_records(ReadLimits::STUCK);
    while let Some(page) = records.next().await? {
        let mut keys = Vec::new();
        for (identity, record) in &page {
            keys.extend(AskableKey::of(admin, *identity, record));
        }
        if keys.is_empty() {
            continue;
        }

        let names: Vec<Name> = keys.iter().map(|key| Name(key.attempt.identity.0)).collect();
        let rows = history::table(admin).get_all(&names).await;
        let now = admin.driver.moment().now;
        for (key, row) in keys.into_iter().zip(rows) {
            // One unreadable row must not stop the questions about all other keys.
            let Ok(stored) = row else { continue };
            if let Some(due) = stored.unwrap_or_default().due(&key.attempt, now) {
                let AskedAttempt { identity, unknown, .. } = key.attempt;
                // If no answer has decided the key for too long, tell since when it is asked about.
                let overdue_since = unknown.is_overdue(now).then_some(unknown.ask_from);
                let waiting = WaitingKey { identity, due, overdue_since };
                by_address.entry(key.url.to_owned()).or_default().push(waiting);
            }
        }
    }
    Ok(by_address)
}
