//! Finds keys for an operator's search by a client's name, or by the id of a rejected request.
//!
//! The search index has neither. But the store keeps a *report* (a [`History`]) for each client,
//! with its latest keys and with examples of its rejected requests.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use latchkey_api::statistics::{By, HISTORY_MINUTES};
use latchkey_core::key::identity::Identity;
use latchkey_state::reports::client_reports::History;

use super::terms::{Filter, SearchTerms};
use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::statistics::MINUTES_MAX;

/// The most reports that are read at once to find a request's id.
const CLIENTS_MAX: usize = 1_000;

/// For each of `searches`, the latest keys and the rejected keys of the client with that name.
/// `None` if that client has no report.
pub(super) async fn of_clients(
    admin: &Admin,
    scope: &Scope,
    searches: &[&SearchTerms<'_>],
) -> ApiResult<Vec<Option<BTreeSet<Identity>>>> {
    // The store takes each name only once in a request.
    let names: BTreeSet<_> = searches.iter().map(|terms| terms.text.as_bytes()).collect();
    let names = Vec::from_iter(names);

    let mut by_name = HashMap::<&[u8], BTreeSet<Identity>>::new();
    for (name, history) in names.iter().zip(histories(admin, scope, &names).await?) {
        if history.days.is_empty() {
            continue;
        }
        let rejected = history.examples.values().flatten().map(|example| &example.identity);
        let identities = history.latest.iter().chain(rejected);
        by_name.insert(name, identities.filter_map(|hex| Identity::from_hex(hex)).collect());
    }
    Ok(searches.iter().map(|terms| by_name.get(terms.text.as_bytes()).cloned()).collect())
}

/// For each of `searches`, the keys for which a request with that id was rejected.
///
/// An index of these ids would grow with each retry. So this reads the reports of the clients that
/// had rejections.
pub(super) async fn of_rejected_requests(
    admin: &Admin,
    filter: &Filter,
    searches: &[&SearchTerms<'_>],
) -> ApiResult<Vec<BTreeSet<Identity>>> {
    if searches.is_empty() {
        return Ok(Vec::new());
    }

    let scope = &filter.scope;
    let mut clients: BTreeSet<String> = filter.client.iter().cloned().collect();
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
    let mut by_id = HashMap::<String, BTreeSet<Identity>>::new();
    for history in histories(admin, scope, &clients).await? {
        for example in history.examples.values().flatten() {
            for id in example.earlier_request_ids.iter().chain([&example.request_id]) {
                let identities = by_id.entry(id.to_ascii_lowercase()).or_default();
                identities.extend(Identity::from_hex(&example.identity));
            }
        }
    }

    let ids = searches.iter().map(|terms| terms.text.to_ascii_lowercase());
    Ok(ids.map(|id| by_id.get(&id).cloned().unwrap_or_default()).collect())
}

async fn histories(admin: &Admin, scope: &Scope, clients: &[&[u8]]) -> ApiResult<Vec<History>> {
    let reports = admin.endpoint.client_reports();
    Ok(reports.of_clients(&admin.driver, clients, |namespace| scope.has(namespace)).await?)
}
