//! Writes audit entries for keys that expired before anybody decided whether their request had an
//! effect. Every server does that, also one without an admin API.
//!
//! Before a server deletes such a key, it stores a note, an [`Expiry`]. This file turns the notes
//! into entries, which are signed with the gateways' secret if the server has it.

use std::time::Duration;

use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::keys::retention::ExpiredKey;
use latchkey_state::expiries::Expiry;
use latchkey_state::{Driver, StoreError};

use crate::audit::COMMAND_ADDRESS;
use crate::{Actor, AuditLog, audit};

/// How many entries are written at once: as many as of a bulk change.
const CHUNK: usize = latchkey_api::keys::operations::BULK_MAX;

/// How long a server without the secret leaves a note to the servers that have it. Its own
/// entries would be unsigned, and `audit verify` reports those.
const UNSIGNED_DELAY: Duration = Duration::from_hours(1);

const REASON: &str =
    "Nobody decided the key before it expired. Its request may have had an effect.";

/// Writes the entries of some expired keys, and returns how many. Call it again until it returns 0.
///
/// # Errors
/// If the store cannot be reached. The keys' notes stay, so a later call writes their entries.
pub async fn audit_expiries(driver: &Driver, log: &AuditLog) -> Result<usize, StoreError> {
    let age = if log.lacks_secret().await? { UNSIGNED_DELAY } else { Duration::ZERO };
    let expiries = driver.bookkeeping().expiries.take_of_age(age, CHUNK).await?;
    let entries: Vec<_> = expiries.iter().map(|expiry| entry(driver, expiry.clone())).collect();
    log.append(&entries).await?;
    driver.bookkeeping().expiries.finish(&expiries).await?;
    Ok(expiries.len())
}

fn entry(driver: &Driver, expiry: Expiry) -> AuditEntry {
    let Expiry {
        identity,
        namespace,
        rule,
        client,
        label,
        upstream_key,
        request_id,
        created_at_us: created_at,
        ..
    } = expiry;
    let server = Actor::without_token("server", COMMAND_ADDRESS);
    AuditEntry {
        phase: Phase::Outcome,
        namespaces: vec![namespace],
        reason: REASON.to_owned(),
        subject: Some(identity),
        label: Some(label).filter(|label| !label.is_empty()),
        expired_key: Some(ExpiredKey {
            client,
            rule,
            upstream_key,
            request_id,
            created_at_us: created_at,
        }),
        ..audit::entry(driver, &server, Action::Expire)
    }
}
