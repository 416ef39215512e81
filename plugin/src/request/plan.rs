//! A request that waits for its body, and how it becomes a guarded request with a claim.
//!
//! A *claim* asks the server for the right to run the request. It has the key's storage name, and
//! the fingerprints (`candidates`) by which the server tells a retry from another request.
//!
//! A *storage name* (`Subject`) says where the key's record is: namespace, client, and key or
//! order. A rule can list its *previous* versions, whose names the claim carries too, so that a
//! retry still finds its record after the rule has changed.

use std::time::Duration;

use latchkey_core::config::{Config, Execute, ExecuteTo, Rule, RuleMode};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::classify::challenge::is_payment;
use latchkey_core::http::problem::Problem;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Claim;
use latchkey_core::record::ExecutionId;
use latchkey_core::request::context;
use latchkey_core::request::headers::{keeps_encoding, ours};
use latchkey_core::request::recipient::Recipient;
use latchkey_core::request::redirect::Delivery;

use super::errors::rule_unknown;
use super::guarded::prepare_send;
use super::lookup::Lookup;
use super::parts::{self, with_parts};
use super::{Digests, Guarded, Pause, masks};

/// A request whose idempotency key will be claimed once its body has arrived.
#[derive(Debug)]
pub struct Plan {
    pub(super) rule: usize,
    /// The client's name, or the error from identifying it, deferred until the body shows whether a
    /// client is required. `None` if only a previous version of the rule identifies the client.
    pub(super) client: Result<Option<String>, Problem>,
    /// The client's name under each previous version of the rule.
    pub(super) previous_clients: Vec<Option<String>>,
    pub(crate) headers: Vec<(String, String)>,
    /// Whether Envoy's router sends the request, and not the filter.
    pub(crate) is_attached: bool,
    /// Whether the headers have a key.
    pub(super) has_key: bool,
    /// In observe mode: whether enforcing would let the request pass, because it needs no key.
    pub(crate) would_pass: bool,
    pub(super) pause: Option<Pause>,
}

impl Plan {
    /// The index of the request's rule.
    #[must_use]
    pub const fn rule(&self) -> usize {
        self.rule
    }

    /// The client's name. Empty if it is unknown.
    #[must_use]
    pub fn client(&self) -> &str {
        self.current_client()
            .or_else(|| self.previous_clients.iter().find_map(Option::as_deref))
            .unwrap_or_default()
    }

    /// The client's name under the current version of the rule.
    pub(super) fn current_client(&self) -> Option<&str> {
        self.client.as_ref().ok()?.as_deref()
    }

    /// The client's name for display to operators, masked if it is a credential. Empty if `rule`
    /// finds no name.
    pub(crate) fn shown_client(&self, rule: &Rule, secrets: &[Secret]) -> String {
        masks::shown_client(&rule.client, self.current_client().unwrap_or_default(), secrets)
    }

    /// Prepares the request and its claim, now that its `body` has arrived. `None` if it has no key
    /// and needs none.
    ///
    /// # Errors
    /// The error to send to the client if the request is rejected.
    pub fn complete(
        self,
        config: &Config,
        secrets: &[Secret],
        execution: ExecutionId,
        gateway: &str,
        body: Vec<u8>,
    ) -> Result<Option<Guarded>, Problem> {
        let rule = config.rules.get(self.rule).ok_or_else(rule_unknown)?;
        let mut lookup = self.lookup(config, rule, &body, secrets)?;
        if self.pause == Some(Pause::OfPath) && lookup.names.is_empty() {
            return Err(Pause::OfPath.problem());
        }
        lookup.refusal = lookup.refusal.or_else(|| self.pause.map(Pause::problem));
        Ok(self.into_guarded(rule, lookup, secrets, execution, gateway, body))
    }

