//! The admin API's handler that reopens an order, so that it can be paid again. A payment can fail
//! after its response, as after 202 or 3-D Secure.
//!
//! Under `once_per` an order succeeds at most once. Each key that is sent for it is a *try*, which
//! the service knows by its *upstream key*.
//!
//! A service calls this, and repeats the call until it gets 200. The call names a try, and not a
//! version of the order, so a late copy changes no newer try.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use latchkey_api::audit::{Action, AuditEntry, AuditedKey, Phase};
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_api::keys::orders::{Reopen, UPSTREAM_KEY_MAX};
use latchkey_core::key::identity::Identity;
use latchkey_state::endpoint::STORE_TIMEOUT;
use latchkey_state::old_records::observed_payments;
use tokio::time::{Instant, timeout};

use super::command::late;
use super::{Requester, Target, What, commit, outcome, prepare};
use crate::auth::Actor;
use crate::auth::extract::Operator;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::identity;
use crate::keys::open::{WaitingKeys, open_keys};
use crate::keys::tries;
use crate::{Admin, audit};

/// How many records with one upstream key are read. Usually there is one.
const READ_MAX: usize = 16;

/// When to retry, in seconds. Servers write the search index once a second.
const RETRY_AFTER_S: u16 = 2;

const NO_ANSWER_YET: &str = "This try has no final answer yet. Nothing was changed. Repeat the \
    call in a few seconds. If the order is stuck, an operator can resolve it.";

const RAN_AGAIN: &str = "This try has had a newer attempt, which may have paid. Nothing was \
    changed. If no attempt has paid, repeat the call with the latest attempt's `Idempotency-Fence` \
    in `fence`. A request in observe mode had no fence, so an operator must then run `latchkey \
    keys reopen`.";

const HAS_UNLISTED_PAYMENTS: &str = "Version 0.5.0 has observed several payments of this order, \
    but has stored only the first. Nothing was changed. If all of them have failed, delete the \
    order.";

/// A try of an order.
struct FoundTry {
    order: Target,
    /// As the record spells it.
    upstream_key: String,
}

/// Reopen an order whose pending payment has failed
///
/// The try with this upstream key then counts as declined, so the order can be paid again. A repeated or late
/// call gets 200 and changes nothing. If the response has `Retry-After`, repeat the call: the try has no
/// answer yet, or was not found yet.
#[utoipa::path(
    post, path = "/orders/reopen", operation_id = "reopen_order", tag = "operations", request_body = Reopen,
    responses(
        (status = 200, body = Operated), (status = 409, body = Operated), (status = 504, body = Operated),
        ApiError,
    ),
)]
pub(crate) async fn reopen(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(request, _memory_permit): Body<Reopen>,
) -> ApiResult<Response> {
    let reason = audit::reason(&request.reason)?;
    let upstream_key = valid_upstream_key(&request.upstream_key)?;
    let order = request.identity.as_deref().map(identity).transpose()?;

    let finding = timeout(STORE_TIMEOUT, find(&admin, &actor, upstream_key, order));
    let by = Requester { actor: &actor, reason };
    let Some(FoundTry { order, upstream_key }) = finding.await.map_err(|_| late())?? else {
        note_not_found(&admin, by, upstream_key).await?;
        return Ok(response(not_found_yet()));
    };

    let what = What::Reopen { upstream_key, fence: request.fence };
    let order = Target { proposal: request.proposal.clone(), ..order };
    let change = prepare(&admin, by, order, &what, Instant::now() + STORE_TIMEOUT).await?;
    let is_bulk = false;
    let operated = commit(admin, &actor, reason, vec![change], is_bulk).await?.pop();
    // The order may have been deleted since the search.
    let operated = operated.filter(|operated| operated.outcome != OperationOutcome::NotFound);
    Ok(response(operated.unwrap_or_else(not_found_yet)))
}

fn valid_upstream_key(text: &str) -> ApiResult<&str> {
    let text = text.trim();
    if !(1..=UPSTREAM_KEY_MAX).contains(&text.chars().count()) || text.contains(char::is_control) {
        let why = format!("upstream_key: use 1 to {UPSTREAM_KEY_MAX} characters on one line.");
        return Err(ApiError::unprocessable(why));
    }
    // A service may pass on the header's value with its quotes.
    Ok(text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text))
}

