//! The handlers that show whether the store has lost data, and that let an operator acknowledge the
//! loss.
//!
//! A store loses data when it comes back empty or older, as after a failover. Retries of the
//! missing keys can then run again. Servers note such a loss in the store's *stamps*, and it is
//! shown until an operator acknowledges it.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::data_loss::{Acknowledge, StoreLoss, StoreStatus};
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_core::data_loss::{Cause, Loss};
use latchkey_core::time::StoreTime;
use latchkey_state::{Driver, StoreError};

use crate::auth::Actor;
use crate::auth::extract::{Operator, Viewer};
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::{Admin, AuditLog, audit};

/// Show whether the store has lost data
#[utoipa::path(
    get, path = "/store", tag = "store",
    responses((status = 200, body = StoreStatus), ApiError),
)]
pub(crate) async fn show_store(
    State(admin): State<Arc<Admin>>,
    _viewer: Viewer,
) -> ApiResult<Json<StoreStatus>> {
    Ok(Json(status(&admin.driver).await?))
}

/// Acknowledge that the store has lost data
///
/// If the response still has a loss, the store has lost more than you saw.
#[utoipa::path(
    post, path = "/store/acknowledge", tag = "store", request_body = Acknowledge,
    responses((status = 200, body = StoreStatus), ApiError),
)]
pub(crate) async fn acknowledge_loss(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(Acknowledge { until_us: until, reason }, _memory_permit): Body<Acknowledge>,
) -> ApiResult<Json<StoreStatus>> {
    // A loss concerns all namespaces, so the operator must have all.
    actor.check_everywhere()?;
    Ok(Json(acknowledge(&admin.driver, &admin.log, &actor, until, audit::reason(&reason)?).await?))
}

/// Acknowledges the loss that ends at `until`, between two entries of the audit log.
pub async fn acknowledge(
    driver: &Driver,
    log: &AuditLog,
    actor: &Actor,
    until: StoreTime,
    reason: &str,
) -> Result<StoreStatus, StoreError> {
    let entry = || AuditEntry {
        reason: reason.to_owned(),
        ..audit::entry(driver, actor, Action::AcknowledgeLoss)
    };
    let intent = log.append(&[entry()]).await?.pop();

    driver.change_stamps(|stamp, _| stamp.acknowledge(until)).await?;
    let status = status(driver).await?;

    // If a loss is left, the store has lost more than the operator saw.
    let outcome = status.loss.is_some().then(|| OperationOutcome::Changed.into());
    log.append(&[AuditEntry { phase: Phase::Outcome, intent, outcome, ..entry() }]).await?;
    Ok(status)
}

/// Whether the store has a loss that is not acknowledged.
pub async fn status(driver: &Driver) -> Result<StoreStatus, StoreError> {
    Ok(StoreStatus { loss: Loss::open_in(&driver.stamps().await?).as_ref().map(loss_view) })
}

/// A loss as operators see it.
pub fn loss_view(loss: &Loss) -> StoreLoss {
    let cause = match loss.cause {
        _ if loss.is_eviction => "The store has evicted keys because its memory was full",
        Cause::Empty => "The store came back empty",
        Cause::Older => "The store went back to an earlier state",
        Cause::Other => "The store is another one than before",
    };
    let Loss { from_us: from, until_us: until, stops_by_default, .. } = *loss;
    StoreLoss { cause: cause.to_owned(), from_us: from, until_us: until, stops_by_default }
}
