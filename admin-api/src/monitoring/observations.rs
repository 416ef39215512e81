//! The results of observe mode: what each rule would have done if it were enforced.
//!
//! A rule in observe mode lets all requests pass, and only records what it sees. `cannot_tell`
//! counts the requests for which that does not show what enforcing would have done.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::TryFutureExt as _;
use latchkey_api::keys::endpoint::{RequestLine, without_ids};
use latchkey_api::observations::{
    EndpointOverLimit, ObservationList, Observed, ObservedClient, ObservedRequest, OrderPaidTwice,
    UnclearRequest,
};
use latchkey_api::statistics::{By, Whole};
use latchkey_state::reports::observations::{Listed, ListedOrder, OverLimit};
use tokio::try_join;

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::statistics::{MINUTES_MAX, Question};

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
    Ok(Json(read(&admin, &Question::total(actor.sees())).await?))
}

/// What observing has found in the requests that `selected` adds up to one sum.
pub(super) async fn read(admin: &Admin, selected: &Question) -> ApiResult<ObservationList> {
    let observations = admin.endpoint.observations();
    // `MINUTES_MAX` is one day, so all statistics here are of the last 24 hours.
    let (mut listed, mut orders, mut unclear, mut over_limits, mut day) = try_join!(
        observations.list(&admin.driver).err_into(),
        observations.orders_paid_twice(&admin.driver).err_into(),
        observations.cannot_tell(&admin.driver).err_into(),
        observations.over_limits(&admin.driver).err_into(),
        admin.statistics.wholes_of(selected, MINUTES_MAX),
    )?;

    listed.retain(|request| selected.has(&request.namespace, &request.rule, &request.client));
    orders.retain(|order| selected.has(&order.namespace, &order.rule, &order.client));
    unclear.retain(|request| selected.has(&request.namespace, &request.rule, &request.client));
    // Gateways report these without their clients.
    over_limits.retain(|request| selected.has_rule(&request.namespace, &request.rule));
    // `By::Total` gives at most one row, with the sums of the last day.
    let day = day.pop().map(|whole| whole.sums.observed).unwrap_or_default();
    let mut list = ObservationList {
        day,
        requests: listed.into_iter().map(request).collect(),
        orders_paid_twice: orders.into_iter().map(order).collect(),
        cannot_tell: unclear.into_iter().map(unclear_request).collect(),
        over_limits: by_endpoint(over_limits),
        ..ObservationList::default()
    };

    // Read the details only if observing has found anything.
    if severity(&day) != NOTHING_FOUND {
        let by_client = Question { by: By::Client, ..selected.clone() };
        let (mut clients, hours) = try_join!(
            admin.statistics.wholes_of(&by_client, MINUTES_MAX),
            admin.statistics.hours(selected, |span| span.sums.observed.ran_twice()),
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
    Ok(list)
}

/// What observing has found, for sorting: orders that were paid twice, and then all else.
fn severity(day: &Observed) -> (u64, u64) {
    // `resent` counts requests that Envoy itself has retried. Such a request can count in
    // `cannot_tell` too, so a sum would count it twice.
    let unclear = day.cannot_tell.max(day.resent);
    (day.orders_paid_twice, day.ran_twice() + day.would_reject() + day.blocked + unclear)
}

/// Joins the `requests`, of which the latest comes first, whose paths differ only in their ids.
fn by_endpoint(requests: Vec<OverLimit>) -> Vec<EndpointOverLimit> {
    let mut endpoints = BTreeMap::<_, OverLimit>::new();
    for later in requests.into_iter().rev() {
        let RequestLine { method, path } = RequestLine::parse(&later.request);
        let key = (later.rule.clone(), method.to_owned(), without_ids(path));
        let merged = match endpoints.remove(&key) {
            Some(earlier) => earlier.merged_with(later),
            None => later,
        };
        endpoints.insert(key, merged);
    }

    let mut list = Vec::new();
    for (
        (rule, method, path),
        OverLimit { request, request_id, exceeded, count, last_at_us: last_at, .. },
    ) in endpoints
    {
        let words: Vec<_> =
            path.split(['/', ':']).filter(|word| !matches!(*word, "" | "{id}")).collect();
        let name =
            format!("{rule}-{}", if words.is_empty() { "root".into() } else { words.join("-") });
        let fitting = exceeded
            .rule_that_fits(&name, &template(&path), RequestLine::parse(&request).path)
            .filter(|_| !path.is_empty());
        list.push(EndpointOverLimit {
            endpoint: format!("{method} {path}").trim().to_owned(),
            effects: exceeded.effects(),
            rule_that_fits: fitting.map(|rule| rule.to_string()).unwrap_or_default(),
            rule,
            request_id,
            count,
            last_at_us: last_at,
        });
    }
    list.sort_by_key(|endpoint| Reverse(endpoint.last_at_us));
    list
}

/// `path` as a rule writes it. Each of its parameters needs a name of its own.
fn template(path: &str) -> String {
    let mut template = String::new();
    for (index, piece) in path.split("{id}").enumerate() {
        match index {
            0 => {}
            1 => template += "{id}",
            number => template += &format!("{{id{number}}}"),
        }
        template += piece;
    }
    template
}

fn order(listed: ListedOrder) -> OrderPaidTwice {
    let ListedOrder { order, rule, client, payments, mut request_ids, last_at_us: last_at, .. } =
        listed;
    request_ids.retain(|id| !id.is_empty());
    OrderPaidTwice { order, rule, client, payments, request_ids, last_at_us: last_at }
}

fn unclear_request(listed: Listed) -> UnclearRequest {
    // The request was not rejected. Its list is stored in the format of rejections, and uses the
    // field `rejected` for the reason why observing cannot tell.
    let Listed {
        rejected: reason,
        rule,
        client,
        request,
        request_id,
        count,
        last_at_us: last_at,
        ..
    } = listed;
    UnclearRequest { reason, rule, client, request, request_id, count, last_at_us: last_at }
}

fn request(listed: Listed) -> ObservedRequest {
    ObservedRequest {
        observed_as: listed.what.into(),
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
