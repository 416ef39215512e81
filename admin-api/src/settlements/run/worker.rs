//! The background worker for settlements (bulk decisions of stuck keys). It changes one batch, or
//! part, at a time.
//!
//! A worker takes a lease on a settlement, so that other servers leave it alone. `taken` is the
//! settlement's progress at that moment. The lease only saves work. If a part runs twice, its keys
//! are no longer as the preview saw them, so the second run changes nothing.
//!
//! A part has lines, and a line that is to change a key has a *step*. A step *resolves* its key by
//! recording a response, *releases* it so that its retry runs, or keeps it for longer. The operator
//! has either uploaded a file and seen its *preview*, or *selected* the keys in a list.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_api::problem::Code;
use latchkey_api::settlements::SettlementState;
use latchkey_core::doubt::OtherKeys;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{CompletedBy, State};
use latchkey_core::time::StoreTime;
use latchkey_settlements::LineVerdict;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::time::{Instant, sleep};

use super::actor;
use super::parts::{self, Part, SavedLine, Step};
use super::progress::{self, Progress};
use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::operations::{Grounds, Requester, Target, What, supplied};
use crate::keys::{READ_AT_ONCE, operations};
use crate::secrets::random::random_hex;

const LEASE: Duration = Duration::from_secs(5);

/// Leaves the store to claims between two parts.
const PAUSE: Duration = Duration::from_millis(100);

/// After this many runs of a part, keys that the store does not confirm stay unknown.
const TRIES_MAX: u32 = 3;

/// One server's work on settlements. A background task of the server calls it.
pub struct SettlementWorker {
    admin: Arc<Admin>,
    /// Names this worker in the leases that it takes.
    id: String,
    /// Whether the last call has finished a part, so that more parts may be waiting.
    has_run_part: bool,
}

/// Why a worker could not run a part. Its next call tries again.
#[derive(Debug)]
pub enum WorkerError {
    /// The store has failed.
    StoreUnavailable(String),
    /// Anything else, such as an unreadable entry.
    Other(String),
}

impl SettlementWorker {
    pub(crate) fn new(admin: Arc<Admin>) -> Self {
        Self { admin, id: random_hex::<8>(), has_run_part: false }
    }

    /// Runs a part of the oldest settlement that no other server works on, if there is one.
    ///
    /// # Errors
    /// If the part was not finished.
    pub async fn run_next_part(&mut self) -> Result<(), WorkerError> {
        self.has_run_part = false;
        match next_part(&self.admin, &self.id).await {
            Ok(has_run_part) => {
                self.has_run_part = has_run_part;
                Ok(())
            }
            Err(error) if error.code == Code::StoreUnavailable => {
                Err(WorkerError::StoreUnavailable(error.detail))
            }
            Err(error) => Err(WorkerError::Other(error.detail)),
        }
    }

    /// Returns when this server knows of more work: soon after a part, or when a settlement starts
    /// here. It does not notice the settlements that other servers have left.
    pub async fn wait_for_work(&self) {
        if self.has_run_part {
            sleep(PAUSE).await;
        } else {
            self.admin.settlements.started.notified().await;
        }
    }
}

