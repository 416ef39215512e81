//! Reads what filters up to 0.5.0 report about a request in observe mode.

use crate::key::identity::Identity;
use crate::record::journal::ObservedRun;
use crate::record::order::OrderDigest;
use crate::record::{ExecutionId, OnAmbiguous, Redirect, Subject};
use crate::time::StoreTime;
use crate::wire::state_v1::{Observation, OrderResult};

/// Converts an older filter's `observation`, received at `now`, into observed requests and their records' ids.
/// Such a filter does not send the client's key, so the key and its order get a record each. `execution` must
/// be an unused id.
#[must_use]
pub fn runs(
    observation: &Observation,
    namespace: &str,
    execution: ExecutionId,
    now: StoreTime,
) -> Vec<(Identity, ObservedRun)> {
    let subject = observation.subject(namespace);
    let run = |name: &[u8], digest: &[u8], subject| {
        let (name, digest) = (Identity(name.try_into().ok()?), digest.try_into().ok()?);
        let status =
            u16::try_from(observation.status).ok().filter(|status| (200..600).contains(status));
        let at = StoreTime(now.0.saturating_sub(observation.ago_us));
        let mut run = ObservedRun::of_digest(subject, digest, status, observation.ttl_us, at);
        // An older filter does not report a redirect's target, so a request with the same content counts as following
        // the redirect, whatever its URL.
        let content = observation.content.as_slice().try_into().unwrap_or_default();
        match &mut run.result {
            Ok(outcome) if observation.redirects => {
                outcome.redirect = Some(Box::new(Redirect { from: digest, to: content }))
            }
            Err(fail) if observation.failed => fail.status = Some(500),
            Ok(_) | Err(_) => {}
        }
        // Assume the most permissive `on_ambiguous`, since a record keeps the strictest value that it has seen. An
        // older filter reveals whether its rule blocks retries only when it reports an unknown outcome.
        if observation.may_rerun || status.is_some() {
            run.claim.terms.on_ambiguous = OnAmbiguous::Reexecute;
        }
        (run.claim.execution, run.claim.deliveries) = (execution, vec![content]);
        run.claim.terms.strangers = observation.strangers.map(Into::into);
        run.is_rejected = !observation.rejected.is_empty();
        Some((name, run))
    };
    let mut runs = Vec::new();
    if observation.ran {
        runs.extend(run(&observation.name, &observation.fingerprint, subject.clone()));
    }
    if let Some(order) = &observation.order
        && matches!(order.result(), OrderResult::Paid | OrderResult::Unknown)
    {
        // Use the order's storage key as a placeholder for the digest of its id, until the first claim supplies that.
        let subject = Subject {
            label: order.label.clone(),
            order: order.identity.as_slice().try_into().ok().map(OrderDigest),
            ..subject
        };
        runs.extend(run(&order.identity, &order.fingerprint, subject));
    }
    runs
}
