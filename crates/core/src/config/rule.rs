//! The types of a rule after validation. `raw/rule.rs` has the defaults, and `validate/rule/` the
//! checks.

use serde::{Deserialize, Serialize};

use super::matching::{Match, PathMatch};
use super::senders::Source;
use crate::budget::Budget;
use crate::fingerprint::{Recipe, is_credential_name};
use crate::http::body_fields::Charset;
use crate::http::classify::{Meaning, Origin, Statuses, UpstreamResponse, meaning};
use crate::http::part::Part;
use crate::http::problem::{ErrorFormat, Kind};
use crate::http::retry_after::Backoff;
use crate::key::KeySyntax;
use crate::network::PLAIN_ROUND_TRIPS;
use crate::record::Terms;
use crate::transition::session;

/// The smallest response buffer if conditions in `outcomes` read bodies, even if the rule stores no bodies. This is
/// Envoy's default for its own buffer.
const CONDITION_BUFFER_BYTES: u32 = 1024 * 1024;

/// How matching requests are guarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The rule's name for operators, and for the metadata of Envoy's routes.
    pub name: String,
    /// The known webhook sender whose events the rule guards.
    pub source: Option<Source>,
    /// Whether the rule enforces idempotency, or only observes.
    pub mode: RuleMode,
    /// Which requests the rule applies to.
    pub matches: Match,
    /// How the key is read.
    pub key: KeyRule,
    /// Set if each order may succeed only once.
    pub once_per: Option<OncePer>,
    /// Under `one_at_a_time`: how long a session stays taken after a request that may have paid, in s.
    pub cooldown_s: u32,
    /// The request parts, such as headers, that can hold a request's label, such as an order number. The first one
    /// with a value is used.
    pub label: Vec<Part>,
    /// Whether the label contains a credential, which is stored only as a keyed digest.
    pub is_label_credential: bool,
    /// How the client that sent a request is identified.
    pub client: ClientRule,
    /// Whether unauthenticated callers can send the rule's requests. If `None`, [`Self::terms_for`] infers that
    /// from the rule's `client` settings.
    pub open_to_strangers: Option<bool>,
    /// How many keys of unauthenticated requests the rule keeps if the upstream has not confirmed them. Refused
    /// requests, failed ones and those blocked by an unknown outcome each have this limit.
    pub stranger_keys_max: u32,
    /// How requests are fingerprinted: the current settings, then earlier ones that are still recognised.
    pub fingerprints: Vec<Recipe>,
    /// The headers that the configuration's `profile` added to the fingerprint in earlier releases, such as
    /// `Stripe-Account`. With them, retries still match the keys that those releases have stored.
    pub profile_headers: &'static [&'static str],
    /// The encoding of a body that declares none.
    pub charset: Charset,
    /// The rule's earlier settings, by which keys from before a configuration change are still found.
    pub previous: Vec<Previous>,
    /// How the upstream is called.
    pub execute: Execute,
    /// Whether the call to the internal listener has the [context](crate::request::context).
    pub sends_context: bool,
    /// Whether the rule's `execute` sets none of `direct`, `cluster` and `attached`. The filter then calls the
    /// upstream directly, but a tool that generates Envoy's configuration may choose another of these modes.
    pub has_default_execute: bool,
    /// The settings that are stored with each key. [`Self::terms_for`] adds the limits for unauthenticated senders.
    pub terms: Terms,
    /// What a duplicate of a running request gets.
    pub on_conflict: OnConflict,
    /// The status for a key that belongs to another request: 422, 409 or 400.
    pub mismatch_status: u16,
    /// What happens if the server is unavailable.
    pub on_state_failure: OnStateFailure,
    /// Whether requests are suspended while the store has an unacknowledged loss of data.
    pub heeds_loss: bool,
    /// Whether `heeds_loss` is only the default. See [`crate::data_loss::Loss::stops_by_default`].
    pub has_default_loss: bool,
    /// The rule's `outcomes`: which responses count as final, retryable or unknown.
    pub statuses: Statuses,
    /// The largest request body, in bytes.
    pub request_body_max_bytes: u32,
    /// What the gateway's own responses look like.
    pub responses: ResponseRule,
    /// What is stored of a response.
    pub store: StoreRule,
    /// The rule's retry settings: backoff, the limit for `Retry-After`, and retry budgets.
    pub retry: RetryRule,
    /// What happens to Envoy's own retries of requests that are not guarded.
    pub unkeyed_retries: UnkeyedRetries,
}

