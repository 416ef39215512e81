//! A rule as it is written.

use serde::{Deserialize, Serialize};

use super::Retry;
#[cfg(feature = "schema")]
use crate::bounds::*;
use crate::config::{
    AnswerWhen, KeyScope, MissingClient, NoStore, OnStateFailure, OnStoreLoss, Profile, RuleMode,
    Source, UnkeyedRetries, UpstreamKey,
};
#[cfg(feature = "schema")]
use crate::config::{NO_RULE, schema::*};
use crate::fingerprint::{BodyMode, Format, HostMode};
use crate::http::problem::ErrorFormat;
#[cfg(feature = "schema")]
use crate::key::KEY_LENGTH_MAX_BYTES;
use crate::key::KeySyntax;
use crate::record::OnAmbiguous;

/// How matching requests are guarded.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Rule {
    /// The rule's name, for operators and for the metadata of routes. Not `off`. By default, the rule's
    /// `source`, or else `default`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>", extend("not" = { "const": NO_RULE })))]
    pub(in crate::config) name: Option<String>,
    /// The rule guards requests whose path starts with one of these, 1 to 256.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<Path>>", length(min = 1, max = PATHS_MAX)))]
    pub(in crate::config) paths: Option<Vec<String>>,
    /// Defaults for clients of a known API. The rule's own fields override them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) profile: Option<Profile>,
    /// Defaults for a sender of events. The rule's own fields override them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) source: Option<Source>,
    /// Whether the rule guards requests. By default, the configuration's `mode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) mode: Option<RuleMode>,
    /// Which requests it guards. Set at most one path, without the query. Without a path, the rule only
    /// guards routes that name it.
    #[serde(rename = "match", default)]
    pub(in crate::config) matches: Match,
    /// How the key is read.
    #[serde(default)]
    pub(in crate::config) key: Key,
    /// Where your own number for the operation is, by which operators find its key. `reference` is that header,
    /// or else that field of a JSON or form body. `body:order.id` is only the field. The first 128 bytes are
    /// stored, unencrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) label: Option<String>,
    /// Whether different operations have the same label on purpose, as instalments, subscriptions and
    /// refunds do. Other keys with a stuck key's label are then no doubt against a person's decision.
    #[serde(default)]
    pub(in crate::config) label_repeats: bool,
    /// Who the client is: exactly one of `header`, `jwt_claim`, `uri_san` and `fixed`. A name has up to
    /// 512 bytes of UTF-8 without control characters.
    pub(in crate::config) client: Option<Client>,
    /// Whether anyone can send requests under this rule. `true` limits all keys that your service does not
    /// confirm, and `false` limits none. By default, Latchkey judges by `client`, `profile` and `source`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) open_to_strangers: Option<bool>,
    /// How many refused, how many failed and how many held keys of strangers the rule keeps, 1 to 100,000.
    /// 10,000 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = crate::strangers::KEYS_MAX_LIMIT)))]
    pub(in crate::config) stranger_keys_max: Option<u32>,
    /// What has to be the same in a retry.
    #[serde(default)]
    pub(in crate::config) fingerprint: Fingerprint,
    /// What named its keys before a change, the latest first. Up to 7 objects (3 with
    /// `previous_namespace`) with the old `namespace`, `profile`, `source`, `key`, `client` and
    /// `fingerprint`. Copy each changed field as a whole, and write `null` for a new one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(length(max = PREVIOUS_MAX)))]
    pub(in crate::config) previous: Vec<Previous>,
    /// How the upstream is called. By default, directly.
    #[serde(default)]
    pub(in crate::config) execute: Execute,
    /// How long the keys of a dead gateway stay blocked, in ms, 5,000 to 3,600,000, and at least six
    /// times `state.timeout_ms`. 4,000 to 4,999 count as 5,000. Gateways renew leases, so this does not
    /// limit how long a request takes.
    #[serde(default = "Rule::lease_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = LEASE_ACCEPTED_MIN_MS, max = LEASE_MAX_MS)))]
    pub(in crate::config) lease_ms: u64,
    /// How long a key is kept after its last change, in s, at least `lease_ms`, up to 90 days.
    #[serde(default = "Rule::ttl_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = TTL_MAX_S)))]
    pub(in crate::config) ttl_s: u64,
    /// How long a stuck or resolved key is kept, in s, at least `ttl_s`, up to 90 days.
    #[serde(default = "Rule::held_ttl_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = TTL_MAX_S)))]
    pub(in crate::config) held_ttl_s: u64,
    /// What a duplicate of a running request gets: either `reject` (the default) or `wait`.
    #[serde(default)]
    pub(in crate::config) on_conflict: OnConflict,
    /// The response if a key belongs to a different request.
    #[serde(default)]
    pub(in crate::config) on_mismatch: OnMismatch,
    /// Whether a request with an unknown outcome may run again. With `ask`, `held_ttl_s` must be at least
    /// an hour longer than `execute.listen_ms`.
    #[serde(default = "Rule::on_ambiguous")]
    pub(in crate::config) on_ambiguous: OnAmbiguous,
    /// Whether a second operator has to approve each release, resolve and delete of its keys. Stored keys
    /// without a result get this with their next retry.
    #[serde(default)]
    pub(in crate::config) second_person: bool,
    /// What happens to a request if the state is unavailable.
    #[serde(default)]
    pub(in crate::config) on_state_failure: OnStateFailure,
    /// What happens after the store has lost data, until an operator acknowledges that. `reject` always
    /// costs one more round trip to the store for a claim.
    #[serde(default)]
    pub(in crate::config) on_store_loss: OnStoreLoss,
    /// Statuses with a special meaning. They apply to the upstream's own responses, not to Envoy's.
    #[serde(default)]
    pub(in crate::config) outcomes: Outcomes,
    /// The largest request body in bytes, up to 32 MiB. Larger ones get 413. Keep the listener's
    /// `per_connection_buffer_limit_bytes` above it.
    #[serde(default = "Rule::request_body_max_bytes")]
    #[cfg_attr(feature = "schema", schemars(range(max = REQUEST_BODY_MAX_BYTES)))]
    pub(in crate::config) request_body_max_bytes: u32,
    /// What the gateway's own responses look like.
    #[serde(default)]
    pub(in crate::config) responses: Responses,
    /// What is stored of a response.
    #[serde(default)]
    pub(in crate::config) store: Store,
    /// How often and when a request can run again.
    #[serde(default)]
    pub(in crate::config) retry: Retry,
    /// What happens to Envoy's own retries of requests that pass this rule unguarded.
    #[serde(default)]
    pub(in crate::config) unkeyed_retries: UnkeyedRetries,
}

