//! Observe mode: the request passes unchanged, and the filter reports what its rule would have
//! done. This file prepares that report, an `Observation`, from the request.
//!
//! The server finds repeats by an observation's `name`: a digest of the key, or of the content if
//! there is no key. `other_name` has the content's digest next to a key, which shows a client that
//! retries with a new key.
//!
//! `once_per` guards an order whatever its key is, and `one_at_a_time` locks a customer's login
//! *session* in place of a key. A *claim* is the message that would have asked the server whether
//! the request may run.

use latchkey_core::config::{Config, KeyRule, Rule};
use latchkey_core::fingerprint::{BodyMode, Recipe, Secret};
use latchkey_core::http::problem::{Kind, Problem};
use latchkey_core::key::identity::Identity;
use latchkey_core::observe::name_by_content;
use latchkey_core::operation::Claim;
use latchkey_core::record::{ExecutionId, Subject};
use latchkey_core::request::recipient::Recipient;
use latchkey_core::request::redirect::Delivery;
use latchkey_core::wire::state_v1::Observation;

use super::enforce::{self, make_plan, shown_client};
use super::errors::key_missing;
use super::guarded::add_deliveries;
use super::lookup::Lookup;
use super::parts::with_parts;
use super::{Attributes, Decision, Guarded, Headers, Plan, description, masks};

/// Decides on a request in observe mode. `has_key` says whether its headers have a key, or why that
/// key is invalid. `Err` has the error that enforce mode would have sent to the client.
pub(super) fn decide(
    index: usize,
    rule: &Rule,
    has_key: Result<bool, Problem>,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let decision = if rule.once_per.is_some() && headers.is_guardable() {
        // Observe the request even if its key is missing or invalid, because it can still pay its
        // order.
        make_plan(index, rule, has_key.unwrap_or(false), headers, attributes)?
    } else if matches!(has_key, Ok(false)) && reads_key_from_headers(rule) && headers.is_guardable()
    {
        // Without a key, observe the request anyway: equal content from one client suggests a
        // retry. If the client is unknown too, there is nothing to compare.
        let has_key = false;
        match make_plan(index, rule, has_key, headers, attributes) {
            Ok(decision @ Decision::Guard(_)) => decision,
            Ok(_) | Err(_) if rule.key.required => return Err(key_missing(rule)),
            Ok(_) | Err(_) => Decision::Unkeyed,
        }
    } else {
        enforce::decide(index, rule, has_key?, headers, attributes)?
    };

    let Decision::Guard(plan) = decision else { return Ok(decision) };
    Ok(Decision::Observe(plan))
}

/// Whether `rule` has a key, and not a session, and none of its versions reads it from the body.
fn reads_key_from_headers(rule: &Rule) -> bool {
    !rule.key.is_session && !rule.keys().any(KeyRule::reads_body)
}

/// The observe mode report for a request that `rule` would have rejected.
#[must_use]
pub fn rejected(
    rule: &Rule,
    problem: &Problem,
    headers: Headers,
    attributes: &dyn Attributes,
    secrets: &[Secret],
) -> Observation {
    Observation {
        rejected: problem.kind.outcome().to_owned(),
        ..describe(rule, headers, attributes, secrets)
    }
}

/// Describes a request for operators from its headers: its rule, client, method, path and request
/// id.
pub(crate) fn describe(
    rule: &Rule,
    headers: Headers,
    attributes: &dyn Attributes,
    secrets: &[Secret],
) -> Observation {
    let client = shown_client(rule, &headers, attributes, secrets);
    let headers = headers.into_text().unwrap_or_default();
    Observation { client, ..new_observation(rule, &headers) }
}

/// Describes a request for operators: its rule, method, path and request id.
fn new_observation(rule: &Rule, headers: &[(String, String)]) -> Observation {
    Observation {
        rule: rule.name.clone(),
        request: description::request(rule, headers, ""),
        request_id: description::request_id(rule, headers),
        ..Observation::default()
    }
}