/// A rule's settings from before a configuration change, used to find and compare the keys stored then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Previous {
    /// The namespace in which the keys were stored.
    pub namespace: String,
    /// How the key was read from a request under the rule's earlier settings.
    pub key: KeyRule,
    /// How the order's id was read from a request under the rule's earlier settings.
    pub once_per: Option<OncePer>,
    /// How the client was identified under the rule's earlier settings.
    pub client: ClientRule,
    /// How requests were fingerprinted, with the preferred settings first.
    pub fingerprints: Vec<Recipe>,
    /// The encoding of a body that declared none.
    pub charset: Charset,
}

/// How a rule finds the id of the order that a request pays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OncePer {
    /// The request parts, such as headers or body fields, whose values together identify an order.
    pub parts: Vec<Part>,
    /// The name of the scope in which order ids are unique, such as `payments`. Rules with the same `orders`
    /// value share their orders.
    pub orders: Option<String>,
}

/// Whether rules guard requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RuleMode {
    /// Latchkey guards requests.
    #[default]
    Enforce,
    /// Requests pass unchanged, and operators see what Latchkey would have done.
    Observe,
}

/// How a rule reads keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRule {
    /// The headers that may carry the key, in lower case. A request may have each once, all with one key.
    /// Error messages mention the first header in this list.
    pub headers: Vec<String>,
    /// The path of the body field that has the key, if the key is not in a header.
    pub body: Option<Vec<String>>,
    /// Alternative lists of request parts that make up the key. The first list whose parts are all
    /// present is used. `key.query` is one list with one part.
    pub forms: Vec<Vec<Part>>,
    /// For a known webhook sender, the request part with the event's id. Release 0.2.0 stored events under that
    /// id alone, so the filter also looks there.
    pub first_id: Option<Part>,
    /// Whether a key is unique per client, per endpoint or per URL.
    pub scope: KeyScope,
    /// Whether a request without a key is rejected. Otherwise it passes unguarded.
    pub required: bool,
    /// How strictly the key is read.
    pub syntax: KeySyntax,
    /// The longest key, in bytes.
    pub length_max: usize,
    /// Which key the upstream gets.
    pub upstream: UpstreamKey,
    /// Which key the upstream gets with a request that has no body. Proxies that are written in Go repeat such a
    /// request if it has `Idempotency-Key`, so its default differs.
    pub upstream_without_body: UpstreamKey,
    /// Whether the rule has `one_at_a_time`. `forms` then has a single request part, such as a cookie, which
    /// identifies a customer's session instead of an idempotency key.
    pub is_session: bool,
    /// Whether the key can be a credential, which is stored only as a keyed digest.
    pub is_credential: bool,
}

/// What a key belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KeyScope {
    /// A key is unique within a client, so the same key at another endpoint gets an error.
    #[default]
    Client,
    /// A key is unique within a client, method and path, so the same key at another endpoint is
    /// another operation.
    Endpoint,
    /// A key is unique within a client, method, host, path and query as written, so reordered query
    /// parameters make another operation.
    Url,
}

/// What the gateway's own responses look like.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseRule {
    /// The format of the gateway's own error responses.
    pub errors: ErrorFormat,
    /// Request headers that every response repeats, in lower case.
    pub echo: Vec<String>,
    /// Whether the rule has `one_at_a_time`. Its requests have no key, so a retry could pay again, and no error may
    /// invite one.
    pub is_session: bool,
}

