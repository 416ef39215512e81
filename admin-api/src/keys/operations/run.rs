//! Runs an operator's change to one or more keys: writes the intent to the audit log, the change to the store, and the
//! outcome to the audit log.
//!
//! Without an intent nothing is changed. After it, a failure of the store does not say whether a
//! key was changed: its outcome is then unknown, and the other keys keep theirs.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::audit::{AuditEntry, Phase};
use latchkey_api::keys::KeySummary;
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_core::doubt::{NamedBy, OtherKeys};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, Operation};
use latchkey_core::record::Record;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{Instrument as _, error, warn};

use super::super::doubts::{Search, other_keys};
use super::change::Step;
use super::command::{Command, Requester, Target, late};
use super::outcome::ChangeError;
use super::prepare::{READ_TIMEOUT, prepare_with};
use super::{Change, outcome, proposal};
use crate::auth::Actor;
use crate::http::problem::ApiResult;
use crate::keys::READ_AT_ONCE;
use crate::keys::view::View;
use crate::{Admin, audit};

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
    keys: Vec<Target>,
    command: Command,
) -> ApiResult<Vec<Operated>> {
    let reason = audit::reason(&command.reason)?;
    let mut others = match command.what.grounds() {
        Some(_) => search_others(&admin, actor, &keys).await,
        None => HashMap::new(),
    };
    let (is_bulk, deadline) = (keys.len() > 1, Instant::now() + STORE_TIMEOUT);
    let preparing = keys.into_iter().map(|key| {
        let others = others.remove(&key.identity);
        prepare_with(&admin, Requester { actor, reason }, key, &command.what, others, deadline)
    });
    let changes =
        futures_util::stream::iter(preparing).buffered(READ_AT_ONCE).try_collect().await?;
    commit(admin, actor, reason, changes, is_bulk).await
}

/// For each of `keys`, finds the other keys with its label, which may have made the same payment. The search is
/// batched, to read each page of the index once. A key is missing from the result if it could not be read.
pub(crate) async fn search_others(
    admin: &Admin,
    actor: &Actor,
    keys: &[Target],
) -> HashMap<Identity, OtherKeys> {
    let read = |identity| async move {
        let record = admin.driver.get(identity).await.ok().flatten();
        record.filter(Record::unresolved).map(|record| (identity, record))
    };
    let identities: Vec<_> = keys.iter().map(|key| key.identity).collect();
    let reading = futures_util::stream::iter(identities).map(read).buffer_unordered(READ_AT_ONCE);
    let records: Vec<_> = reading.take_until(tokio::time::sleep(READ_TIMEOUT)).collect().await;
    let keys: Vec<_> =
        records.iter().flatten().map(|(identity, record)| (*identity, record)).collect();
    let others = other_keys(admin, &actor.sees(), &keys, Search::Whole(NamedBy::Label)).await;
    keys.iter().map(|(identity, _)| *identity).zip(others).collect()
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
        key: change.key.clone(),
        seen: Some(change.seen),
        reason: reason.to_owned(),
        force: change.force,
        despite: change.despite.clone(),
        status: change.status,
        response: change.response.clone(),
        keep_days: change.keep_days,
        bulk,
        proposed_by: change.proposed_by.clone(),
        namespaces: change.namespace.clone().map_or_else(|| actor.sees().list(), |it| vec![it]),
        ..audit::entry(&admin.driver, actor, change.action)
    };
    let entries: Vec<_> = changes.iter().map(entry).collect();
    let numbers = timeout(STORE_TIMEOUT, admin.log.append(&entries)).await.map_err(|_| late())?;
    let intents = changes.into_iter().zip(numbers?).zip(entries);
    let intents: Vec<_> =
        intents.map(|((change, number), entry)| Intent { change, number, entry }).collect();
    let unknown: Vec<_> =
        intents.iter().map(|it| operated(&it.change, outcome::of(None, false))).collect();
    // A separate task continues if the client hangs up, so the audit log gets every outcome.
    let changing = tokio::spawn(change(admin, intents).in_current_span());
    Ok(changing.await.unwrap_or_else(|error| {
        error!(%error, "a change has failed");
        unknown
    }))
}

