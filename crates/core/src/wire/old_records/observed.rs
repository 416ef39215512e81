//! Up to 0.5.0, observe mode stored a placeholder with only an HTTP status and the digest of a
//! fingerprint. This file makes an ordinary record of it.
//!
//! That record's fingerprint has the version 0, until a claim with the same digest supplies the
//! fingerprint's other fields.

use std::time::Duration;

use crate::bounds::{ATTEMPTS_MAX, LEASE_MIN_MS, TTL_MAX_S};
use crate::budget::Budget;
use crate::fingerprint::{Candidate, Fingerprint, PartDigests};
use crate::hex;
use crate::operation::{Claim, Fail, FailKind};
use crate::record::attempts::Fate;
use crate::record::journal::ObservedRun;
use crate::record::placeholder::{Placeholder, PlaceholderKind};
use crate::record::{
    CompletedBy, ExecutionId, FinalKind, OnAmbiguous, REST, Record, Sealed, State, Subject, Terms,
};
use crate::time::StoreTime;
use crate::transition::Env;
use crate::transition::observed::attempt;

/// The version of a fingerprint of which only the digest is known.
const UNKNOWN_VERSION: u32 = 0;

impl ObservedRun {
    /// An observe-mode request of which only the fingerprint's `digest` and the final `status` are
    /// known.
    fn of_digest(
        subject: Subject,
        digest: [u8; 32],
        status: Option<u16>,
        ttl: Duration,
        at: StoreTime,
    ) -> Self {
        let fingerprint = Fingerprint { version: UNKNOWN_VERSION, secret: String::new(), digest };
        let upstream_key =
            format!("observed-{}", hex::encode(digest.get(..12).unwrap_or_default()));

        let ttl = ttl.min(Duration::from_secs(TTL_MAX_S));
        // The rule's settings were not kept, so these stand in for them. `Hold` lets no retry run
        // after an unknown outcome.
        let terms = Terms {
            on_ambiguous: OnAmbiguous::Hold,
            attempts_max: ATTEMPTS_MAX,
            lease: Duration::from_millis(LEASE_MIN_MS),
            ttl,
            held_ttl: ttl,
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        };

        let claim = Claim {
            execution: ExecutionId::OBSERVED,
            candidates: vec![Candidate {
                fingerprint,
                upstream_key,
                recipe: 0,
                parts: PartDigests::default(),
            }],
            terms,
            subject,
            previous: Vec::new(),
            gateway: String::new(),
            budget: Budget::default(),
            waited: false,
            age: Duration::ZERO,
            heeds_loss: false,
            has_default_loss: false,
            only_looks: false,
            deliveries: Vec::new(),
            is_brief: false,
        };

        // No status means that the outcome is unknown.
        let outcome = status.map(|status| Sealed {
            status,
            kind: FinalKind::of(status, None),
            ..Sealed::default()
        });
        Self {
            claim,
            began_at: at,
            ended_at: at,
            result: outcome
                .ok_or_else(|| Fail::observed(FailKind::Ambiguous, None, Duration::ZERO)),
            may_mean_running: false,
            wait_ms: 0,
            is_rejected: false,
            is_resent: false,
            cannot_tell: None,
        }
    }
}

impl Placeholder {
    /// Converts this placeholder for an observe-mode request into a record with the
    /// same expiry.
    #[must_use]
    pub fn record(&self, subject: Subject, now: StoreTime) -> Option<Record> {
        let PlaceholderKind::Observed { fingerprint, status, .. } = &self.kind else { return None };
        if !self.counts(&subject.namespace, now) {
            return None;
        }

        // The placeholder has no timestamp. Backdate the new record by the minimum
        // age for deletion (`REST`), so that an operator can delete it at once.
        let at = now.minus(REST);
        let digest = fingerprint.as_slice().try_into().unwrap_or_default();
        let run = ObservedRun::of_digest(subject, digest, *status, self.until.since(at), at);

        let mut record = attempt::add(None, &run, &Env::default())?;
        // The record's time is made up, so it must not suggest that the request is still running.
        record.attempts.set_fate(Fate::Unknown, |attempt| attempt.fate == Fate::MayRun);
        // Nothing says whether the request had an effect, so its key never passes to another request.
        record.trail = None;
        Some(record)
    }

    /// Converts this placeholder for an observe-mode request into a record. The `claim` that found
    /// the placeholder supplies the settings, and identifying details such as the client and the
    /// rule.
    #[must_use]
    pub fn record_for(&self, claim: &Claim, now: StoreTime) -> Option<Record> {
        let mut subject = Subject { request_id: String::new(), ..claim.subject.clone() };
        if subject.is_order() {
            // Do not copy the claim's key and path: another key, path or rule may have paid the
            // order. Even a refund's rule can find this record, under one of its previous names in
            // the store.
            subject.key = String::new();
            subject.request = String::new();
            subject.request_host = String::new();
            if !claim.previous.is_empty() {
                subject.rule.clear();
            }
        }

        let mut record = self.record(subject, now)?;
        record.terms = Terms { ttl: record.terms.ttl, outcomes: 0, ..claim.terms };
        record.leave_to_person();
        Some(record)
    }
}

impl Record {
    /// If the record has only the digest of its fingerprint, fills in the rest from `claim`, so that
    /// requests can be compared with the record and an operator can resolve it.
    pub(crate) fn complete_old_fingerprint(&mut self, claim: &Claim) {
        let stored = &self.candidate.fingerprint;
        let is_resolved = matches!(self.state, State::Completed { by: CompletedBy::Operator, .. });
        if stored.version != UNKNOWN_VERSION || is_resolved {
            return;
        }

        let digest = stored.digest;
        let same = claim.candidates.iter().find(|candidate| candidate.fingerprint.digest == digest);
        let Some(mut candidate) = same.or(claim.candidates.first()).cloned() else { return };
        // The claim is a different request. Keep the stored digest, so that the two still differ.
        if same.is_none() {
            candidate.fingerprint.version = UNKNOWN_VERSION;
            candidate.fingerprint.digest = digest;
        }

        if self.is_order() {
            candidate.upstream_key.clone_from(&self.candidate.upstream_key);
        } else if self.subject.label.is_empty() {
            self.subject.label.clone_from(&claim.subject.label);
        }
        self.candidate = candidate;

        if let Some(order) = claim.subject.order() {
            self.subject.move_to(Some(order));
        }
        self.subject.scope = claim.subject.scope;
        self.subject.host.clone_from(&claim.subject.host);
        self.terms.held_ttl = self.terms.held_ttl.max(claim.terms.held_ttl);
        self.terms.second_person |= claim.terms.second_person;
    }
}
