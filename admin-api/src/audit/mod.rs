//! The audit log: an intent before each change, and its outcome after it.
//!
//! `list` has the handlers, and `chain` signs what is appended. Higher layers fill in their own
//! entries, so this module reads no key's record and no settlement.

use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::keys::operations;
use latchkey_api::keys::operations::REASON_MAX;
use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_state::Driver;

use crate::Admin;
use crate::auth::Actor;

use crate::http::problem::{ApiError, ApiResult};

pub(crate) mod audited;
mod block;
mod chain;
pub(crate) mod days;
pub(crate) mod decisions;
pub(crate) mod download;
mod filter;
pub(crate) mod list;
mod page;
mod report;
mod snapshot;
mod trim;
mod verify;
mod vouch;

pub use chain::AuditLog;
pub use report::{Flaw, FlawKind, Integrity, Uncovered, Verified};
pub use verify::VerifyOptions;

/// What the audit log has as the address of commands that open the store.
pub const COMMAND_ADDRESS: &str = "local";

/// How many entries are read from the store at once.
const CHUNK: usize = 500;

/// A search for a key's entries ends only after a multiple of this many entries. So it also finds
/// recent ones from before the key, such as the deletion of an earlier key with the same identity.
const SCAN_STEP: usize = 4 * CHUNK;

/// A new entry that says that `actor` intends `action` now. The caller fills in the details, and
/// the log gives it its number.
pub fn entry(driver: &Driver, actor: &Actor, action: Action) -> AuditEntry {
    AuditEntry {
        number: 0,
        at_us: driver.moment().now,
        phase: Phase::Intent,
        intent: None,
        action: action.into(),
        actor: actor.name.clone(),
        proposed_by: None,
        namespaces: actor.sees().list(),
        address: actor.address.clone(),
        request: actor.request.clone(),
        reason: String::new(),
        subject: None,
        label: None,
        key: None,
        seen: None,
        force: false,
        despite: Vec::new(),
        status: None,
        response: None,
        keep_days: None,
        expired_key: None,
        outcome: None,
        bulk: false,
        outcomes: Vec::new(),
        bulk_change: None,
    }
}

/// The reason in `text`, if it is valid.
pub(super) fn reason(text: &str) -> ApiResult<&str> {
    operations::reason(text).ok_or_else(|| {
        let why = format!("reason: write 1 to {REASON_MAX} characters on one line.");
        ApiError::new(Code::Unprocessable, why)
    })
}

/// Up to `limit` entries below `before`, the latest first.
pub(super) async fn read(
    admin: &Admin,
    before: Option<u64>,
    limit: usize,
) -> ApiResult<Vec<AuditEntry>> {
    let mut read = Vec::new();
    let mut before = before;
    while read.len() < limit {
        let part_limit = CHUNK.min(limit - read.len());
        let part = admin.driver.side_data().audit_entries().latest(before, part_limit).await?;
        let Some((last, _)) = part.last() else { break };
        before = Some(*last);

        read.extend(part.iter().filter_map(|(number, text)| parse(*number, text)));
    }
    Ok(read)
}

/// The entries about the key with this `identity`, the latest first. It has all since `since_us`,
/// and may have older ones.
///
/// The log has no index, so this looks at each entry of that time. It parses only those that
/// mention the key.
pub(super) async fn about_key(
    admin: &Admin,
    identity: &Identity,
    since_us: u64,
) -> ApiResult<Vec<AuditEntry>> {
    let subject = identity.to_hex();
    let mut entries = Vec::new();
    let mut before = None;
    let mut scanned = 0_usize;

    loop {
        let part = admin.driver.side_data().audit_entries().latest(before, CHUNK).await?;
        for (number, text) in part.iter().filter(|(_, text)| text.contains(&subject)) {
            let entry = parse(*number, text);
            entries.extend(entry.filter(|entry| entry.subject.as_ref() == Some(&subject)));
        }

        scanned += part.len();
        before = part.last().map(|(number, _)| *number);
        // An entry's number is its time.
        let is_old = before.is_some_and(|oldest_us| oldest_us < since_us);
        if part.len() < CHUNK || (is_old && scanned.is_multiple_of(SCAN_STEP)) {
            return Ok(entries);
        }
    }
}

fn parse(number: u64, text: &str) -> Option<AuditEntry> {
    match serde_json::from_str::<AuditEntry>(text) {
        Ok(entry) => Some(AuditEntry { number, ..entry }),
        Err(error) => {
            tracing::error!(number, %error, "an audit entry cannot be understood");
            None
        }
    }
}
