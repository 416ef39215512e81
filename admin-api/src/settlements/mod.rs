//! The handlers that preview, start, stop and delete settlements. In a settlement, an operator
//! uploads a payment provider's export (CSV or spreadsheet) to decide many stuck keys, whose
//! outcome is unknown.
//!
//! A preview stores nothing. It returns a digest of each change, and a start makes only the changes
//! with these digests. So any server can take either request.
//!
//! This file has the handlers. `upload` limits the memory for a file, and `keys` loads the keys. The
//! crate `latchkey-settlements` makes a plan from both, which `doubts` and `approvals` check against
//! the store. `run` stores the decisions and carries them out. `selection` makes such decisions from
//! selected keys instead. Keys change only through `keys::operations`.
//!
//! A settlement stores its lines in batches (`Part`), and a line that changes a key has a *step*.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use latchkey_api::audit::Action;
use latchkey_api::keys::operations::SuppliedResponse;
use latchkey_api::problem::Code;
use latchkey_api::selections::StartSelection;
use latchkey_api::settlements::{
    PreviewSettlement, SettleChoices, Settlement, SettlementList, SettlementPreview,
    SettlementState, StartSettlement,
};
use latchkey_settlements::{FileError, Plan};
use tokio::sync::{Notify, OwnedSemaphorePermit};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::audit::audited::About;
use crate::auth::Actor;
use crate::auth::extract::{Operator, OperatorRole, Viewer};
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::slots::Slots;
use crate::keys::operations;
use crate::{Admin, audit};

mod approvals;
mod doubts;
mod keys;
mod run;
mod selection;
mod upload;

use approvals::note_approvals;
use doubts::drop_doubted_changes;
use run::parts::Part;
use run::progress::Progress;
pub use run::worker::{SettlementWorker, WorkerError};
use upload::{Lane, Uploader, Uploads};

/// The longest request, in bytes: the largest file in Base64, and the digests of its changes.
const REQUEST_BYTES_MAX: u32 = 12 << 20;

/// The longest name of a file that is kept, in characters.
const NAME_MAX: usize = 100;

/// What the settlements of one server share.
#[derive(Default)]
pub(crate) struct Settlements {
    uploads: Uploads,
    downloads: Slots,
    /// Wakes this server's worker when a settlement may have new work.
    started: Notify,
}

pub(crate) fn routes() -> OpenApiRouter<Arc<Admin>> {
    OpenApiRouter::new()
        .routes(routes!(list, start))
        .routes(routes!(show_preview))
        .routes(routes!(start_selection))
        .routes(routes!(stop))
        .routes(routes!(resume))
        .routes(routes!(result))
        .routes(routes!(delete))
}

#[cfg(feature = "simulated")]
impl Settlements {
    pub(crate) const fn read_files_in_this_process(&mut self) {
        self.uploads.reads_in_this_process = true;
    }
}

fn check_response(status: u16, response: Option<SuppliedResponse>) -> Result<(), String> {
    operations::supplied::outcome(status, response).map(drop).map_err(|error| error.detail)
}

/// Matches the file with all open keys, and gives the plan to `finish`. It also returns two
/// permits: the operator's turn (one file at a time for each operator), and the lane (a share of
/// the server's memory). Keep both for as long as the result takes much memory.
async fn planned<T: Send + 'static>(
    admin: &Admin,
    uploader: Uploader,
    file: String,
    choices: SettleChoices,
    finish: impl FnOnce(Plan) -> T + Send + 'static,
) -> ApiResult<(T, OwnedSemaphorePermit, Lane)> {
    let Uploader { actor, turn } = uploader;
    let (cells, mut lane) = admin.settlements.uploads.read(file, &choices).await?;
    let keys = keys::open(admin, &actor.changes(), &choices.rule, &mut lane).await?;
    let now = admin.driver.moment().now;

    // This thread goes on if the operator hangs up, so it holds the turn and the lane.
    let planning = tokio::task::spawn_blocking(move || {
        Ok((Plan::new(cells, keys, choices, now, check_response)?, turn, lane))
    });
    let (mut plan, turn, lane) = planning
        .await
        .unwrap_or_else(|_| Err(FileError::invalid_structure()))
        .map_err(upload::rejected)?;

    drop_doubted_changes(admin, &actor.sees(), &mut plan).await;
    note_approvals(admin, &actor, &mut plan).await?;
    let finishing = tokio::task::spawn_blocking(move || (finish(plan), turn, lane));
    let failed = |_| ApiError::new(Code::Internal, "The plan failed. Nothing was changed.");
    finishing.await.map_err(failed)
}

