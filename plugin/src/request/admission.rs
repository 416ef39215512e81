//! Decides whether a request passes, is rejected or is guarded, before its key is claimed.
//!
//! A *guarded* request goes upstream only after the server has granted the claim of its idempotency
//! key. A rule can list its *previous* versions, so that retries still find their keys after the
//! rule has changed.
//!
//! A rule in *observe mode* lets every request pass, and only reports what it would have done.
//! `once_per` guards an order whatever its key is, and `one_at_a_time` locks a customer's login
//! *session* in place of a key. A [`Plan`] holds what is known of a guarded request until its body
//! has arrived.

use latchkey_core::config::{ClientName, Config, Execute, KeyRule, Part, Rule, RuleMode};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::problem::Problem;
use latchkey_core::key;
use latchkey_core::request::find_key::{self, Arrived};
use latchkey_core::request::misses::{Reached, usual_key_header};

use super::choice::{self, BodySoFar, NotChosen, Undecided};
use super::errors::{key_invalid, key_missing, method_or_path_missing, not_guardable};
use super::{Headers, Plan, client, masks, observe, pause};

/// Looks up Envoy's attributes of a request, such as its route's metadata, by attribute path.
pub trait Attributes {
    /// The value of Envoy's request attribute at `path`, or `None` if it is not set.
    fn get(&self, path: &[&str]) -> Option<Vec<u8>>;
}

/// Lets `()` stand for a request that has no Envoy attributes, such as route metadata.
impl Attributes for () {
    fn get(&self, _: &[&str]) -> Option<Vec<u8>> {
        None
    }
}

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

/// What to do with a request whose headers are here.
#[derive(Debug)]
pub enum Decision {
    /// Pass the request unchanged: it has no rule, or nothing that a rule can guard.
    Pass,
    /// Pass the request: its method is unsafe, but no rule matches.
    Unmatched,
    /// Pass the request: it has no key, and its rule requires none.
    Unkeyed,
    /// Pass the request unguarded although it has a key, and mark its response as `bypassed`.
    Bypass,
    /// Reject the request with this error.
    Reject(Problem),
    /// Decide again when the request's body has arrived.
    ReadBody(Box<Undecided>),
    /// Buffer the body, then claim the request's idempotency key.
    Guard(Box<Plan>),
    /// Let the request pass unchanged, and report what the rule would have done.
    Observe(Box<Plan>),
    /// Let the request pass unchanged, and report that the rule would have rejected it.
    ObserveRefused(Problem),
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
            .and_then(|has_key| decide(index, rule, has_key, headers, attributes))
            .unwrap_or_else(Decision::Reject),
        RuleMode::Observe => observe::decide(index, rule, has_key, headers, attributes)
            .unwrap_or_else(Decision::ObserveRefused),
    };
    Admission { rule: Some(index), decision, unguarded }
}

/// Decides on a request in enforce mode. `index` is that of `rule`, and `has_key` says whether the
/// headers have a key. `Err` has the error for the client.
pub(super) fn decide(
    index: usize,
    rule: &Rule,
    has_key: bool,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let key_may_be_in_body = rule.keys().any(KeyRule::reads_body);

    // The responses of gRPC and upgrades cannot be replayed, so such a request is rejected if it
    // needs a key or has one. Its body may never end. So if the rule may read keys from the body,
    // the request counts as having none.
    if !headers.is_guardable() {
        let counts_as_unkeyed = key_may_be_in_body || !has_key;
        if counts_as_unkeyed && needs_no_key(rule) {
            return Ok(Decision::Unkeyed);
        }
        return Err(not_guardable(&headers));
    }

    if !has_key && !key_may_be_in_body && rule.key.required {
        return Err(key_missing(rule));
    }

    make_plan(index, rule, has_key, headers, attributes)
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

const fn needs_no_key(rule: &Rule) -> bool {
    !rule.key.required && rule.once_per.is_none()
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

/// Finds the request's client, and plans to guard the request. Without a client, the request may be
/// rejected or bypassed.
pub(super) fn make_plan(
    index: usize,
    rule: &Rule,
    has_key: bool,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let client = client::name(&rule.client, &headers, attributes);
    // The service's answer later replaces the error about the missing name.
    let asks = matches!(rule.client.name, ClientName::Login(_));
    let (client, previous_clients) = match client::previous_names(rule, &headers, attributes) {
        Ok(previous_clients) => (client, previous_clients),
        Err(problem) if asks => return Err(problem),
        // If the current name has an error too, report that one.
        Err(problem) => (client.and(Err(problem)), Vec::new()),
    };
    let has_no_old_name = previous_clients.iter().all(Option::is_none);

    // `Ok(None)` means that the rule finds no client, and lets such requests pass unguarded.
    let client = match client {
        Ok(None) if has_no_old_name && !rule.asks_who_calls() => {
            return bypass(rule, &headers);
        }
        Ok(client) => Ok(client),
        // Defer the error: only a request with a key needs a client, and the body may have no key
        // either.
        Err(problem) if !has_key || asks => Err(problem),
        Err(problem) => return Err(problem),
    };

    let mut headers = headers.into_text()?;
    // HTTP/2 accepts a method in lower case, but an internal listener's HTTP/1 codec rejects it.
    for (_, method) in headers.iter_mut().filter(|(name, _)| name == ":method") {
        method.make_ascii_uppercase();
    }

    let is_attached = rule.execute == Execute::Attached;
    let would_pass = !has_key && needs_no_key(rule) && !rule.keys().any(KeyRule::reads_body);
    let plan = Plan {
        rule: index,
        client,
        previous_clients,
        headers,
        is_attached,
        has_key,
        would_pass,
        pause: None,
    };
    Ok(Decision::Guard(Box::new(plan)))
}

/// Lets a request from an unidentified client pass unguarded. Rejects it if its key looks like a
/// template that the client has not filled in: see [`key::template`].
fn bypass(rule: &Rule, headers: &Headers) -> Result<Decision, Problem> {
    let request = find_key::Request::new(rule, &headers.0, &[]);
    if !rule.key.reads_body()
        && let Ok(Some(found)) = request.key(&rule.key)
        && let Some(shape) = key::template(found.key.as_str())
    {
        return Err(key_invalid(rule, &key::KeyError::Placeholder(shape)));
    }

    Ok(Decision::Bypass)
}

/// The client's name for display to operators, masked if it is a credential. Empty if the client is
/// unknown.
pub(crate) fn shown_client(
    rule: &Rule,
    headers: &Headers,
    attributes: &dyn Attributes,
    secrets: &[Secret],
) -> String {
    let client = client::name(&rule.client, headers, attributes).ok().flatten();
    masks::shown_client(&rule.client, &client.unwrap_or_default(), secrets)
}
