//! The admin API's handler with which an operator has the server ask the upstream service, at once,
//! whether a key's request took effect. That helps after the service's endpoint was repaired.
//!
//! The handler only marks each key's next *question* as due, in the key's row of the collection
//! `questions`. It does not change the key's record. A background task sends the question. The
//! answer meets the same checks as any other, and goes into the audit log if it changes the key.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::future::join_all;
use latchkey_api::questions::{ASK_AGAIN_MAX, AskAgain, AskedKeys, NotAskedKey};
use latchkey_core::key::identity::Identity;
use latchkey_state::{Moment, StoreError};

use super::find::AskableKey;
use crate::Admin;
use crate::auth::Actor;
use crate::auth::extract::Operator;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::identity;
use crate::questions::history::{self, AskedAgain};

/// The longest body of the operator's call, in bytes.
const REQUEST_BYTES_MAX: u32 = 128 << 10;

/// How many keys are looked up at once.
const KEYS_AT_ONCE: usize = 50;

/// Whether the service will be asked about one key.
enum NextQuestion {
    /// A question is due now, or is already under way.
    Due,
    /// No question can be sent. The text tells the operator why.
    Refused(&'static str),
}

/// Ask the service again
///
/// The next question about each key is sent at once, as far as the server's `ask_rate` allows. This also works
/// for a key that the server has left to a person. The key's `questions` show the answer.
#[utoipa::path(
    post, path = "/keys/ask", operation_id = "ask_again", tag = "operations", request_body = AskAgain,
    responses((status = 200, body = AskedKeys), ApiError),
)]
pub(crate) async fn ask_again(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(AskAgain { identities }, _memory_permit): Body<AskAgain, REQUEST_BYTES_MAX>,
) -> ApiResult<Json<AskedKeys>> {
    if !(1..=ASK_AGAIN_MAX).contains(&identities.len()) {
        return Err(ApiError::unprocessable(format!(
            "identities: name 1 to {ASK_AGAIN_MAX} keys."
        )));
    }

    let mut keys = identities.iter().map(|text| identity(text)).collect::<ApiResult<Vec<_>>>()?;
    keys.sort_unstable();
    keys.dedup();

    let mut result = AskedKeys::default();
    for chunk in keys.chunks(KEYS_AT_ONCE) {
        let questions = join_all(chunk.iter().map(|key| make_due(&admin, &actor, *key))).await;
        for (key, question) in chunk.iter().zip(questions) {
            match question? {
                NextQuestion::Due => result.asked += 1,
                NextQuestion::Refused(why) => result
                    .not_asked
                    .push(NotAskedKey { identity: key.to_hex(), why: why.to_owned() }),
            }
        }
    }
    Ok(Json(result))
}

/// Marks the key's next question as due now, if the operator may change the key and the service can
/// be asked about it.
async fn make_due(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
) -> Result<NextQuestion, StoreError> {
    let record = admin.driver.get(identity).await?;
    let Some(record) = record.filter(|record| actor.sees().has(&record.subject.namespace)) else {
        return Ok(NextQuestion::Refused("The key was not found."));
    };
    if !actor.changes().has(&record.subject.namespace) {
        return Ok(NextQuestion::Refused(
            "You can read the key's namespace, but not change its keys.",
        ));
    }

    let never_asked = "The rule did not say `on_ambiguous: ask` when the request ran.";
    if let Some(key) = AskableKey::of(admin, identity, &record) {
        return Ok(match history::ask_again(admin, key.attempt).await? {
            AskedAgain::Due => NextQuestion::Due,
            AskedAgain::NeverAsked => NextQuestion::Refused(never_asked),
        });
    }

    // This server cannot ask about the key now. The rest only finds the reason to show.
    let Moment { now, resumed_at, .. } = admin.driver.moment();
    let address = admin.settings.webhooks.asked.for_key(&record.subject);
    Ok(NextQuestion::Refused(if !record.needs_decision(now, resumed_at) {
        "The key's outcome is not unknown."
    } else if address.is_none() {
        "This server has no address for the key's rule. Start every server with --ask RULE=URL."
    } else if record.listening_at(now).is_some() {
        "A gateway still listens for a late response. The first question follows when it stops."
    } else {
        never_asked
    }))
}
