//! The handler that shows one key: its timeline, its doubts (warnings against an operator's
//! decision), and its proposal (a change that waits for a second operator).

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use latchkey_api::audit::Phase;
use latchkey_api::keys::{Happening, KeyDetail};
use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use latchkey_state::StoreError;
use latchkey_state::reports::replayed_keys::KeyReplays;

use super::doubts;
use super::names::identity;
use super::operations::proposal;
use super::record::visible_record;
use super::timeline::happening;
use super::tries;
use super::view::View;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::questions::history;
use crate::{Actor, Admin, audit};

/// A margin for the delay between an event and its entry in the audit log.
const WRITTEN_LATE: Duration = Duration::from_mins(1);

/// Get a key by its identity
#[utoipa::path(
    get, path = "/keys/{identity}", operation_id = "show_key", tag = "keys",
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses((status = 200, body = KeyDetail), ApiError),
)]
pub(crate) async fn show(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Path(text): Path<String>,
) -> ApiResult<Json<KeyDetail>> {
    detail(&admin, &actor, identity(&text)?).await.map(Json)
}

pub(super) async fn detail(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
) -> ApiResult<KeyDetail> {
    let record = visible_record(admin, actor, identity).await?;
    let first_used_at = tries::first_used_at(&record);
    let operator_actions = operator_actions(admin, &identity, first_used_at).await?;

    let (blocked, replays) = tokio::try_join!(
        admin.endpoint.conflicts().of_key(&admin.driver, identity),
        replays(admin, identity, first_used_at),
    )?;
    // `blocked` counts rejected retries. An earlier, deleted key may have had the same identity, so
    // ignore counts that ended before this key's first use.
    let blocked = if blocked.last_at_us >= first_used_at { blocked } else { Default::default() };

    let mut proposal = proposal::read(admin, identity, &record).await?;
    // Only those who could record a proposal's response see it: operators of this namespace whose
    // token is signed with the gateways' secret.
    let may_see_response = actor.is_signed && actor.changes().has(&record.subject.namespace);
    if let Some(proposal) = &mut proposal
        && !may_see_response
    {
        proposal.response = None;
    }

    let questions = history::of_key(admin, identity, &record).await?;
    let mut detail =
        View::now(admin).detail(&identity, &record, operator_actions, blocked, questions);
    if record.terms.second_person {
        proposal::Proposed::of(proposal.as_ref()).show_in(&mut detail.summary);
    }
    Ok(KeyDetail {
        replays: replays.map(|replays| replays.count),
        last_replayed_at_us: replays.and_then(|replays| replays.last_at),
        proposal,
        doubts: doubts::of_key(admin, &actor.sees(), identity, &record).await,
        ..detail
    })
}

/// How often the key was replayed. `None` if this server counts no replays.
async fn replays(
    admin: &Admin,
    identity: Identity,
    first_used_at: StoreTime,
) -> Result<Option<KeyReplays>, StoreError> {
    let Some(replayed_keys) = admin.endpoint.replayed_keys() else { return Ok(None) };
    replayed_keys.of_key(&admin.driver, identity, first_used_at).await.map(Some)
}

/// What operators did to a key since it was created.
async fn operator_actions(
    admin: &Admin,
    identity: &Identity,
    created_at: StoreTime,
) -> ApiResult<Vec<Happening>> {
    let since = created_at.minus(WRITTEN_LATE);
    let mut entries = audit::about_key(admin, identity, since.0).await?;
    entries.retain(|entry| entry.phase == Phase::Outcome);
    Ok(entries.into_iter().map(happening).collect())
}
