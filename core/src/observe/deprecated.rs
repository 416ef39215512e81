//! Reads and writes what filters up to 0.5.0 report about a request in observe mode.
//!
//! In observe mode, requests pass unchanged, and gateways only report them. An `ObservedRun` has
//! such a request's claim and result. Older versions have only the flat fields of `Observation`:
//! `ran` if the upstream has run the request or may have, `may_rerun` if its outcome is unknown and
//! the rule would let a retry run, and `status` if its outcome is final.

use crate::key::identity::Identity;
use crate::operation::FailKind;
use crate::record::attempts::Fate;
use crate::record::journal::{CannotTell, ObservedRun};
use crate::record::order::OrderDigest;
use crate::record::{ExecutionId, FinalKind, OnAmbiguous, Redirect, Sealed, Subject, SubjectKind};
use crate::time::StoreTime;
use crate::wire::state_v1::{Observation, ObservedOrder, OrderResult};

/// Copies `run` into the fields of `observation` that servers up to 0.5.0 read. Only programs for
/// 0.6.0 call this function.
pub fn describe(observation: &mut Observation, run: &ObservedRun) {
    let subject = &run.claim.subject;
    let terms = &run.claim.terms;
    observation.ttl_us = terms.ttl_us;
    observation.strangers = terms.strangers.map(Into::into);

    if subject.is_session {
        // Report that the request did not run: older servers would mistake the login session for
        // an idempotency key, and the session's next purchase for a duplicate.
        observation.ran = false;
        observation.failed = false;
        return;
    }

    match &run.result {
        Ok(outcome) => {
            observation.status = status_for_older_servers(outcome);
            observation.redirects =
                outcome.redirect.as_ref().is_some_and(|redirect| redirect.from != redirect.to);
        }
        Err(fail) if fail.kind == FailKind::Ambiguous => {
            observation.may_rerun =
                !terms.on_ambiguous.holds() && run.cannot_tell != Some(CannotTell::HungUp);
        }
        // Any other failure lets a retry run, so there is nothing to add.
        Err(_) => return,
    }
    // The key counts as used only if the request has one, and no retry may run.
    observation.ran |= !subject.key.is_empty() && !observation.may_rerun;

    observation.order = order_of(run, observation.redirects);
}

/// Older servers keep only a status, so they get a status that has the outcome's meaning.
fn status_for_older_servers(outcome: &Sealed) -> u32 {
    let kind_by_status = FinalKind::of(outcome.status, None);
    if outcome.kind == kind_by_status {
        return outcome.status.into();
    }

    match outcome.kind {
        FinalKind::Succeeded => 200,
        FinalKind::Pending => 202,
        FinalKind::Declined => 402,
        // 0 means "no final outcome". The real status would pass for a success.
        FinalKind::Unclear if kind_by_status.is_success() => 0,
        FinalKind::Refused | FinalKind::Moved | FinalKind::Redirected | FinalKind::Unclear => {
            outcome.status.into()
        }
    }
}

/// What `run` has done to its order. `None` unless its rule has `once_per`.
fn order_of(run: &ObservedRun, is_redirected: bool) -> Option<ObservedOrder> {
    let subject = &run.claim.subject;
    if subject.kind() != SubjectKind::Order {
        return None;
    }
    let candidate = run.claim.candidates.first()?;

    let result = match run.fate() {
        _ if is_redirected => OrderResult::Unspecified,
        Fate::Succeeded => OrderResult::Paid,
        Fate::Declined | Fate::NoEffect => OrderResult::Declined,
        Fate::MayRun | Fate::Partial | Fate::Unknown => OrderResult::Unknown,
    };
    Some(ObservedOrder {
        identity: Identity::of(subject).0.to_vec(),
        label: subject.label.clone(),
        fingerprint: candidate.fingerprint.digest.to_vec(),
        result: result.into(),
    })
}

/// Converts an older filter's `observation`, received at `now`, into observed requests and their
/// records' ids. Such a filter does not send the client's key, so the key and its order get a
/// record each. `execution` must be an unused id.
#[must_use]
pub fn runs(
    observation: &Observation,
    namespace: &str,
    execution: ExecutionId,
    now: StoreTime,
) -> Vec<(Identity, ObservedRun)> {
    let subject = observation.subject(namespace);
    let mut runs = Vec::new();

    if observation.ran
        && let Ok(name) = observation.name.as_slice().try_into()
        && let Ok(digest) = observation.fingerprint.as_slice().try_into()
    {
        runs.push((Identity(name), run_of(observation, subject.clone(), digest, execution, now)));
    }

    if let Some(order) = &observation.order
        && matches!(order.result(), OrderResult::Paid | OrderResult::Unknown)
        && let Ok(name) = order.identity.as_slice().try_into()
        && let Ok(digest) = order.fingerprint.as_slice().try_into()
    {
        // Use the order's storage key as a placeholder for the digest of its id, until the first
        // claim supplies that.
        let subject =
            Subject { label: order.label.clone(), order: Some(OrderDigest(name)), ..subject };
        runs.push((Identity(name), run_of(observation, subject, digest, execution, now)));
    }
    runs
}

/// The request of `observation`, for the record of `subject`. `digest` is that of its fingerprint.
fn run_of(
    observation: &Observation,
    subject: Subject,
    digest: [u8; 32],
    execution: ExecutionId,
    now: StoreTime,
) -> ObservedRun {
    let status =
        u16::try_from(observation.status).ok().filter(|status| (200..600).contains(status));
    let at = StoreTime(now.0.saturating_sub(observation.ago_us));
    let mut run = ObservedRun::of_digest(subject, digest, status, observation.ttl_us, at);

    // An older filter does not report a redirect's target, so a request with the same content
    // counts as following the redirect, whatever its URL.
    let content = observation.content.as_slice().try_into().unwrap_or_default();
    match &mut run.result {
        Ok(outcome) if observation.redirects => {
            outcome.redirect = Some(Box::new(Redirect { from: digest, to: content }))
        }
        // An older filter reports only that there was an error, so 500 stands for its status.
        Err(fail) if observation.failed => fail.status = Some(500),
        Ok(_) | Err(_) => {}
    }

    // Assume the most permissive `on_ambiguous`, since a record keeps the strictest value that it
    // has seen. An older filter reveals whether its rule blocks retries only when it reports an
    // unknown outcome.
    if observation.may_rerun || status.is_some() {
        run.claim.terms.on_ambiguous = OnAmbiguous::Reexecute;
    }

    run.claim.execution = execution;
    // `deliveries` has the digests by which a redirect recognises the request that follows it.
    run.claim.deliveries = vec![content];
    run.claim.terms.strangers = observation.strangers.map(Into::into);
    run.is_rejected = !observation.rejected.is_empty();
    run
}
