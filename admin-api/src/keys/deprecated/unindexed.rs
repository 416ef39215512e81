//! A fallback for operators' searches, which finds what the search index lacks: keys that versions
//! up to 0.2.0 have completed, keys whose index entries a crash has lost, and keys and orders that
//! versions up to 0.5.0 have observed.
//!
//! The store finds a key by its *identity*, a digest of its namespace, client and key. The operator
//! knows only the key, so this file guesses the rest. An *observed* key ran in observe mode, where
//! the gateway only watches. A *label* is an order's readable name, such as `1001`.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::list::FindKeys;
use latchkey_api::statistics::By;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;
use latchkey_core::record::order::OrderDigest;

use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;

/// How many identities are tried.
const TRIED_MAX: usize = 1_000;

/// The identities under which `keys`, or an order named by the query, may be stored. Each client
/// that was active in the last day is tried in each namespace.
///
/// The identity of a webhook's event can depend on more than that, so older versions stored aliases
/// for those. `open` has keys without a final result or with a waiting proposal, which the search
/// has read already. Only their namespaces are used.
///
/// This also writes to the store, unless the server is read-only: it converts observed keys of
/// 0.5.0 to records, and then leaves out the guesses that the store does not have.
pub(crate) async fn identities(
    admin: &Admin,
    query: &FindKeys,
    scope: &Scope,
    keys: &BTreeSet<String>,
    open: &[&KeySummary],
) -> ApiResult<BTreeSet<Identity>> {
    // Step 1: find the namespaces and clients that may own the key.
    let mut namespaces = namespaces(admin, query, open).await?;
    namespaces.retain(|namespace| scope.has(namespace));

    // The statistics of the last day name the active clients and their rules.
    let active = admin.statistics.wholes(&Scope::ALL, By::Client, 24 * 60).await?;
    // All anonymous clients are one, with an empty name.
    let all_clients = || active.iter().map(|whole| whole.client.as_str()).chain([""]).collect();
    let clients: BTreeSet<_> =
        query.client.as_deref().map_or_else(all_clients, |client| [client].into());
    // Each pair of a namespace and a client that may own the key.
    let owners = || {
        let pairs = clients
            .iter()
            .flat_map(|client| namespaces.iter().map(move |namespace| (namespace, client)));
        pairs.map(|(namespace, client)| Subject {
            namespace: namespace.clone(),
            client: (*client).to_owned(),
            ..Subject::default()
        })
    };

    // Step 2: guess each key under each owner, and look up its aliases. A `Subject` has the names
    // from which an identity is computed.
    let mut subjects = Vec::new();
    let mut identities = BTreeSet::new();
    for key in keys {
        subjects
            .extend(owners().take(TRIED_MAX).map(|owner| Subject { key: key.clone(), ..owner }));
        for namespace in &namespaces {
            identities.extend(admin.driver.bookkeeping().search.aliased(namespace, key).await?);
        }
    }

    // Step 3: take the search text as an order's label, and guess that order under each owner.
    let orders =
        orders_named(query.text.trim(), active.iter().map(|whole| whole.rule.as_str()).collect());
    let of_owners = |(label, order): (String, _)| {
        owners().map(move |owner| Subject { label: label.clone(), order: Some(order), ..owner })
    };
    subjects.extend(orders.into_iter().flat_map(of_owners).take(TRIED_MAX));

    // Step 4: compute the identity of each guess.
    let subjects: BTreeMap<_, _> =
        subjects.into_iter().map(|subject| (Identity::of(&subject), subject)).collect();
    if admin.settings.read_only {
        identities.extend(subjects.into_keys());
    } else {
        // 0.5.0 stored an observed key only as a digest. This search has found out whose it is, so
        // it writes the record that an operator needs to see and decide the key.
        identities.extend(admin.driver.adopt_observed(&subjects).await?);
    }
    Ok(identities)
}

/// The orders that `text` can name, each with its label. An order's digest includes the name in its
/// rule's setting `orders`, which a server does not know. So it tries no name, the name before a
/// colon as in `payments:1001`, and the names of these `rules`.
fn orders_named(text: &str, rules: BTreeSet<&str>) -> Vec<(String, OrderDigest)> {
    // Pairs of a name and a label. With the rule `pay`, the text `shop:17` gives (`shop`, `17`) and
    // (`pay`, `shop:17`). The loop first tries the whole text without a name.
    let named = text.split_once(':').into_iter().chain(rules.into_iter().map(|rule| (rule, text)));
    let mut orders = Vec::new();
    for (name, label) in
        [(None, text)].into_iter().chain(named.map(|(name, label)| (Some(name), label)))
    {
        // A label has the parts of its order, with a space between them. So `shop 17` can be one
        // part or two.
        let readings =
            BTreeSet::from([vec![Vec::from(label)], label.split(' ').map(Vec::from).collect()]);
        orders
            .extend(readings.iter().map(|parts| (label.to_owned(), OrderDigest::new(name, parts))));
    }
    orders
}

/// The query's namespace, or else all that the store, the gateways and the `open` keys name.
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
