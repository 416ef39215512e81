//! Asks the upstream service whether one key's request took effect: reserves the question for this
//! server, calls the service, and records the answer. A lookup in the service's own API is such a
//! question too.
//!
//! In trial mode, answers are only shown, and change no key.

use std::sync::Arc;

use latchkey_api::questions::{Answer, AnsweredQuestion};
use latchkey_core::doubt::last_claim;
use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use latchkey_state::StoreError;
use tokio::time::timeout;

use super::Asked;
use super::decide::{self, Next};
use super::find::AskableKey;
use crate::Admin;
use crate::questions::answer::{ServiceReply, Statement};
use crate::questions::history::{self, QUESTION};
use crate::questions::lookup::{self, Found, Wanted};
use crate::questions::question;
use crate::secrets::random::random_hex;
use crate::webhooks::Lookup;

/// Asks about the key, if it is still due, and returns the answer. `Ok(None)` if no question was
/// sent. `server` is this server's id.
pub(super) async fn about(admin: Arc<Admin>, server: String, identity: Identity) -> Asked {
    let limit = QUESTION;
    // The call to the service has a shorter limit, so only the store can take this long.
    let late = |_| Err(StoreError::Late(format!("a question took over {} s", limit.as_secs())));
    timeout(limit, ask(&admin, &server, identity)).await.unwrap_or_else(late)
}

/// Sends one question, applies its answer to the key, and adds both to the key's history.
async fn ask(admin: &Arc<Admin>, server: &str, identity: Identity) -> Asked {
    let Some(record) = admin.driver.get(identity).await? else { return Ok(None) };
    let Some(key) = AskableKey::of(admin, identity, &record) else { return Ok(None) };
    // Reserve the question in the store, so that no other server sends it too.
    let Some(begun) = history::begin(admin, key.attempt, server).await? else { return Ok(None) };

    let id = format!("msg_{}", random_hex::<16>());
    let Exchange { answer, status, detail, at, next } = match key.lookup {
        Some(lookup) => look_up(admin, &key, lookup, &id).await,
        None => send_question(admin, &key, &id, begun.was_done).await,
    };

    admin.question_counts.add(&record.subject.rule, answer);
    let (result, stopped_because) = match next {
        Next::Nothing(result) | Next::AskAgain(result) => (result, None),
        Next::LeaveToPerson(why) => (why.clone(), Some(why)),
    };
    let entry = AnsweredQuestion {
        at_us: at,
        count: 1,
        fence: record.fence.0,
        attempt: record.attempt,
        answer: answer.into(),
        status,
        detail,
        result,
        is_trial: key.attempt.is_stored_as_trial(),
        is_lookup: key.attempt.is_lookup,
    };

    // Store the reason before asking stops, so that no key is left to a person without one.
    begun.end(admin, &entry, stopped_because.as_deref()).await?;
    if stopped_because.is_some() && !key.attempt.is_stored_as_trial() {
        decide::stop_asking(admin, &key).await?;
    }
    Ok(Some(answer))
}

/// What the service has said, and what the server has made of it.
struct Exchange {
    answer: Answer,
    status: Option<u16>,
    detail: String,
    at: StoreTime,
    next: Next,
}

/// `was_done` is whether the service has called the key done before.
async fn send_question(
    admin: &Arc<Admin>,
    key: &AskableKey<'_>,
    id: &str,
    was_done: bool,
) -> Exchange {
    let record = key.attempt.record;
    let body = question::body(record, &key.attempt.unknown, admin.driver.moment().now);
    // Only a few long responses may be in memory at once. The permit counts this one until we
    // return.
    let (reply, _permit) = match admin.webhooks.post(key.url, id, body).await {
        Ok(response) => ServiceReply::read(response, record).await,
        Err(error) => {
            (ServiceReply::none(&format!("There is no response to read: {error}.")), None)
        }
    };

    let (answer, status, at) = (reply.answer(), reply.status(), admin.driver.moment().now);
    admin.addresses.note(key.url, (answer == Answer::NoAnswer).then_some(&reply.detail), at);

    let next = match reply.statement {
        Statement::StillWorking | Statement::NoAnswer => Next::AskAgain(String::new()),
        Statement::Done(result) => decide::done(admin, key, id, result).await,
        Statement::NotDone => decide::not_done(admin, key, id, was_done).await,
    };
    Exchange { answer, status, detail: reply.detail, at, next }
}

async fn look_up(admin: &Arc<Admin>, key: &AskableKey<'_>, lookup: &Lookup, id: &str) -> Exchange {
    let record = key.attempt.record;
    let wanted = Wanted {
        label: &record.subject.label,
        upstream_key: &record.candidate.upstream_key,
        client: &record.subject.client,
        began: last_claim(record),
        ended: record.attempt_ended_by(),
    };
    let found = lookup::find(&admin.webhooks, lookup, wanted, || admin.driver.moment().now).await;

    let ((answer, detail), at) = (found.describe(), admin.driver.moment().now);
    if !matches!(found, Found::NoUrl(_)) {
        admin.addresses.note(key.url, (answer == Answer::NoAnswer).then_some(&detail), at);
    }

    let next = match found {
        Found::Done(evidence) => decide::found(admin, key, id, evidence).await,
        Found::NoUrl(_) => Next::LeaveToPerson("The key cannot be looked up.".to_owned()),
        Found::Nothing | Found::Unclear(_) | Found::NoAnswer(_) => Next::AskAgain(String::new()),
    };
    Exchange { answer, status: None, detail, at, next }
}