/// Fields as they were before a change. Leave out those that have not changed, and write `null` for those
/// that are new.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Previous {
    /// The old `namespace`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) namespace: Option<String>,
    /// The old `profile`.
    pub(in crate::config) profile: Option<Profile>,
    /// The old `source`.
    pub(in crate::config) source: Option<Source>,
    /// All of the old `key`.
    pub(in crate::config) key: Option<Key>,
    /// All of the old `client`.
    pub(in crate::config) client: Option<Client>,
    /// All of the old `fingerprint`.
    pub(in crate::config) fingerprint: Option<Fingerprint>,
}

/// Which requests a rule guards. All fields have to match. Without a path, the rule only guards
/// routes that name it in their metadata.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = at_most_one_path())))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Match {
    /// In capitals. CONNECT, OPTIONS and TRACE are not supported.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Method>", length(min = 1, max = METHODS_MAX)))]
    pub(in crate::config) methods: Vec<String>,
    /// Up to 64 hosts without ports: `api.example`, or `*.example` for all subdomains but not `example`
    /// itself. All hosts if empty.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HOSTS_MAX)))]
    pub(in crate::config) hosts: Vec<String>,
    /// The path starts with this, as in Envoy's `prefix`. `/payments` also matches `/payments-old`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Path>"))]
    pub(in crate::config) path_prefix: Option<String>,
    /// The path equals this, as in Envoy's `path`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Path>"))]
    pub(in crate::config) path_exact: Option<String>,
    /// The whole path matches this, as in Envoy's `safe_regex`. Up to 1024 bytes, without look-around
    /// and back-references.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Pattern>"))]
    pub(in crate::config) path_regex: Option<String>,
    /// Whether `/Payments` is `/payments`, as in many frameworks.
    pub(in crate::config) ignore_case: bool,
}