/// The key that the upstream gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum UpstreamKey {
    /// Your service gets the upstream key, a UUID that Latchkey derives from the client and its key.
    /// The UUID arrives in `Idempotency-Key`, and in the header that `key.header` names.
    #[default]
    Derived,
    /// Your service gets Latchkey's UUID for the key in `Idempotency-Operation` and the header that
    /// `key.header` names, but never in `Idempotency-Key` or `X-Idempotency-Key`. Caddy, Traefik
    /// and other Go proxies repeat requests that have `Idempotency-Key` or `X-Idempotency-Key`.
    Operation,
    /// Your service gets the client's own key in its own header. The client's `Idempotency-Key` and
    /// `Accept-Encoding` pass unchanged, so that a signature over them stays valid.
    Client,
}

/// How a rule identifies the client that sent a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRule {
    /// Where the client's name comes from.
    pub name: ClientName,
    /// What happens if a request has no client name.
    pub missing: MissingClient,
    /// A prefix for the clients' names, followed by `:`.
    pub realm: Option<String>,
    /// The client name prefixes (realms) used elsewhere in the configuration. If `realm` is unset, a client's name
    /// must not have one of these prefixes.
    pub other_realms: Vec<String>,
    /// Whether the client's name is a credential, which is stored only as a keyed digest.
    pub is_credential: bool,
}

/// Where the name that identifies a client comes from, such as a header or a JWT claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientName {
    /// The client's name is in this header, given in lower case. Only an authentication filter may set the header.
    Header(String),
    /// The client's name is in a claim of the JWT that Envoy's `jwt_authn` has verified and put into metadata.
    JwtClaim {
        /// The metadata key of the verified JWT payload: `payload_in_metadata` in Envoy's `jwt_authn` provider.
        payload: String,
        /// The name of the JWT claim, whose value must be a string.
        claim: String,
    },
    /// The first URI among the subject alternative names of the client's certificate.
    UriSan,
    /// The request's own service says who calls.
    Login(Login),
    /// All callers share this client name.
    Fixed(String),
}

/// The endpoint at which a service says who calls, such as `GET /me`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// `GET` or `POST`.
    pub method: String,
    /// The call's host. `None` for that of the client's request.
    pub host: Option<String>,
    /// With its query, if it has one.
    pub path: String,
    /// The steps to the field of the JSON answer that has the name.
    pub field: Vec<String>,
}

/// What happens to a request without a client name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MissingClient {
    /// Latchkey rejects a request without a client's name.
    #[default]
    Reject,
    /// All callers without a name count as one client. An anonymous caller needs the first
    /// request's credentials to get the stored response.
    Anonymous,
    /// A request without a client's name passes unguarded, and its response has
    /// `Idempotency-Status: bypassed`.
    Bypass,
}

/// How a rule calls the upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Execute {
    /// The gateway makes its own call, which outlives the client's connection.
    Detached {
        /// Where the gateway sends its upstream call.
        to: ExecuteTo,
        /// The timeout for the whole response, in ms.
        timeout_ms: u32,
        /// How long the upstream call stays open for a late response after the timeout, in ms.
        listen_ms: u32,
    },
    /// Envoy's router sends the request, as without a filter. It ends if the client hangs up.
    Attached,
}

/// Where the gateway sends its own upstream call in detached mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecuteTo {
    /// The upstream call goes to an Envoy cluster that leads to an internal listener with the remaining filters
    /// and routes.
    Cluster(String),
    /// The upstream call goes straight to the cluster that Envoy's route chose. This assumes that Latchkey is the
    /// last filter, and that the route does not modify the request.
    Direct,
}

/// What a duplicate of a running request gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OnConflict {
    /// How long a duplicate of a running request waits for the outcome, in ms. With 0 it is rejected at once.
    pub wait_ms: u32,
    /// The `Retry-After` for a duplicate that is rejected while the original request is running, in s.
    pub retry_after_s: u32,
}

/// What happens if the server is unavailable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnStateFailure {
    /// Latchkey rejects requests while its server or store is down.
    #[default]
    Reject,
    /// During the outage, a request passes unguarded, and its response has
    /// `Idempotency-Status: bypassed`. `on_state_failure: pass` needs `key.required: false`.
    Pass,
}

