//! A fallback for operators' searches, which finds what the search index lacks: keys that versions
//! up to 0.2.0 have completed, keys whose index entries a crash has lost, and keys and orders that
//! versions up to 0.5.0 have observed.
//!
//! The store finds a key by its *identity*, a digest of its namespace, client and key. The operator
//! knows only the key, so this file guesses the rest. An *observed* key ran in observe mode, where
//! the gateway only watches. A *label* is an order's readable name, such as `1001`.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::keys::KeySummary;
use latchkey_api::statistics::By;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{Subject, SubjectKind};

use super::terms::{Filter, SearchTerms};
use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;

/// How many identities are tried.
const TRIED_MAX: usize = 1_000;

/// How many guesses of several texts are gathered for one request to the store. Claims can run
/// between two requests.
const GUESSES_AT_ONCE: usize = 1_000;

/// All anonymous clients are one, with this name.
const ANONYMOUS: &str = "";

/// For each of `searches`, the identities under which its keys, or an order with its name, may be
/// stored. Each client that was active in the last day is tried in each namespace.
///
/// The identity of a webhook's event can depend on more than that, so the store can have aliases
/// for those. `open` has keys without a final result or with a waiting proposal, which the search
/// has read already. Only their namespaces are used.
///
/// This also writes to the store, unless the server is read-only: it converts observed keys of
/// 0.5.0 to records.
pub(super) async fn identities(
    admin: &Admin,
    filter: &Filter,
    searches: &[&SearchTerms<'_>],
    open: &[&KeySummary],
) -> ApiResult<Vec<BTreeSet<Identity>>> {
    // Step 1: find the namespaces and clients that may own the keys.
    let mut namespaces = namespaces(admin, filter, open).await?;
    namespaces.retain(|namespace| filter.scope.has(namespace));

    // The statistics of the last day name the active clients and their rules.
    let active = admin.statistics.wholes(&Scope::ALL, By::Client, 24 * 60).await?;
    let clients: BTreeSet<&str> = match filter.client.as_deref() {
        Some(client) => BTreeSet::from([client]),
        None => active.iter().map(|totals| totals.client.as_str()).chain([ANONYMOUS]).collect(),
    };
    let owners = owners(&clients, &namespaces);
    let rules = active.iter().map(|totals| totals.rule.as_str()).collect();

    // Step 2: look up the keys' aliases.
    let mut identities = vec![BTreeSet::new(); searches.len()];
    let keys = searches.iter().flat_map(|terms| &terms.keys).map(String::as_str).collect();
    for namespace in &namespaces {
        let aliased = admin.driver.bookkeeping().search.aliased(namespace, &keys).await?;
        for (terms, identities) in searches.iter().zip(&mut identities) {
            for key in &terms.keys {
                identities.extend(aliased.get(key.as_str()).into_iter().flatten());
            }
        }
    }

    // Step 3: guess, and keep the guesses that the store has.
    let mut subjects = BTreeMap::new();
    let mut guessed_for = Vec::new();
    for (index, terms) in searches.iter().enumerate() {
        for subject in guesses(terms, &owners, &rules) {
            let identity = Identity::of(&subject);
            subjects.insert(identity, subject);
            guessed_for.push((identity, index));
        }

        let is_last = index + 1 == searches.len();
        if guessed_for.len() >= GUESSES_AT_ONCE || is_last {
            let existing = existing(admin, &std::mem::take(&mut subjects)).await?;
            for (identity, index) in guessed_for.drain(..) {
                identities[index].extend(existing.get(&identity));
            }
        }
    }
    Ok(identities)
}

/// What the text could be under each of `owners`: a client's key, or an order's label.
fn guesses(terms: &SearchTerms<'_>, owners: &[Subject], rules: &BTreeSet<&str>) -> Vec<Subject> {
    let mut subjects = Vec::new();
    for key in &terms.keys {
        for owner in owners {
            subjects.push(Subject { key: key.clone(), ..owner.clone() });
        }
    }

    let mut room = TRIED_MAX;
    for (label, order) in orders_named(terms.text, rules) {
        for owner in owners.iter().take(room) {
            let kind = SubjectKind::order(order);
            subjects.push(Subject { kind, label: label.clone(), ..owner.clone() });
        }
        room = room.saturating_sub(owners.len());
    }
    subjects
}

/// The identities of those `guesses` that the store has.
async fn existing(
    admin: &Admin,
    guesses: &BTreeMap<Identity, Subject>,
) -> ApiResult<BTreeSet<Identity>> {
    let existing = if admin.settings.read_only {
        let identities: Vec<_> = guesses.keys().copied().collect();
        admin.driver.bookkeeping().search.existing(&identities).await?
    } else {
        // 0.5.0 stored an observed key only as a digest. This search has found out whose it is, so
        // it writes the record that an operator needs to see and decide the key.
        admin.driver.adopt_observed(guesses).await?
    };
    Ok(existing.into_iter().collect())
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
fn orders_named(text: &str, rules: &BTreeSet<&str>) -> Vec<(String, OrderDigest)> {
    let mut names_and_labels = vec![(None, text)];
    if let Some((name, label)) = text.split_once(':') {
        names_and_labels.push((Some(name), label));
    }
    for rule in rules {
        names_and_labels.push((Some(*rule), text));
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

/// The filter's namespace, or else all that the store, the gateways and the `open` keys name.
async fn namespaces(
    admin: &Admin,
    filter: &Filter,
    open: &[&KeySummary],
) -> ApiResult<BTreeSet<String>> {
    if let Some(namespace) = &filter.namespace {
        return Ok(BTreeSet::from([namespace.clone()]));
    }
    let mut namespaces = crate::namespaces::all(&admin.driver).await?;
    namespaces.extend(admin.endpoint.gateways().namespaces());
    let of_open_keys: BTreeSet<_> = open.iter().map(|key| &key.namespace).collect();
    namespaces.extend(of_open_keys.into_iter().cloned());
    Ok(namespaces)
}