/// Preview a settlement
///
/// Matches the lines of a file with all open keys, and changes nothing. Only keys that are held,
/// lost or out of attempts are settled. The lines about one key are its history: a paid line wins
/// over failed ones. A release needs the line's own time or `exported_at`. A key with a doubt does not
/// change, and its row says why.
#[utoipa::path(
    post, path = "/settlements/preview", operation_id = "preview_settlement", tag = "operations",
    request_body = PreviewSettlement, responses((status = 200, body = SettlementPreview), ApiError),
)]
async fn show_preview(
    State(admin): State<Arc<Admin>>,
    uploader: Uploader,
    Body(request, _memory_permit): Body<PreviewSettlement, REQUEST_BYTES_MAX>,
) -> ApiResult<impl IntoResponse> {
    let PreviewSettlement { file, choices, with_csv } = request;
    // Texts and numbers, which serialise.
    let finish =
        move |plan: Plan| serde_json::to_vec(&plan.into_preview(with_csv)).unwrap_or_default();
    let (json, turn, _lane) = planned(&admin, uploader, file, choices, finish).await?;
    Ok(([(CONTENT_TYPE, "application/json")], upload::keep_turn_until_sent(json, turn)))
}

/// Start a settlement
///
/// The server makes the changes of your preview in the background, also after a restart. It skips
/// keys that have changed since the preview. For 7 days, it keeps the columns that your choices name,
/// encrypted if it has the gateways' secret.
#[utoipa::path(
    post, path = "/settlements", operation_id = "start_settlement", tag = "operations",
    request_body = StartSettlement, responses((status = 200, body = Settlement), ApiError),
)]
async fn start(
    State(admin): State<Arc<Admin>>,
    uploader: Uploader,
    Body(start, _memory_permit): Body<StartSettlement, REQUEST_BYTES_MAX>,
) -> ApiResult<Json<Settlement>> {
    let StartSettlement { name, file, choices, seen, reason } = start;
    let actor = uploader.actor.clone();
    let reason = audit::reason(&reason)?;
    let name = name.chars().filter(|c| !c.is_control()).take(NAME_MAX).collect();

    let finish = move |mut plan: Plan| {
        plan.keep_seen(&seen);
        (plan.tally(), run::parts::split(plan.into_result()))
    };
    let ((tally, parts), _turn, _lane) = planned(&admin, uploader, file, choices, finish).await?;
    if parts.iter().flat_map(Part::steps).next().is_none() {
        return Err(ApiError::unprocessable(format!(
            "No key would change. {} Preview the file again.",
            tally.text()
        )));
    }

    let progress = Progress::new(&admin, &actor, name, reason, tally, parts.len());
    save(&admin, &actor, progress, &parts).await.map(Json)
}

/// Change selected keys in the background
///
/// The server releases, resolves or keeps up to 50,000 keys, also after a restart. It skips keys that
/// have changed since you saw them, and keys with `doubts`. You follow, stop and download the work like
/// any settlement.
#[utoipa::path(
    post, path = "/settlements/selection", operation_id = "start_selection", tag = "operations",
    request_body = StartSelection, responses((status = 200, body = Settlement), ApiError),
)]
async fn start_selection(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(start, _memory_permit): Body<StartSelection, REQUEST_BYTES_MAX>,
) -> ApiResult<Json<Settlement>> {
    let StartSelection { keys, reason, change } = start;
    let reason = audit::reason(&reason)?;
    let (tally, parts) = selection::split(&keys, change)?;
    let name = format!("Selection of {}", latchkey_api::text::many(keys.len() as u64, "key"));
    let mut progress = Progress::new(&admin, &actor, name, reason, tally, parts.len());
    progress.is_selection = true;
    save(&admin, &actor, progress, &parts).await.map(Json)
}

/// Stores a new settlement, which any server's worker then runs.
async fn save(
    admin: &Admin,
    actor: &Actor,
    mut progress: Progress,
    parts: &[Part],
) -> ApiResult<Settlement> {
    let steps = || parts.iter().flat_map(Part::steps);

    // A step with `paid` records a response. Without the right to do that, the settlement should
    // not begin.
    if let Some(step) = steps().find(|step| step.paid.is_some()) {
        operations::check_secret(admin, actor, step.identity()?).await?;
    }
    // The settlement counts towards the quota of its first key's namespace.
    if let Some(first) = steps().next() {
        let record = admin.driver.get(first.identity()?).await?;
        progress.namespace = record.map(|record| record.subject.namespace);
    }

    let saving = async {
        run::room::make(admin, &progress).await?;
        for (number, part) in parts.iter().enumerate() {
            run::parts::add(admin, &progress, number, part, actor.is_signed).await?;
        }
        run::progress::add(admin, &progress).await
    };
    audited(admin, actor, &progress, &progress.reason, saving).await?;
    Ok(progress.shown())
}

/// Runs `change` between two entries of the audit log, its intent and its outcome. Then it wakes
/// the worker.
async fn audited<T>(
    admin: &Admin,
    actor: &Actor,
    progress: &Progress,
    reason: &str,
    change: impl Future<Output = ApiResult<T>>,
) -> ApiResult<T> {
    let about = About {
        action: if progress.is_selection { Action::ChangeSelection } else { Action::Settle },
        subject: progress.id.clone(),
        label: progress.name.clone(),
    };
    let changed = audit::audited::audited(admin, actor, reason, about, change).await?;
    admin.settlements.started.notify_one();
    Ok(changed)
}

