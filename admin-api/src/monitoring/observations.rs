//! The results of observe mode: what each rule would have done if it were enforced.
//!
//! A rule in observe mode lets all requests pass, and only records what it sees. `cannot_tell`
//! counts the requests for which that does not show what enforcing would have done.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::TryFutureExt as _;
use latchkey_api::observations::{
    ObservationList, Observed, ObservedAs, ObservedClient, ObservedRequest, OrderPaidTwice,
    UnclearRequest,
};
use latchkey_api::statistics::{By, Whole};
use latchkey_state::reports::observations::{Listed, ListedOrder, What};
use tokio::try_join;

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::statistics::MINUTES_MAX;

const CLIENTS_MAX: usize = 20;
/// The [`severity`] of a day on which observing has found nothing.
const NOTHING_FOUND: (u64, u64) = (0, 0);

/// List requests that rules only observed
///
/// What rules in observe mode would have done: duplicates, orders that were paid twice, reused keys and
/// rejected requests.
#[utoipa::path(
    get, path = "/observations", operation_id = "list_observations", tag = "statistics",
    responses((status = 200, body = ObservationList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<ObservationList>> {
    let scope = actor.sees();
    let observations = admin.endpoint.observations();
    // `MINUTES_MAX` is one day, so all statistics here are of the last 24 hours.
    let (mut listed, mut orders, mut unclear, mut day) = try_join!(
        observations.list(&admin.driver).err_into(),
        observations.orders_paid_twice(&admin.driver).err_into(),
        observations.cannot_tell(&admin.driver).err_into(),
        admin.statistics.wholes(&scope, By::Total, MINUTES_MAX),
    )?;

    listed.retain(|request| scope.has(&request.namespace));
    orders.retain(|order| scope.has(&order.namespace));
    unclear.retain(|request| scope.has(&request.namespace));
    // `By::Total` gives at most one row, with the sums of the last day.
    let day = day.pop().map(|whole| whole.sums.observed).unwrap_or_default();
    let mut list = ObservationList {
        day,
        requests: listed.into_iter().map(request).collect(),
        orders_paid_twice: orders.into_iter().map(order).collect(),
        cannot_tell: unclear.into_iter().map(unclear_request).collect(),
        ..ObservationList::default()
    };

    // Read the details only if observing has found anything.
    if severity(&day) != NOTHING_FOUND {
        let (mut clients, hours) = try_join!(
            admin.statistics.wholes(&scope, By::Client, MINUTES_MAX),
            admin.statistics.hours(&scope, |span| span.sums.observed.ran_twice()),
        )?;
        clients.retain(|whole| severity(&whole.sums.observed) != NOTHING_FOUND);
        clients.sort_by_key(|whole| Reverse(severity(&whole.sums.observed)));
        let client = |whole: Whole| ObservedClient {
            rule: whole.rule,
            client: whole.client,
            day: whole.sums.observed,
        };
        list.clients = clients.into_iter().take(CLIENTS_MAX).map(client).collect();
        list.hours = hours;
    }
    Ok(Json(list))
}

/// What observing has found, for sorting: orders that were paid twice, and then all else.
fn severity(day: &Observed) -> (u64, u64) {
    // `resent` counts requests that Envoy itself has retried. Such a request can count in
    // `cannot_tell` too, so a sum would count it twice.
    let unclear = day.cannot_tell.max(day.resent);
    (day.orders_paid_twice, day.ran_twice() + day.would_reject() + day.blocked + unclear)
}

fn order(listed: ListedOrder) -> OrderPaidTwice {
    let ListedOrder { order, rule, client, payments, mut request_ids, last_at_us, .. } = listed;
    request_ids.retain(|id| !id.is_empty());
    OrderPaidTwice { order, rule, client, payments, request_ids, last_at_us }
}

fn unclear_request(listed: Listed) -> UnclearRequest {
    // The request was not rejected. Its list is stored in the format of rejections, and uses the
    // field `rejected` for the reason why observing cannot tell.
    let Listed { rejected: reason, rule, client, request, request_id, count, last_at_us, .. } =
        listed;
    UnclearRequest { reason, rule, client, request, request_id, count, last_at_us }
}

fn request(listed: Listed) -> ObservedRequest {
    let observed_as = match listed.what {
        What::Prevented => ObservedAs::Prevented,
        What::Allowed => ObservedAs::Allowed,
        What::Blocked => ObservedAs::Blocked,
        What::Alike => ObservedAs::Alike,
        What::KeyReused => ObservedAs::KeyReused,
        What::Rejected => ObservedAs::Rejected,
    };
    ObservedRequest {
        observed_as: observed_as.into(),
        rule: listed.rule,
        client: listed.client,
        request: listed.request,
        request_id: listed.request_id,
        other_request_id: listed.other_request_id,
        rejected: listed.rejected,
        code: listed.code,
        resent: listed.resent,
        count: listed.count,
        last_at_us: listed.last_at_us,
    }
}
