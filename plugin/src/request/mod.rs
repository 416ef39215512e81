//! Decides whether a request passes, is rejected or is guarded, and has the error texts for invalid requests.
//!
//! A guarded route rejects gRPC instead of passing it, because any client can claim to speak gRPC.

mod choice;
mod client;
mod description;
mod digests;
mod masks;
mod names;
mod observe;
pub(crate) mod value;

use choice::NotChosen;
pub use choice::{BodySoFar, Undecided};
pub use digests::Digests;
use latchkey_core::request::misses::Reached;
pub(crate) use observe::Watched;
pub use observe::rejected;
pub(crate) use observe::seen;

use std::borrow::Cow;

use latchkey_core::config::{
    Config, Execute, KeyRule, Part, Rule, RuleMode, UnkeyedRetries, UpstreamKey, overrides_method,
};
use latchkey_core::fingerprint::{Parts, Recipe, Secret};
use latchkey_core::http::classify::challenge::is_payment;
use latchkey_core::http::problem::{Kind, Problem};
use latchkey_core::http::syntax::connection_names;
use latchkey_core::key;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Claim;
use latchkey_core::record::{ExecutionId, Subject};
use latchkey_core::request::find_key::{self, Arrived, OrderError};
use latchkey_core::request::headers::{forwarded, is_lookalike, kept_attached, ours};
use latchkey_core::request::recipient::Recipient;
use latchkey_core::request::redirect::Delivery;

/// A request's headers, names in lower case as Envoy gives them.
#[derive(Clone, Debug, Default)]
pub struct Headers(pub Vec<(Vec<u8>, Vec<u8>)>);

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
    /// If the request is not guarded: how far the choice has come, and the request's headers.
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

/// A request whose idempotency key will be claimed once its body has arrived.
#[derive(Debug)]
pub struct Plan {
    rule: usize,
    /// The client's name, or the error from identifying it, deferred until the body shows whether a client is
    /// required. `None` if only a previous version of the rule identifies the client.
    client: Result<Option<String>, Problem>,
    previous_clients: Vec<Option<String>>,
    headers: Vec<(String, String)>,
}

/// A guarded request whose body has arrived.
#[derive(Debug)]
pub struct Guarded {
    /// The index of the request's rule.
    pub rule: usize,
    /// The digest under which the request's key is stored.
    pub identity: Identity,
    /// The claim to send to the server.
    pub claim: Claim,
    /// The digests from which the request's fingerprints are computed.
    pub digests: Digests,
    /// The request's method, address and body, to recognise a request that follows a redirect.
    pub delivery: Delivery,
    /// Whether the request has a payment header, as in x402.
    pub has_payment: bool,
    /// The request headers that carry the client's idempotency key.
    pub client_key: Vec<(String, String)>,
    /// How the request is sent to the upstream once the claim is granted.
    pub send: Send,
    /// Whether the request is cross-origin (CORS), so that the response must expose Latchkey's headers.
    pub cross_origin: bool,
    /// Set for an unauthenticated webhook event or a JSON-RPC request, whose replay must be checked or adapted.
    pub recipient: Option<Recipient>,
}

/// How a guarded request is sent upstream. Latchkey's own headers are added later.
#[derive(Debug)]
pub enum Send {
    /// The gateway sends the request with an HTTP call of its own.
    Detached {
        /// The headers to send upstream, including pseudo headers.
        headers: Vec<(String, String)>,
        /// The body.
        body: Vec<u8>,
    },
    /// Envoy's router, which already has the request, forwards it.
    Attached {
        /// The request headers to remove before Envoy forwards the request.
        remove: Vec<String>,
    },
}

// === impl Headers ===

impl Headers {
    /// The first value of the header `name`.
    #[must_use]
    pub fn first<'a>(&'a self, name: &'a str) -> Option<&'a [u8]> {
        self.all(name).next()
    }