async fn change(admin: Arc<Admin>, intents: Vec<Intent>) -> Vec<Operated> {
    let (mut operations, mut proposing) = (Vec::new(), Vec::new());
    for Intent { change: Change { identity, step, proof, needs_pointer, .. }, .. } in &intents {
        match step {
            Step::Apply(event) => {
                operations.push(Operation { identity: *identity, event: Event::clone(event) })
            }
            Step::Propose(draft) => proposing.push(proposal::write(
                &admin,
                *identity,
                draft,
                proof.as_ref(),
                *needs_pointer,
            )),
            Step::Doubted { .. } | Step::Skip(_) => {}
        }
    }
    let proposing = futures_util::stream::iter(proposing).buffered(READ_AT_ONCE);
    let proposing = proposing.take_until(tokio::time::sleep(STORE_TIMEOUT)).collect::<Vec<_>>();
    let (applied, proposed) =
        tokio::join!(timeout(STORE_TIMEOUT, admin.driver.apply(operations)), proposing);
    let (at_us, results) = match applied {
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
    let (mut results, mut proposed) = (results.into_iter(), proposed.into_iter());
    let mut entries = Vec::with_capacity(intents.len());
    let mut done = Vec::with_capacity(intents.len());
    for Intent { change, number, entry } in intents {
        let result = match &change.step {
            Step::Apply(_) => results.next().map(|result| result.map_err(ChangeError::Store)),
            Step::Doubted { .. } => None,
            Step::Skip(result) => Some(result.clone().map_err(ChangeError::Store)),
            Step::Propose(_) => {
                proposed.next().unwrap_or_else(|| Err(late().into())).err().map(Err)
            }
        };
        if let Some(Err(error)) = &result {
            warn!(intent = number, %error, "a change of a key has failed");
        }
        let operated = match (&change.step, result) {
            (Step::Propose(draft), None) => {
                operated(&change, (OperationOutcome::NeedsApproval, draft.detail))
            }
            (Step::Doubted { doubts, detail }, _) => Operated {
                doubts: doubts.clone(),
                ..operated(&change, (OperationOutcome::Refused, detail))
            },
            (_, result) => operated(&change, outcome::of(result.as_ref(), change.force)),
        };
        let (phase, intent, outcome) = (Phase::Outcome, Some(number), Some(operated.outcome));
        let at_us = at_us.unwrap_or(entry.at_us);
        entries.push(AuditEntry { phase, intent, outcome, at_us, ..entry });
        done.push((change.namespace.map(|_| change.identity), operated));
    }
    let writing = timeout(READ_TIMEOUT, admin.log.append(&entries));
    let deadline = Instant::now() + READ_TIMEOUT;
    let reading = done.into_iter().map(async |(identity, operated)| {
        let Some(identity) = identity else { return operated };
        let key = timeout_at(deadline, summary(&admin, identity)).await;
        let mut operated = Operated { key: key.ok().and_then(Result::ok).flatten(), ..operated };
        let is_listening =
            operated.key.as_ref().is_some_and(|key| key.listening_until_us.is_some());
        if is_listening && operated.outcome == OperationOutcome::Released {
            outcome::RELEASED_WHILE_LISTENING.clone_into(&mut operated.detail);
        }
        outcome::name_the_expiry(&mut operated);
        operated
    });
    let reading = futures_util::stream::iter(reading).buffered(READ_AT_ONCE);
    let (written, operated) = tokio::join!(writing, reading.collect::<Vec<_>>());
    if !matches!(written, Ok(Ok(_))) {
        for entry in &entries {
            let outcome = entry.outcome.map(|outcome| outcome.name());
            error!(intent = entry.intent, outcome, "an outcome may be missing in the audit log");
        }
    }
    operated
}

fn operated(change: &Change, (outcome, detail): (OperationOutcome, &str)) -> Operated {
    let (identity, name) = (change.identity.to_hex(), change.name.clone());
    let is_release =
        matches!(outcome, OperationOutcome::Released | OperationOutcome::NeedsApproval);
    let note = change.note.filter(|_| is_release).map(str::to_owned);
    Operated {
        identity,
        name,
        outcome: outcome.into(),
        detail: detail.to_owned(),
        key: None,
        doubts: Vec::new(),
        note,
    }
}

async fn summary(admin: &Admin, identity: Identity) -> ApiResult<Option<KeySummary>> {
    let view = View::now(admin);
    let record = admin.driver.get(identity).await?;
    Ok(record.map(|record| view.summary(&identity, &record)))
}
