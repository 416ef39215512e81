//! Shows the stored errors that clients keep getting, and lets their requests run again.
//!
//! A preview stores nothing. It returns the keys that qualify, and the change checks each of them
//! again. [`latchkey_core::transition::stored_error`] says which keys qualify.
//!
//! For example, a broken deployment has answered 400, and retries still get that 400 as a replay. A
//! *rerun* deletes such keys. A *run* is something else: a sudden burst of one error.

mod delete;
mod judge;

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use latchkey_api::keys::operations::{BULK_MAX, Selected};
use latchkey_api::keys::requests::count_requests;
use latchkey_api::keys::rerun::{RERUN_MAX, Rerun, RerunPreview, RerunResult, StoredErrors};
use latchkey_api::keys::stored_errors::{ReplayedError, ReplayedErrorList};
use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_core::time::HOUR_US;
use latchkey_core::transition::stored_error::{can_qualify, needs_location};
use latchkey_state::reports::replayed_errors::GROUPS_MAX;
use tokio::time::Instant;
use tracing::Instrument as _;

use super::Target;
use crate::auth::extract::{Operator, OperatorRole, Viewer};
use crate::auth::scope::Scope;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::identity;
use crate::{Admin, audit};
use judge::{Criteria, QualifiedKey, RerunVerdict, count_skipped};

/// The overview shows this many errors, if their last replay is this recent.
const RECENT_MAX: usize = 10;
const RECENT_US: u64 = HOUR_US;

/// A preview ends after this many keys or this time, and says where the next one begins.
const READ_MAX: usize = 20_000;
const READ_TIME: Duration = Duration::from_secs(4);

/// How many labels, such as order numbers, a preview shows as examples.
const LABELS_MAX: usize = 5;

/// The longest request for a change, in bytes.
const RERUN_BYTES_MAX: u32 = 512 << 10;

/// List replayed errors
///
/// The stored errors and redirects that retries got in the last day, and sudden runs of errors, by rule and status.
#[utoipa::path(
    get, path = "/stored-errors", operation_id = "list_stored_errors", tag = "keys",
    responses((status = 200, body = ReplayedErrorList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<ReplayedErrorList>> {
    Ok(Json(replayed(&admin, &actor.sees()).await?))
}

/// The errors that clients are still getting.
pub(crate) async fn recent(admin: &Admin, scope: &Scope) -> ApiResult<Vec<ReplayedError>> {
    let mut errors = replayed(admin, scope).await?.errors;
    let since_us = admin.driver.moment().now.0.saturating_sub(RECENT_US);
    errors.retain(|error| error.rerun_at_us.is_none() && error.last_at_us >= since_us);
    errors.truncate(RECENT_MAX);
    Ok(errors)
}

/// The replayed errors in `scope`, by namespace, rule and status. Those with a current burst come
/// first.
async fn replayed(admin: &Admin, scope: &Scope) -> ApiResult<ReplayedErrorList> {
    let groups = admin.endpoint.replayed_errors().read(&admin.driver).await?;
    let is_cut = groups.len() >= GROUPS_MAX;
    let since_us = admin.driver.moment().now.0.saturating_sub(RECENT_US);

    let mut errors = Vec::new();
    for group in groups {
        // `count` is the replays of this error, and `run` the requests in its latest burst.
        if (group.count == 0 && group.run == 0) || !scope.has(&group.namespace) {
            continue;
        }

        // A burst is open if it is recent, and no operator has let its keys run again since.
        let last_at_us = group.last_at_us.max(group.run_at_us);
        let is_run_open = group.run_at_us > group.rerun_at_us.max(since_us);
        errors.push(ReplayedError {
            namespace: group.namespace,
            rule: group.rule,
            status: group.status,
            replays: group.count,
            run: if is_run_open { group.run } else { 0 },
            first_at_us: if group.count == 0 { last_at_us } else { group.first_at_us },
            last_at_us,
            rerun_at_us: (group.rerun_at_us > last_at_us).then_some(group.rerun_at_us),
            can_rerun: can_qualify(group.status),
            needs_location: needs_location(group.status),
        });
    }

    errors.sort_by_key(|error| Reverse((error.run, error.replays, error.last_at_us)));
    Ok(ReplayedErrorList { errors, is_cut })
}

/// Preview which stored errors can run again
///
/// Only a 4xx qualifies, or a redirect with the exact `location`. A key does not qualify if it was resolved,
/// if an attempt may have had an effect, or if another key may pay its order. This changes nothing.
#[utoipa::path(
    post, path = "/stored-errors/preview", operation_id = "preview_stored_errors", tag = "operations",
    request_body = StoredErrors,
    responses((status = 200, body = RerunPreview), ApiError),
)]
pub(crate) async fn preview(
    State(admin): State<Arc<Admin>>,
    OperatorRole(actor): OperatorRole,
    Body(errors, _memory_permit): Body<StoredErrors>,
) -> ApiResult<Json<RerunPreview>> {
    let criteria = Criteria::new(&errors)?;
    let after = errors.after.as_deref().map(identity).transpose()?;
    let search = &admin.driver.bookkeeping().search;
    let indexed = search.stored_errors(&errors.rule, errors.status, after, READ_MAX).await?;
    let deadline = Instant::now() + READ_TIME;

    let mut preview = RerunPreview::default();
    let mut qualified = Vec::new();
    let mut unread = indexed.identities.as_slice();
    let mut last_read = None;
    while !unread.is_empty() && preview.keys.len() < RERUN_MAX && Instant::now() < deadline {
        let room = RERUN_MAX - preview.keys.len();
        let (chunk, rest) = unread.split_at(unread.len().min(BULK_MAX).min(room));
        for verdict in criteria.judge(&admin, &actor, chunk).await? {
            match verdict {
                RerunVerdict::NotSelected => {}
                RerunVerdict::WordForId { path } => preview.left_out_by_path.add(&path),
                RerunVerdict::Skipped(reason) => count_skipped(&mut preview.skipped, reason),
                RerunVerdict::Qualifies(key) => {
                    add_to_preview(&mut preview, &key);
                    qualified.push(key);
                }
            }
        }
        last_read = chunk.last();
        unread = rest;
    }

    preview.requests = count_requests(qualified.iter().map(|key| (&*key.host, &*key.request)));
    if indexed.more || !unread.is_empty() {
        preview.next = last_read.map(Identity::to_hex);
    }
    Ok(Json(preview))
}