/// List the settlements, with their progress
#[utoipa::path(
    get, path = "/settlements", operation_id = "list_settlements", tag = "operations",
    responses((status = 200, body = SettlementList), ApiError),
)]
async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<SettlementList>> {
    let all = run::progress::all(&admin).await?;
    let scope = actor.sees();
    let settlements = all
        .iter()
        .rev()
        .filter(|progress| scope.covers(&progress.scope))
        .map(Progress::shown)
        .collect();
    Ok(Json(SettlementList { settlements }))
}

/// Stop a settlement
///
/// Up to 200 keys that the server has begun to change are still changed.
#[utoipa::path(
    post, path = "/settlements/{id}/stop", operation_id = "stop_settlement", tag = "operations",
    params(("id" = String, Path)), responses((status = 200, body = Settlement), ApiError),
)]
async fn stop(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(id): Path<String>,
) -> ApiResult<Json<Settlement>> {
    switch(&admin, &actor, &id, SettlementState::Stopped, "Stopped").await
}

/// Continue a stopped settlement
///
/// From now on, it changes keys in your name and with your rights. It stops if your token ends.
#[utoipa::path(
    post, path = "/settlements/{id}/continue", operation_id = "continue_settlement",
    tag = "operations",
    params(("id" = String, Path)), responses((status = 200, body = Settlement), ApiError),
)]
async fn resume(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(id): Path<String>,
) -> ApiResult<Json<Settlement>> {
    switch(&admin, &actor, &id, SettlementState::Running, "Continued").await
}

/// Stops or continues a settlement. One that is done, or has this `state` already, stays as it is.
async fn switch(
    admin: &Admin,
    actor: &Actor,
    id: &str,
    state: SettlementState,
    reason: &str,
) -> ApiResult<Json<Settlement>> {
    let applies = |progress: &Progress| ![state, SettlementState::Done].contains(&progress.state);
    let before = run::progress::get(admin, actor, id).await?;
    if !applies(&before) {
        return Ok(Json(before.shown()));
    }

    // The closure returns whether to save its change. Nothing runs until `audited` awaits it.
    let switching = run::progress::update(admin, id, |progress, _| {
        if !applies(progress) || progress.is_being_deleted {
            return false;
        }

        progress.state = state;
        progress.problem = None;
        if state == SettlementState::Running {
            progress.hand_over(actor);
        }
        true
    });
    let change = async {
        let (after, _) = switching.await?;
        if after.is_being_deleted {
            let why = "The settlement is being deleted, so its file is no longer complete. Delete \
                       it, and start a new one.";
            return Err(ApiError::unprocessable(why));
        }
        Ok(after)
    };
    Ok(Json(audited(admin, actor, &before, reason, change).await?.shown()))
}

/// Delete a settlement and its file
///
/// Stop a running settlement first. The keys stay as the settlement left them, and the audit log keeps
/// its entries. The response is the settlement as it was.
#[utoipa::path(
    post, path = "/settlements/{id}/delete", operation_id = "delete_settlement", tag = "operations",
    params(("id" = String, Path)), responses((status = 200, body = Settlement), ApiError),
)]
async fn delete(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(id): Path<String>,
) -> ApiResult<Json<Settlement>> {
    let progress = run::progress::get(&admin, &actor, &id).await?;
    let running =
        || ApiError::unprocessable("The settlement is running. Stop it, and then delete it.");
    if progress.state == SettlementState::Running {
        return Err(running());
    }

    let change = async {
        let is_gone = run::room::delete(&admin, &progress).await?;
        if is_gone { Ok(()) } else { Err(running()) }
    };
    audited(&admin, &actor, &progress, "Deleted", change).await?;
    Ok(Json(progress.shown()))
}

/// Get the file with a result in each line
///
/// It is a CSV file with the columns `latchkey_result` and `latchkey_detail` at the end. Columns that
/// the choices did not name are empty: see `keep_columns`. Stuck keys without a line follow as
/// `not_in_file`. Cells that a spreadsheet would run as formulas begin with `'`.
/// You need the role `operator`.
#[utoipa::path(
    get, path = "/settlements/{id}/result", operation_id = "settlement_result", tag = "operations",
    params(("id" = String, Path)),
    responses((status = 200, content_type = "text/csv", body = String), ApiError),
)]
async fn result(
    State(admin): State<Arc<Admin>>,
    OperatorRole(actor): OperatorRole,
    Path(id): Path<String>,
) -> ApiResult<impl IntoResponse> {
    let progress = run::progress::get(&admin, &actor, &id).await?;
    let text = run::download::start(admin, &actor, progress).await?;
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], text))
}
