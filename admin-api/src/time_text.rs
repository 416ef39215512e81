//! Formats timestamps for messages.

use std::time::{Duration, UNIX_EPOCH};

use latchkey_core::time::StoreTime;

/// The last second of the year 9999. Later times cannot be written as dates.
const LATEST_S: u64 = 253_402_300_799;

/// For example `2026-05-04T14:02:11Z`.
pub(crate) fn rfc3339(at: StoreTime) -> String {
    let seconds = Duration::from_secs(at.unix_s().min(LATEST_S));
    humantime::format_rfc3339_seconds(UNIX_EPOCH + seconds).to_string()
}

/// For example `2026-05-04 14:02:11`. The text around it has to say that this is UTC.
pub(crate) fn date_and_time(at: StoreTime) -> String {
    rfc3339(at).replace('T', " ").replace('Z', "")
}
