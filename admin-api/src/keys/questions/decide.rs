//! Applies the upstream service's answer to "did this request take effect?": records the result, or
//! lets a retry run. It acts as an operator would, with the same checks, warnings ("doubts"),
//! approvals and audit log.
//!
//! In trial mode, answers are only shown, and change no key. A *receipt* is a response that may
//! mean a successful payment.
//!
//! A key's *fence* names its latest attempt. The key's *history* is the list of questions and
//! answers that operators see on its page.

use std::sync::Arc;

use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_api::problem::Code;
use latchkey_core::doubt::{Case, Decision, Evidence, Gap, MatchBy};
use latchkey_core::label::Standing;
use latchkey_core::operation::{Event, Operation, OperatorEvent, Seen};
use latchkey_core::record::{FinalKind, Outcome, Record};
use latchkey_core::transition::duplicates::{Cause, Finding};
use latchkey_state::StoreError;
use latchkey_state::duplicates::Duplicate;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::Instant;
use tracing::warn;

use super::find::AskableKey;
use super::success;
use crate::Admin;
use crate::auth::scope::Scope;
use crate::auth::{Actor, names};
use crate::http::problem::ApiResult;
use crate::keys::doubts::{Search, of_case, other_keys};
use crate::keys::operations::{Grounds, Requester, Target, What, commit, prepare, supplied};
use crate::questions::answer::{DoneResult, InvalidResult, kind_of, printable};
use crate::questions::history::AskedAttempt;
use crate::webhooks::host_of;

const CHANGED: &str = "The key has changed meanwhile, so the answer has not decided it.";

const UNCONFIRMED: &str = "The store did not confirm the answer.";

const TRIAL: &str = "Trial mode: the answer has changed nothing.";

/// What follows an answer. Each text is for the key's history.
pub(super) enum Next {
    /// The key is decided, or no longer waits for this answer.
    Nothing(String),
    /// The key is still undecided, and the server asks again after a pause.
    AskAgain(String),
    /// The server stops asking, and an operator has to decide the key.
    LeaveToPerson(String),
}

impl Next {
    fn with_warning(mut self, warning: &str) -> Self {
        let (Self::Nothing(text) | Self::AskAgain(text) | Self::LeaveToPerson(text)) = &mut self;
        *text = format!("{warning} {text}");
        self
    }
}

/// Applies the answer "done": resolves the key, so that its retries get `result`. `question_id`
/// goes into the audit log.
pub(super) async fn done(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    question_id: &str,
    result: Result<DoneResult, InvalidResult>,
) -> Next {
    let kind = kind_of(&result);
    if key.attempt.is_trial || !kind.may_be_receipt() {
        return resolve(admin, key, question_id, result).await;
    }

    // Store the success before the key is resolved, because that can fail or wait for a second
    // person. A "done" with an invalid result counts as 200.
    let status = result.as_ref().map_or(200, |result| result.status);
    match success::note(admin, &key.attempt, status, kind).await {
        Ok(None) => resolve(admin, key, question_id, result).await,
        // The success is stored, and shows that the client may have paid twice.
        Ok(Some(warning)) => resolve(admin, key, question_id, result).await.with_warning(warning),
        Err(error) => {
            warn!(identity = %key.attempt.identity.to_hex(), %error, "cannot store the answer \"done\"");
            Next::AskAgain(UNCONFIRMED.to_owned())
        }
    }
}

/// Records `result` as the key's outcome. Leaves the key to a person if that result is invalid, or
/// may be the refusal of a forged webhook.
async fn resolve(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    question_id: &str,
    result: Result<DoneResult, InvalidResult>,
) -> Next {
    let result = result.map_err(|invalid| invalid.why);
    let outcome = match result.and_then(|result| outcome(result, key.attempt.record)) {
        Ok(outcome) => outcome,
        // The result is invalid, but the key no longer waits for it, so nobody has to look.
        Err(_) if matches!(current_record(admin, key).await, Ok(None)) => {
            return Next::Nothing(CHANGED.to_owned());
        }
        Err(why) => {
            return Next::LeaveToPerson(format!(
                "The request is done, so do not release the key. Resolve it, because the service's \
                 response cannot be stored: {}",
                printable(&why)
            ));
        }
    };

    if !outcome.kind().may_be_receipt() && key.attempt.record.terms.allows_forged_events() {
        // The service may have refused a forgery, whose result must not keep the real event out.
        let why = "The service has refused this event, which anyone could have forged. Release the \
                   key, so that the real event can run.";
        return Next::LeaveToPerson(why.to_owned());
    }

    let what = What::Resolve { outcome, force: false, grounds: Grounds::Answer };
    follow_answer(admin, key, question_id, &what).await
}