    /// Builds the guarded request and its claim. `None` if the `lookup` has no names.
    pub(super) fn into_guarded(
        self,
        rule: &Rule,
        Lookup { names, refusal }: Lookup,
        secrets: &[Secret],
        execution: ExecutionId,
        gateway: &str,
        body: Vec<u8>,
    ) -> Option<Guarded> {
        let (subjects, versions): (Vec<_>, Vec<_>) =
            names.into_iter().map(|name| (name.subject, name.versions)).unzip();
        let mut subjects = subjects.into_iter();
        let subject = subjects.next()?;
        let identity = Identity::of(&subject);

        let mut claim = Claim {
            execution,
            // To save hashing, omit what few records need. The server asks for the rest.
            deliveries: Vec::new(),
            is_brief: true,
            candidates: Vec::new(),
            previous: subjects.collect(),
            // The rule's settings that the record keeps, such as its lease and retention.
            terms: rule.terms_for(&subject.client),
            subject,
            gateway: gateway.to_owned(),
            budget: rule.retry.budget,
            // The engine sets these two later, if the request has to wait or belongs to a session.
            waited: false,
            age: Duration::ZERO,
            // Whether the request must not run while the store is known to have lost data.
            heeds_loss: rule.heeds_loss,
            has_default_loss: rule.heeds_loss && rule.has_default_loss,
            only_looks: refusal.is_some(),
        };

        // In observe mode, the server cannot ask for more fingerprints.
        let omits_fingerprints = rule.mode == RuleMode::Enforce && claim.may_omit_fingerprints();
        let (mut digests, recipient, delivery) = with_parts(&self.headers, &body, |parts| {
            let recipient = Recipient::of(rule, &claim.terms, parts, secrets);
            // `one_at_a_time` locks a customer's login session in place of a key.
            let digests = match rule.one_at_a_time() {
                Some(session_part) => Digests::of_session(parts, session_part, rule),
                None if omits_fingerprints => Digests::brief(parts, versions, rule),
                None => Digests::full(parts, &versions, rule),
            };
            (digests, recipient, Delivery::of(parts, self.scheme()))
        });
        claim.candidates = digests.candidates(&claim.subject, identity, secrets);

        let has_payment = self.has_payment();
        let has_shared_routes = self.has_shared_routes(rule);
        let cross_origin = self.headers.iter().any(|(name, _)| name == "origin");
        let client_key = self.key_headers(rule);
        let upstream_key = rule.key.upstream_for(&body);
        let keeps_encoding = keeps_encoding(&self.headers, rule);
        let (send, unsent) = prepare_send(rule, self.is_attached, self.headers, body);
        digests.unsent = unsent;
        Some(Guarded {
            rule: self.rule,
            identity,
            claim,
            digests,
            delivery,
            has_payment,
            has_shared_routes,
            context: None,
            client_key,
            upstream_key,
            keeps_encoding,
            refusal: refusal.map(Box::new),
            send,
            cross_origin,
            recipient,
        })
    }

    /// The headers that carry the client's idempotency key.
    fn key_headers(&self, rule: &Rule) -> Vec<(String, String)> {
        self.headers.iter().filter(|(name, _)| is_key_header(name, rule)).cloned().collect()
    }

    /// The request's method, address and `body`, to recognise a request that follows a redirect.
    #[must_use]
    pub fn delivery(&self, body: &[u8]) -> Delivery {
        with_parts(&self.headers, body, |parts| Delivery::of(parts, self.scheme()))
    }

    fn scheme(&self) -> &[u8] {
        // Services read the client's scheme in this header, which Envoy sets unless it trusts a
        // proxy's.
        let forwarded = self.header("x-forwarded-proto");
        if forwarded.is_empty() { self.header(":scheme") } else { forwarded }
    }

    /// Whether the request has a payment header, as in x402.
    #[must_use]
    pub fn has_payment(&self) -> bool {
        self.headers.iter().any(|(name, _)| is_payment(name))
    }

    /// Whether the request goes through an internal listener that has the client's own routes.
    pub(crate) fn has_shared_routes(&self, rule: &Rule) -> bool {
        matches!(rule.execute, Execute::Detached { to: ExecuteTo::Cluster(_), .. })
            && (rule.sends_context || !self.header(context::FROM_SCRIPT).is_empty())
    }

    /// The first value of the header `wanted`. Empty if the header is missing.
    pub(super) fn header(&self, wanted: &str) -> &[u8] {
        parts::header(&self.headers, wanted)
    }
}

fn is_key_header(name: &String, rule: &Rule) -> bool {
    name == ours::KEY || rule.keys().any(|key| key.headers.contains(name))
}
