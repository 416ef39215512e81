//! Finds keys for an operator's search by a client's name, or by the id of a rejected request.
//!
//! The search index has neither. But the store keeps a *report* (a [`History`]) for each client,
//! with its latest keys and with examples of its rejected requests.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use latchkey_api::keys::list::FindKeys;
use latchkey_api::statistics::{By, HISTORY_MINUTES};
use latchkey_core::key::identity::Identity;
use latchkey_state::reports::client_reports::History;

use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::statistics::MINUTES_MAX;

/// The most reports that are read at once to find a request's id.
const CLIENTS_MAX: usize = 1_000;

/// The latest keys and the rejected keys of the client `name`. `None` if that client has no report.
pub(super) async fn of_client(
    admin: &Admin,
    scope: &Scope,
    name: &str,
) -> ApiResult<Option<BTreeSet<Identity>>> {
    let history = histories(admin, scope, &[name.as_bytes()]).await?.pop().unwrap_or_default();
    let rejected = history.examples.values().flatten().map(|example| &example.identity);
    let identities =
        history.latest.iter().chain(rejected).filter_map(|hex| Identity::from_hex(hex));
    Ok((!history.days.is_empty()).then(|| identities.collect()))
}

/// The keys for which a request with the wanted id was rejected.
///
/// An index of these ids would grow with each retry. So this reads the reports of the clients that
/// had rejections.
pub(super) async fn of_rejected_request(
    admin: &Admin,
    scope: &Scope,
    query: &FindKeys,
) -> ApiResult<BTreeSet<Identity>> {
    let mut clients: BTreeSet<String> = query.client.iter().cloned().collect();
    if clients.is_empty() {
        // The statistics say which clients had rejections, but reach the store a second later than
        // the reports. So write them now. If that fails, the next regular flush does it.
        let _flushed_later = admin.endpoint.statistics().flush(&admin.driver).await;
        // Look at the last day first, whose statistics name more clients, and then at all that is
        // kept.
        for minutes in [MINUTES_MAX, HISTORY_MINUTES] {
            let mut wholes = admin.statistics.wholes(scope, By::Client, minutes).await?;
            // Each item has the totals of one client. `status_only` counts retries that got only a
            // status, because no response was stored.
            wholes.retain(|whole| whole.sums.rejected() + whole.sums.status_only > 0);
            wholes.sort_by_key(|whole| Reverse(whole.sums.rejected()));
            let room = CLIENTS_MAX - clients.len();
            clients.extend(wholes.into_iter().take(room).map(|whole| whole.client));
        }
    }

    let clients: Vec<_> = clients.iter().map(String::as_bytes).collect();
    let mut identities = BTreeSet::new();
    for history in histories(admin, scope, &clients).await? {
        for example in history.examples.values().flatten() {
            let mut ids = example.earlier_request_ids.iter().chain([&example.request_id]);
            if ids.any(|id| id.eq_ignore_ascii_case(query.text.trim())) {
                identities.extend(Identity::from_hex(&example.identity));
            }
        }
    }
    Ok(identities)
}

async fn histories(admin: &Admin, scope: &Scope, clients: &[&[u8]]) -> ApiResult<Vec<History>> {
    let reports = admin.endpoint.client_reports();
    Ok(reports.of_clients(&admin.driver, clients, |namespace| scope.has(namespace)).await?)
}