/// Resolves a key whose record a lookup has found. Its retries get a status, and never the API's
/// answer, which was made for the lookup's own credential.
pub(super) async fn found(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    question_id: &str,
    evidence: Evidence,
) -> Next {
    let (status, kind) = (201, FinalKind::Succeeded);
    let AskedAttempt { identity, record, .. } = key.attempt;

    // Store a success that nothing doubts before the key is resolved. It then speaks against a
    // release that an operator has proposed, or makes at this moment.
    let search = Search::Whole(MatchBy::Label);
    let others = other_keys(admin, &Scope::ALL, &[(identity, record)], search).await;
    let others = &others.into_iter().next().unwrap_or_default();
    let case = Case { record, decision: Decision::Resolve(kind), evidence: Some(evidence), others };
    let mut warning = None;
    if of_case(admin, &case).is_empty() {
        match success::note(admin, &key.attempt, status, kind).await {
            Ok(noted) => warning = noted,
            Err(_) => return Next::AskAgain(UNCONFIRMED.to_owned()),
        }
    }

    let outcome = Outcome::Tombstone { status, location: None };
    let what = What::Resolve { outcome, force: false, grounds: Grounds::Lookup(evidence) };
    let next = follow_answer(admin, key, question_id, &what).await;
    match warning {
        Some(warning) => next.with_warning(warning),
        None => next,
    }
}

/// Lets the next retry run, unless the service has called the key done before.
pub(super) async fn not_done(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    question_id: &str,
    was_done: bool,
) -> Next {
    if was_done {
        let why =
            "The service has answered \"done\" before, and now \"not done\". Check which is true.";
        return Next::LeaveToPerson(why.to_owned());
    }
    let what = What::Release { force: false, grounds: Grounds::Answer };
    follow_answer(admin, key, question_id, &what).await
}

/// Leaves the key to a person. If the key changes at this moment, the event does nothing, and the
/// next answer calls this again.
pub(super) async fn stop_asking(admin: &Admin, key: &AskableKey<'_>) -> Result<(), StoreError> {
    let Some(record) = current_record(admin, key).await? else { return Ok(()) };
    let seen = Seen { fence: record.fence, revision: record.revision };
    let event = Event::Operator { seen, event: OperatorEvent::StopAsking };
    let operation = Operation { identity: key.attempt.identity, event };
    for result in admin.driver.apply(vec![operation]).await?.results {
        result?;
    }
    Ok(())
}

/// The key as it is now, if it still waits for an answer about the same attempt.
async fn current_record(admin: &Admin, key: &AskableKey<'_>) -> Result<Option<Record>, StoreError> {
    let identity = key.attempt.identity;
    let Some(record) = admin.driver.get(identity).await? else { return Ok(None) };
    let is_same_attempt = record.fence == key.attempt.record.fence;
    let still_waits = is_same_attempt && AskableKey::of(admin, identity, &record).is_some();
    Ok(still_waits.then_some(record))
}

/// Makes the change that the answer asks for, except in trial mode. After an outage of the store
/// the server asks again, and after any other error a person decides.
async fn follow_answer(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    question_id: &str,
    what: &What,
) -> Next {
    if key.attempt.is_trial {
        return Next::LeaveToPerson(TRIAL.to_owned());
    }
    match change_key(admin, key, question_id, what).await {
        Ok(next) => next,
        Err(error) if error.code == Code::StoreUnavailable => Next::AskAgain(error.detail),
        Err(error) => {
            Next::LeaveToPerson(format!("The server cannot follow the answer. {}", error.detail))
        }
    }
}

/// Checks and commits the change with the service as its operator, if the key still waits for this
/// answer.
async fn change_key(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    question_id: &str,
    what: &What,
) -> ApiResult<Next> {
    let identity = key.attempt.identity;
    let is_done = matches!(what, What::Resolve { .. });
    let Some(record) = current_record(admin, key).await? else {
        return Ok(Next::Nothing(too_late(admin, key, what).await?.to_owned()));
    };

    let actor = actor(key, question_id);
    let answer = if is_done { "done" } else { "not done" };
    let reason = if key.attempt.is_lookup {
        format!("A lookup has found the finished record of attempt {}.", record.attempt)
    } else {
        format!("The service has answered \"{answer}\" for attempt {}.", record.attempt)
    };

    let target = Target::of(identity, &record);
    let requester = Requester { actor: &actor, reason: &reason };
    let change = prepare(admin, requester, target, what, Instant::now() + STORE_TIMEOUT).await?;
    let gap = change.gap;
    let is_bulk = false;
    let mut results = commit(Arc::clone(admin), &actor, &reason, vec![change], is_bulk).await?;
    Ok(results
        .pop()
        .map_or(Next::AskAgain(String::new()), |operated| next_after(&operated, gap, key)))
}

