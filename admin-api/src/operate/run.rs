//! Running an operation: an intent goes to the audit log, the change to the store, and the outcome
//! to the audit log.
//!
//! Without an intent nothing is changed. After it, a failure of the store does not say whether a
//! key was changed: its outcome is then unknown, and the other keys keep theirs.

use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::Named as _;
use latchkey_api::audit::{AuditEntry, Phase};
use latchkey_api::keys::KeySummary;
use latchkey_api::operations::{Operated, OperationOutcome, SeenKey};
use latchkey_core::identity::Identity;
use latchkey_core::operation::{Event, Operation, Reply, Seen};
use latchkey_core::record::Fence;
use latchkey_state::StoreError;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{Instrument as _, error, warn};

use super::super::access::Actor;
use super::super::problem::ApiResult;
use super::super::{Admin, audit};
use super::{Change, Command, READ_AT_ONCE, READ_TIMEOUT, outcome, prepare};

/// A change that is in the audit log, and was not made yet.
struct Intent {
    change: Change,
    number: u64,
    entry: AuditEntry,
}

/// Does `command` to each of the keys, if it is still as it was seen.
pub(super) async fn run(
    admin: Arc<Admin>,
    actor: &Actor,
    keys: Vec<(Identity, SeenKey)>,
    command: Command,
) -> ApiResult<Vec<Operated>> {
    let reason = audit::reason(&command.reason)?;
    let (is_bulk, deadline) = (keys.len() > 1, Instant::now() + READ_TIMEOUT);
    let preparing =
        keys.into_iter().map(|key| prepare(&admin, actor, key, &command.what, deadline));
    let changes =
        futures_util::stream::iter(preparing).buffered(READ_AT_ONCE).try_collect().await?;
    commit(admin, actor, reason, changes, is_bulk).await
}

/// Makes the changes, between their entries in the audit log.
pub(crate) async fn commit(
    admin: Arc<Admin>,
    actor: &Actor,
    reason: &str,
    changes: Vec<Change>,
    bulk: bool,
) -> ApiResult<Vec<Operated>> {
    let entry = |change: &Change| AuditEntry {
        subject: Some(change.identity.to_hex()),
        label: change.label.clone(),
        seen: Some(change.seen),
        reason: reason.to_owned(),
        force: change.force,
        status: change.status,
        response: change.response.clone(),
        bulk,
        ..audit::entry(&admin.driver, actor, change.action)
    };
    let entries: Vec<_> = changes.iter().map(entry).collect();
    let Ok(numbers) = timeout(STORE_TIMEOUT, audit::append(&admin.driver, &entries)).await else {
        let why = format!("no answer within {} s", STORE_TIMEOUT.as_secs());
        return Err(StoreError::Unavailable(why).into());
    };
    let intents = changes.into_iter().zip(numbers?).zip(entries);
    let intents: Vec<_> =
        intents.map(|((change, number), entry)| Intent { change, number, entry }).collect();
    let unknown: Vec<_> = intents.iter().map(|it| operated(&it.change, None)).collect();
    // A separate task continues if the client hangs up, so the audit log gets every outcome.
    let changing = tokio::spawn(change(admin, intents).in_current_span());
    Ok(changing.await.unwrap_or_else(|error| {
        error!(%error, "a change has failed");
        unknown
    }))
}

async fn change(admin: Arc<Admin>, intents: Vec<Intent>) -> Vec<Operated> {
    let operations =
        intents.iter().map(|Intent { change: Change { identity, seen, event, .. }, .. }| {
            let seen = Seen { fence: Fence(seen.fence), revision: seen.revision };
            Operation { identity: *identity, event: Event::Operator { seen, event: event.clone() } }
        });
    let applying = timeout(STORE_TIMEOUT, admin.driver.apply(operations.collect()));
    let (at_us, results) = match applying.await {
        Ok(Ok(applied)) => (Some(applied.now.0), applied.results),
        Ok(Err(error)) => {
            warn!(%error, "the result of a change is unknown");
            (None, Vec::new())
        }
        Err(_) => {
            warn!("the result of a change is unknown: the store did not answer");
            (None, Vec::new())
        }
    };
    let mut results = results.into_iter();
    let mut entries = Vec::with_capacity(intents.len());
    let mut done = Vec::with_capacity(intents.len());
    for Intent { change, number, entry } in intents {
        let result = results.next();
        if let Some(Err(error)) = &result {
            warn!(intent = number, %error, "the store failed to change a key");
        }
        let operated = operated(&change, result.as_ref());
        let (phase, intent, outcome) = (Phase::Outcome, Some(number), Some(operated.outcome));
        let at_us = at_us.unwrap_or(entry.at_us);
        entries.push(AuditEntry { phase, intent, outcome, at_us, ..entry });
        done.push((change.identity, operated));
    }
    let writing = timeout(READ_TIMEOUT, audit::append(&admin.driver, &entries));
    let deadline = Instant::now() + READ_TIMEOUT;
    let reading = done.into_iter().map(async |(identity, operated)| {
        let key = timeout_at(deadline, summary(&admin, identity)).await;
        Operated { key: key.ok().and_then(Result::ok).flatten(), ..operated }
    });
    let reading = futures_util::stream::iter(reading).buffered(READ_AT_ONCE);
    let (written, operated) = tokio::join!(writing, reading.collect::<Vec<_>>());
    if !matches!(written, Ok(Ok(_))) {
        for entry in &entries {
            let outcome = entry.outcome.map(OperationOutcome::name);
            error!(intent = entry.intent, outcome, "an outcome may be missing in the audit log");
        }
    }
    operated
}

fn operated(change: &Change, result: Option<&Result<Reply, StoreError>>) -> Operated {
    let (outcome, detail) = outcome::of(result, change.force);
    let (identity, name) = (change.identity.to_hex(), change.name.clone());
    Operated { identity, name, outcome, detail: detail.to_owned(), key: None }
}

async fn summary(admin: &Admin, identity: Identity) -> ApiResult<Option<KeySummary>> {
    let view = admin.view();
    let record = admin.driver.get(identity).await?;
    Ok(record.map(|record| view.summary(&identity, &record)))
}
