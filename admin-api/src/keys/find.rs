//! The handler for operators' searches. It finds a key by any of its names, such as an order number
//! or a request id.
//!
//! An *open* key has no final result. The store can list those, so a part of a name finds them.
//! Completed keys are in a search index, which knows only whole names. A key's *identity* is its
//! digest in the store, and its *label* is a business reference.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::keys::list::{FindKeys, FoundKeys};
use latchkey_api::keys::{IDENTITY_DIGITS_MIN, KeySummary};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use super::names::{TEXT_MAX, read_key};
use super::open::{WaitingKeys, open_keys};
use super::operations::proposal::{self, Proposed};
use super::view::View;
use super::{reported, tries, unindexed};
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};

/// How many keys are returned.
const FOUND_MAX: usize = 50;

/// How many completed keys with one name are read, and how many at once. Many clients can use a name.
const READ_MAX: usize = 2_000;
const READ_AT_ONCE: usize = 32;

/// Find keys by any of their names
///
/// Keys are found by their label, the client's key, an event's ID, the key that the service gets, the
/// latest attempt's request id, and the identity. For keys without a final result, a part of the label
/// or key is enough, and so are the first digits of the identity. An order is also found by the keys of its
/// earlier tries. A client's name finds its open keys and its latest ones, and the id of a rejected request
/// finds its key while the client's report has that id.
#[utoipa::path(
    post, path = "/keys/find", tag = "keys", request_body = FindKeys,
    responses((status = 200, body = FoundKeys), ApiError),
)]
pub(crate) async fn find(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Body(query, _memory_permit): Body<FindKeys>,
) -> ApiResult<Json<FoundKeys>> {
    Ok(Json(search(&admin, actor.sees(), &query).await?))
}

/// What an operator searches for.
struct SearchTerms<'a> {
    query: &'a FindKeys,
    scope: Scope,
    text: &'a str,
    /// `text` in lower case.
    lower: String,
    /// The `Idempotency-Key` values that the text can mean: itself, and the same without the quotes
    /// of a header. In the id of a webhook's event, quotes are part of the key.
    keys: BTreeSet<String>,
}

async fn search(admin: &Admin, scope: Scope, query: &FindKeys) -> ApiResult<FoundKeys> {
    let text = query.text.trim();
    if !(1..=TEXT_MAX).contains(&text.chars().count()) || text.contains(char::is_control) {
        let why = format!("text: use 1 to {TEXT_MAX} characters on one line.");
        return Err(ApiError::unprocessable(why));
    }

    let mut keys = BTreeSet::from([text.to_owned()]);
    if let Some(key) = read_key(text) {
        keys.insert(key.as_str().to_owned());
    }
    let terms = SearchTerms { query, scope, text, lower: text.to_lowercase(), keys };

    let mut found = search_among(admin, &terms, WaitingKeys::Some).await?;
    // The first search reads only some of the keys that wait for a retry, because all can take
    // seconds.
    if found.keys.is_empty() && found.more {
        found = search_among(admin, &terms, WaitingKeys::All).await?;
    }

    if found.keys.is_empty() {
        // The text may be the id of a rejected request. Such a match never counts as `exact`: key B
        // was rejected while key A held their order, and B's id must not release A.
        let identities = reported::of_rejected_request(admin, &terms.scope, query).await?;
        let keys = summaries(admin, &terms, identities).await?;
        found.keys.extend(keys.into_iter().filter(|key| terms.allows(key)).take(FOUND_MAX));
        found.is_rejected_request = !found.keys.is_empty();
    }
    Ok(found)
}

/// Searches the open keys and the index, and returns the best matches first. `waiting` says how
/// many of the keys that wait for a retry are read.
async fn search_among(
    admin: &Admin,
    terms: &SearchTerms<'_>,
    waiting: WaitingKeys,
) -> ApiResult<FoundKeys> {
    let SearchTerms { query, text, .. } = *terms;
    let open = open_keys(admin, waiting).await?;
    let open_in_scope = open.with_proposed(&terms.scope);

    let names: Vec<_> = terms.keys.iter().map(String::as_str).collect();
    let indexed =
        admin.driver.bookkeeping().search.find(&names, admin.driver.moment().now, READ_MAX).await?;
    let identities = indexed.identities.into_iter().chain(Identity::from_hex(text)).collect();
    let mut more = open.more || indexed.more;
    let mut looked_up = summaries(admin, terms, identities).await?;

    let is_whole = |key: &KeySummary| terms.rank(key) == Some(Rank::Whole);
    let mut client = None;
    // The index has no key with this whole name. Try keys that it lacks, and take the text as a
    // client's name.
    if !looked_up.iter().any(is_whole) {
        let mut identities =
            unindexed::identities(admin, query, &terms.scope, &terms.keys, &open_in_scope).await?;
        if let Some(latest) = reported::of_client(admin, &terms.scope, text).await? {
            identities.extend(latest);
            client = Some(text.to_owned());
        }
        looked_up = summaries(admin, terms, identities).await?;
    }

    // Merge both sources. If both have a key, take the one that was looked up by this name.
    let known: BTreeSet<_> = looked_up.iter().map(|key| &key.identity).collect();
    let only_open = open_in_scope.into_iter().filter(|key| !known.contains(&key.identity));
    let mut found = Vec::new();
    for key in only_open.chain(&looked_up) {
        if let Some(rank) = terms.rank(key) {
            found.push((rank, key));
        }
    }
    found.sort_by_key(|(rank, key)| (*rank, &key.key, &key.client, key.created_at_us));

    // Parts of other keys are no help if the whole name is known.
    let exact = found.first().is_some_and(|(rank, _)| *rank == Rank::Whole);
    if exact {
        found.retain(|(rank, _)| *rank == Rank::Whole);
    }

    more |= found.len() > FOUND_MAX;
    let keys = found.into_iter().take(FOUND_MAX).map(|(_, key)| key.clone()).collect();
    let now_us = admin.driver.moment().now.0;
    Ok(FoundKeys { keys, exact, is_rejected_request: false, client, more, now_us })
}

