//! Stuck keys that a file must not release, because it may describe an earlier attempt.

use std::collections::HashMap;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::operations::OperationOutcome;
use latchkey_core::record::State;
use latchkey_core::time::StoreTime;

use super::keys::OpenKey;
use crate::problem::ApiResult;
use crate::{Admin, OPEN_READ_MAX, audit, operate};

const RAN_AGAIN: &str = "The key was released before, and ran again. The file may be older, so check it with your provider.";
const PAID_AGAIN: &str =
    "The client has completed this order with another key. A release could run it twice.";
const UNCHECKED: &str = "There is too much history to check this key. Release it in the list.";

/// How many entries of the audit log are read at once, and how often.
const CHUNK: usize = 2_000;
const CHUNKS_MAX: usize = 250;

/// Sets the doubt of each key that has one.
pub(super) async fn find(admin: &Admin, keys: &mut [OpenKey]) -> ApiResult<()> {
    released_before(admin, keys).await?;
    completed_otherwise(admin, keys).await
}

async fn released_before(admin: &Admin, keys: &mut [OpenKey]) -> ApiResult<()> {
    let candidates = keys.iter_mut().filter(|key| key.is_stuck() && key.may_be_released);
    let mut candidates: HashMap<_, _> = candidates.map(|key| (key.identity.clone(), key)).collect();
    let Some(since) = candidates.values().map(|key| key.created_at.0).min() else { return Ok(()) };
    let mut before = None;
    for _ in 0..CHUNKS_MAX {
        let entries = audit::read(admin, before, CHUNK).await?;
        for entry in entries.iter().filter(|it| it.outcome == Some(OperationOutcome::Released)) {
            let key = entry.subject.as_ref().and_then(|it| candidates.get_mut(it));
            key.filter(|key| entry.at_us >= key.created_at.0)
                .into_iter()
                .for_each(|key| key.doubt = Some(RAN_AGAIN));
        }
        before = entries.get(CHUNK - 1).filter(|it| it.at_us >= since).map(|it| it.number);
        if before.is_none() {
            return Ok(());
        }
    }
    candidates.into_values().for_each(|key| key.doubt = key.doubt.or(Some(UNCHECKED)));
    Ok(())
}

/// A client that gets no result may send its order again with a new key.
async fn completed_otherwise(admin: &Admin, keys: &mut [OpenKey]) -> ApiResult<()> {
    let labelled = keys.iter().filter(|key| key.is_stuck() && !key.label.is_empty());
    // Only later keys matter, and they expire later.
    let Some(since) = labelled.clone().map(|key| key.created_at.plus(key.ttl_us)).min() else {
        return Ok(());
    };
    let labels: Vec<_> = labelled.map(|key| key.label.as_str()).collect();
    let indexed = admin.driver.indexed(&labels, since, OPEN_READ_MAX).await?;
    let (read, mut paid) = (|identity| admin.driver.get(identity), HashMap::<_, StoreTime>::new());
    let mut records = futures_util::stream::iter(indexed.identities)
        .map(read)
        .buffer_unordered(operate::READ_AT_ONCE);
    while let Some(record) = records.try_next().await? {
        let is_paid =
            |it: &State| matches!(it, State::Completed { outcome, .. } if outcome.status < 300);
        if let Some(it) = record.filter(|it| is_paid(&it.state)) {
            let at = paid
                .entry((it.subject.namespace, it.subject.client, it.subject.rule, it.subject.label))
                .or_insert(it.changed_at);
            *at = it.changed_at.max(*at);
        }
    }
    for key in keys.iter_mut().filter(|key| !key.label.is_empty()) {
        let at = paid.get(&(
            key.namespace.clone(),
            key.client.clone(),
            key.rule.clone(),
            key.label.clone(),
        ));
        let doubt = at.filter(|at| **at >= key.created_at).map(|_| PAID_AGAIN);
        key.doubt = key.doubt.or(doubt).or(indexed.more.then_some(UNCHECKED));
    }
    Ok(())
}