    /// All values of the header `name`.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let named = move |(header, _): &&(Vec<u8>, Vec<u8>)| header.as_slice() == name.as_bytes();
        self.0.iter().filter(named).map(|(_, value)| value.as_slice())
    }
}

/// Decides on a request by its headers and attributes.
#[must_use]
pub fn admit(config: &Config, headers: Headers, attributes: &dyn Attributes) -> Admission {
    admit_with(config, headers, attributes, BodySoFar { arrived: Arrived::Headers, bytes: &[] })
}

/// Decides on a request by its headers, its attributes and the `body` so far, which `match.when` may need.
#[must_use]
pub fn admit_with(
    config: &Config,
    headers: Headers,
    attributes: &dyn Attributes,
    body: BodySoFar<'_>,
) -> Admission {
    let (method, path) = (headers.first(":method"), headers.first(":path"));
    let (Some(method), Some(path)) = (method, path) else {
        // Only CONNECT has no path. Reject any other request without a method or path, so that it
        // cannot bypass its rule.
        let connect = method == Some(b"CONNECT");
        let decision = if connect { Decision::Pass } else { Decision::Reject(unreadable()) };
        return Admission::new(None, decision);
    };
    match choice::rule(config, &headers, [method, path], attributes, body) {
        Ok((index, rule)) => {
            let key = has_key(rule, &headers);
            // Observe mode still compares requests without a key, but not those without a session.
            if matches!(key, Ok(false))
                && needs_no_key(rule)
                && !rule.keys().any(KeyRule::reads_body)
                && (rule.mode == RuleMode::Enforce || rule.key.is_session)
            {
                return Admission {
                    rule: Some(index),
                    decision: Decision::Unkeyed,
                    unguarded: Some((Reached::NoKey(index), headers)),
                };
            }
            let decision = match rule.mode {
                RuleMode::Enforce => key
                    .and_then(|key| decide(index, rule, key, headers, attributes))
                    .unwrap_or_else(Decision::Reject),
                RuleMode::Observe => observe::decide(index, rule, key, headers, attributes)
                    .unwrap_or_else(Decision::ObserveRefused),
            };
            Admission::new(Some(index), decision)
        }
        Err(NotChosen { rule, decision, reached }) => {
            Admission { rule, decision, unguarded: reached.map(|reached| (reached, headers)) }
        }
    }
}

fn decide(
    index: usize,
    rule: &Rule,
    has_key: bool,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let is_in_body = rule.keys().any(KeyRule::reads_body);
    if !is_guardable(&headers) {
        let has_no_key = (is_in_body || !has_key) && needs_no_key(rule);
        return if has_no_key { Ok(Decision::Unkeyed) } else { Err(not_guardable(&headers)) };
    }
    if !has_key && !is_in_body && rule.key.required {
        return Err(key_missing(rule));
    }
    plan(index, rule, has_key, headers, attributes)
}

const fn needs_no_key(rule: &Rule) -> bool {
    !rule.key.required && rule.once_per.is_none()
}

/// Whether the headers alone have a key, under the current rule or a previous one.
fn has_key(rule: &Rule, headers: &Headers) -> Result<bool, Problem> {
    let request = find_key::Request { headers: &headers.0, body: &[], matches: &rule.matches };
    match rule.one_at_a_time() {
        // Patterns are slow, so a session in the path is read only once, with the body.
        Some(Part::Path(_)) if is_guardable(headers) => return Ok(true),
        Some(part) => return Ok(!request.lacks_session(part)),
        None => {}
    }
    let mut found =
        rule.keys().map(|source| Ok(!source.reads_body() && request.key(source)?.is_some()));
    let own = found.next().unwrap_or(Ok(false));
    let found =
        if own == Ok(true) || found.any(|has_key| has_key == Ok(true)) { Ok(true) } else { own };
    found.map_err(|error| key_invalid(rule, &error))
}