/// How the key is read.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Key {
    /// The header with the key. `idempotency-key` by default.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Header>"))]
    pub(in crate::config) header: Option<String>,
    /// Other headers that can have it. A request must have one of them, once.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) also: Vec<String>,
    /// A field of a JSON or form body with the key, instead of a header. `data.id` is the member `id`
    /// of `data`. Numbers count as they are written. The gateway then buffers every request of the rule.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) body: Option<String>,
    /// Up to 8 parts that together are the key, instead of a header. A part is a header's name, `body:` and
    /// a field such as `body:items.0.id`, or `body` for the whole body. The last part is the id by which
    /// operators search. A request that lacks a part has no key.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = PARTS_MAX)))]
    pub(in crate::config) parts: Vec<String>,
    /// Up to 8 other lists of parts, for requests that lack one of `parts`. The first complete list
    /// counts. Lists with equal values name the same key.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Vec<Name>>", length(max = PARTS_MAX)))]
    pub(in crate::config) fallback: Vec<Vec<String>>,
    /// What a key belongs to.
    pub(in crate::config) scope: KeyScope,
    /// Whether requests without a key are rejected, or pass unguarded.
    pub(in crate::config) required: bool,
    /// Whether a key needs quotes.
    pub(in crate::config) syntax: KeySyntax,
    /// In bytes, without quotes, 1 to 1024.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = KEY_LENGTH_MAX_BYTES)))]
    pub(in crate::config) length_max: usize,
    /// Which key the upstream gets.
    pub(in crate::config) upstream: UpstreamKey,
}

/// Who the client is: exactly one of `header`, `jwt_claim`, `uri_san` and `fixed`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_name())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Client {
    /// A header that only an authentication filter can set: `ext_authz`, or `jwt_authn` with
    /// `claim_to_headers`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Header>"))]
    pub(in crate::config) header: Option<String>,
    /// A claim of the token that Envoy's `jwt_authn` has verified. It has to be a string.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) jwt_claim: Option<String>,
    /// The `payload_in_metadata` of the provider in `jwt_authn`. `jwt_payload` by default.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) jwt_payload: Option<String>,
    /// If true, the first URI in the client's certificate. Envoy must require and verify certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::config) uri_san: bool,
    /// All requests are from one client with this name.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) fixed: Option<String>,
    /// Keeps these clients apart from those of other rules. With `partners`, `acme` becomes `partners:acme`.
    /// Rules without a realm reject such names. No `:`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) realm: Option<String>,
    /// What happens to a request without a name. `reject` by default. Not with `fixed`. Anonymous
    /// clients can get each other's responses.
    pub(in crate::config) missing: Option<MissingClient>,
}

/// What has to be the same in a retry, as well as method, path, query, content type and
/// content encoding.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Fingerprint {
    /// How bodies are compared. JSON is `application/json` or a `+json` type, up to 1 MiB, 100,000
    /// values and 64 levels, without a content encoding, duplicate names or lone surrogates.
    pub(in crate::config) body: BodyMode,
    /// Up to 32 headers that have to be the same.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) headers: Vec<String>,
    /// Up to 32 query parameters that can differ, such as signatures and timestamps. Do not escape
    /// their names.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) query_exclude: Vec<String>,
    /// Whether a retry needs the same host.
    pub(in crate::config) host: HostMode,
    /// Up to 32 fields of the body that can differ. `meta.sentAt` is the member `sentAt` of `meta`, or of
    /// each of its items. In a body that is an array, `id` is the member of each item. JSON needs `body: json` or
    /// `json_values`, and forms need `normalize`. Multipart fields always count.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) body_exclude: Vec<String>,
    /// Formats whose encoding can differ: `gzip` (time stamp and file name), `multipart` (boundary, up to
    /// 4 MiB) and `form` (order and escapes, up to 64 KiB).
    pub(in crate::config) normalize: Vec<Format>,
    /// The rule's old fingerprints, for keys that were made with them. The number of fingerprints times
    /// that of secrets can be at most 8.
    #[cfg_attr(feature = "schema", schemars(length(max = CANDIDATES_MAX - 1)))]
    pub(in crate::config) previous: Vec<Recipe>,
}