/// A request that has passed in observe mode, and whose response has not ended yet.
pub(crate) struct ObservedRequest {
    pub(crate) observation: Observation,
    /// The claim that enforce mode would have sent. `None` if the request has neither a key nor an
    /// order id.
    pub(crate) claim: Option<Claim>,
    /// Set for an unauthenticated webhook event or a JSON-RPC request, whose replay would have been
    /// checked or adapted.
    pub(crate) recipient: Option<Recipient>,
    /// The request's method, address and body, to recognise a request that follows a redirect.
    pub(crate) delivery: Delivery,
    /// Whether the request has a payment header, as in x402.
    pub(crate) has_payment: bool,
    /// Whether its body is above the rule's limit.
    pub(crate) is_too_large: bool,
}

impl Plan {
    /// Collects what observe mode reports about the request, now that its `body` has arrived.
    /// `None` only if the configuration lacks the rule, a secret or a fingerprint setting.
    pub(crate) fn observe(
        self,
        config: &Config,
        secrets: &[Secret],
        execution: ExecutionId,
        gateway: &str,
        body: &[u8],
    ) -> Option<ObservedRequest> {
        let rule = config.rules.get(self.rule)?;
        let secret = secrets.first()?;

        let mut observation = new_observation(rule, &self.headers);
        observation.client = self.first_shown_client(rule, secrets).unwrap_or_default();
        // The rule's limits for unauthenticated senders, if they apply to this client.
        observation.strangers = rule.terms_for(self.client()).strangers.map(Into::into);

        // Find the names under which the store would keep the request: those of its key, order or
        // session, also under earlier versions of the rule.
        let relaxed_rule;
        // Whether the request has a client, and no fault but a missing key. Only then is it
        // compared by content below.
        let mut lacks_only_key = self.client.is_ok();
        let mut lookup = match self.lookup(config, rule, body, secrets) {
            Ok(lookup) => lookup,
            Err(problem) => {
                problem.kind.outcome().clone_into(&mut observation.rejected);
                lacks_only_key &= problem.kind == Kind::KeyMissing;

                // The rule would have rejected this request, but observe mode lets it run. Under
                // `once_per`, record the request even if it has only an idempotency key or only an
                // order id.
                if rule.once_per.is_some() {
                    relaxed_rule = relax(rule, problem.kind);
                    self.lookup(config, &relaxed_rule, body, secrets).unwrap_or_default()
                } else {
                    Lookup::default()
                }
            }
        };
        if let Some(problem) = lookup.refusal.take() {
            problem.kind.outcome().clone_into(&mut observation.rejected);
        }

        let client = client_for_comparing(config, rule, &observation.client);

        // The request has no key, order or session, so there is no claim. Only its content can show
        // a retry.
        if lookup.names.is_empty() {
            if let Some(client) = client
                && lacks_only_key
            {
                observation.name = self.name_by_raw_content(&client, secret, body);
            }
            return Some(ObservedRequest {
                observation,
                claim: None,
                recipient: None,
                delivery: self.delivery(body),
                has_payment: self.has_payment(),
                is_too_large: false,
            });
        }

        let Guarded { mut claim, digests, recipient, delivery, has_payment, .. } =
            self.into_guarded(rule, lookup, secrets, execution, gateway, body.to_vec())?;
        // Add the digests that recognise a followed HTTP redirect to the claim now, because in
        // observe mode the server cannot ask for them later.
        add_deliveries(&mut claim, &delivery, recipient.as_ref(), secrets);
        digests.add_cookies(&mut claim.subject, secrets);

        set_names_from_claim(&mut observation, &claim, rule, client)?;
        let (claim, is_too_large) = (Some(claim), false);
        Some(ObservedRequest { observation, claim, recipient, delivery, has_payment, is_too_large })
    }

