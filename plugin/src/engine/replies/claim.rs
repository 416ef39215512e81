//! Fits a request's claim to the record that the server has found: changes the claim as the server
//! asks, and checks that a grant or a stored response belongs to this request.
//!
//! After a rule has changed, a key has *previous names*, under which its record may be stored.
//! Under `once_per`, the record belongs to an *order*, which several keys may try to pay.

use latchkey_core::config::{Config, Rule};
use latchkey_core::fingerprint::{Candidate, Secret};
use latchkey_core::operation::{Claim, Detour, Verdict};
use latchkey_core::record::{Outcome, Sealed};

use crate::engine::Command;
use crate::engine::execution::{Execution, Stage};

impl Execution {
    /// Makes the change (`detour`) that the server has asked for in a new request's claim. If that
    /// is impossible, the client gets an error.
    pub(super) fn change_claim(
        &mut self,
        detour: Detour,
        rule: &Rule,
        config: &Config,
        secrets: &[Secret],
        out: &mut Vec<Command>,
    ) {
        self.complete_claim(rule, secrets);
        let Stage::Claiming { request, .. } = &mut self.stage else { return };

        // The changed claim may identify the client by another name. The execution's memory stays
        // charged to the original name.
        if self.first_client.is_none() {
            self.first_client = Some(self.claim.subject.client.clone());
        }

        let identity = if let Detour::OrderName {
            index,
            rule: stored_rule,
            request: stored_request,
        } = &detour
            && config.is_foreign_order(rule, stored_request, stored_rule)
        {
            // The order under that previous name is another rule's, such as a payment's if this is
            // a refund. So claim again without that name.
            request.digests.drop_previous(*index, &mut self.claim).map(|()| self.identity)
        } else {
            request.digests.apply_detour(detour, &mut self.claim, &request.send, secrets)
        };

        match identity {
            Some(identity) => self.identity = identity,
            None => self.answer_with_verdict(Verdict::RuleChanged, rule, out),
        }
    }

    /// Whether the `granted` fingerprint and upstream key belong to this request. The checksum of
    /// the fingerprint's settings is not compared, because old records lack it. Under
    /// `once_per`, the upstream key is not compared either, because the order's record determines
    /// that key.
    pub(super) fn has_candidate(&self, granted: &Candidate) -> bool {
        let is_on_order = self.claim.subject.is_order();
        self.claim.candidates.iter().any(|own| {
            own.fingerprint == granted.fingerprint
                && (own.upstream_key == granted.upstream_key || is_on_order)
        })
    }

    /// Decrypts the stored outcome in the server's `verdict`, if it has one. `None` if decryption
    /// fails for this request.
    pub(super) fn decrypt_verdict(
        &self,
        verdict: Verdict,
        secrets: &[Secret],
    ) -> Option<Verdict<Outcome>> {
        verdict.open(|sealed| self.decrypt(&sealed, secrets))
    }

    fn decrypt(&self, sealed: &Sealed, secrets: &[Secret]) -> Option<Outcome> {
        let Claim { subject, candidates, .. } = &self.claim;
        let open = |key: &str| sealed.open(secrets, &self.identity, key, candidates);

        let outcome = open(subject.lock_key());
        if outcome.is_some() || subject.mask.is_none() {
            return outcome;
        }

        // Also try to decrypt with the key's masks (keyed digests). If the key is a credential, the
        // server knows only its mask, so it uses the mask to encrypt an outcome that an operator
        // enters.
        secrets.iter().find_map(|secret| open(&secret.mask(subject.key.as_bytes())))
    }
}
