//! What a gateway reports about a request in observe mode, where rules let every request pass. The
//! report also has the claim that enforcing would have sent, and the request's result.
//!
//! From claim and result, [`crate::transition::observed`] decides what enforce mode would have
//! done. This module covers what no record can show: Envoy's own retries, identical requests that
//! share no key, and why enforce mode might have got another result.

mod transport;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use self::transport::{Exceeded, Transport, written_rules};
use crate::config::{Execute, Rule};
use crate::http::classify::{self, Origin, Route, UpstreamResponse, is_ended_by_client};
use crate::key::identity::{Identity, framed_digest};
use crate::record::Subject;
use crate::record::journal::{CannotTell, ObservedRun};
use crate::time::StoreTime;
use crate::wire::state_v1::Observation;

/// The longest time between two equal requests without a common key for which the second looks like
/// a retry.
///
/// Clients retry within seconds, and people order the same thing again after minutes.
pub const ALIKE: Duration = Duration::from_mins(1);

/// The tolerated skew between a gateway's clock and the store's. It includes the report's
/// latency, and the time since the server's last contact with the store.
const CLOCKS_DIFFER: Duration = Duration::from_secs(5);

/// Who produced a response in observe mode: the upstream, another filter, or Envoy itself.
#[must_use]
pub fn origin(response: &UpstreamResponse<'_>) -> Origin {
    // Nothing goes through an internal listener here. But Envoy's attributes give the same details
    // and attempt count as that listener's headers, and `Route::Internal` judges by those.
    let origin = classify::origin(Route::Internal, response);
    // `attempts` is Envoy's count of its router's tries, as text.
    let is_unsent = matches!(response.attempts, None | Some(b"" | b"0"));
    if is_unsent && !matches!(origin, Origin::Filter(_)) { Origin::NeverSent } else { origin }
}

/// Whether Envoy's own retries or hedging have sent the request to the service more than once.
///
/// Envoy tells filters the number of attempts, but only the result of the last one: a retry after a
/// 500 and a retry after a refused connection look the same. If the last attempt was not sent
/// either, the service was most likely down for all of them.
#[must_use]
pub fn is_resent(response: &UpstreamResponse<'_>) -> bool {
    // The function `origin` takes a failed connection for "never sent" only on a first attempt,
    // since an earlier one may have been sent. To learn whether the last attempt was sent, pass it
    // as if it were the first.
    response.was_retried()
        && origin(&UpstreamResponse { attempts: Some(b"1"), ..*response }) != Origin::NeverSent
}

/// Why enforce mode might have got another result than this observe-mode `response`, which took
/// `duration`. `None` if the result would have been the same.
#[must_use]
pub fn cannot_tell(
    response: &UpstreamResponse<'_>,
    duration: Duration,
    rule: &Rule,
) -> Option<CannotTell> {
    if response.was_retried() {
        return Some(CannotTell::EnvoyRetried);
    }

    // Attached mode forwards the client's own request instead of making a separate call, so observe
    // mode and enforce mode get the same response.
    let Execute::Detached { timeout_ms, .. } = rule.execute else { return None };
    let is_unanswered = origin(response) == Origin::Unknown;
    if is_unanswered && response.details.is_some_and(is_ended_by_client) {
        return Some(CannotTell::HungUp);
    }
    let has_timed_out = is_unanswered && matches!(response.status, Some(408 | 504));
    (has_timed_out || duration > Duration::from_millis(u64::from(timeout_ms)))
        .then_some(CannotTell::Timeout)
}

impl ObservedRun {
    /// Converts an observed request's start and end to the store's clock. The gateway's report
    /// arrived at `now`, and says that the request ended `ago` earlier.
    ///
    /// The gateway's timestamps are kept unless they are clearly wrong. Otherwise the varying
    /// latency of reports would make consecutive requests seem to overlap.
    pub fn move_to_store_clock(&mut self, now: StoreTime, ago: Duration) {
        let estimate = now.minus(ago);
        if estimate.distance(self.ended_at) > CLOCKS_DIFFER {
            self.began_at = estimate.minus(self.ended_at.since(self.began_at));
            self.ended_at = estimate;
        }
    }
}

impl Observation {
    /// What operators see of an observe-mode request that a gateway of `namespace` has reported.
    #[must_use]
    pub fn subject(&self, namespace: &str) -> Subject {
        Subject {
            namespace: namespace.to_owned(),
            rule: self.rule.clone(),
            client: self.client.clone(),
            request: self.request.clone(),
            request_id: self.request_id.clone(),
            ..Subject::default()
        }
    }
}

/// A digest of client and fingerprint, which identifies a request regardless of its idempotency
/// key.
#[must_use]
pub fn name_by_content(client: &Identity, fingerprint: &[u8; 32]) -> [u8; 32] {
    framed_digest([&client.0[..], fingerprint])
}

/// A client's latest request with a given fingerprint. Observe mode stores it to find retries that
/// share no key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentRequest {
    /// When the request ended.
    pub at_us: StoreTime,
    /// The request's id in the gateway's log.
    pub request_id: String,
    /// The identity of the request's key, if it has one.
    pub key: Option<String>,
}

impl RecentRequest {
    /// Whether the two requests look like a request and its retry, although they share no key.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        (self.key.is_none() || self.key != other.key) && self.at_us.distance(other.at_us) <= ALIKE
    }
}