    /// What observe mode reports about a request that `rule` would have rejected for its size.
    pub(crate) fn observe_too_large(&self, rule: &Rule, secrets: &[Secret]) -> ObservedRequest {
        let observation = Observation {
            client: self.first_shown_client(rule, secrets).unwrap_or_default(),
            rejected: Kind::PayloadTooLarge.outcome().to_owned(),
            ..new_observation(rule, &self.headers)
        };
        ObservedRequest {
            observation,
            claim: None,
            recipient: None,
            delivery: self.delivery(&[]),
            has_payment: self.has_payment(),
            is_too_large: true,
        }
    }

    /// The observation's name for a request without a key. Hashes the raw bytes, so that requests
    /// which differ in any byte count as different.
    fn name_by_raw_content(&self, client: &Identity, secret: &Secret, body: &[u8]) -> Vec<u8> {
        let content = with_parts(&self.headers, body, |parts| Recipe::default().digest(parts));
        name_by_content(client, &secret.fingerprint(&content)).to_vec()
    }

    /// The client's name for operators, under the first version of `rule` that finds a name.
    fn first_shown_client(&self, rule: &Rule, secrets: &[Secret]) -> Option<String> {
        let previous_clients = self.previous_clients.iter().map(Option::as_deref);
        let clients = [self.current_client()].into_iter().chain(previous_clients);

        for (client_rule, client) in rule.clients().zip(clients) {
            if let Some(client) = client {
                return Some(masks::shown_client(client_rule, client, secrets));
            }
        }
        None
    }
}

/// Names `observation` by the key of `claim`, if it has one. With a `client`, also names it by the
/// request's content. `None` if the claim or the rule lacks a fingerprint.
fn set_names_from_claim(
    observation: &mut Observation,
    claim: &Claim,
    rule: &Rule,
    client: Option<Identity>,
) -> Option<()> {
    let Some(key) = Identity::of_key(&claim.subject) else { return Some(()) };
    let fingerprint = claim.candidates.first()?.fingerprint.digest;
    observation.name = key.0.to_vec();
    observation.fingerprint = fingerprint.to_vec();

    // If the fingerprint ignores the body, it cannot show that two requests have equal content.
    if let Some(client) = client
        && rule.fingerprints.first()?.body != BodyMode::Ignore
    {
        observation.other_name = name_by_content(&client, &fingerprint).to_vec();
    }
    Some(())
}

/// A relaxed copy of `rule` that does not reject the request with `problem`. It drops `once_per` if
/// the order id is missing, and otherwise reads no idempotency key.
fn relax(rule: &Rule, problem: Kind) -> Rule {
    if problem == Kind::OrderMissing {
        return Rule { once_per: None, ..rule.clone() };
    }

    let key = KeyRule {
        headers: Vec::new(),
        body: None,
        forms: Vec::new(),
        required: false,
        ..rule.key.clone()
    };
    Rule { key, ..rule.clone() }
}