/// Finds the request's client, and plans to guard the request. Without a client, the request may be
/// rejected or bypassed.
fn plan(
    index: usize,
    rule: &Rule,
    has_key: bool,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let previous =
        rule.previous.iter().map(|previous| client::name(&previous.client, &headers, attributes));
    let previous_clients: Vec<_> = previous.map(|name| name.ok().flatten()).collect();
    let client = match client::name(&rule.client, &headers, attributes) {
        Ok(None) if previous_clients.iter().all(Option::is_none) => return bypass(rule, &headers),
        Ok(client) => Ok(client),
        // Defer the error: only a request with a key needs a client, and the body may have no key either.
        Err(problem) if !has_key => Err(problem),
        Err(problem) => return Err(problem),
    };
    let mut headers = text(headers)?;
    // HTTP/2 accepts a method in lower case, but an internal listener's HTTP/1 codec rejects it.
    for (_, method) in headers.iter_mut().filter(|(name, _)| name == ":method") {
        method.make_ascii_uppercase();
    }
    Ok(Decision::Guard(Box::new(Plan { rule: index, client, previous_clients, headers })))
}

/// Lets a request from an unidentified client pass unguarded. Rejects it if its key looks like a placeholder
/// that the client has not filled in: see [`key::template`].
fn bypass(rule: &Rule, headers: &Headers) -> Result<Decision, Problem> {
    let request = find_key::Request { headers: &headers.0, body: &[], matches: &rule.matches };
    if !rule.key.reads_body()
        && let Ok(Some(found)) = request.key(&rule.key)
        && let Some(shape) = key::template(found.key.as_str())
    {
        return Err(key_invalid(rule, &key::KeyError::Placeholder(shape)));
    }
    Ok(Decision::Bypass)
}

/// The client's name for display to operators, masked if it is a credential. Empty if the client is unknown.
pub(crate) fn shown_client(
    rule: &Rule,
    headers: &Headers,
    attributes: &dyn Attributes,
    secrets: &[Secret],
) -> String {
    let client = client::name(&rule.client, headers, attributes).ok().flatten();
    masks::shown_client(&rule.client, &client.unwrap_or_default(), secrets)
}

/// Whether the request is neither gRPC nor a protocol upgrade, so that its response can be replayed.
fn is_guardable(headers: &Headers) -> bool {
    !is_grpc(headers) && !is_upgrade(headers)
}

/// Whether the request is a protocol upgrade, whose body never ends. Detected as Envoy detects it.
fn is_upgrade(headers: &Headers) -> bool {
    let upgrade = headers.first("upgrade").is_some()
        && headers
            .all("connection")
            .any(|value| connection_names(value).iter().any(|name| name == "upgrade"));
    headers.first(":protocol").is_some() || upgrade
}

/// Whether the request is gRPC, detected as Envoy detects it. Envoy then turns every local reply into a gRPC status, so
/// nothing can be replayed.
fn is_grpc(headers: &Headers) -> bool {
    headers
        .first("content-type")
        .and_then(|media_type| media_type.strip_prefix(b"application/grpc"))
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(b"+") || rest.starts_with(b";"))
}

/// Converts headers to text. Operators read methods, hosts and paths, so these must be UTF-8. Other
/// values can have any bytes.
fn text(headers: Headers) -> Result<Vec<(String, String)>, Problem> {
    let line = |(name, value): (Vec<u8>, Vec<u8>)| {
        let name = String::from_utf8(name).map_err(|error| not_text(error.as_bytes()))?;
        let value = if name.starts_with(':') || overrides_method(name.as_bytes()) {
            String::from_utf8(value).map_err(|_| not_text(name.as_bytes()))?
        } else {
            value::text(value)
        };
        Ok((name, value))
    };
    headers.0.into_iter().map(line).collect()
}