/// Runs a part of the oldest settlement that is free. Returns whether there was one.
async fn next_part(admin: &Arc<Admin>, worker_id: &str) -> ApiResult<bool> {
    for listed in progress::all(admin).await? {
        if listed.state != SettlementState::Running {
            continue;
        }

        let (taken, has_lease) = progress::update(admin, &listed.id, |progress, now| {
            take_lease(progress, worker_id, now)
        })
        .await?;
        if has_lease {
            run(admin, &taken).await?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// Begins a run of the next part. Returns false if the settlement is not running, or another worker
/// has its lease.
fn take_lease(progress: &mut Progress, worker_id: &str, now: StoreTime) -> bool {
    let is_free = progress.runner == worker_id || progress.lease_until_us <= now;
    if progress.state != SettlementState::Running || !is_free {
        return false;
    }

    worker_id.clone_into(&mut progress.runner);
    progress.lease_until_us = now.plus(LEASE);
    let is_first_try = progress.tries == 0;
    if is_first_try {
        progress.begun_at_us = now;
    }
    progress.tries += 1;
    true
}

/// Runs the settlement's next part: changes its keys, stores their results, and moves on. Stops the
/// settlement if the part is unreadable, or if its operator has lost the rights.
async fn run(admin: &Arc<Admin>, taken: &Progress) -> ApiResult<()> {
    let (mut part, is_signed) = match parts::read(admin, taken, taken.next).await {
        Ok(read) => read,
        Err(error) => return stop(admin, taken, error).await,
    };

    if part.steps().next().is_some() {
        let mut actor = match actor::for_part(admin, taken, &part).await {
            Ok(actor) => actor,
            Err(error) => return stop(admin, taken, error).await,
        };

        // Only a signed actor may record responses. The store's administrators can write a part,
        // but cannot sign it, so the part must be signed too.
        actor.is_signed &= is_signed;
        change(admin, &actor, taken, &mut part).await?;
        parts::write(admin, taken, taken.next, &part, is_signed).await?;
        // Another server may have written its results first.
        let (stored_part, _is_signed) = parts::read(admin, taken, taken.next).await?;
        part = stored_part;
    }

    progress::update(admin, &taken.id, |progress, _| advance(progress, taken.next, &part)).await?;
    Ok(())
}

/// Counts the results of the part with this `number`, and moves on to the next part. Returns false
/// if another server has done that.
fn advance(progress: &mut Progress, number: usize, part: &Part) -> bool {
    if progress.next != number {
        return false;
    }

    for line in &part.lines {
        if let Some(planned) = line.planned {
            progress.tally.change(planned, line.verdict);
        }
    }

    progress.next += 1;
    progress.tries = 0;
    if progress.next >= progress.parts {
        progress.state = SettlementState::Done;
    }
    true
}

/// Stops the settlement because of `error`, before any key of its part has changed. If the store is
/// only unavailable, this returns the error instead, so that the part is tried again.
async fn stop(admin: &Admin, taken: &Progress, error: ApiError) -> ApiResult<()> {
    if error.code == Code::StoreUnavailable {
        return Err(error);
    }

    let stop = |progress: &mut Progress, _| {
        // Another operator may have continued it in the meantime, with rights of their own.
        if progress.actor != taken.actor || progress.next != taken.next {
            return false;
        }

        progress.state = SettlementState::Stopped;
        progress.problem = Some(error.detail.clone());
        // The run that `take_lease` has counted did not take place.
        progress.tries = progress.tries.saturating_sub(1);
        true
    };
    let (_, has_stopped) = progress::update(admin, &taken.id, stop).await?;
    if has_stopped {
        tracing::warn!(id = taken.id, detail = error.detail, "a settlement has stopped");
    }
    Ok(())
}

/// Replaces the steps of `part` with their results. If the store fails or confirms nothing, it
/// returns an error, so that the part runs again, up to [`TRIES_MAX`] times.
async fn change(
    admin: &Arc<Admin>,
    actor: &Actor,
    taken: &Progress,
    part: &mut Part,
) -> ApiResult<()> {
    let mut others = search_others(admin, actor, part).await;
    let mut lines = Vec::new();
    for line in &mut part.lines {
        if let Some(step) = line.step.take() {
            lines.push((step, line));
        }
    }

    let mut preparing = Vec::with_capacity(lines.len());
    for (step, _) in &lines {
        let of_key = step.identity().ok().and_then(|identity| others.remove(&identity));
        preparing.push(prepare(admin, Requester { actor, reason: &taken.reason }, step, of_key));
    }
    let prepared: Vec<_> =
        futures_util::stream::iter(preparing).buffered(READ_AT_ONCE).collect().await;

    // The prepared changes, and in the same order the step and the line of each.
    let mut changes = Vec::new();
    let mut lines_of_changes = Vec::new();
    for ((step, line), prepared) in lines.iter_mut().zip(prepared) {
        line.planned = Some(line.verdict);
        match prepared {
            Ok(change) => {
                changes.push(change);
                lines_of_changes.push((&*step, line));
            }
            Err(error) if error.code == Code::StoreUnavailable && taken.tries < TRIES_MAX => {
                return Err(error);
            }
            Err(error) => {
                line.verdict = LineVerdict::Failed;
                line.detail = error.detail;
            }
        }
    }

    let is_bulk = true;
    let results =
        operations::commit(Arc::clone(admin), actor, &taken.reason, changes, is_bulk).await?;

    // While this server was slow, another one may have taken over and changed the keys.
    let has_other_try = taken.tries > 1 || is_taken_over(admin, taken).await;
    for ((step, line), result) in lines_of_changes.into_iter().zip(results) {
        if result.outcome == OperationOutcome::Unknown && taken.tries < TRIES_MAX {
            return Err(ApiError::new(Code::StoreUnavailable, result.detail));
        }

        note_result(line, step, result);

        // If another run of this part has made the change, this run has skipped the key. The line
        // must still say what the settlement has done.
        let has_changed_now = matches!(line.verdict, LineVerdict::Resolved | LineVerdict::Released);
        if has_other_try && !has_changed_now && was_changed_before(admin, taken, step).await {
            line.verdict =
                if step.paid.is_some() { LineVerdict::Resolved } else { LineVerdict::Released };
            "The key was changed just before an interruption.".clone_into(&mut line.detail);
        }
    }
    Ok(())
}

fn note_result(line: &mut SavedLine, step: &Step, result: Operated) {
    line.verdict = LineVerdict::of(result.outcome.or_unknown());
    line.detail = result.detail;
    if step.is_selected {
        line.name_key(&result.name, &result.identity);
        if !result.doubts.is_empty() {
            line.verdict = LineVerdict::Unsafe;
        }
    }
}

async fn is_taken_over(admin: &Admin, taken: &Progress) -> bool {
    // An update that changes nothing only reads.
    let current = progress::update(admin, &taken.id, |_, _| false).await;
    current.is_ok_and(|(current, _)| current.runner != taken.runner)
}

/// For each selected key in `part`, finds the keys that share its label, in one batch. One of these
/// may have paid already, which speaks against a change. A file's plan has done this search.
async fn search_others(admin: &Admin, actor: &Actor, part: &Part) -> HashMap<Identity, OtherKeys> {
    let mut keys = Vec::new();
    for step in part.steps() {
        let is_selected_decision = step.is_selected && step.keep_days.is_none();
        if is_selected_decision && let Ok(identity) = step.identity() {
            keys.push(Target { identity, seen: step.seen, proposal: None });
        }
    }
    if keys.is_empty() {
        return HashMap::new();
    }
    operations::search_others(admin, actor, &keys).await
}

/// Checks `step` and builds its change, which is not stored yet. `others` is what [`search_others`]
/// has found for its key.
async fn prepare(
    admin: &Admin,
    by: Requester<'_>,
    step: &Step,
    others: Option<OtherKeys>,
) -> ApiResult<operations::Change> {
    let force = step.force;
    let grounds =
        step.evidence.map_or(Grounds::Selection { has_service_stopped: false }, Grounds::File);
    let what = match (step.keep_days, step.paid.clone()) {
        (Some(days), _) => What::Keep { days },
        // The preview has checked that clients can use the response.
        (None, Some(paid)) => What::Resolve {
            outcome: supplied::harmless_outcome(paid.status, paid.response)?,
            force,
            grounds,
        },
        (None, None) => What::Release { force, grounds },
    };

    let key =
        Target { identity: step.identity()?, seen: step.seen, proposal: step.proposal.clone() };
    operations::prepare_with(admin, by, key, &what, others, Instant::now() + STORE_TIMEOUT).await
}

/// Whether the key's only change since the preview is this step, by an earlier run of the part.
async fn was_changed_before(admin: &Admin, taken: &Progress, step: &Step) -> bool {
    let Ok(identity) = step.identity() else { return false };
    let Ok(Some(record)) = admin.driver.get(identity).await else { return false };

    let is_as_wanted = match (&record.state, &step.paid) {
        (State::Completed { outcome, by: CompletedBy::Operator }, Some(paid)) => {
            outcome.status == paid.status
        }
        (State::Retryable { released, .. }, None) => *released && step.keep_days.is_none(),
        _ => false,
    };
    is_as_wanted
        && record.revision == step.seen.revision + 1
        && record.changed_at >= taken.begun_at_us
}
