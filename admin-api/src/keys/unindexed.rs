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

/// All anonymous clients are one, with this name.
const ANONYMOUS: &str = "";

/// The identities under which `keys`, or an order named by the query, may be stored. Each client
/// that was active in the last day is tried in each namespace.
///
/// The identity of a webhook's event can depend on more than that, so the store can have aliases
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
    let clients: BTreeSet<&str> = match query.client.as_deref() {
        Some(client) => BTreeSet::from([client]),
        None => active.iter().map(|totals| totals.client.as_str()).chain([ANONYMOUS]).collect(),
    };
    let owners = owners(&clients, &namespaces);

    // Step 2: guess each key under each owner, and look up its aliases.
    let mut subjects = Vec::new();
    let mut identities = BTreeSet::new();
    for key in keys {
        for owner in &owners {
            subjects.push(Subject { key: key.clone(), ..owner.clone() });
        }
        for namespace in &namespaces {
            identities.extend(admin.driver.bookkeeping().search.aliased(namespace, key).await?);
        }
    }

    // Step 3: take the search text as an order's label, and guess that order under each owner.
    let rules = active.iter().map(|totals| totals.rule.as_str()).collect();
    let mut room = TRIED_MAX;
    for (label, order) in orders_named(query.text.trim(), rules) {
        for owner in owners.iter().take(room) {
            subjects.push(Subject { label: label.clone(), order: Some(order), ..owner.clone() });
        }
        room = room.saturating_sub(owners.len());
    }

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

/// The first [`TRIED_MAX`] pairs of a client and a namespace. A `Subject` has the names from which
/// an identity is computed, and these have no key or order yet.
fn owners(clients: &BTreeSet<&str>, namespaces: &BTreeSet<String>) -> Vec<Subject> {
    let mut owners = Vec::new();
    for client in clients {
        for namespace in namespaces {
            if owners.len() == TRIED_MAX {
                return owners;
            }
            owners.push(Subject {
                namespace: namespace.clone(),
                client: (*client).to_owned(),
                ..Subject::default()
            });
        }
    }
    owners
}

/// The orders that `text` can name, each with its label. An order's digest includes the name in its
/// rule's setting `orders`, which a server does not know. So it tries no name, the name before a
/// colon as in `payments:1001`, and the names of these `rules`.
fn orders_named(text: &str, rules: BTreeSet<&str>) -> Vec<(String, OrderDigest)> {
    let mut names_and_labels = vec![(None, text)];
    if let Some((name, label)) = text.split_once(':') {
        names_and_labels.push((Some(name), label));
    }
    for rule in rules {
        names_and_labels.push((Some(rule), text));
    }

    let mut orders = Vec::new();
    for (name, label) in names_and_labels {
        // A label has the parts of its order, with a space between them. So `shop 17` can be one
        // part or two.
        let one_part = vec![Vec::from(label)];
        let several_parts = label.split(' ').map(Vec::from).collect();
        for parts in &BTreeSet::from([one_part, several_parts]) {
            orders.push((label.to_owned(), OrderDigest::new(name, parts)));
        }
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