/// What the history says about an answer that came after somebody else's decision. If the key is
/// recorded as paid and the service says otherwise, this also adds an entry to the list of
/// duplicates.
async fn too_late(
    admin: &Admin,
    key: &AskableKey<'_>,
    what: &What,
) -> Result<&'static str, StoreError> {
    let identity = key.attempt.identity;
    let is_paid_by_service = what.outcome().is_some_and(|outcome| outcome.kind().may_be_receipt());
    let Some(record) = admin.driver.get(identity).await? else { return Ok(CHANGED) };
    let is_recorded_as_paid =
        record.fence == key.attempt.record.fence && Standing::of(&record) == Standing::Succeeded;
    if !is_recorded_as_paid || is_paid_by_service {
        return Ok(CHANGED);
    }

    let finding =
        Finding { cause: Cause::Contradiction, fence: record.fence, at: admin.driver.moment().now };
    let duplicate = Duplicate::new(identity, &record, finding);
    admin.driver.bookkeeping().duplicates.note(vec![duplicate]).await;
    Ok("This answer contradicts the key's result. Retries hear of a success that may not have \
         happened.")
}

/// What follows the answer, given the outcome of the change that it has caused. `gap` says why
/// the search for other keys with the label was incomplete.
fn next_after(operated: &Operated, gap: Option<Gap>, key: &AskableKey<'_>) -> Next {
    match operated.outcome.or_unknown() {
        OperationOutcome::Resolved => Next::Nothing("The key is resolved.".to_owned()),
        OperationOutcome::Released => {
            Next::Nothing("The attempt is closed without an effect.".to_owned())
        }
        OperationOutcome::NeedsApproval => Next::LeaveToPerson(
            "The rule asks for a second person, so the answer is a proposal. One operator can \
             approve it."
                .to_owned(),
        ),
        OperationOutcome::Refused if !operated.doubts.is_empty() => {
            // Only a failed read may go away by itself.
            let is_only_doubt =
                operated.doubts.iter().all(|doubt| doubt.kind == DoubtKind::CannotCheck);
            if gap == Some(Gap::Unreadable) && is_only_doubt {
                return Next::AskAgain(
                    "The store did not return the other keys with its label.".to_owned(),
                );
            }
            if key.attempt.is_lookup {
                let why = "The record may be the work of another key with this label.";
                return Next::LeaveToPerson(why.to_owned());
            }
            let facts: Vec<&str> =
                operated.doubts.iter().map(|doubt| doubt.fact.as_str()).collect();
            Next::LeaveToPerson(format!(
                "A warning speaks against the answer. {}",
                printable(&facts.join(" "))
            ))
        }
        OperationOutcome::Unknown => {
            Next::AskAgain("The store did not confirm the change.".to_owned())
        }
        OperationOutcome::Refused
        | OperationOutcome::AlreadyReleased
        | OperationOutcome::AlreadyCompleted
        | OperationOutcome::Forgotten
        | OperationOutcome::Kept
        | OperationOutcome::Reopened
        | OperationOutcome::AlreadyReopened
        | OperationOutcome::NotFoundYet
        | OperationOutcome::Live
        | OperationOutcome::TooSoon
        | OperationOutcome::Changed
        | OperationOutcome::NotFound => Next::AskAgain(
            "The key has changed meanwhile, so the answer has changed nothing.".to_owned(),
        ),
    }
}

/// The service as an operator, for the audit log. Its name has only the host and port of its URL,
/// because the rest can contain a secret.
fn actor(key: &AskableKey<'_>, question_id: &str) -> Actor {
    let name = names::of_service(&host_of(key.url), &key.attempt.record.subject.rule);
    let mut actor = Actor::without_token(&name, "");
    question_id.clone_into(&mut actor.request);
    actor
}

/// The outcome to store for the service's response, or why that response is invalid. It must be
/// as harmless as a response that an operator supplies.
fn outcome(
    DoneResult { status, content, .. }: DoneResult,
    record: &Record,
) -> Result<Outcome, String> {
    let Some(content) = content else {
        return supplied::harmless_outcome(status, None).map_err(|error| error.detail);
    };
    if record.terms.second_person && std::str::from_utf8(&content.body).is_err() {
        return Err(
            "response.body_base64: is not text, so a second person cannot approve it.".to_owned()
        );
    }

    let checked = supplied::harmless_outcome(status, Some(content.as_supplied()));
    let mut outcome = checked.map_err(|error| error.detail)?;
    // The checks take only text, so `as_supplied` gave them a stand-in for a binary body. Put the
    // real bytes back.
    if let Outcome::Response(response) = &mut outcome {
        response.body = content.body;
    }
    Ok(outcome)
}