fn not_text(name: &[u8]) -> Problem {
    let name = name.escape_ascii();
    let detail = format!("`{name}` is not valid UTF-8. Encode it, and retry with the same key.");
    Problem::new(Kind::HeaderInvalid, 400, detail)
}

fn unreadable() -> Problem {
    Problem::new(Kind::HeaderInvalid, 400, "`:method` or `:path` is missing. Send both.")
}

/// The error for gRPC and upgrades. Passing them instead would let any client bypass its rule with one header.
fn not_guardable(headers: &Headers) -> Problem {
    let cause = if is_grpc(headers) { "a `content-type` of gRPC" } else { "an `upgrade` header" };
    let detail = format!(
        "The gateway cannot replay responses to requests with {cause}. Send a plain HTTP request, or \
         ask its operator to exempt the route."
    );
    Problem::new(Kind::NotGuardable, 400, detail)
}

fn rule_unknown() -> Problem {
    Problem::new(
        Kind::RuleUnknown,
        500,
        "The gateway's route names an unknown rule, so this attempt was not sent. Ask its operator to \
         correct `latchkey.rule` in the route's metadata, then retry with the same key.",
    )
}

/// The error for an Envoy that does not hand request bodies to the filter.
#[must_use]
pub fn body_unavailable() -> Problem {
    Problem::new(
        Kind::BodyUnavailable,
        500,
        "The gateway cannot read request bodies, so this attempt was not sent. Ask its operator to set \
         `allow_on_headers_stop_iteration`, then retry with the same key.",
    )
}

fn unmatched() -> Problem {
    Problem::new(
        Kind::RuleMissing,
        403,
        "The gateway has no rule for this method, host and path, so this attempt was not sent. \
         Check their spelling.",
    )
}

fn key_missing(rule: &Rule) -> Problem {
    let detail = format!(
        "Send {}. If this is a retry, send the key of the first attempt. Otherwise send a unique key.",
        name(&rule.key)
    );
    Problem::new(Kind::KeyMissing, 400, detail)
}

fn key_invalid(rule: &Rule, error: &key::KeyError) -> Problem {
    let detail = format!(
        "Invalid {}: {error}. If this is a retry, check whether the operation completed before you change the key.",
        name(&rule.key)
    );
    Problem::new(Kind::KeyInvalid, 400, detail)
}

fn order_missing(error: &OrderError) -> Problem {
    let detail = format!(
        "This request was not sent, because its order is unknown. The gateway reads the order from {}, but {error}.",
        part_name(error.part())
    );
    Problem::new(Kind::OrderMissing, 400, detail)
}

fn field_name(path: &[String]) -> String {
    format!("`{}` in the body", path.join("."))
}

fn part_name(part: &Part) -> String {
    match part {
        Part::Header(name) => format!("the header `{name}`"),
        Part::Cookie(name) => format!("the cookie `{name}`"),
        Part::Path(name) => format!("`{{{name}}}` in the path"),
        Part::Query(name) => format!("`{name}` in the query"),
        Part::Field(path) => field_name(path),
        Part::Body => "a body".to_owned(),
    }
}

/// Describes where clients must put the key, for error messages.
fn name(key: &KeyRule) -> String {
    let forms =
        key.forms.iter().map(|parts| parts.iter().map(part_name).collect::<Vec<_>>().join(" and "));
    match (&key.body, key.headers.first()) {
        (Some(path), _) => field_name(path),
        (None, Some(header)) => format!("`{header}`"),
        (None, None) => forms.collect::<Vec<_>>().join(", or "),
    }
}

/// The 413 error for a body that is larger than its rule allows.
#[must_use]
pub fn too_large(rule: &Rule) -> Problem {
    let detail = format!(
        "The body is larger than {} bytes, so this attempt was not sent. Send a smaller body, or ask \
         the operator of the gateway to raise `request_body_max_bytes`.",
        rule.request_body_max_bytes
    );
    Problem::new(Kind::PayloadTooLarge, 413, detail)
}

// === impl Guarded ===

