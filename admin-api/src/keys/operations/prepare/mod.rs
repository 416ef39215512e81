//! Checks an operator's change to a key before it runs, and prepares the event for the store.
//!
//! This file checks the operator's rights. [`decision`] weighs the doubts, which are facts that
//! speak against the change, and [`approval`] asks for a second person.

mod approval;
mod decision;
mod reopening;

use std::time::Duration;

use latchkey_api::problem::Code;
use latchkey_core::doubt::OtherKeys;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, OperatorEvent, Reply};
use latchkey_core::record::{Fence, FinalKind, Outcome, Record, Sealed};
use latchkey_core::time::DAY_S;
use latchkey_core::transition::{self, Env};
use tokio::time::{Instant, timeout_at};

use self::decision::PendingDecision;
use self::reopening::prepare_reopening;
use super::change::{Change, Step};
use super::command::{Requester, Target, What, late};
use super::grounds::Grounds;
use super::supplied;
use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::secret::response_cipher;

/// The time limit for reading keys after a change. Browsers give up after 15 s in total.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Prepares `what` for one key. If it cannot be read until `deadline`, it is not changed.
pub(crate) async fn prepare(
    admin: &Admin,
    by: Requester<'_>,
    key: Target,
    what: &What,
    deadline: Instant,
) -> ApiResult<Change> {
    prepare_with(admin, by, key, what, None, deadline).await
}

/// As [`prepare`]. `others` are the keys that may have made the same payment, if the caller has
/// just searched for them.
///
/// It changes no key. The `step` of the returned change says what the store is to get.
pub(crate) async fn prepare_with(
    admin: &Admin,
    by: Requester<'_>,
    key: Target,
    what: &What,
    others: Option<OtherKeys>,
    deadline: Instant,
) -> ApiResult<Change> {
    let mut change = Change::new(by.actor, &key, what);

    let read = timeout_at(deadline, admin.driver.get(key.identity)).await;
    let record = match read.unwrap_or_else(|_| Err(late())) {
        Ok(Some(record)) if by.actor.sees().has(&record.subject.namespace) => record,
        // The key is missing, or hidden from this operator. `Change::new` has set "not found".
        Ok(_) => return Ok(change),
        // A store can be partly down. Fail only this key then, so that the other keys of a bulk
        // release go on. For a resolution, the next arm fails the whole call.
        Err(error) if what.outcome().is_none() => {
            return Ok(Change { step: Step::Skip(Err(error)), ..change });
        }
        Err(error) => return Err(error.into()),
    };
    ensure_may_change(by.actor, &record.subject.namespace)?;
    change.describe_key(admin, &record);

    let event = match what {
        What::Reopen { upstream_key, fence } => {
            let fence = fence.map(Fence);
            return prepare_reopening(admin, by, &record, upstream_key, fence, change).await;
        }
        // The service has answered "not done", which closes the attempt as without effect.
        What::Release { grounds: Grounds::Answer, .. } => OperatorEvent::Close,
        What::Release { force, .. } => {
            OperatorEvent::Release { force: *force, accepts_other_keys: false }
        }
        What::Forget { grounds: Grounds::StoredError { location } } => {
            OperatorEvent::ForgetError { location: *location }
        }
        What::Forget { .. } => OperatorEvent::Forget,
        What::Keep { days } => {
            OperatorEvent::Keep { duration: Duration::from_secs(u64::from(*days) * DAY_S) }
        }
        What::Resolve { outcome, force, grounds } => {
            let kind = kind_of_resolution(&record, outcome, grounds)?;
            let cipher = response_cipher(admin, by.actor, key.identity, &record).await?;
            let sealed = cipher.seal(supplied::for_replays(outcome))?;
            OperatorEvent::Resolve { outcome: Sealed { kind, ..sealed }, force: *force }
        }
    };

    // Only `Keep` gets here without grounds. It raises no doubt and needs no second person, so it
    // never replaces a change that waits for approval.
    let Some(grounds) = what.grounds() else {
        return Ok(Change { step: Step::Apply(change.if_as_seen(event)), ..change });
    };

    let mut decision = PendingDecision { admin, by, record: &record, what, grounds, event, change };
    let step = decision.check(others).await?;
    Ok(Change { step, ..decision.change })
}

fn ensure_may_change(actor: &Actor, namespace: &str) -> ApiResult<()> {
    if actor.changes().has(namespace) {
        return Ok(());
    }

    let why = format!(
        "You can read the namespace {namespace:?}, but not change its keys. Nothing was changed."
    );
    Err(ApiError::new(Code::Forbidden, why))
}

/// Whether the `outcome` that an operator or a service supplies counts as a success, a decline or
/// another kind of result. Fails if that is not clear enough for this key.
fn kind_of_resolution(
    record: &Record,
    outcome: &Outcome,
    grounds: &Grounds,
) -> ApiResult<FinalKind> {
    let status = outcome.status();
    let Some(kind) = record.subject.kind_of_supplied(outcome) else {
        return Err(ApiError::unprocessable(format!(
            "By the rule's `outcomes`, this response does not mean what its status {status} says. \
             Nothing was changed. Add the header `idempotency-outcome` with `succeeded` or \
             `declined`."
        )));
    };

    let is_answer = matches!(grounds, Grounds::Answer);
    record.kind_of_resolution(kind, is_answer).ok_or_else(|| {
        ApiError::unprocessable(format!(
            "The status {status} does not say whether this order is paid. Nothing was changed. \
             Record a payment with a status such as 201 or 303, and a failure with one such as \
             402, or add the header `idempotency-outcome` with `succeeded` or `declined`."
        ))
    })
}

/// Tries `event` on a copy of `record`. Returns the reply if it changes nothing, such as "already
/// released", and `None` if it would change the key.
fn reply_if_unchanged(admin: &Admin, record: &Record, event: &Event) -> Option<Reply> {
    let env = Env::from(admin.driver.moment());
    let step = transition::apply(Some(record.clone()), event, &env);
    (!step.changed).then_some(step.reply)
}

/// Fails if resolving the key would fail for lack of the secret that encrypts stored responses: the
/// server must have it, and the token must be signed with it. A key that is not found passes.
pub(crate) async fn check_secret(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
) -> ApiResult<()> {
    let record = admin.driver.get(identity).await?;
    let Some(record) = record.filter(|record| actor.sees().has(&record.subject.namespace)) else {
        return Ok(());
    };
    // Encrypt any outcome as a test, and drop the result.
    let outcome = Outcome::Tombstone { status: 200, location: None };
    response_cipher(admin, actor, identity, &record).await?.seal(outcome).map(drop)
}
