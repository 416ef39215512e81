//! Finds requests in observe mode that look like retries, although they have a different key or
//! none.
//!
//! A rule in observe mode lets every request pass, and its gateway reports each one to the server
//! as an `Observation`. For each client and request content, the server stores the latest request.
//! If the same content comes again within [`ALIKE`], and the two requests share no key, the
//! later one is listed for operators as a likely retry.

use std::collections::BTreeMap;

use latchkey_core::hex;
use latchkey_core::key::identity::framed_digest;
use latchkey_core::observe::{ALIKE, RecentRequest};
use latchkey_core::record::Strangers;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::observed::ObservedAs;
use latchkey_core::wire::state_v1::Observation;

use super::list::{Listed, statistic};
use super::tally::Tally;
use crate::tables::allowances::Share;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// A request that has run, to be compared with the others of the same content.
struct Candidate<'a> {
    observation: &'a Observation,
    request: RecentRequest,
}

/// The digests by which a gateway identifies an observed request.
struct Digests<'a> {
    /// The digest of the request's idempotency key, if it has one.
    key: Option<&'a [u8]>,
    /// The digest of the request's client and content. Empty if the gateway has sent none.
    content: &'a [u8],
}

impl<'a> Digests<'a> {
    fn of(observation: &'a Observation) -> Self {
        // Only a request with a key is reported with a fingerprint.
        let has_key = !observation.fingerprint.is_empty();
        if has_key {
            Self { key: Some(observation.name.as_slice()), content: &observation.other_name }
        } else {
            Self { key: None, content: &observation.name }
        }
    }
}

/// Compares each request that ran with the latest request of the same content, and stores the later
/// of the two. Adds the likely retries to `tally`, which lists and counts them.
///
/// Skips failed requests, after which a client is right to use a new key.
pub(super) async fn store_and_find_retries(
    driver: &Driver,
    tally: &Tally<'_>,
    observations: &[Observation],
) -> Result<(), StoreError> {
    let by_content = group_by_content(tally, observations);
    let (row_names, groups): (Vec<_>, Vec<_>) = by_content.into_iter().unzip();

    let table = Table::<RecentRequest>::new(driver.side_data(), Collection::Observed);
    let kept = Kept::Until(tally.now.plus(ALIKE));
    let compare_group = |index: usize, mut latest: Option<RecentRequest>, _| {
        let retries = find_retries(tally, &groups[index], &mut latest);
        (latest.map(|latest| RowChange::Put(latest, kept)), retries)
    };
    let results = table.update_all(&row_names, compare_group).await;

    // Count a likely retry only after the compare-and-swap succeeds: another gateway's report can
    // replace the stored request that it was compared with.
    for (row_name, retries) in row_names.iter().zip(results) {
        for listed in retries? {
            tally.add_finding(&row_name.0, listed, &[statistic(ObservedAs::Alike)]);
        }
    }
    Ok(())
}

/// Groups the requests to compare by the name under which their content's latest request is stored.
fn group_by_content<'a>(
    tally: &Tally<'_>,
    observations: &'a [Observation],
) -> BTreeMap<Name, Vec<Candidate<'a>>> {
    let mut by_content = BTreeMap::<Name, Vec<_>>::new();
    for observation in observations {
        if !observation.ran || observation.failed {
            continue;
        }

        let Digests { key, content } = Digests::of(observation);
        if content.is_empty() || !take_place_in_quota(tally, observation, content) {
            continue;
        }

        let request = RecentRequest {
            at_us: StoreTime(tally.now.0.saturating_sub(observation.ago_us)),
            request_id: observation.request_id.clone(),
            key: key.map(hex::encode),
        };
        let name = Name(framed_digest([tally.namespace.as_bytes(), content]));
        by_content.entry(name).or_default().push(Candidate { observation, request });
    }
    by_content
}

/// Returns whether a request with this `content` may be stored. Unauthenticated senders must not
/// fill the store, so each of their contents takes a place in their rule's quota.
fn take_place_in_quota(tally: &Tally<'_>, observation: &Observation, content: &[u8]) -> bool {
    // `strangers` has the rule's limits for unauthenticated senders. It is `None` if the client is
    // authenticated.
    let Some(limits) = observation.strangers.map(Strangers::from) else { return true };

    let share = Share { namespace: tally.namespace, rule: &observation.rule, lifetime: ALIKE };
    tally.lists.unauthenticated_quota.admit(share, content, limits.keys_max, tally.now)
}

/// Returns an entry for the operators' list for each likely retry among `candidates`, which all
/// have one content. `latest` is the stored request with that content, and is updated to the latest
/// one of all.
fn find_retries(
    tally: &Tally<'_>,
    candidates: &[Candidate<'_>],
    latest: &mut Option<RecentRequest>,
) -> Vec<Listed> {
    let mut retries = Vec::new();
    for Candidate { observation, request } in candidates {
        let Some(known) = latest.take() else {
            *latest = Some(request.clone());
            continue;
        };

        // Reports arrive in any order, so the known request can be the later one.
        let (earlier, later) = if known.at_us <= request.at_us {
            (known, request.clone())
        } else {
            (request.clone(), known)
        };
        // The two are alike if they are close in time, and share no key.
        if later.is_like(&earlier) {
            retries.push(Listed {
                other_request_id: earlier.request_id,
                request_id: later.request_id.clone(),
                ..tally.entry(ObservedAs::Alike, observation)
            });
        }
        *latest = Some(later);
    }
    retries
}
