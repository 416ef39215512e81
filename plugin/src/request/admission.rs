//! Decides whether a request passes, is rejected or is guarded, before its key is claimed.
//!
//! A *guarded* request goes upstream only after the server has granted the claim of its idempotency
//! key. A rule can list its *previous* versions, so that retries still find their keys after the
//! rule has changed.
//!
//! A rule in *observe mode* lets every request pass, and only reports what it would have done.
//! `once_per` guards an order whatever its key is, and `one_at_a_time` locks a customer's login
//! *session* in place of a key. A [`Plan`](super::Plan) holds what is known of a guarded request
//! until its body has arrived.

use latchkey_core::config::{Config, KeyRule, Part, Rule, RuleMode};
use latchkey_core::http::problem::Problem;
use latchkey_core::key;
use latchkey_core::request::find_key::{self, Arrived};
use latchkey_core::request::misses::{Reached, usual_key_header};

use super::choice::{self, BodySoFar, NotChosen};
use super::enforce::{self, needs_no_key};
use super::errors::{key_invalid, method_or_path_missing};
use super::{Attributes, Decision, Headers, observe, pause};

/// What to do with a request whose headers are here, and the index of its rule where it has one.
#[derive(Debug)]
pub struct Admission {
    /// The index of the request's rule in the configuration.
    pub rule: Option<usize>,
    /// What to do with the request, such as to pass or reject it.
    pub decision: Decision,
    /// If the request is not guarded, or its key is ignored: how close it came to a rule, and its headers. The statistics
    /// use both to tell operators why.
    pub unguarded: Option<(Reached, Headers)>,
}

impl Admission {
    const fn new(rule: Option<usize>, decision: Decision) -> Self {
        Self { rule, decision, unguarded: None }
    }
}

/// Decides on a request by its headers and attributes.
#[must_use]
pub fn admit(config: &Config, headers: Headers, attributes: &dyn Attributes) -> Admission {
    admit_with(config, headers, attributes, BodySoFar { arrived: Arrived::Headers, bytes: &[] })
}

/// Decides on a request by its headers, its attributes and the `body` so far, which `match.when`
/// may need.
#[must_use]
pub fn admit_with(
    config: &Config,
    headers: Headers,
    attributes: &dyn Attributes,
    body: BodySoFar<'_>,
) -> Admission {
    let paused = pause::Request::of(config, &headers);
    let admission = admit_by_rules(config, headers, attributes, body);
    let Some(paused) = paused else { return admission };

    let decision = paused.decide(config, admission.rule, admission.decision);
    // A request that does not pass shows no gap in the rules.
    let unguarded = admission.unguarded.filter(|_| !matches!(decision, Decision::Reject(_)));
    Admission { rule: admission.rule, decision, unguarded }
}

fn admit_by_rules(
    config: &Config,
    headers: Headers,
    attributes: &dyn Attributes,
    body: BodySoFar<'_>,
) -> Admission {
    let method = headers.first(":method");
    let (Some(method), Some(path)) = (method, headers.first(":path")) else {
        // Only CONNECT has no path. Reject any other request without a method or path, so that it
        // cannot bypass its rule.
        let is_connect = method == Some(b"CONNECT");
        let decision =
            if is_connect { Decision::Pass } else { Decision::Reject(method_or_path_missing()) };
        return Admission::new(None, decision);
    };

    let (index, rule) = match choice::choose_rule(config, &headers, method, path, attributes, body)
    {
        Ok(chosen) => chosen,
        Err(NotChosen { rule, decision, reached }) => {
            let unguarded = reached.map(|reached| (reached, headers));
            return Admission { rule, decision, unguarded };
        }
    };

    let has_key = has_key_in_headers(rule, &headers);
    if matches!(has_key, Ok(false)) && passes_without_key_header(rule) {
        return Admission {
            rule: Some(index),
            decision: Decision::Unkeyed,
            unguarded: Some((Reached::NoKey(index), headers)),
        };
    }

    // Observe mode goes on without a key. It must still report a key in a header that it ignores.
    let is_key_ignored = matches!(has_key, Ok(false))
        && rule.mode == RuleMode::Observe
        && needs_no_key(rule)
        && usual_key_header(&headers.0).is_some();
    let unguarded = is_key_ignored.then(|| (Reached::NoKey(index), Headers(headers.0.clone())));

    let decision = match rule.mode {
        RuleMode::Enforce => has_key
            .and_then(|has_key| enforce::decide(index, rule, has_key, headers, attributes))
            .unwrap_or_else(Decision::Reject),
        RuleMode::Observe => observe::decide(index, rule, has_key, headers, attributes)
            .unwrap_or_else(Decision::ObserveRefused),
    };
    Admission { rule: Some(index), decision, unguarded }
}

/// Whether `rule` is done with a request whose headers have no key: it needs none, and the body
/// cannot have one.
fn passes_without_key_header(rule: &Rule) -> bool {
    if !needs_no_key(rule) || rule.keys().any(KeyRule::reads_body) {
        return false;
    }

    // Observe mode goes on with such a request, because equal content can still show a retry. That
    // does not apply to a rule that locks login sessions.
    rule.mode == RuleMode::Enforce || rule.key.is_session
}

/// Whether the headers alone have a key, under the current rule or a previous one. Under
/// `one_at_a_time`, whether the request may have a session. `Err` is the error for an invalid key.
fn has_key_in_headers(rule: &Rule, headers: &Headers) -> Result<bool, Problem> {
    let request = find_key::Request::new(rule, &headers.0, &[]);
    match rule.one_at_a_time() {
        // Assume that the path has the session. Patterns are slow, so it is read only once, later,
        // together with the body.
        Some(Part::Path(_)) if headers.is_guardable() => return Ok(true),
        Some(part) => return Ok(!request.lacks_session(part)),
        None => {}
    }

    // The current rule comes first. Its error counts only if no previous rule finds a key.
    let current = has_key_at(&request, &rule.key);
    if current == Ok(true) {
        return Ok(true);
    }
    for previous in &rule.previous {
        if has_key_at(&request, &previous.key) == Ok(true) {
            return Ok(true);
        }
    }

    current.map_err(|error| key_invalid(rule, &error))
}

/// Whether `request`, whose body has not arrived, has a key where `source` expects it.
fn has_key_at(
    request: &find_key::Request<'_, Vec<u8>>,
    source: &KeyRule,
) -> Result<bool, key::KeyError> {
    if source.reads_body() {
        return Ok(false);
    }
    Ok(request.key(source)?.is_some())
}
