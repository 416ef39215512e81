//! Converts the data of the first release (`ee00a7c`) to current entries. SQLite and Redis each
//! read their own layout. The same data always give the same entries, so a migration can be
//! repeated.
//!
//! Keys, tokens, the audit log and statistics stay, and retry budgets start again. If a key is
//! damaged or a secret is missing, the server changes nothing, and does not start. But if a Redis
//! also has keys in the current format, the server logs the error and starts without the old
//! tokens.

#[cfg(feature = "remote")]
mod redis;
pub(crate) mod sqlite;

use std::time::{Duration, Instant};

use latchkey_core::data_loss::StoreStamp;
use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{FirstRecord, encode_record};

use crate::formats::records::kept;
use crate::formats::stamps::stamp_entry;
use crate::statistics::{Row, minute};
use crate::tables::Log;
use crate::tables::text::value as text_value;
use crate::{Collection, Entry, Kept, Name, StoreError, Value};

/// How often a long migration logs its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) fn failed(why: impl std::fmt::Display) -> StoreError {
    StoreError::Unfit(format!(
        "it has the first format of Latchkey, and cannot be migrated: {why}. Do not start with an \
         empty store, because all retries would run again"
    ))
}

/// Converts the old entries of one store, one by one.
pub(crate) struct Migration<'a> {
    secrets: &'a [String],
    now: StoreTime,
    /// The new sequence number of each migrated audit log entry. The old format numbered the
    /// entries from 1.
    audit_numbers: Vec<u64>,
    /// How many records have been converted.
    pub(crate) keys: u64,
    progress_logged_at: Instant,
}

impl<'a> Migration<'a> {
    pub(crate) fn new(secrets: &'a [String], now: StoreTime) -> Self {
        Self {
            secrets,
            now,
            audit_numbers: Vec::new(),
            keys: 0,
            progress_logged_at: Instant::now(),
        }
    }

    /// Converts the old record of the key `identity` to a current entry. `None` if the key has
    /// expired.
    pub(crate) fn record(
        &mut self,
        identity: &str,
        parsed: Option<FirstRecord>,
    ) -> Result<Option<Entry>, StoreError> {
        let Some(record) = parsed.filter(|record| record.identity().to_hex() == identity) else {
            return Err(failed(format_args!(
                "the key {identity} is damaged. Restore a backup, or delete this key"
            )));
        };
        if record.expires_at() < self.now {
            return Ok(None);
        }

        let name = Name(record.identity().0);
        let record = record.seal(self.secrets).map_err(|id| {
            failed(format_args!(
                "responses are encrypted now, and this server lacks the gateways' secret {id:?}. \
                 Add its value to LATCHKEY_SECRET or secret_file"
            ))
        })?;

        self.keys += 1;
        if self.progress_logged_at.elapsed() > PROGRESS_INTERVAL {
            self.progress_logged_at = Instant::now();
            tracing::info!(keys = self.keys, "still migrating the store");
        }

        Ok(Some(Entry {
            collection: Collection::Records,
            name,
            kept: kept(&record),
            value: Value::new(encode_record(record)),
        }))
    }

    /// The migrated store's stamp (id and last write time). Without it, a store with only completed
    /// keys would look new.
    pub(crate) fn stamp(&self) -> Entry {
        stamp_entry(0, &StoreStamp::new(fastrand::u64(..), self.now))
    }

    /// Converts the next entry of the audit log. Its timestamp becomes its sequence number.
    pub(crate) fn audit(&mut self, text: &str) -> Result<Entry, StoreError> {
        let damaged = || {
            failed(format_args!(
                "entry {} of the audit log is damaged",
                self.audit_numbers.len() + 1
            ))
        };
        let mut entry: serde_json::Value = serde_json::from_str(text).map_err(|_| damaged())?;

        let at_us = entry["at_us"].as_u64().ok_or_else(damaged)?;
        let lowest_free = self.audit_numbers.last().map_or(0, |last| last + 1);
        let number = at_us.max(lowest_free);

        // An entry about a change's outcome points to the earlier entry about its `intent`.
        // Translate that old number, which counts from 1. An invalid one becomes `null`.
        if let Some(intent) = entry["intent"].as_u64() {
            let index = (intent as usize).wrapping_sub(1);
            entry["intent"] = self.audit_numbers.get(index).copied().into();
        }

        self.audit_numbers.push(number);
        Ok(listed(Collection::Audit, Log::name(number), &entry.to_string()))
    }
}

/// Migrates an operator's token, but does not sign it. Otherwise anyone who can write to the store
/// could plant an old-format token, and get it signed with the right to read stored responses.
pub(crate) fn token(id: &str, text: &str) -> Result<Entry, StoreError> {
    // A token's name is the bytes of its id, padded with zeros to 32 bytes.
    let name = hex::decode(&format!("{id:0<64}")).and_then(|bytes| bytes.try_into().ok());
    let name = name.ok_or_else(|| failed(format_args!("the token {id} is damaged")))?;
    Ok(listed(Collection::Tokens, Name(name), text))
}

/// Converts one minute's `rows` of statistics to a store entry. `None` if there are no rows.
pub(crate) fn statistics(rows: Vec<Row>) -> Option<Entry> {
    let start_s = rows.first()?.start_s;
    let (name, text) = minute(start_s, rows);
    Some(listed(Collection::Statistics, name, &text))
}

fn listed(collection: Collection, name: Name, text: &str) -> Entry {
    Entry { collection, name, value: text_value(text), kept: Kept::Listed }
}
