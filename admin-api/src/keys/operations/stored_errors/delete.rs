//! Deletes keys that replay a stored error, so that their next retry runs. It takes the keys of an
//! operator's preview that still qualify. Rights, approvals and the audit log work as for one key.
//!
//! A key *qualifies* if its error shows that the service did nothing, and no other key may pay its
//! order. A key must also *rest*: it cannot be deleted in the first moments after its last change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use latchkey_api::keys::operations::{BULK_MAX, Operated, OperationOutcome};
use latchkey_api::keys::rerun::{RerunResult, SkipReason};
use latchkey_core::doubt::OtherKeys;
use latchkey_core::record::REST;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::Instant;

use super::judge::{Criteria, QualifiedKey, RerunVerdict, count_skipped};
use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::ApiResult;
use crate::keys::READ_AT_ONCE;
use crate::keys::operations::prepare::prepare_with;
use crate::keys::operations::{Change, Grounds, Requester, Target, What, commit};

/// How far this server's estimate of the store's clock may be ahead.
const CLOCK_MARGIN: Duration = Duration::from_millis(250);

/// Deletes those of `targets` that qualify, in chunks, and counts what happened to all of them.
pub(super) async fn all(
    admin: Arc<Admin>,
    actor: Actor,
    criteria: Criteria,
    targets: Vec<Target>,
    reason: String,
) -> ApiResult<RerunResult> {
    let mut result = RerunResult::default();
    let by = Requester { actor: &actor, reason: &reason };
    let mut keys_left = targets.len();
    for chunk in targets.chunks(BULK_MAX) {
        match delete_chunk(&admin, by, &criteria, chunk, &mut result).await {
            Ok(()) => keys_left -= chunk.len(),
            Err(error) if keys_left == targets.len() => return Err(error),
            // Earlier chunks are done, and an error would say that nothing was changed. So the keys
            // that are left count as unknown.
            Err(_) => break,
        }
    }
    result.unknown += keys_left as u64;
    Ok(result)
}

/// Checks `targets` again, and deletes those that qualify and have not changed since the preview.
/// Adds the counts to `result` only if it succeeds.
async fn delete_chunk(
    admin: &Arc<Admin>,
    by: Requester<'_>,
    criteria: &Criteria,
    targets: &[Target],
    result: &mut RerunResult,
) -> ApiResult<()> {
    let identities: Vec<_> = targets.iter().map(|target| target.identity).collect();
    let mut verdicts = criteria.judge(admin, by.actor, &identities).await?;
    // Wait for keys that are too young to delete. They may change meanwhile, so judge them again.
    if let Some(rest) = rest_left(admin, &verdicts) {
        tokio::time::sleep(rest).await;
        verdicts = criteria.judge(admin, by.actor, &identities).await?;
    }

    let mut keys = Vec::new();
    let mut skipped = Vec::new();
    for (target, verdict) in targets.iter().zip(verdicts) {
        match verdict {
            RerunVerdict::Qualifies(key) if key.target.seen == target.seen => {
                keys.push(QualifiedKey { target: target.clone(), ..key });
            }
            RerunVerdict::Qualifies(_)
            | RerunVerdict::NotSelected
            | RerunVerdict::WordForId { .. } => {
                skipped.push(SkipReason::Changed);
            }
            RerunVerdict::Skipped(reason) => skipped.push(reason),
        }
    }

    let namespaces: Vec<_> = keys.iter().map(|key| key.namespace.clone()).collect();
    let outcomes = delete_keys(admin, by, keys).await?;

    let mut changed_namespaces = BTreeSet::new();
    for (namespace, operated) in namespaces.into_iter().zip(outcomes) {
        if operated.outcome == OperationOutcome::Forgotten {
            result.deleted += 1;
            changed_namespaces.insert(namespace);
        } else if operated.outcome == OperationOutcome::NeedsApproval {
            result.needs_approval += 1;
        } else if operated.outcome == OperationOutcome::Unknown {
            result.unknown += 1;
        } else {
            skipped.push(SkipReason::Changed);
        }
    }

    for reason in skipped {
        count_skipped(&mut result.skipped, reason);
    }

    let now = admin.driver.moment().now;
    // Mark the error as dealt with, so that the overview stops showing it.
    let selection = &criteria.selection;
    let replayed_errors = admin.endpoint.replayed_errors();
    for namespace in changed_namespaces {
        replayed_errors.note_rerun(now, &namespace, &selection.rule, selection.status);
    }
    Ok(())
}

/// How long it takes until the youngest of these keys can be deleted, which is [`REST`] after
/// its last change. `None` if all can be deleted now.
fn rest_left(admin: &Admin, verdicts: &[RerunVerdict]) -> Option<Duration> {
    let now = admin.driver.moment().now;
    let mut left = Duration::ZERO;
    for verdict in verdicts {
        if let RerunVerdict::Qualifies(key) = verdict {
            left = left.max(REST.saturating_sub(now.since(key.stored_at)));
        }
    }
    (!left.is_zero()).then(|| left + CLOCK_MARGIN)
}

async fn delete_keys(
    admin: &Arc<Admin>,
    by: Requester<'_>,
    keys: Vec<QualifiedKey>,
) -> ApiResult<Vec<Operated>> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }

    let deadline = Instant::now() + STORE_TIMEOUT;
    let mut preparing = Vec::with_capacity(keys.len());
    for key in keys {
        preparing.push(prepare_key(admin, by, key, deadline));
    }
    let preparing = futures_util::stream::iter(preparing).buffered(READ_AT_ONCE);
    let changes: Vec<Change> = preparing.try_collect().await?;
    let is_bulk = true;
    commit(Arc::clone(admin), by.actor, by.reason, changes, is_bulk).await
}

async fn prepare_key(
    admin: &Admin,
    by: Requester<'_>,
    key: QualifiedKey,
    deadline: Instant,
) -> ApiResult<Change> {
    let what = What::Forget { grounds: Grounds::StoredError { location: key.location } };
    // The key's verdict has already looked at the other keys with its label.
    let others = Some(OtherKeys::default());
    prepare_with(admin, by, key.target, &what, others, deadline).await
}
