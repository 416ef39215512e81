//! Runs an operator's change to one or more keys: writes the intent to the audit log, the change to
//! the store, and the outcome to the audit log.
//!
//! Without an intent nothing is changed. After it, a failure of the store does not say whether a
//! key was changed: its outcome is then unknown, and the other keys keep theirs.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::audit::{AuditEntry, Phase};
use latchkey_api::keys::KeySummary;
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_core::doubt::{MatchBy, OtherKeys};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, Operation, Reply};
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_state::StoreError;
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
    /// The number of its entry in the audit log.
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
    // Changes with grounds are checked for doubts, such as another key that has paid the order.
    let mut others = match command.what.grounds() {
        Some(_) => search_others(&admin, actor, &keys).await,
        None => HashMap::new(),
    };

    let is_bulk = keys.len() > 1;
    let deadline = Instant::now() + STORE_TIMEOUT;
    let preparing = keys.into_iter().map(|key| {
        let others = others.remove(&key.identity);
        prepare_with(&admin, Requester { actor, reason }, key, &command.what, others, deadline)
    });
    let changes =
        futures_util::stream::iter(preparing).buffered(READ_AT_ONCE).try_collect().await?;

    commit(admin, actor, reason, changes, is_bulk).await
}

/// For each of `keys`, finds the other keys with its label, which may have made the same payment.
/// The search is batched, to read each page of the index once. A key is missing from the result if
/// it could not be read.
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
    let others = other_keys(admin, &actor.sees(), &keys, Search::Whole(MatchBy::Label)).await;
    keys.iter().map(|(identity, _)| *identity).zip(others).collect()
}

/// Makes the changes, between their entries in the audit log, and returns an outcome for each.
/// `bulk` marks those entries as parts of one change to several keys.
pub(crate) async fn commit(
    admin: Arc<Admin>,
    actor: &Actor,
    reason: &str,
    changes: Vec<Change>,
    bulk: bool,
) -> ApiResult<Vec<Operated>> {
    let entries: Vec<_> =
        changes.iter().map(|change| intent_entry(&admin, actor, reason, change, bulk)).collect();
    let numbers =
        timeout(STORE_TIMEOUT, admin.log.append(&entries)).await.map_err(|_| late())??;

    let mut intents = Vec::with_capacity(changes.len());
    let mut unknown = Vec::with_capacity(changes.len());
    for ((change, number), entry) in changes.into_iter().zip(numbers).zip(entries) {
        // The result to return if the task below panics.
        unknown.push(operated(&change, (OperationOutcome::Unknown, outcome::UNKNOWN)));
        intents.push(Intent { change, number, entry });
    }

    // A separate task continues if the client hangs up, so the audit log gets every outcome.
    let changing = tokio::spawn(carry_out(admin, intents).in_current_span());
    Ok(changing.await.unwrap_or_else(|error| {
        error!(%error, "a change has failed");
        unknown
    }))
}

fn intent_entry(
    admin: &Admin,
    actor: &Actor,
    reason: &str,
    change: &Change,
    bulk: bool,
) -> AuditEntry {
    AuditEntry {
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
        namespaces: match &change.namespace {
            Some(namespace) => vec![namespace.clone()],
            None => actor.sees().list(),
        },
        ..audit::entry(&admin.driver, actor, change.action)
    }
}