/// The try with `upstream_key`, in the named `order` or else in any order that `actor` sees.
async fn find(
    admin: &Admin,
    actor: &Actor,
    upstream_key: &str,
    order: Option<Identity>,
) -> ApiResult<Option<FoundTry>> {
    if let Some(order) = order {
        return find_among(admin, actor, upstream_key, BTreeSet::from([order])).await;
    }

    let search = &admin.driver.bookkeeping().search;
    let now = admin.driver.moment().now;
    let indexed = search.find(&[upstream_key], now, READ_MAX).await?;
    let found = find_among(admin, actor, upstream_key, indexed.identities.into_iter().collect());
    if let Some(found) = found.await? {
        return Ok(Some(found));
    }

    // The index lacks a try that is running or stuck. So look among the keys without a result.
    let open = open_keys(admin, WaitingKeys::Skipped).await?;
    let identities = open
        .within(&actor.sees())
        .filter(|key| key.is_order && key.upstream_key.eq_ignore_ascii_case(upstream_key))
        .filter_map(|key| Identity::from_hex(&key.identity))
        .collect();
    find_among(admin, actor, upstream_key, identities).await
}

/// The try with `upstream_key` among the orders with these `identities`. Fails if several have one.
async fn find_among(
    admin: &Admin,
    actor: &Actor,
    upstream_key: &str,
    identities: BTreeSet<Identity>,
) -> ApiResult<Option<FoundTry>> {
    let mut found = None;
    for identity in identities {
        let Some(record) = admin.driver.get(identity).await? else { continue };
        if !record.is_order() || !actor.sees().has(&record.subject.namespace) {
            continue;
        }
        let Some(named) = tries::record_of_try(&record, upstream_key) else { continue };

        // In observe mode, version 0.5.0 stored only an order's first payment, and counted the
        // others elsewhere. If that payment has failed, another may still have paid, so the order
        // must not be reopened.
        if named.is_observed() && named.try_key().is_none() {
            let namespace = &record.subject.namespace;
            let payments = observed_payments(&admin.driver, namespace, identity).await?;
            if payments > 1 {
                return Err(ApiError::unprocessable(HAS_UNLISTED_PAYMENTS));
            }
        }

        let upstream_key = named.upstream_key().to_owned();
        if found.replace(FoundTry { order: Target::of(identity, &record), upstream_key }).is_some()
        {
            let why = "Several orders have a try with this upstream key. Nothing was changed. Add \
                       the `identity` of one order.";
            return Err(ApiError::unprocessable(why));
        }
    }
    Ok(found)
}

/// Writes the call to the audit log although no order was found. If the service gives up, only
/// these entries show that a payment has failed.
async fn note_not_found(admin: &Admin, by: Requester<'_>, upstream_key: &str) -> ApiResult<()> {
    let key = AuditedKey {
        client: String::new(),
        rule: String::new(),
        upstream_key: upstream_key.to_owned(),
    };
    let entry = AuditEntry {
        reason: by.reason.to_owned(),
        key: Some(key),
        ..audit::entry(&admin.driver, by.actor, Action::Reopen)
    };
    let intent = admin.log.append(std::slice::from_ref(&entry)).await?.pop();

    let outcome = Some(OperationOutcome::NotFoundYet.into());
    let outcome_entry = AuditEntry { phase: Phase::Outcome, intent, outcome, ..entry };
    admin.log.append(&[outcome_entry]).await?;
    Ok(())
}

fn not_found_yet() -> Operated {
    Operated {
        identity: String::new(),
        name: String::new(),
        outcome: OperationOutcome::NotFoundYet.into(),
        detail: outcome::NOT_FOUND_YET.to_owned(),
        key: None,
        doubts: Vec::new(),
        note: None,
    }
}

/// The HTTP response, with sentences for a service. It has `Retry-After` if the same call can
/// succeed later without a person.
fn response(mut operated: Operated) -> Response {
    // `Live` means that the try has no final answer, and `Changed` that it has had a newer attempt.
    if operated.outcome == OperationOutcome::Live {
        NO_ANSWER_YET.clone_into(&mut operated.detail);
    } else if operated.outcome == OperationOutcome::Changed {
        RAN_AGAIN.clone_into(&mut operated.detail);
    }

    let status = StatusCode::from_u16(operated.outcome.or_unknown().status())
        .unwrap_or(StatusCode::CONFLICT);
    let needs_person = matches!(
        operated.outcome.or_unknown(),
        OperationOutcome::NeedsApproval | OperationOutcome::Changed
    );
    let should_retry = !status.is_success() && !needs_person;

    let mut response = (status, Json(operated)).into_response();
    if should_retry {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(RETRY_AFTER_S));
    }
    response
}