/// A digest of the namespace and the client alone, for matching that client's requests by content.
///
/// `None` under `once_per` or `one_at_a_time`. Equal content does not prove a retry, so observe
/// mode does not compare it there.
fn client_for_comparing(config: &Config, rule: &Rule, client: &str) -> Option<Identity> {
    if rule.once_per.is_some() || rule.key.is_session {
        return None;
    }

    Some(Identity::of(&Subject {
        namespace: config.namespace.clone(),
        client: client.to_owned(),
        ..Subject::default()
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::{config, request, without};
    use super::super::{Headers, admit};
    use super::*;

    fn observe(fields: &serde_json::Value, headers: Headers, body: &[u8]) -> Observation {
        observe_with_order(fields, headers, body).0
    }

    fn observe_with_order(
        fields: &serde_json::Value,
        headers: Headers,
        body: &[u8],
    ) -> (Observation, Option<Subject>) {
        let mut fields = fields.clone();
        fields["mode"] = json!("observe");
        let config = config(&fields);
        let rule = &config.rules[0];
        let sent = Headers(headers.0.clone());
        let decision = admit(&config, headers, &()).decision;
        if let Decision::ObserveRefused(problem) = &decision {
            return (rejected(rule, problem, sent, &(), &[]), None);
        }
        let Decision::Observe(plan) = decision else { panic!("not observed: {decision:?}") };
        let secrets = [Secret::new("1".to_owned(), b"secret")];
        let watched = plan.observe(&config, &secrets, ExecutionId([1; 16]), "", body).unwrap();
        let order = watched.claim.map(|claim| claim.subject).filter(|subject| subject.is_order());
        (watched.observation, order)
    }

    #[test]
    fn observe_mode_identifies_a_request_by_its_key_and_fingerprints_its_content() {
        let seen = |body: &[u8]| observe(&json!({}), request(&[]), body);
        let (first, other) = (seen(b"1"), seen(b"2"));
        assert_eq!(first, seen(b"1"));
        assert_eq!((first.name.len(), &first.name), (32, &other.name));
        assert_ne!(first.fingerprint, other.fingerprint);
        assert_eq!((first.request.as_str(), first.rejected.as_str()), ("POST /payments", ""));
    }

    #[test]
    fn observe_mode_identifies_a_request_without_a_key_by_client_and_content() {
        let headers = || without("idempotency-key", &[]);
        let seen = |client: &str, body: &[u8]| {
            observe(&json!({ "client": { "fixed": client } }), headers(), body)
        };
        let first = seen("acme", b"1");
        assert_eq!((first.fingerprint.len(), first.rejected.as_str()), (0, "key_missing"));
        assert_eq!(first.name, seen("acme", b"1").name);
        assert_ne!(first.name, seen("acme", b"2").name);
        assert_ne!(first.name, seen("globex", b"1").name);
        let optional = observe(&json!({ "key": { "required": false } }), headers(), b"1");
        assert_eq!((optional.name == first.name, optional.rejected.as_str()), (true, ""));
        let grpc = without("idempotency-key", &[("content-type", b"application/grpc")]);
        let config = config(&json!({ "mode": "observe", "key": { "required": false } }));
        assert!(matches!(admit(&config, grpc, &()).decision, Decision::Unkeyed));
    }

    #[test]
    fn observe_mode_records_the_order_id_even_if_the_key_is_missing_or_invalid() {
        let fields = json!({ "once_per": "x-order", "open_to_strangers": false });
        let order = [("x-order", &b"1001"[..])];
        let (with_key, keys_order) = observe_with_order(&fields, request(&order), b"1");
        let keys_order = keys_order.unwrap();
        assert_eq!(keys_order.label, "1001");
        assert_eq!(with_key.name, observe(&json!({}), request(&order), b"1").name);
        assert!(with_key.other_name.is_empty());

        let long = "k".repeat(300);
        let invalid = request(&[order[0], ("idempotency-key", long.as_bytes())]);
        for (headers, rejected) in
            [(without("idempotency-key", &order), "key_missing"), (invalid, "key_invalid")]
        {
            let (seen, order) = observe_with_order(&fields, headers, b"2");
            assert_eq!((seen.rejected.as_str(), seen.name.len()), (rejected, 0));
            assert_eq!(Identity::of(&order.unwrap()), Identity::of(&keys_order));
        }

        let (no_order, order) = observe_with_order(&fields, request(&[]), b"1");
        assert_eq!((no_order.rejected.as_str(), order), ("order_missing", None));
        assert_eq!(no_order.name, with_key.name);
    }

    #[test]
    fn observe_mode_reports_requests_that_the_rule_would_reject() {
        let long = "k".repeat(300);
        let invalid = observe(&json!({}), request(&[("idempotency-key", long.as_bytes())]), b"");
        assert_eq!((invalid.rejected.as_str(), invalid.name.len()), ("key_invalid", 0));
        assert_ne!(invalid.client, "");
        let fields = json!({ "client": { "header": "x-client-id" } });
        let unknown = observe(&fields, request(&[]), b"");
        assert_eq!((unknown.rejected.as_str(), unknown.name.len()), ("client_unknown", 0));
    }
}