/// An old fingerprint.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Recipe {
    /// As `body` above.
    pub(in crate::config) body: BodyMode,
    /// As `headers` above.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) headers: Vec<String>,
    /// As `host` above.
    pub(in crate::config) host: HostMode,
    /// As `body_exclude` above.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) body_exclude: Vec<String>,
    /// As `normalize` above.
    pub(in crate::config) normalize: Vec<Format>,
    /// As `query_exclude` above.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) query_exclude: Vec<String>,
}

/// How the upstream is called. `detached` takes at most one of `cluster` and `direct`. `attached`
/// takes nothing else.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_way())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Execute {
    /// Who sends the request.
    #[serde(default)]
    pub(in crate::config) mode: Mode,
    /// A cluster that leads to an internal listener with the remaining filters and routes. It must add
    /// `x-latchkey-details` and `x-latchkey-attempts` to all responses, and `x-latchkey-redirected` if
    /// it follows redirects.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) cluster: Option<String>,
    /// Calls the route's cluster directly. Only if no other filter follows and the route rewrites
    /// nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) direct: Option<bool>,
    /// The timeout for the whole response in ms, up to an hour. 30,000 by default. After it the outcome
    /// is unknown, until a late answer comes. Keep the listener's `stream_idle_timeout` above it.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = EXECUTE_TIMEOUT_MAX_MS)))]
    pub(in crate::config) timeout_ms: Option<u32>,
    /// How long the gateway listens for a late answer after the timeout, in ms, up to an hour. 300,000
    /// by default. With 0, it hangs up at the timeout.
    #[cfg_attr(feature = "schema", schemars(range(max = LISTEN_MAX_MS)))]
    pub(in crate::config) listen_ms: Option<u32>,
}

/// Who sends the request.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub(in crate::config) enum Mode {
    /// The gateway. The request goes on if the client hangs up.
    #[default]
    Detached,
    /// Envoy's router, as without this filter. The request ends with the client's connection.
    Attached,
}

/// What a duplicate of a running request gets: exactly one of `reject` and `wait`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_answer())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct OnConflict {
    /// 409 at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) reject: Option<Reject>,
    /// The outcome, or 409 after the timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) wait: Option<Wait>,
}

/// Rejects duplicates.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Reject {
    /// The `Retry-After` in s, 1 to 3,600.
    #[serde(default = "Reject::retry_after_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_s: u32,
}

/// Lets duplicates wait.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Wait {
    /// The timeout in ms, 1 to 300,000.
    #[serde(default = "Wait::timeout_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = WAIT_MAX_MS)))]
    pub(in crate::config) timeout_ms: u32,
    /// The `Retry-After` after the timeout, in s, 1 to 3,600.
    #[serde(default = "Reject::retry_after_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_s: u32,
}

/// The response if a key belongs to a different request.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct OnMismatch {
    /// 422, 409 or 400.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = MISMATCH_STATUSES)))]
    pub(in crate::config) status: u16,
}