/// How well a key fits, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The text is one of the key's names, or enough of its identity.
    Whole,
    /// The text names the key's client. The latest change comes first.
    Client(Reverse<u64>),
    /// The text is a part of the label or the key.
    Part,
}

impl SearchTerms<'_> {
    /// The key, or the try of an order that the text names. A try is one key that was sent for the
    /// order.
    ///
    /// Key A was declined, and key B is stuck. Whoever searches for A gets A's fence (the version
    /// that a change must name), so that a script cannot release B by A's name.
    fn summary(&self, admin: &Admin, identity: Identity, record: &Record) -> KeySummary {
        let named = record.tries().rfind(|tried| self.names_try(identity, tried)).unwrap_or(record);
        let mut summary = View::now(admin).summary(&identity, named);
        // A completed record does not have its key any more.
        if let Some(key) = self.clients_key(identity, named) {
            summary.key.clone_from(key);
        }
        // The text names an earlier try. Only the order's current try can need a decision.
        if !std::ptr::eq(named, record) {
            summary.is_earlier_try = true;
            summary.stuck = false;
            summary.asking = false;
        }
        summary
    }

    /// Whether the text is this try's derived key, its request id, or its client's key.
    fn names_try(&self, identity: Identity, tried: &Record) -> bool {
        tried.candidate.derived_key.eq_ignore_ascii_case(self.text)
            || tried.subject.request_id.eq_ignore_ascii_case(self.text)
            || self.clients_key(identity, tried).is_some()
    }

    /// The one of our `keys` that the client has sent for this try.
    fn clients_key(&self, identity: Identity, tried: &Record) -> Option<&String> {
        self.keys.iter().find(|key| tries::has_clients_key(identity, tried, key))
    }

    fn allows(&self, found: &KeySummary) -> bool {
        self.scope.has(&found.namespace)
            && self.query.client.as_ref().is_none_or(|client| found.client == *client)
            && self.query.namespace.as_ref().is_none_or(|namespace| found.namespace == *namespace)
    }

    /// How well `found` fits the search. `None` if it does not match.
    fn rank(&self, found: &KeySummary) -> Option<Rank> {
        let Self { text, lower, keys, .. } = self;
        if !self.allows(found) {
            return None;
        }

        let label = found.label.to_lowercase();
        let is_id =
            [&found.upstream_key, &found.request_id].iter().any(|id| id.eq_ignore_ascii_case(text));
        let is_identity = text.len() >= IDENTITY_DIGITS_MIN && found.identity.starts_with(lower);
        // An observed order is also found with a name before its label, as in `payments:1001`.
        let is_named_order =
            found.observed && text.split_once(':').is_some_and(|(_, order)| order == found.label);
        if is_id || is_identity || is_named_order || label == *lower || keys.contains(&found.key) {
            return Some(Rank::Whole);
        }

        if found.client == *text {
            return Some(Rank::Client(Reverse(found.changed_at_us)));
        }

        let is_part = label.contains(lower) || found.key.to_ascii_lowercase().contains(lower);
        is_part.then_some(Rank::Part)
    }
}

/// The keys with these identities that exist.
async fn summaries(
    admin: &Admin,
    terms: &SearchTerms<'_>,
    identities: BTreeSet<Identity>,
) -> ApiResult<Vec<KeySummary>> {
    let read = identities.into_iter().map(async |identity| {
        let search = &admin.driver.bookkeeping().search;
        let Some((identity, record)) = search.record_or_order(identity).await? else {
            return ApiResult::Ok(None);
        };

        let mut summary = terms.summary(admin, identity, &record);
        if record.terms.second_person && !summary.is_earlier_try && terms.allows(&summary) {
            let proposed = proposal::read_all(admin, &[(identity, &record)]).await?;
            Proposed::among(&proposed, identity).show_in(&mut summary);
        }
        Ok(Some(summary))
    });
    let read = futures_util::stream::iter(read).buffer_unordered(READ_AT_ONCE);

    let mut found: Vec<_> = read.try_collect::<Vec<_>>().await?.into_iter().flatten().collect();
    // Several names can lead to one order.
    found.sort_by(|one, other| one.identity.cmp(&other.identity));
    found.dedup_by(|one, other| one.identity == other.identity);
    Ok(found)
}
