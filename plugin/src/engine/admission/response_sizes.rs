//! Predicts the size of a request's response, from the recent responses of its endpoint.
//!
//! Envoy buffers the response to the filter's call whole, and shows it to the filter only then. So
//! the filter can limit that memory only by reserving it before the request runs.
//!
//! One rule can guard small payments and large exports. So each endpoint has its own prediction, and
//! the rule's counts only for an endpoint that has had no response yet.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};

use latchkey_core::operation::Claim;

/// How many endpoints a worker knows. Paths with names in them can give any number.
const ENDPOINTS_MAX: usize = 1024;

/// A smaller response closes this part of its gap to the prediction: one eighth.
const DECAY_DIVISOR: u64 = 8;

/// A rule's method and path, without the segments that look like ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::engine) struct Endpoint {
    rule: usize,
    pub(super) digest: u64,
}

/// The predicted sizes of responses, in bytes.
#[derive(Debug, Default)]
pub(in crate::engine) struct ResponseSizes {
    by_endpoint: BTreeMap<Endpoint, u64>,
    by_rule: BTreeMap<usize, u64>,
}

impl Endpoint {
    pub(in crate::engine) fn of(rule: usize, claim: &Claim) -> Self {
        let mut hasher = DefaultHasher::new();
        for segment in claim.subject.request.as_bytes().split(|byte| *byte == b'/') {
            if !segment.iter().any(u8::is_ascii_digit) {
                hasher.write(segment);
            }
        }
        Self { rule, digest: hasher.finish() }
    }
}

impl ResponseSizes {
    pub(in crate::engine) fn predict(&self, endpoint: Endpoint) -> u64 {
        let known = self.by_endpoint.get(&endpoint).or_else(|| self.by_rule.get(&endpoint.rule));
        known.copied().unwrap_or(0)
    }

    /// Learns from a response of this size. An error is short, and says nothing about the responses
    /// that follow an outage. So only a success can lower a prediction.
    pub(in crate::engine) fn note(&mut self, endpoint: Endpoint, bytes: u64, is_success: bool) {
        if !is_success && bytes <= self.predict(endpoint) {
            return;
        }

        follow(self.by_rule.entry(endpoint.rule).or_default(), bytes);
        let is_full = self.by_endpoint.len() >= ENDPOINTS_MAX;
        if let Some(predicted) = self.by_endpoint.get_mut(&endpoint) {
            follow(predicted, bytes);
            return;
        }
        if is_full {
            // The endpoints in use come back with their next response.
            self.by_endpoint.clear();
        }
        self.by_endpoint.insert(endpoint, bytes);
    }
}

/// A prediction rises at once, and falls slowly.
const fn follow(predicted: &mut u64, bytes: u64) {
    let gap = predicted.saturating_sub(bytes);
    *predicted = bytes.saturating_add(gap.saturating_sub(gap.div_ceil(DECAY_DIVISOR)));
}