/// Statuses, 200 to 599, with a special meaning.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Outcomes {
    /// Stored and replayed.
    #[serde(rename = "final")]
    #[cfg_attr(feature = "schema", schemars(inner(range(min = STATUS_MIN, max = STATUS_MAX))))]
    pub(in crate::config) final_: Vec<u16>,
    /// Nothing was done, so a retry runs. Not 2xx.
    #[cfg_attr(feature = "schema", schemars(inner(range(min = STATUS_AGAIN_MIN, max = STATUS_MAX))))]
    pub(in crate::config) retryable: Vec<u16>,
    /// The result is unknown. `on_ambiguous` decides about a retry. Not 2xx.
    #[cfg_attr(feature = "schema", schemars(inner(range(min = STATUS_AGAIN_MIN, max = STATUS_MAX))))]
    pub(in crate::config) ambiguous: Vec<u16>,
}

/// What the gateway's own responses look like.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Responses {
    /// The format of errors.
    pub(in crate::config) errors: ErrorFormat,
    /// Up to 32 request headers that every response repeats. In `attached` mode, first responses have
    /// only what the service repeats.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) echo: Vec<String>,
}

/// What is stored of a response.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Store {
    /// The largest response body that is stored, in bytes, up to 3 MiB. Of larger responses only status
    /// and `Location` are. They reach the client, but a retry gets `replay-unavailable` and never runs.
    #[cfg_attr(feature = "schema", schemars(range(max = RESPONSE_BODY_MAX_BYTES)))]
    pub(in crate::config) response_body_max_bytes: u32,
    /// Whether cookies are stored and replayed. Cookies are often sessions, so a stored one can be
    /// stolen.
    pub(in crate::config) set_cookie: bool,
    /// What happens to responses with `Cache-Control: no-store`.
    pub(in crate::config) no_store: NoStore,
    /// When the client gets its response.
    pub(in crate::config) answer: AnswerWhen,
    /// Whether operators see method, path and id of a request, and the other parts of an event's key. The
    /// query is never stored. Set it to `false` if these hold secrets.
    pub(in crate::config) request: bool,
}

// === defaults ===

impl Rule {
    /// The only choice that never runs a payment twice, whatever the service does.
    fn on_ambiguous() -> OnAmbiguous {
        OnAmbiguous::Hold
    }

    /// Renewed every third of it; long enough that a pause of a few seconds loses nothing.
    fn lease_ms() -> u64 {
        15_000
    }

    /// A day, as at most providers.
    fn ttl_s() -> u64 {
        24 * 60 * 60
    }

    /// 30 days, so that an operator can still decide at the end of the month.
    fn held_ttl_s() -> u64 {
        30 * 24 * 60 * 60
    }

    /// Envoy's own default for what a listener buffers.
    fn request_body_max_bytes() -> u32 {
        1024 * 1024
    }
}

impl Default for Match {
    /// The methods that HTTP does not call idempotent (RFC 9110 §9.2.2, draft §1).
    fn default() -> Self {
        Self {
            methods: vec!["POST".to_owned(), "PATCH".to_owned()],
            hosts: Vec::new(),
            path_prefix: None,
            path_exact: None,
            path_regex: None,
            ignore_case: true,
        }
    }
}

impl Default for Key {
    /// 255 is the most common limit of the providers.
    fn default() -> Self {
        Self {
            header: None,
            also: Vec::new(),
            body: None,
            parts: Vec::new(),
            fallback: Vec::new(),
            scope: KeyScope::Client,
            required: true,
            syntax: KeySyntax::Lenient,
            length_max: 255,
            upstream: UpstreamKey::Derived,
        }
    }
}

impl Default for OnConflict {
    fn default() -> Self {
        Self { reject: Some(Reject { retry_after_s: Reject::retry_after_s() }), wait: None }
    }
}

impl Reject {
    fn retry_after_s() -> u32 {
        1
    }
}

impl Wait {
    /// Shorter than the usual timeouts of clients.
    fn timeout_ms() -> u32 {
        10_000
    }
}

impl Default for OnMismatch {
    /// Draft §2.7.
    fn default() -> Self {
        Self { status: 422 }
    }
}

impl Default for Store {
    fn default() -> Self {
        Self {
            response_body_max_bytes: 1024 * 1024,
            set_cookie: false,
            no_store: NoStore::Ignore,
            answer: AnswerWhen::Stored,
            request: true,
        }
    }
}