/// What happens after the store has lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnStoreLoss {
    /// Requests run after a loss of data, so a retry of a key that the store has lost runs again.
    Continue,
    /// No request runs after a loss of data, but Latchkey still replays stored responses.
    Reject,
}

/// When a key can be retried. The limit on attempts is in [`Terms`], the settings stored with each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryRule {
    /// The limit for an upstream's `Retry-After`, in s.
    pub retry_after_max_s: u32,
    /// The `Retry-After` if the upstream sends none.
    pub backoff: Backoff,
    /// The retry budgets that limit re-executions.
    pub budget: Budget,
}

/// What happens to Envoy's own retries of requests that pass a rule unguarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum UnkeyedRetries {
    /// Envoy does not retry an unguarded request, because a retry without a key can pay twice.
    #[default]
    Strip,
    /// Envoy retries an unguarded request as it would without Latchkey.
    Keep,
}

/// What is stored of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreRule {
    /// The largest response body that is stored, in bytes.
    pub response_body_max_bytes: u32,
    /// Whether cookies are stored and replayed.
    pub set_cookie: bool,
    /// What happens to responses with `Cache-Control: no-store`.
    pub no_store: NoStore,
    /// When the client gets its response.
    pub answer: AnswerWhen,
    /// Whether a request's method, path and id are stored with its key, for operators to see.
    pub request: bool,
}

/// When the client gets the response to its execution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AnswerWhen {
    /// The client gets the response after Latchkey has stored it.
    #[default]
    Stored,
    /// The client gets a success while Latchkey is still storing it, which saves a round trip. If
    /// the gateway dies before the success is stored, the outcome is unknown although the client
    /// has its response.
    AtOnce,
}

/// What happens to responses with `Cache-Control: no-store` (RFC 9111 §5.2.2.5). It is meant for
/// caches, but payment APIs send it with everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum NoStore {
    /// Latchkey stores `no-store` responses like other responses.
    #[default]
    Ignore,
    /// Latchkey stores only the status and `Location` of a `no-store` response, and cannot replay
    /// it.
    Tombstone,
}

// === impl KeyRule ===

impl KeyRule {
    /// Which key the upstream gets with this `body`.
    #[must_use]
    pub const fn upstream_for(&self, body: &[u8]) -> UpstreamKey {
        if body.is_empty() { self.upstream_without_body } else { self.upstream }
    }

    /// Whether the key can depend on the body.
    #[must_use]
    pub fn reads_body(&self) -> bool {
        let is_in_body = |part: &Part| matches!(part, Part::Field(_) | Part::Body);
        self.body.is_some() || self.forms.iter().flatten().any(is_in_body)
    }
}

// === impl Rule ===

impl Rule {
    /// The most round trips from the server to the store in one claim under this rule. `tests/cost/store.txt` lists
    /// the scenarios that are counted.
    #[must_use]
    pub fn round_trips(&self) -> u64 {
        // Updating the list of keys with the same label takes two round trips to the store: a read
        // and a write. Under `once_per`, the list is read together with the order, so only the
        // write adds a round trip.
        let for_label_list = match (&self.once_per, self.label.is_empty()) {
            (Some(_), _) => 1,
            (None, false) => 2,
            (None, true) => 0,
        };
        let for_loss_check = u64::from(self.heeds_loss);
        PLAIN_ROUND_TRIPS + for_label_list + for_loss_check
    }

    /// The request part, such as a cookie, that identifies a customer's session under `one_at_a_time`.
    #[must_use]
    pub fn one_at_a_time(&self) -> Option<&Part> {
        if !self.key.is_session {
            return None;
        }
        self.key.forms.first()?.first()
    }

    /// Classifies a `response` from `origin` as a final result or a failure, under the key's stored settings `terms`.
    #[must_use]
    pub fn meaning_under(
        &self,
        terms: &Terms,
        origin: Origin,
        response: &UpstreamResponse<'_>,
    ) -> Meaning {
        let for_key = meaning(origin, response, terms.on_ambiguous, &self.statuses);

        if self.key.is_session {
            let has_response = matches!(origin, Origin::Upstream(_) | Origin::Filter(_));
            let status = if has_response { response.status } else { None };
            return session::meaning(for_key, status);
        }

        // Anyone can forge a webhook. So the service's refusal of one is final only if the rule's
        // `outcomes` say so.
        let is_event_declared_final =
            terms.allows_forged_events() && self.statuses.calls_final(response);
        terms.meaning(for_key, response.status, is_event_declared_final)
    }

