//! The steps of a search. Each step serves all texts of a request at once, and each text gets the
//! result that it would get alone.
//!
//! A search always reads the open keys. No index has their names, and without them it could not
//! tell that the label of key A is also the request id of key B.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::keys::KeySummary;
use latchkey_api::keys::list::FoundKeys;
use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;

use super::records::Reader;
use super::terms::{Filter, Rank, SearchTerms};
use super::{open_names, reported, unindexed};
use crate::Admin;
use crate::http::problem::ApiResult;
use crate::keys::open::{WaitingKeys, open_keys};

/// How many keys are returned for one text.
const FOUND_MAX: usize = 50;

/// How many completed keys with one name are read. Many clients can use a name.
const READ_MAX: usize = 2_000;

/// For how many texts keys are read at once. Each can hold [`READ_MAX`] keys in memory.
const TEXTS_AT_ONCE: usize = 16;

/// Returns one result for each of `searches`.
pub(super) async fn search(
    admin: &Admin,
    filter: &Filter,
    searches: &[&SearchTerms<'_>],
) -> ApiResult<Vec<FoundKeys>> {
    let mut results = search_among(admin, filter, searches, WaitingKeys::Some).await?;

    // The first search reads only some of the keys that wait for a retry, because all can take
    // seconds.
    let (again, to_replace) =
        select(searches, &mut results, |found| found.keys.is_empty() && found.more);
    let among_all = search_among(admin, filter, &again, WaitingKeys::All).await?;
    for (result, found) in to_replace.into_iter().zip(among_all) {
        *result = found;
    }

    // A text may be the id of a rejected request. Such a match never counts as `exact`: key B was
    // rejected while key A held their order, and B's id must not release A.
    let (not_found, to_fill) = select(searches, &mut results, |found| found.keys.is_empty());
    let rejected = reported::of_rejected_requests(admin, filter, &not_found).await?;
    let reader = Reader::new(admin);
    for ((terms, result), identities) in not_found.into_iter().zip(to_fill).zip(rejected) {
        let keys = reader.summaries(terms, identities).await?;
        result.keys.extend(keys.into_iter().filter(|key| filter.allows(key)).take(FOUND_MAX));
        result.is_rejected_request = !result.keys.is_empty();
    }
    Ok(results)
}

/// The searches whose result `needs_more` work, and those results.
fn select<'s, 't, 'r, T>(
    searches: &[&'s SearchTerms<'t>],
    results: &'r mut [T],
    needs_more: impl Fn(&T) -> bool,
) -> (Vec<&'s SearchTerms<'t>>, Vec<&'r mut T>) {
    searches.iter().copied().zip(results).filter(|(_, result)| needs_more(result)).unzip()
}