fn add_to_preview(preview: &mut RerunPreview, key: &QualifiedKey) {
    let at_us = key.stored_at.0;
    preview.first_at_us = Some(preview.first_at_us.unwrap_or(at_us).min(at_us));
    preview.last_at_us = preview.last_at_us.max(Some(at_us));

    let Target { identity, seen, .. } = key.target;
    preview.keys.push(Selected { identity: identity.to_hex(), seen, proposal: None });
    if !key.label.is_empty() && preview.labels.len() < LABELS_MAX {
        preview.labels.push(key.label.clone());
    }
}

/// Let stored errors run again
///
/// Deletes the keys of a preview that still qualify. The next retry of each runs once, as a new request.
/// The audit log gets an entry for each key, with the rule, the status and the time.
#[utoipa::path(
    post, path = "/stored-errors/rerun", operation_id = "rerun_stored_errors", tag = "operations",
    request_body = Rerun,
    responses((status = 200, body = RerunResult), ApiError),
)]
pub(crate) async fn rerun(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(Rerun { errors, keys, reason }, _memory_permit): Body<Rerun, RERUN_BYTES_MAX>,
) -> ApiResult<Json<RerunResult>> {
    let criteria = Criteria::new(&errors)?;
    let reason = format!("{} ({})", audit::reason(&reason)?, judge::description(&errors));
    if keys.is_empty() || keys.len() > RERUN_MAX {
        let why = format!("keys: {} is out of range. Select 1 to {RERUN_MAX} keys.", keys.len());
        return Err(ApiError::unprocessable(why));
    }

    let mut targets = keys.into_iter().map(Target::selected).collect::<ApiResult<Vec<_>>>()?;
    targets.sort_by_key(|target| target.identity);
    targets.dedup_by_key(|target| target.identity);

    // A separate task continues if the operator closes the tab.
    let deleting = delete::all(admin, actor, criteria, targets, reason);
    let Ok(result) = tokio::spawn(deleting.in_current_span()).await else {
        let why = "The change has failed. Preview again to see which keys are left.";
        return Err(ApiError::new(Code::Internal, why));
    };
    result.map(Json)
}
