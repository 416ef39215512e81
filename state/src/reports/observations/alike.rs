//! Finds requests in observe mode that look like retries, although they have a different key or
//! none.

use std::collections::BTreeMap;

use latchkey_core::hex;
use latchkey_core::key::identity::framed_digest;
use latchkey_core::observe::{ALIKE_US, RecentRequest};
use latchkey_core::record::Strangers;
use latchkey_core::wire::state_v1::Observation;

use super::list::{Listed, What};
use super::tally::Tally;
use crate::allowances::Share;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// A request that has run, to be compared with the others of the same content.
struct Candidate<'a> {
    observation: &'a Observation,
    request: RecentRequest,
}

/// Finds likely retries in observe mode, by comparing each request that ran with the latest request
/// of the same content. Skips failed requests, after which a client is right to use a new key.
pub(super) async fn store_and_find_retries(
    driver: &Driver,
    tally: &Tally<'_>,
    observations: &[Observation],
) -> Result<(), StoreError> {
    let by_content = group_by_content(tally, observations);
    let (names, groups): (Vec<_>, Vec<_>) = by_content.into_iter().unzip();

    let table = Table::<RecentRequest>::new(driver.side_data(), Collection::Observed);
    let kept = Kept::Until(tally.now.plus(ALIKE_US));
    let compare_group = |index: usize, mut latest: Option<RecentRequest>, _| {
        let retries = find_retries(tally, &groups[index], &mut latest);
        (latest.map(|latest| RowChange::Put(latest, kept)), retries)
    };
    let results = table.update_all(&names, compare_group).await;

    // Count a likely retry only after the compare-and-swap succeeds: another gateway's report can
    // replace the stored request that it was compared with.
    for (name, retries) in names.iter().zip(results) {
        for listed in retries? {
            tally.add_finding(&name.0, listed, &[What::Alike.statistic()]);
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

        // Only a request with a key is reported with a fingerprint.
        let has_key = !observation.fingerprint.is_empty();
        // The digest of client and content is in `name`, unless the key takes that field.
        let content = if has_key { &observation.other_name } else { &observation.name };
        if content.is_empty() || !admit(tally, observation, content) {
            continue;
        }

        let request = RecentRequest {
            at_us: tally.now.0.saturating_sub(observation.ago_us),
            request_id: observation.request_id.clone(),
            key: has_key.then(|| hex::encode(&observation.name)),
        };
        let name = Name(framed_digest([tally.namespace.as_bytes(), content]));
        by_content.entry(name).or_default().push(Candidate { observation, request });
    }
    by_content
}

/// Whether a request with this `content` may be stored. Unauthenticated senders (*strangers*) have
/// a quota, in which this call takes a place.
fn admit(tally: &Tally<'_>, observation: &Observation, content: &[u8]) -> bool {
    let Some(limits) = observation.strangers.map(Strangers::from) else { return true };

    let share =
        Share { namespace: tally.namespace, rule: &observation.rule, lifetime_us: ALIKE_US };
    tally.lists.unauthenticated_quota.admit(share, content, limits.keys_max, tally.now)
}

/// Compares each of `candidates` with `latest`, and leaves the later of the two in `latest`.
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
        if later.is_like(&earlier) {
            retries.push(Listed {
                other_request_id: earlier.request_id,
                request_id: later.request_id.clone(),
                ..tally.entry(What::Alike, observation)
            });
        }
        *latest = Some(later);
    }
    retries
}
