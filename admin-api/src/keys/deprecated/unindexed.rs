//! Finds the keys that versions without the index have completed, and those whose names a crash has lost.

use std::collections::BTreeSet;

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::list::FindKeys;
use latchkey_api::statistics::By;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;

use crate::Admin;
use crate::http::problem::ApiResult;

/// How many identities are tried.
const TRIED_MAX: usize = 1_000;

/// An identity is made from namespace, client and key, so each client that was active lately is tried.
/// Keys that belong to more than these have aliases.
pub(crate) async fn identities(
    admin: &Admin,
    query: &FindKeys,
    keys: &BTreeSet<String>,
    open: &[&KeySummary],
) -> ApiResult<BTreeSet<Identity>> {
    let (namespaces, clients) =
        (namespaces(admin, query, open).await?, clients(admin, query).await?);
    let mut identities = BTreeSet::new();
    for key in keys {
        let pairs = clients.iter().flat_map(|client| namespaces.iter().map(move |it| (it, client)));
        identities.extend(pairs.take(TRIED_MAX).map(|(namespace, client)| {
            let [namespace, client, key] = [namespace, client, key].map(String::clone);
            Identity::of(&Subject { namespace, client, key, ..Subject::default() })
        }));
        for namespace in &namespaces {
            identities.extend(admin.driver.bookkeeping().search.aliased(namespace, key).await?);
        }
    }
    Ok(identities)
}

async fn namespaces(
    admin: &Admin,
    query: &FindKeys,
    open: &[&KeySummary],
) -> ApiResult<BTreeSet<String>> {
    if let Some(namespace) = &query.namespace {
        return Ok(BTreeSet::from([namespace.clone()]));
    }
    let mut namespaces = crate::namespaces::all(&admin.driver).await?;
    namespaces.extend(admin.endpoint.gateways().namespaces());
    namespaces.extend(open.iter().map(|key| key.namespace.clone()));
    Ok(namespaces)
}

/// The client that was asked for, or those that were active today. All anonymous clients are one.
async fn clients(admin: &Admin, query: &FindKeys) -> ApiResult<BTreeSet<String>> {
    if let Some(client) = &query.client {
        return Ok(BTreeSet::from([client.clone()]));
    }
    let active =
        admin.statistics.wholes(&crate::auth::scope::Scope::ALL, By::Client, 24 * 60).await?;
    Ok(active.into_iter().map(|whole| whole.client).chain([String::new()]).collect())
}
