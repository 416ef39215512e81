//! Finds requests in observe mode that look like retries, although they have a different key or none.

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

/// Finds likely retries in observe mode, by comparing each request that ran with the latest request of the same
/// content. Skips failed requests, after which a client is right to use a new key.
pub(super) async fn note(
    driver: &Driver,
    tally: &Tally<'_>,
    observations: &[Observation],
) -> Result<(), StoreError> {
    let Tally { namespace, now, .. } = *tally;
    let mut by_content = BTreeMap::<Name, Vec<_>>::new();
    for observation in
        observations.iter().filter(|observation| observation.ran && !observation.failed)
    {
        let has_key = !observation.fingerprint.is_empty();
        // The digest of client and content is in `name`, unless the key takes that field.
        let content = if has_key { &observation.other_name } else { &observation.name };
        let share = Share { namespace, rule: &observation.rule, lifetime_us: ALIKE_US };
        let limit = observation.strangers.map(|strangers| Strangers::from(strangers).keys_max);
        if content.is_empty()
            || limit.is_some_and(|most| !tally.lists.strangers.admit(share, content, most, now))
        {
            continue;
        }
        let request = RecentRequest {
            at_us: now.0.saturating_sub(observation.ago_us),
            request_id: observation.request_id.clone(),
            key: has_key.then(|| hex::encode(&observation.name)),
        };
        by_content
            .entry(Name(framed_digest([namespace.as_bytes(), content])))
            .or_default()
            .push((observation, request));
    }
    let (names, groups): (Vec<_>, Vec<_>) = by_content.into_iter().unzip();
    let table = Table::<RecentRequest>::new(driver.side_data(), Collection::Observed);
    // Count a likely retry only after the compare-and-swap succeeds: another gateway's report can replace the
    // stored request that it was compared with.
    let comparing = table.update_all(&names, |place, mut latest, _| {
        let mut found = Vec::new();
        for (observation, request) in &groups[place] {
            let mut pair = [latest.take(), Some(request.clone())];
            pair.sort_by_key(|request| request.as_ref().map(|request| request.at_us));
            if let [Some(earlier), Some(later)] = &pair
                && later.is_like(earlier)
            {
                let (other_request_id, request_id) =
                    (earlier.request_id.clone(), later.request_id.clone());
                found.push(Listed {
                    other_request_id,
                    request_id,
                    ..tally.entry(What::Alike, observation)
                });
            }
            [_, latest] = pair;
        }
        (latest.map(|latest| RowChange::Put(latest, Kept::Until(now.plus(ALIKE_US)))), found)
    });
    for (name, found) in names.iter().zip(comparing.await) {
        for listed in found? {
            tally.add(&name.0, listed, &[What::Alike.statistic()]);
        }
    }
    Ok(())
}
