//! Asks the upstream service whether one key's request took effect: reserves the question for this
//! server, calls the service, and records the answer.
//!
//! In trial mode, answers are only shown, and change no key.

use std::sync::Arc;
use std::time::Duration;

use latchkey_api::questions::{Answer, AnsweredQuestion};
use latchkey_core::key::identity::Identity;
use latchkey_state::StoreError;
use tokio::time::timeout;

use super::Asked;
use super::decide::{self, Next};
use super::find::AskedKey;
use crate::Admin;
use crate::questions::answer::{ServiceReply, Statement};
use crate::questions::history::{self, QUESTION_US};
use crate::questions::question;
use crate::secrets::random::random_hex;

/// Asks about the key, if it is still due, and returns the answer. `Ok(None)` if no question was
/// sent. `server` is this server's id.
pub(super) async fn about(admin: Arc<Admin>, server: String, identity: Identity) -> Asked {
    let limit = Duration::from_micros(QUESTION_US);
    // The call to the service has a shorter limit, so only the store can take this long.
    let late = |_| Err(StoreError::Late(format!("a question took over {} s", limit.as_secs())));
    timeout(limit, ask(&admin, &server, identity)).await.unwrap_or_else(late)
}

/// Sends one question, applies its answer to the key, and adds both to the key's history.
async fn ask(admin: &Arc<Admin>, server: &str, identity: Identity) -> Asked {
    let Some(record) = admin.driver.get(identity).await? else { return Ok(None) };
    let Some(key) = AskedKey::of(admin, identity, &record) else { return Ok(None) };
    // Reserve the question in the store, so that no other server sends it too.
    let Some(begun) = history::begin(admin, key.attempt, server).await? else { return Ok(None) };

    let id = format!("msg_{}", random_hex::<16>());
    let body = question::body(&record, &key.attempt.unknown, admin.driver.moment().now);
    // Only a few long responses may be in memory at once. The permit counts this one until we
    // return.
    let (reply, _permit) = match admin.webhooks.post(key.url, &id, body).await {
        Ok(response) => ServiceReply::read(response, &record).await,
        Err(error) => {
            (ServiceReply::none(&format!("There is no response to read: {error}.")), None)
        }
    };

    let answer = reply.answer();
    let now = admin.driver.moment().now;
    let is_trial = key.attempt.is_trial;
    admin.question_counts.add(&record.subject.rule, answer);
    let failure = (answer == Answer::NoAnswer).then_some(&reply.detail);
    admin.addresses.note(key.url, failure, now);
    let mut entry = AnsweredQuestion {
        at_us: now.0,
        count: 1,
        fence: record.fence.0,
        attempt: record.attempt,
        answer: answer.into(),
        status: reply.status(),
        detail: reply.detail,
        result: String::new(),
        is_trial,
    };

    // Change the key as the answer says. The text in `next` tells operators the result.
    let next = match reply.statement {
        Statement::StillWorking | Statement::NoAnswer => Next::AskAgain(String::new()),
        Statement::Done(result) => decide::done(admin, &key, &id, result).await,
        Statement::NotDone => decide::not_done(admin, &key, &id, begun.was_done).await,
    };
    let mut stopped_because = None;
    match next {
        Next::Nothing(result) | Next::AskAgain(result) => entry.result = result,
        Next::LeaveToPerson(why) => {
            entry.result.clone_from(&why);
            stopped_because = Some(why);
        }
    }

    // Store the reason before asking stops, so that no key is left to a person without one.
    begun.end(admin, &entry, stopped_because.as_deref()).await?;
    if stopped_because.is_some() && !is_trial {
        decide::stop_asking(admin, &key).await?;
    }
    Ok(Some(answer))
}