impl Guarded {
    /// The memory of the request's body and headers, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sent = match &self.send {
            Send::Detached { headers, body } => size_of(headers).saturating_add(body.len()),
            Send::Attached { .. } => 0,
        };
        // `digests` holds a copy of a small request. Take the larger size, so that the request is not counted twice.
        sent.max(self.digests.size()) as u64
    }
}

/// Adds to `claim` the digests by which the server recognises a request that follows an HTTP redirect, or a
/// webhook event with the same body. Does nothing if the claim already has them.
pub(crate) fn add_deliveries(
    claim: &mut Claim,
    delivery: &Delivery,
    recipient: Option<&Recipient>,
    secrets: &[Secret],
) {
    if std::mem::take(&mut claim.omits_deliveries) {
        claim.deliveries = delivery.signed(secrets);
        claim.deliveries.extend(secrets.iter().filter_map(|secret| recipient?.signed_body(secret)));
    }
}

/// The memory of headers, in bytes.
pub(crate) fn size_of<V: AsRef<[u8]>>(headers: &[(String, V)]) -> usize {
    let sizes = headers.iter().map(|(name, value)| name.len().saturating_add(value.as_ref().len()));
    sizes.fold(0, usize::saturating_add)
}

// === impl Plan ===

impl Plan {
    /// The index of the request's rule.
    #[must_use]
    pub const fn rule(&self) -> usize {
        self.rule
    }

    /// The client's name. Empty if it is unknown.
    #[must_use]
    pub fn client(&self) -> &str {
        self.client.iter().chain(&self.previous_clients).flatten().next().map_or("", String::as_str)
    }

    /// The client's name for display to operators, masked if it is a credential. Empty if `rule` finds no name.
    pub(crate) fn shown_client(&self, rule: &Rule, secrets: &[Secret]) -> String {
        let client = self.client.iter().flatten().next().map_or("", String::as_str);
        masks::shown_client(&rule.client, client, secrets)
    }