    /// How much of a response is buffered for conditions and storage if Envoy's router sends the request, in bytes.
    #[must_use]
    pub fn response_buffer_bytes(&self) -> u32 {
        let for_conditions = if self.statuses.reads_bodies() { CONDITION_BUFFER_BYTES } else { 0 };
        self.store.response_body_max_bytes.max(for_conditions)
    }

    /// The names of the path's parameters that operators must not see: sessions and credentials.
    #[must_use]
    pub fn hidden_path_parts(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for path in &self.matches.paths {
            let PathMatch::Regex(pattern) = path else { continue };
            names.extend(pattern.groups().filter(|name| self.hides_path_part(name)));
        }
        names
    }

    fn hides_path_part(&self, name: &str) -> bool {
        let is_session =
            matches!(self.one_at_a_time(), Some(Part::Path(session)) if session == name);
        is_session || is_credential_name(name)
    }

    /// The rule's key settings: the current ones, then those of `previous`.
    pub fn keys(&self) -> impl Iterator<Item = &KeyRule> {
        [&self.key].into_iter().chain(self.previous.iter().map(|previous| &previous.key))
    }

    /// The endpoints at which the rule asks who calls, each with its index among [`Self::clients`].
    pub fn logins(&self) -> impl Iterator<Item = (usize, &Login)> {
        self.clients().enumerate().filter_map(|(version, client)| {
            if let ClientName::Login(login) = &client.name { Some((version, login)) } else { None }
        })
    }

    /// Whether the rule has any [`Self::logins`].
    #[must_use]
    pub fn asks_who_calls(&self) -> bool {
        self.logins().next().is_some()
    }

    /// The rule's client settings: the current ones, then those of `previous`.
    pub fn clients(&self) -> impl Iterator<Item = &ClientRule> {
        [&self.client].into_iter().chain(self.previous.iter().map(|previous| &previous.client))
    }

    /// The rule's current fingerprint settings and those of `previous`, without duplicates.
    #[must_use]
    pub fn recipes(&self) -> Vec<&Recipe> {
        let previous_recipes = self.previous.iter().flat_map(|previous| &previous.fingerprints);

        let mut recipes = Vec::new();
        for recipe in self.fingerprints.iter().chain(previous_recipes) {
            if !recipes.contains(&recipe) {
                recipes.push(recipe);
            }
        }
        recipes
    }

    /// Whether a request with the rule's method, host and path can still go on to the next rule: if
    /// it does not fit `match.when`, or has no session.
    #[must_use]
    pub const fn may_pass_on(&self) -> bool {
        self.matches.when.is_some() || self.key.is_session
    }

    /// Whether the rule guards webhooks or other events.
    #[must_use]
    pub fn is_for_events(&self) -> bool {
        self.source.is_some() || self.responses.errors == ErrorFormat::Events
    }

    /// Whether a webhook that gets this error will not reach the service until an operator acts.
    #[must_use]
    pub fn refuses_for_good(&self, kind: Kind) -> bool {
        if kind == Kind::TooManyHeld {
            return true;
        }

        let has_reached_service = matches!(
            kind,
            Kind::RequestInProgress | Kind::OutcomeUnknown | Kind::ReplayUnavailable
        );
        let sender_retries = self.source.is_none_or(|source| source.sender().retries);
        let will_be_retried = kind.retryable() && sender_retries;
        !has_reached_service && !will_be_retried
    }

    /// Whether requests pass unguarded if the server is unavailable.
    #[must_use]
    pub fn passes_without_state(&self) -> bool {
        match self.on_state_failure {
            OnStateFailure::Reject => false,
            OnStateFailure::Pass => true,
        }
    }
}