/// Searches the open keys and the index. `waiting` says how many of the keys that wait for a retry
/// are read.
async fn search_among(
    admin: &Admin,
    filter: &Filter,
    searches: &[&SearchTerms<'_>],
    waiting: WaitingKeys,
) -> ApiResult<Vec<FoundKeys>> {
    if searches.is_empty() {
        return Ok(Vec::new());
    }

    let open = open_keys(admin, waiting).await?;
    let open_in_scope = open.with_proposed(&filter.scope);
    let named_open = open_names::named(searches, &open_in_scope);

    let names: Vec<Vec<_>> =
        searches.iter().map(|terms| terms.keys.iter().map(String::as_str).collect()).collect();
    let index = &admin.driver.bookkeeping().search;
    let indexed = index.find_all(&names, admin.driver.moment().now, READ_MAX).await?;

    let mut progress = Vec::with_capacity(searches.len());
    for ((terms, named_open), indexed) in searches.iter().zip(named_open).zip(indexed) {
        progress.push(Progress {
            terms,
            named_open,
            to_read: indexed.identities.into_iter().chain(Identity::from_hex(terms.text)).collect(),
            client: None,
            more: open.more || indexed.more,
            found: None,
        });
    }

    let reader = Reader::new(admin);
    let reading = progress.iter_mut().map(|search| search.read_indexed(&reader, &open_in_scope));
    run_all(reading.collect()).await?;

    // The index has no key with these whole names. Try keys that it lacks, and take each text as a
    // client's name.
    let (rest, mut unfinished) = select(searches, &mut progress, |search| search.found.is_none());
    if !rest.is_empty() {
        let guessed = unindexed::identities(admin, filter, &rest, &open_in_scope).await?;
        let of_clients = reported::of_clients(admin, &filter.scope, &rest).await?;

        let mut reading = Vec::with_capacity(rest.len());
        for ((search, guessed), of_client) in unfinished.iter_mut().zip(guessed).zip(of_clients) {
            search.to_read = guessed;
            if let Some(latest) = of_client {
                search.to_read.extend(latest);
                search.client = Some(search.terms.text.to_owned());
            }
            reading.push(search.read_others(&reader, &open_in_scope));
        }
        run_all(reading).await?;
    }

    let now = admin.driver.moment().now;
    let results = progress.into_iter().filter_map(|search| search.found);
    Ok(results.map(|found| FoundKeys { now_us: now, ..found }).collect())
}

async fn run_all(steps: Vec<impl Future<Output = ApiResult<()>>>) -> ApiResult<()> {
    futures_util::stream::iter(steps).buffer_unordered(TEXTS_AT_ONCE).try_collect().await
}

/// What is known so far about one text.
struct Progress<'a> {
    terms: &'a SearchTerms<'a>,
    /// The open keys that have the text as a whole name.
    named_open: Vec<&'a KeySummary>,
    /// The keys that the next step reads.
    to_read: BTreeSet<Identity>,
    /// The client that has the text as its name.
    client: Option<String>,
    /// Whether the open keys or the index were read only in part.
    more: bool,
    found: Option<FoundKeys>,
}

impl Progress<'_> {
    /// Reads the keys from the index. If one of them has the whole name, that ends the search.
    async fn read_indexed(&mut self, reader: &Reader<'_>, open: &[&KeySummary]) -> ApiResult<()> {
        let looked_up = reader.summaries(self.terms, std::mem::take(&mut self.to_read)).await?;
        if looked_up.iter().any(|key| self.terms.names(key)) {
            self.found = Some(self.best_matches(&looked_up, open));
        }
        Ok(())
    }

    /// Reads the keys that the index lacks, and ends the search.
    async fn read_others(&mut self, reader: &Reader<'_>, open: &[&KeySummary]) -> ApiResult<()> {
        let looked_up = reader.summaries(self.terms, std::mem::take(&mut self.to_read)).await?;
        self.found = Some(self.best_matches(&looked_up, open));
        // A part of a name is compared with each open key, so let payments run between texts.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// The result, with the best matches first. The caller sets its time.
    fn best_matches(&self, looked_up: &[KeySummary], open: &[&KeySummary]) -> FoundKeys {
        // Parts of other keys are no help if the whole name is known.
        let mut matches = self.ranked(looked_up, &self.named_open);
        matches.retain(|(rank, _)| *rank == Rank::Whole);
        let exact = !matches.is_empty();
        if !exact {
            matches = self.ranked(looked_up, open);
        }
        matches.sort_by_key(|(rank, key)| (*rank, &key.key, &key.client, key.created_at_us));

        FoundKeys {
            more: self.more || matches.len() > FOUND_MAX,
            keys: matches.into_iter().take(FOUND_MAX).map(|(_, key)| key.clone()).collect(),
            exact,
            is_rejected_request: false,
            client: self.client.clone(),
            now_us: StoreTime(0),
        }
    }

    /// The keys of both sources that match. If both have a key, this takes the one that was looked
    /// up by this name.
    fn ranked<'k>(
        &self,
        looked_up: &'k [KeySummary],
        open: &[&'k KeySummary],
    ) -> Vec<(Rank, &'k KeySummary)> {
        let known: BTreeSet<_> = looked_up.iter().map(|key| &key.identity).collect();
        let only_open = open.iter().copied().filter(|key| !known.contains(&key.identity));

        let mut matches = Vec::new();
        for key in only_open.chain(looked_up) {
            if let Some(rank) = self.terms.rank(key) {
                matches.push((rank, key));
            }
        }
        matches
    }
}
