//! Running an operation: an intent goes to the audit log, the change to the store, and the outcome
//! to the audit log.
//!
//! Without an intent nothing is changed. After it, a failure of the store does not say whether a
//! key was changed: its outcome is then unknown, and the other keys keep theirs.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::Named as _;
use latchkey_api::audit::{AuditEntry, Phase};
use latchkey_api::keys::KeySummary;
use latchkey_api::operations::{Operated, OperationOutcome, SeenKey};
use latchkey_core::identity::Identity;
use latchkey_core::operation::{Event, Operation, OperatorEvent, Reply, Seen};
use latchkey_core::record::Fence;
use latchkey_core::seal::Sealed;
use latchkey_state::StoreError;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{Instrument as _, error, warn};

use super::super::access::Actor;
use super::super::problem::ApiResult;
use super::super::{Admin, audit};
use super::{Command, What, outcome};

/// The store's time limit for the steps after a change. Browsers give up after 15 s in total.
const AFTERWARDS: Duration = Duration::from_secs(2);

/// How many keys are read at once after a change.
const READ_AT_ONCE: usize = 16;

/// A change that is in the audit log, and was not made yet.
struct Intent {
    identity: Identity,
    seen: SeenKey,
    event: OperatorEvent,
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
    let Command { reason, what } = command;
    let ((action, force), status) = (what.action(), what.status());
    let reason = audit::reason(&reason)?;
    let events = events(&admin, actor, &keys, what).await?;
    let common = audit::entry(&admin.driver, actor, action);
    let entry = |(identity, seen): &(Identity, SeenKey)| AuditEntry {
        subject: Some(identity.to_hex()),
        seen: Some(*seen),
        reason: reason.to_owned(),
        force,
        status,
        ..common.clone()
    };
    let entries: Vec<_> = keys.iter().map(entry).collect();
    let Ok(numbers) = timeout(STORE_TIMEOUT, audit::append(&admin.driver, &entries)).await else {
        let why = format!("no answer within {} s", STORE_TIMEOUT.as_secs());
        return Err(StoreError::Unavailable(why).into());
    };
    let intents = keys.into_iter().zip(events).zip(numbers?).zip(entries);
    let intent = |((((identity, seen), event), number), entry)| Intent {
        identity,
        seen,
        event,
        number,
        entry,
    };
    let intents: Vec<_> = intents.map(intent).collect();
    let unknown: Vec<_> = intents.iter().map(|it| operated(it.identity, None, force)).collect();
    // A separate task continues if the client hangs up, so the audit log gets every outcome.
    let changing = tokio::spawn(change(admin, intents).in_current_span());
    Ok(changing.await.unwrap_or_else(|error| {
        error!(%error, "a change has failed");
        unknown
    }))
}

/// What to do to each of the keys.
async fn events(
    admin: &Admin,
    actor: &Actor,
    keys: &[(Identity, SeenKey)],
    what: What,
) -> ApiResult<Vec<OperatorEvent>> {
    let (outcome, force) = match what {
        What::Release { force } => return Ok(vec![OperatorEvent::Release { force }; keys.len()]),
        What::Forget => return Ok(vec![OperatorEvent::Forget; keys.len()]),
        What::Resolve { outcome, force } => (outcome, force),
    };
    let identities: Vec<_> = keys.iter().map(|(identity, _)| *identity).collect();
    let sealing = identities.into_iter().map(async |identity| {
        let outcome = match admin.driver.get(identity).await? {
            Some(record) => {
                admin.settings.secrets.seal(actor, &identity, &record, outcome.clone()).await?
            }
            // There is nothing to change, so this is never stored.
            None => Sealed { status: outcome.status(), ..Sealed::default() },
        };
        Ok(OperatorEvent::Resolve { outcome, force })
    });
    futures_util::stream::iter(sealing).buffered(READ_AT_ONCE).try_collect().await
}

async fn change(admin: Arc<Admin>, intents: Vec<Intent>) -> Vec<Operated> {
    let operations = intents.iter().map(|Intent { identity, seen, event, .. }| {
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
    for Intent { identity, number, entry, .. } in intents {
        let result = results.next();
        if let Some(Err(error)) = &result {
            warn!(intent = number, %error, "the store failed to change a key");
        }
        let operated = operated(identity, result.as_ref(), entry.force);
        let (phase, intent, outcome) = (Phase::Outcome, Some(number), Some(operated.outcome));
        let at_us = at_us.unwrap_or(entry.at_us);
        entries.push(AuditEntry { phase, intent, outcome, at_us, ..entry });
        done.push((identity, operated));
    }
    let writing = timeout(AFTERWARDS, audit::append(&admin.driver, &entries));
    let deadline = Instant::now() + AFTERWARDS;
    let reading = done.into_iter().map(async |(identity, operated)| {
        let key = timeout_at(deadline, summary(&admin, identity)).await;
        Operated { key: key.ok().and_then(Result::ok).flatten(), ..operated }
    });
    // Records may hold large responses.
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

fn operated(
    identity: Identity,
    result: Option<&Result<Reply, StoreError>>,
    force: bool,
) -> Operated {
    let (outcome, detail) = outcome::of(result, force);
    Operated { identity: identity.to_hex(), outcome, detail: detail.to_owned(), key: None }
}

async fn summary(admin: &Admin, identity: Identity) -> ApiResult<Option<KeySummary>> {
    let view = admin.view();
    let record = admin.driver.get(identity).await?;
    Ok(record.map(|record| view.summary(&identity, &record)))
}