/// Sends the changes to the store, and writes their outcomes to the audit log.
async fn carry_out(admin: Arc<Admin>, intents: Vec<Intent>) -> Vec<Operated> {
    let mut results = send_to_store(&admin, &intents).await;

    let mut entries = Vec::with_capacity(intents.len());
    let mut done = Vec::with_capacity(intents.len());
    for Intent { change, number, entry } in intents {
        let operated = results.next_outcome(&change, number);
        entries.push(AuditEntry {
            phase: Phase::Outcome,
            intent: Some(number),
            outcome: Some(operated.outcome),
            at_us: results.at.unwrap_or(entry.at_us),
            ..entry
        });

        // A change has no namespace if its key is missing, or hidden from the operator.
        let visible_key = change.namespace.is_some().then_some(change.identity);
        done.push((visible_key, operated));
    }

    // Write the outcomes and read the changed keys at the same time, because the operator waits.
    let writing = timeout(READ_TIMEOUT, admin.log.append(&entries));
    let deadline = Instant::now() + READ_TIMEOUT;
    let reading = done.into_iter().map(async |(visible_key, operated)| match visible_key {
        Some(identity) => with_current_key(&admin, identity, operated, deadline).await,
        None => operated,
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

/// What the store has returned, in the order of the intents. Results that it did not return in
/// time are missing at the end.
struct StoreResults {
    /// The store's time of the applied changes.
    at: Option<StoreTime>,
    applied: std::vec::IntoIter<Result<Reply, StoreError>>,
    proposed: std::vec::IntoIter<Result<(), ChangeError>>,
}

/// Applies the events, and at the same time stores the proposals, which are changes that wait for a
/// second operator.
async fn send_to_store(admin: &Admin, intents: &[Intent]) -> StoreResults {
    let mut operations = Vec::new();
    let mut proposing = Vec::new();
    for Intent { change, .. } in intents {
        let identity = change.identity;
        match &change.step {
            Step::Apply(event) => {
                operations.push(Operation { identity, event: Event::clone(event) });
            }
            Step::Propose(draft) => {
                let proof = change.proof.as_ref();
                proposing.push(proposal::write(
                    admin,
                    identity,
                    draft,
                    proof,
                    change.needs_pointer,
                ));
            }
            Step::Doubted { .. } | Step::ProposalChanged(_) | Step::Skip(_) => {}
        }
    }

    let proposing = futures_util::stream::iter(proposing).buffered(READ_AT_ONCE);
    let proposing = proposing.take_until(tokio::time::sleep(STORE_TIMEOUT)).collect::<Vec<_>>();
    let (applied, proposed) =
        tokio::join!(timeout(STORE_TIMEOUT, admin.driver.apply(operations)), proposing);

    let (at, results) = match applied {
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
    StoreResults {
        at: at.map(StoreTime),
        applied: results.into_iter(),
        proposed: proposed.into_iter(),
    }
}

impl StoreResults {
    /// Takes the result of `change`, whose intent has this `number`. Call it for each intent in
    /// turn.
    fn next_outcome(&mut self, change: &Change, number: u64) -> Operated {
        let result = match &change.step {
            Step::Apply(_) => self.applied.next().map(|result| result.map_err(ChangeError::Store)),
            Step::Doubted { doubts, detail } => {
                let refused = operated(change, (OperationOutcome::Refused, detail));
                return Operated { doubts: doubts.clone(), ..refused };
            }
            Step::ProposalChanged(waiting) => {
                let detail = outcome::proposal_changed(waiting.as_deref());
                return operated(change, (OperationOutcome::Changed, &detail));
            }
            Step::Skip(result) => Some(result.clone().map_err(ChangeError::Store)),
            Step::Propose(draft) => match self.proposed.next() {
                Some(Ok(())) => {
                    return operated(change, (OperationOutcome::NeedsApproval, draft.detail));
                }
                Some(Err(error)) => Some(Err(error)),
                None => Some(Err(late().into())),
            },
        };
        if let Some(Err(error)) = &result {
            warn!(intent = number, %error, "a change of a key has failed");
        }

        operated(change, outcome::of(result.as_ref(), change.force))
    }
}

/// Adds the key as it is after the change, if it can be read before the `deadline`.
async fn with_current_key(
    admin: &Admin,
    identity: Identity,
    mut operated: Operated,
    deadline: Instant,
) -> Operated {
    operated.key = match timeout_at(deadline, summary(admin, identity)).await {
        Ok(Ok(key)) => key,
        Ok(Err(_)) | Err(_) => None,
    };

    // A gateway listens if it still waits for the response to a request that has timed out.
    let is_listening = operated.key.as_ref().is_some_and(|key| key.listening_until_us.is_some());
    if is_listening && operated.outcome == OperationOutcome::Released {
        outcome::RELEASED_WHILE_LISTENING.clone_into(&mut operated.detail);
    }
    outcome::name_the_expiry(&mut operated);
    operated
}

/// What the operator gets for one key. The warning in `note` is only for a release that was made or
/// proposed.
fn operated(change: &Change, (outcome, detail): (OperationOutcome, &str)) -> Operated {
    let is_release =
        matches!(outcome, OperationOutcome::Released | OperationOutcome::NeedsApproval);
    let note = if is_release { change.note.map(str::to_owned) } else { None };
    Operated {
        identity: change.identity.to_hex(),
        name: change.name.clone(),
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