    /// Prepares the request and its claim, now that its `body` has arrived. `None` if it has no key and needs none.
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
        let names = self.names(config, rule, &body, secrets)?;
        Ok(self.guarded(rule, names, secrets, execution, gateway, body))
    }

    /// Builds the guarded request and its claim from the `names` under which its key may be stored,
    /// the current one first. `None` if `names` is empty.
    fn guarded(
        self,
        rule: &Rule,
        names: Vec<(Subject, Vec<&Recipe>)>,
        secrets: &[Secret],
        execution: ExecutionId,
        gateway: &str,
        body: Vec<u8>,
    ) -> Option<Guarded> {
        let (subjects, recipes): (Vec<_>, Vec<_>) = names.into_iter().unzip();
        let mut subjects = subjects.into_iter();
        let subject = subjects.next()?;
        let identity = Identity::of(&subject);
        let terms = rule.terms_for(&subject.client);
        let (digests, recipient, delivery) = self.with_parts(&body, |parts| {
            let recipient = Recipient::of(rule, &terms, parts, secrets);
            let digests = match rule.one_at_a_time() {
                Some(part) => Digests::of_session(parts, part, rule),
                None => Digests::new(parts, &recipes, rule),
            };
            (digests, recipient, Delivery::of(parts, self.scheme()))
        });
        let has_payment = self.has_payment();
        let claim = Claim {
            execution,
            deliveries: Vec::new(),
            omits_deliveries: true,
            candidates: digests.candidates(&subject, identity, secrets),
            previous: subjects.collect(),
            terms,
            subject,
            gateway: gateway.to_owned(),
            budget: rule.retry.budget,
            waited: false,
            age_us: 0,
            heeds_loss: rule.heeds_loss,
        };
        let cross_origin = self.headers.iter().any(|(name, _)| name == "origin");
        let is_key = |(name, _): &&(String, String)| {
            name == ours::KEY || rule.keys().any(|key| key.headers.contains(name))
        };
        let client_key = self.headers.iter().filter(is_key).cloned().collect();
        let send = send(rule, self.headers, body);
        Some(Guarded {
            rule: self.rule,
            identity,
            claim,
            digests,
            delivery,
            has_payment,
            client_key,
            send,
            cross_origin,
            recipient,
        })
    }

    /// The request's method, address and `body`, to recognise a request that follows a redirect.
    #[must_use]
    pub fn delivery(&self, body: &[u8]) -> Delivery {
        self.with_parts(body, |parts| Delivery::of(parts, self.scheme()))
    }

    fn scheme(&self) -> &[u8] {
        // Services read the client's scheme in this header, which Envoy sets unless it trusts a proxy's.
        let forwarded = self.first("x-forwarded-proto");
        if forwarded.is_empty() { self.first(":scheme") } else { forwarded }
    }

    /// Whether the request has a payment header, as in x402.
    #[must_use]
    pub fn has_payment(&self) -> bool {
        self.headers.iter().any(|(name, _)| is_payment(name))
    }

    fn first(&self, wanted: &str) -> &[u8] {
        let found = self.headers.iter().find(|(name, _)| name == wanted);
        found.map_or(&b""[..], |(_, value)| value.as_bytes())
    }

    /// The values of `:method` and of the headers that override it.
    fn methods(&self) -> Vec<&str> {
        let is_method = |name: &str| name == ":method" || overrides_method(name.as_bytes());
        let methods = self.headers.iter().filter(|(name, _)| is_method(name));
        methods.map(|(_, value)| value.as_str()).collect()
    }

    fn with_parts<T>(&self, body: &[u8], then: impl FnOnce(&Parts<'_>) -> T) -> T {
        // A method override makes this a different operation. A space is a safe separator, because no method has one.
        let method = if self.headers.iter().any(|(name, _)| overrides_method(name.as_bytes())) {
            Cow::Owned(self.methods().join(" ").into_bytes())
        } else {
            Cow::Borrowed(self.first(":method"))
        };
        let target = self.first(":path");
        let mut halves = target.splitn(2, |byte| *byte == b'?');
        let parts = Parts {
            method: &method,
            authority: self.first(":authority"),
            path: halves.next().unwrap_or_default(),
            query: halves.next().unwrap_or_default(),
            content_type: self.first("content-type"),
            content_encoding: self.first("content-encoding"),
            headers: &self.headers,
            body,
        };
        then(&parts)
    }
}

fn send(rule: &Rule, mut headers: Vec<(String, String)>, body: Vec<u8>) -> Send {
    match rule.execute {
        Execute::Detached { .. } => {
            headers.retain(|(name, _)| {
                is_pseudo(name) || forwarded(name, &rule.key) && !is_lookalike(name, rule)
            });
            Send::Detached { headers, body }
        }
        Execute::Attached => {
            let mut remove: Vec<_> = headers.into_iter().map(|(name, _)| name).collect();
            remove.retain(|name| !kept_attached(name, &rule.key) || is_lookalike(name, rule));
            Send::Attached { remove }
        }
    }
}

/// Whether the upstream gets an idempotency key that the gateway derives, instead of the client's own.
#[must_use]
pub fn derives_key(rule: &Rule) -> bool {
    match rule.key.upstream {
        UpstreamKey::Derived | UpstreamKey::Operation => true,
        UpstreamKey::Client => false,
    }
}

/// Whether the rule also stops Envoy's retries of requests that it does not guard.
#[must_use]
pub fn strips_retries(rule: &Rule) -> bool {
    match rule.unkeyed_retries {
        UnkeyedRetries::Strip => true,
        UnkeyedRetries::Keep => false,
    }
}

fn is_pseudo(name: &str) -> bool {
    matches!(name, ":method" | ":path" | ":authority" | ":scheme")
}

#[cfg(test)]
mod tests;
