//! The *journal*: a record's list of its latest requests in observe mode, where a rule blocks
//! nothing and only reports. From it, [`crate::transition::observed`] derives what has happened,
//! and what enforcing would have answered.

use super::{ExecutionId, Record, Sealed};
use crate::operation::{Claim, Fail};
use crate::time::StoreTime;

/// How many observe-mode requests a record keeps. A request that is reported after this many newer
/// ones counts as the oldest.
pub const RUNS_MAX: usize = 12;

/// A key's latest requests in observe mode. Gateways report them in any order, so the record is
/// derived from them all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Journal {
    /// The record as it was before the requests in `runs`. Its own `journal` is `None`.
    pub base: Option<Record>,
    /// The requests that passed in observe mode, sorted by start time.
    pub runs: Vec<ObservedRun>,
}

/// What the gateway would have claimed and reported for a request that it let pass in observe mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedRun {
    /// The claim that an enforcing gateway would have sent.
    pub claim: Claim,
    /// When the gateway had the whole request.
    pub began_at: StoreTime,
    /// When the response came.
    pub ended_at: StoreTime,
    /// The request's final outcome, without headers or body, or else its failure.
    pub result: Result<Sealed, Fail>,
    /// Whether the response would mean "still running" if an earlier attempt had an unknown
    /// outcome, as a 409 does.
    pub may_mean_running: bool,
    /// How long the rule lets a duplicate wait, in ms.
    pub wait_ms: u32,
    /// Whether enforce mode would have refused this observe-mode request before its claim reached
    /// the key's record.
    pub is_rejected: bool,
    /// Whether Envoy's own retries have sent the request to the service more than once.
    pub is_resent: bool,
    /// Set if an enforcing gateway might have got another result.
    pub cannot_tell: Option<CannotTell>,
}

/// Why observe mode cannot show what enforcing would have done with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CannotTell {
    /// The client hung up. An enforcing gateway would have waited for the answer.
    HungUp,
    /// The request exceeded the Envoy route's timeout or the rule's. In enforce mode, only the
    /// rule's timeout applies, and the gateway still waits for a late response.
    Timeout,
    /// The body is needed to classify the response, but was too large to copy, or has an unknown
    /// encoding.
    UnreadableBody,
    /// Envoy retried the request itself, and does not show the first response to the filter.
    EnvoyRetried,
    /// Under `on_ambiguous: ask`, the server would have asked the service, whose answer is unknown.
    /// Or a session's request would have run after the one that it has overlapped, and the service
    /// may then have refused it.
    ServiceDecides,
    /// The key was stored under another rule, under another storage key, or with the host spelled
    /// differently.
    RuleChanged,
    /// There were more retries than a retry budget always allows, so enforce mode might have
    /// refused this retry.
    RetryBudget,
    /// The gateway's report of an observe-mode request was lost before it reached the store.
    ReportLost,
}

impl CannotTell {
    /// The admin API's name for this reason why observe mode cannot predict the result of enforce
    /// mode.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::HungUp => "hung_up",
            Self::Timeout => "timeout",
            Self::UnreadableBody => "unreadable_body",
            Self::EnvoyRetried => "envoy_retried",
            Self::ServiceDecides => "service_decides",
            Self::RuleChanged => "rule_changed",
            Self::RetryBudget => "retry_budget",
            Self::ReportLost => "report_lost",
        }
    }
}

impl Record {
    /// Whether the key's latest attempt ran while its rule was in observe mode.
    #[must_use]
    pub fn is_observed(&self) -> bool {
        self.execution == ExecutionId::OBSERVED
    }

    /// The idempotency key that the service got. In observe mode that is the client's own key, or
    /// empty once the record no longer has it. For an order's request without a key, returns the
    /// key that the gateway derived, so that the request still has an identifier.
    #[must_use]
    pub fn upstream_key(&self) -> &str {
        let is_order_without_key = self.is_order() && self.subject.key.is_empty();
        let has_clients_key = self.is_observed() && !is_order_without_key;
        if has_clients_key { &self.subject.key } else { &self.candidate.upstream_key }
    }

    /// The idempotency key that the service got, if it is safe to log and display. Empty in observe
    /// mode unless the record is an order: the service then got the client's own key, which can
    /// decrypt stored responses.
    #[must_use]
    pub fn loggable_upstream_key(&self) -> &str {
        if self.is_observed() && !self.is_order() { "" } else { self.upstream_key() }
    }

    /// The headers with a key that the service is known to have got, and their values. A session
    /// has none.
    #[must_use]
    pub fn sent_keys(&self) -> Vec<(&str, &str)> {
        if self.subject.is_session() {
            return Vec::new();
        }

        let header = self.subject.key_header.as_deref();
        let upstream_key = self.candidate.upstream_key.as_str();
        let clients_key = (header.unwrap_or_default(), self.subject.key.as_str());
        // In observe mode the request passed unchanged. A rule that keeps the client's key sends
        // the upstream key in a header of its own. Otherwise the upstream key replaces the client's.
        let mut sent = if self.is_observed() {
            vec![clients_key]
        } else if self.terms.derives_key == Some(false) {
            vec![clients_key, ("idempotency-operation", upstream_key)]
        } else {
            vec![(header.unwrap_or("idempotency-key"), upstream_key)]
        };

        sent.retain(|(header, value)| !header.is_empty() && !value.is_empty());
        sent
    }
}
