//! A rule's fields as users write them, with their defaults and their texts for the manual.

use serde::{Deserialize, Serialize};

use super::{Outcomes, Parts, Retry};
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
    /// The name that the dashboard, the metrics and Envoy's routes use for the rule. Each rule needs its
    /// own name, and `off` is reserved. The default is the rule's `source`, or else `default`. A new name
    /// does not change which keys are found, but routes and the server's `ask` setting need it too.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>", extend("not" = { "const": NO_RULE })))]
    pub(in crate::config) name: Option<String>,
    /// The rule guards each request whose path starts with one of these 1 to 256 prefixes. Write the path
    /// as the client sends it, before a route rewrites it. `/payments` also matches `/payments/7` and
    /// `/payments-old`. An entry with `{name}` matches only a whole path, and gives you the part `path:name`.
    ///
    /// ```json
    /// "paths": ["/v1/payments", "/carts/{cart}/complete"]
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<Path>>", length(min = 1, max = PATHS_MAX)))]
    pub(in crate::config) paths: Option<Vec<String>>,
    /// Sets the defaults that clients of a well-known API expect. The rule's own fields override them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) profile: Option<Profile>,
    /// Sets the defaults for a sender of webhooks, such as where the id of an event is. The rule then needs
    /// no `client`. The rule's own fields override these defaults.
    ///
    /// ```json
    /// "paths": ["/hooks/stripe"],
    /// "source": "stripe-events"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) source: Option<Source>,
    /// Whether this rule guards requests, or only observes them. The default is the `mode` of the
    /// configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) mode: Option<RuleMode>,
    /// Says more exactly than `paths` which requests the rule guards. A request has to match all fields.
    /// Use at most one of `paths`, `path_prefix`, `path_exact` and `path_regex`. A rule with none of them
    /// only guards the routes that name it.
    ///
    /// ```json
    /// "paths": ["/payments"],
    /// "match": { "methods": ["POST", "PUT"], "hosts": ["api.example"] }
    /// ```
    #[serde(rename = "match", default)]
    pub(in crate::config) matches: Match,
    /// Where the idempotency key is, and what it may look like.
    #[serde(default)]
    pub(in crate::config) key: Key,
    /// Lets each order of a client succeed only once, even if the client changes its key or sends none. Name
    /// the order with one part or a list of up to 8, as in `key.parts`. A request without an order gets 400.
    /// The order is also the label, unless the rule has a `label`.
    ///
    /// ```json
    /// "once_per": "body:order.id"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<OneOrMoreParts>"))]
    pub(in crate::config) once_per: Option<Parts>,
    /// Names the orders of `once_per`. Rules with the same name share their orders, as card and wallet should.
    /// Refunds need another name. Each rule with `once_per` needs this field if there are several such rules.
    /// If you add this field later, the rule still finds its earlier orders.
    ///
    /// ```json
    /// "once_per": "body:order.id",
    /// "orders": "payments"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) orders: Option<String>,
    /// Keeps the requests of one session from overlapping, for a shop whose cart lives in that session. Name the
    /// session with one part, which must be secret. The rule then needs no key, `client` or `outcomes`. By default,
    /// a request waits for 2 s longer than `execute.timeout_ms`. A request without the part passes.
    ///
    /// ```json
    /// "one_at_a_time": "cookie:sessionid"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) one_at_a_time: Option<String>,
    /// With `one_at_a_time`: how long the session stays taken after a request that may have paid. The default is 60 s.
    /// Meanwhile, the session's requests under a rule with a cooldown get 409 `idempotency-may-have-paid`. A
    /// decline, a plain refusal and `not_done` start no cooldown. Write 0 for a step that does not pay.
    ///
    /// ```json
    /// "one_at_a_time": "cookie:sessionid", "cooldown_s": 0
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = crate::bounds::COOLDOWN_MAX_S)))]
    pub(in crate::config) cooldown_s: Option<u32>,
    /// Where your own number for the operation is, such as an order number. Operators can find a key by its
    /// label. `reference` means the header of that name, or else that field of the body.
    /// A part such as `body:order.id` or `path:order` means only that place. Latchkey stores the first
    /// 128 bytes, unencrypted.
    ///
    /// ```json
    /// "label": "body:order.id"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) label: Option<String>,
    /// Set this if different operations have the same label on purpose, as the instalments of one order do.
    /// Latchkey then does not warn an operator that another key has the label of a stuck key.
    #[serde(default)]
    pub(in crate::config) label_repeats: bool,
    /// Where the caller's name is. Each client has its own keys. Use exactly one of `header`, `jwt_claim`,
    /// `uri_san`, `path` and `fixed`. A name has up to 512 bytes of UTF-8, without control characters.
    ///
    /// Required, unless the rule has `one_at_a_time` or a `source`. A source implies one client with the source's name, such as
    /// `{ "fixed": "stripe-events" }`.
    ///
    /// ```json
    /// "client": { "jwt_claim": "sub" }
    /// ```
    pub(in crate::config) client: Option<Client>,
    /// Whether callers without authentication can reach this rule, as with webhooks. With `true`,
    /// `stranger_keys_max` limits all keys that your service has not confirmed. With `false`, it limits
    /// none. By default, Latchkey decides from `client`, `profile` and `source`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) open_to_strangers: Option<bool>,
    /// Keeps forged requests from filling the store. Of callers without authentication, the rule keeps this
    /// many refused keys, this many failed keys and this many held keys. Use 1 to 100,000. The default is
    /// 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = crate::retention::strangers::KEYS_MAX_LIMIT)))]
    pub(in crate::config) stranger_keys_max: Option<u32>,
    /// What a retry must have in common with the first request. By default, that is the method, host, path,
    /// query, content type, content encoding and body, [and some headers](keys.md#headers-that-a-retry-repeats).
    #[serde(default)]
    pub(in crate::config) fingerprint: Fingerprint,
    /// The encoding of a request's or a response's body that declares none, such as `windows-1252` or
    /// `shift_jis`. The default is `utf-8`. It decides which names a body has, so keep its old value in
    /// `previous` if you change it.
    ///
    /// ```json
    /// "charset": "windows-1252"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) charset: Option<String>,
    /// Lets the rule find the keys that it stored before you changed it. Each entry has the old values of
    /// the fields that you changed: `namespace`, `profile`, `source`, `key`, `once_per`, `orders`, `client`, `charset` or
    /// `fingerprint`.
    /// Copy each of these fields as a whole, and write `null` for a field that the rule did not have.
    ///
    /// Put the latest change first. A rule can have 7 entries, or 3 together with `previous_namespace` or `orders`.
    ///
    /// ```json
    /// "client": { "header": "x-tenant", "realm": "renamed" },
    /// "previous": [{ "client": { "header": "x-client-id" } }]
    /// ```
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(length(max = PREVIOUS_MAX)))]
    pub(in crate::config) previous: Vec<Previous>,
    /// How a request gets to your service. The default is `{ "direct": true }`.
    /// `latchkey envoy-config --into` chooses a way that fits your routes.
    #[serde(default)]
    pub(in crate::config) execute: Execute,
    /// If a gateway dies, its running keys stay blocked for this long. A gateway renews its leases, so this
    /// does not limit how long a request takes. Use 5,000 to 3,600,000 ms, and at least six times
    /// `state.timeout_ms`.
    #[serde(default = "Rule::lease_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = LEASE_MIN_MS, max = LEASE_MAX_MS)))]
    pub(in crate::config) lease_ms: u64,
    /// How long a key is kept after its last change, in seconds. A retry after this time runs again. Use at
    /// least as long as `lease_ms`, and at most 90 days. The default is one day, or 30 days with `once_per`.
    #[serde(default = "Rule::ttl_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = TTL_MAX_S)))]
    pub(in crate::config) ttl_s: u64,
    /// How long a stuck or resolved key is kept, in seconds. Use at least `ttl_s`, and at most 90 days. The
    /// default is 30 days.
    #[serde(default = "Rule::held_ttl_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = TTL_MAX_S)))]
    pub(in crate::config) held_ttl_s: u64,
    /// What a duplicate gets while the first request is still running. Use either `reject` or `wait`. The
    /// default is `wait`.
    ///
    /// ```json
    /// "on_conflict": { "reject": {} }
    /// ```
    #[serde(default)]
    pub(in crate::config) on_conflict: OnConflict,
    /// What a client gets if it uses a key again for a different request.
    #[serde(default)]
    pub(in crate::config) on_mismatch: OnMismatch,
    /// What a retry does if nobody knows whether the last attempt went through, as after a timeout. With
    /// `ask`, `held_ttl_s` must be at least an hour longer than `execute.listen_ms`.
    #[serde(default = "Rule::on_ambiguous")]
    pub(in crate::config) on_ambiguous: OnAmbiguous,
    /// Whether a second operator has to approve each release, resolve and delete of the rule's keys. If you
    /// turn this on, existing keys without a result get the setting with their next retry.
    #[serde(default)]
    pub(in crate::config) second_person: bool,
    /// What happens to a request while the Latchkey server or its store is unavailable.
    #[serde(default)]
    pub(in crate::config) on_state_failure: OnStateFailure,
    /// What happens after the store has lost data, until an operator acknowledges the loss. The default is
    /// `reject`, which costs each guarded request one more round trip to the store. It is `continue` for a
    /// rule that accepts repeats anyway: with `reexecute`, `on_state_failure: pass` or `one_at_a_time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) on_store_loss: Option<OnStoreLoss>,
    /// Says what the responses of your service mean. Each list takes statuses from 200 to 599, and conditions on
    /// `status`, `header:NAME` and `body:FIELD`. A condition outranks a bare status. The lists do not
    /// apply to Envoy's own responses.
    ///
    /// ```json
    /// "outcomes": { "succeeded": [{ "body:result": "Paid" }], "declined": [{ "body:result": "Refused" }], "not_done": [503] }
    /// ```
    #[serde(default)]
    pub(in crate::config) outcomes: Outcomes,
    /// The largest request body, up to 32 MiB. Larger requests get 413. Keep the listener's
    /// `per_connection_buffer_limit_bytes` above this size.
    #[serde(default = "Rule::request_body_max_bytes")]
    #[cfg_attr(feature = "schema", schemars(range(max = REQUEST_BODY_MAX_BYTES)))]
    pub(in crate::config) request_body_max_bytes: u32,
    /// What Latchkey's own responses look like.
    #[serde(default)]
    pub(in crate::config) responses: Responses,
    /// What Latchkey stores of a request and its response.
    #[serde(default)]
    pub(in crate::config) store: Store,
    /// How often and how soon a request can run again after a failure.
    #[serde(default)]
    pub(in crate::config) retry: Retry,
    /// Whether a route's `retry_policy` still applies to requests that pass this rule unguarded, such as
    /// those without a key.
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
    /// The old `once_per`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<OneOrMoreParts>"))]
    pub(in crate::config) once_per: Option<Parts>,
    /// The old `orders`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) orders: Option<String>,
    /// All of the old `client`.
    pub(in crate::config) client: Option<Client>,
    /// The old `charset`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) charset: Option<String>,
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
    /// The methods to guard, in capitals. CONNECT, OPTIONS and TRACE cannot be guarded.
    ///
    /// The default is POST and PATCH. Without this field, the rule also guards a PUT or DELETE that has a key
    /// and matches no other rule, unless the rule is for orders, sessions or events, or makes its keys
    /// from a whole body, a path or a cookie.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<Method>>", length(min = 1, max = METHODS_MAX)))]
    pub(in crate::config) methods: Option<Vec<String>>,
    /// Up to 64 hosts, without ports. `*.example` matches all subdomains, but not `example` itself. An
    /// empty list matches all hosts.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HOSTS_MAX)))]
    pub(in crate::config) hosts: Vec<String>,
    /// The path starts with this text. It means the same as `paths` with one entry.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Path>"))]
    pub(in crate::config) path_prefix: Option<String>,
    /// The path, without its query, equals this text.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Path>"))]
    pub(in crate::config) path_exact: Option<String>,
    /// The whole path, without its query, matches this regular expression. It can have 1,024 bytes, and no
    /// look-around or back-references. A group such as `(?P<id>[^/]+)` gives you the part `path:id`.
    ///
    /// ```json
    /// "match": { "path_regex": "/orders/[^/]+/pay" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Pattern>"))]
    pub(in crate::config) path_regex: Option<String>,
    /// Whether `/Payments` counts as `/payments`. Many frameworks treat both as one path.
    pub(in crate::config) ignore_case: bool,
    /// A condition on the request, for a path that several operations share. A request that does not fit goes to
    /// the next rule that matches, or else passes.
    ///
    /// ```json
    /// "paths": ["/graphql"],
    /// "match": { "when": { "body:operationName": "Pay" } }
    /// ```
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Condition>"))]
    pub(in crate::config) when: Option<serde_json::Value>,
}

/// How the key is read.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Key {
    /// The header that has the key. The default is `idempotency-key`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Header>"))]
    pub(in crate::config) header: Option<String>,
    /// Other headers that can have the key instead of `header`. A request may have each of these
    /// headers once. If it has several, they must have the same key.
    ///
    /// ```json
    /// "key": { "also": ["x-idempotency-key"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) also: Vec<String>,
    /// The field of a JSON, form or multipart body that has the key, instead of a header. `data.id` is the
    /// member `id` of `data`. Numbers count as they are written, so `1.0` is not `1`. The filter then
    /// buffers every request that matches the rule, and rejects bodies that it cannot read.
    ///
    /// ```json
    /// "key": { "body": "data.id" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) body: Option<String>,
    /// The query parameter that has the key, instead of a header. Do not escape its name. Your service gets
    /// the query unchanged.
    ///
    /// ```json
    /// "key": { "query": "requestid" }
    /// ```
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) query: Option<String>,
    /// Builds the key from up to 8 values, instead of one header. A part is `header:NAME`, `cookie:NAME`,
    /// `query:NAME`, `path:NAME` or `body:FIELD`. `body` is the whole body, and any other bare word is a header.
    /// Put the id that operators search for last. A request that lacks a part has no key.
    ///
    /// ```json
    /// "key": { "parts": ["x-depot", "body:event.id"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = PARTS_MAX)))]
    pub(in crate::config) parts: Vec<String>,
    /// Up to 8 other lists of parts, for a sender whose requests come in several forms. If a request lacks
    /// one of `parts`, Latchkey uses the first of these lists for which the request has every part. Two
    /// lists that yield the same values yield the same key.
    ///
    /// ```json
    /// "key": { "parts": ["x-event-id"], "fallback": [["body:event.id"]] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Vec<Name>>", length(max = PARTS_MAX)))]
    pub(in crate::config) fallback: Vec<Vec<String>>,
    /// Where a key has to be unique.
    pub(in crate::config) scope: KeyScope,
    /// With `true`, a request without a key gets 400. With `false`, it passes unguarded, unless the rule
    /// has `once_per`.
    pub(in crate::config) required: bool,
    /// How Latchkey treats quotes around a key.
    pub(in crate::config) syntax: KeySyntax,
    /// The longest key, without its quotes, 1 to 1,024 bytes.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = KEY_LENGTH_MAX_BYTES)))]
    pub(in crate::config) length_max: usize,
    /// Which key your service gets. The upstream key is made from the client's name and its key, so two
    /// clients never have the same one.
    ///
    /// The default is `derived`. Under `hold`, it is `operation` for a request without a body, which a proxy
    /// behind Envoy would otherwise repeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) upstream: Option<UpstreamKey>,
}

/// Who the client is: exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_name())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Client {
    /// The header that has the client's name. An authentication filter before Latchkey must overwrite any
    /// value that the client has sent. `ext_authz` can do that, and so can `jwt_authn` with
    /// `claim_to_headers`.
    ///
    /// ```json
    /// "client": { "header": "x-client-id" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Header>"))]
    pub(in crate::config) header: Option<String>,
    /// The claim that has the client's name, in the token that Envoy's `jwt_authn` has verified. The claim
    /// must be a string.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) jwt_claim: Option<String>,
    /// The value of `payload_in_metadata` in your provider of `jwt_authn`. The default is `jwt_payload`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) jwt_payload: Option<String>,
    /// With `true`, the client's name is the first URI in its TLS certificate. Envoy must require and
    /// verify certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::config) uri_san: bool,
    /// The path at which your service says who calls, as the service itself spells it. The gateway calls it
    /// with the request's credentials, and remembers the name for a minute.
    ///
    /// ```json
    /// "client": { "path": "/me", "field": "id" }
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) path: Option<String>,
    /// With `path`: the field of the JSON answer that has the client's name, such as `record.id`. It must be
    /// a text or a whole number above 0, and differ for any two callers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) field: Option<String>,
    /// With `path`: `GET` or `POST`. The default is `GET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) method: Option<String>,
    /// With `path`: the host of the call, if your route rewrites it. The default is the request's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) host: Option<String>,
    /// Treats all callers as one client with this name. They share their keys, and only a request with the
    /// first one's credentials gets its response.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) fixed: Option<String>,
    /// Keeps this rule's clients apart from clients of the same name in other rules. With the realm
    /// `partners`, the client `acme` becomes `partners:acme`. A `client` without a realm rejects names that
    /// start with `partners:`, also in `previous`. A realm cannot contain `:`.
    ///
    /// A new realm hides the keys that were stored before it, unless `previous` has the old `client`.
    ///
    /// ```json
    /// "client": { "jwt_claim": "sub", "realm": "partners" }
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) realm: Option<String>,
    /// What happens to a request without a client's name. The default is `reject`. This field does not work
    /// with `fixed` or `path`.
    pub(in crate::config) missing: Option<MissingClient>,
}

/// What has to be the same in a retry, as well as method, path, query, content type and
/// content encoding.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Fingerprint {
    /// How Latchkey compares bodies. A body counts as JSON if its type is `application/json` or ends in
    /// `+json`, and it has at most 1 MiB, 100,000 values and 64 levels. It must have no content encoding,
    /// duplicate names or lone surrogates.
    pub(in crate::config) body: BodyMode,
    /// Up to 32 headers that a retry must repeat with the same values. `cookie:NAME` is one cookie.
    /// A credential in this list replaces those that a fixed or anonymous client compares by default.
    ///
    /// ```json
    /// "fingerprint": { "headers": ["x-api-version"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<HeaderOrCookie>", length(max = HEADERS_MAX)))]
    pub(in crate::config) headers: Vec<String>,
    /// Up to 32 query parameters that can differ in a retry, such as signatures and timestamps. Do not
    /// escape their names.
    ///
    /// ```json
    /// "fingerprint": { "query_exclude": ["signature", "timestamp"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) query_exclude: Vec<String>,
    /// Whether a retry must go to the same host.
    pub(in crate::config) host: HostMode,
    /// Up to 32 fields of the body that can differ in a retry. `meta.sentAt` is the member `sentAt` of
    /// `meta`. If `meta` or the body itself is an array, the name applies to each item.
    ///
    /// For JSON, also set `body` to `json` or `json_values`. For forms, add `form` to `normalize`, and
    /// `multipart` for forms with uploads.
    ///
    /// ```json
    /// "fingerprint": { "body": "json", "body_exclude": ["meta.sentAt"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) body_exclude: Vec<String>,
    /// Formats whose bytes can differ in a retry, although their content is the same. The default is
    /// `["multipart"]`.
    ///
    /// ```json
    /// "fingerprint": { "normalize": ["form", "multipart"] }
    /// ```
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) normalize: Option<Vec<Format>>,
    /// The settings of `fingerprint` that you had before a change, so that retries of older keys still
    /// match. An entry takes the same fields as `fingerprint`, except `previous`. The number of
    /// fingerprints times the number of `secrets` can be at most 8.
    ///
    /// ```json
    /// "fingerprint": { "body": "json", "previous": [{ "body": "raw" }] }
    /// ```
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
    #[cfg_attr(feature = "schema", schemars(with = "Vec<HeaderOrCookie>", length(max = HEADERS_MAX)))]
    pub(in crate::config) headers: Vec<String>,
    /// As `host` above.
    pub(in crate::config) host: HostMode,
    /// As `body_exclude` above.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) body_exclude: Vec<String>,
    /// As `normalize` above.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) normalize: Option<Vec<Format>>,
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
    /// Who sends the request to your service. `attached` takes no other field of `execute`.
    #[serde(default)]
    pub(in crate::config) mode: Mode,
    /// Sends the request through an internal listener, which has your remaining filters and routes. This is
    /// the name of the cluster that leads to that listener.
    ///
    /// The listener must add `x-latchkey-details` and `x-latchkey-attempts` to all responses, and
    /// `x-latchkey-redirected` if it follows redirects. `latchkey envoy-config` writes such a listener.
    ///
    /// ```json
    /// "execute": { "cluster": "latchkey_execute" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) cluster: Option<String>,
    /// Gives that listener what your routes may read: the client's address, the request's metadata, and
    /// the headers that Latchkey replaces. `envoy-config --into` sets this for the listener that it writes.
    /// Do not set it for your own listener, which would pass these values on to your service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::config) context: bool,
    /// Sends the request straight to the route's cluster. This skips later filters and everything that the
    /// route changes, such as `prefix_rewrite`. It is the default unless you set `cluster` or `attached`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) direct: Option<bool>,
    /// How long your service has for its whole response, up to an hour. The default is 30,000 ms. After the
    /// timeout, the outcome is unknown, unless a late answer comes. Keep the listener's
    /// `stream_idle_timeout` above this time.
    ///
    /// ```json
    /// "execute": { "timeout_ms": 60000 }
    /// ```
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = EXECUTE_TIMEOUT_MAX_MS)))]
    pub(in crate::config) timeout_ms: Option<u32>,
    /// How long the gateway keeps listening for a late answer after the timeout, up to an hour. With 0, the
    /// gateway hangs up at the timeout. The default is 300,000 ms. If `on_ambiguous` is `reexecute` and the
    /// rule is not for events, the default is 0.
    #[cfg_attr(feature = "schema", schemars(range(max = LISTEN_MAX_MS)))]
    pub(in crate::config) listen_ms: Option<u32>,
}

/// Who sends the request.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub(in crate::config) enum Mode {
    /// Latchkey calls your service itself, so the request finishes even if the client hangs up.
    #[default]
    Detached,
    /// Envoy's router sends the request, as it would without Latchkey. If the client hangs up, the outcome
    /// is unknown.
    Attached,
}

/// What a duplicate of a running request gets: exactly one of `reject` and `wait`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_answer())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct OnConflict {
    /// The duplicate gets 409 at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) reject: Option<Reject>,
    /// The duplicate waits for the first request's outcome, and gets that outcome even if it is a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) wait: Option<Wait>,
}

/// Rejects duplicates.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Reject {
    /// The 409 has a random `Retry-After` of one to two times this value, which is 1 to 3,600 s.
    #[serde(default = "Reject::retry_after_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_s: u32,
}

/// Lets duplicates wait.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Wait {
    /// How long the duplicate waits before it gets 409, 1 to 300,000 ms. Keep the listener's
    /// `stream_idle_timeout` above this time. The default is the rule's timeout plus 5 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = WAIT_MAX_MS)))]
    pub(in crate::config) timeout_ms: Option<u32>,
    /// The 409 after the timeout has a random `Retry-After` of one to two times this value, which is 1 to
    /// 3,600 s.
    #[serde(default = "Reject::retry_after_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_s: u32,
}

/// The response if a key belongs to a different request.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct OnMismatch {
    /// The status of the error: 422, 409 or 400.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = MISMATCH_STATUSES)))]
    pub(in crate::config) status: u16,
}

/// What the gateway's own responses look like.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Responses {
    /// The format of Latchkey's errors.
    pub(in crate::config) errors: ErrorFormat,
    /// Up to 32 request headers that Latchkey copies into each response. In attached mode, a first response
    /// has only the headers that your service sends.
    ///
    /// ```json
    /// "responses": { "echo": ["idempotency-key", "request-id"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) echo: Vec<String>,
}

/// What is stored of a response.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Store {
    /// The largest response body that Latchkey stores, up to 3 MiB. A larger response still reaches its
    /// client, but only its status and `Location` are stored. A retry then gets 409
    /// `idempotency-replay-unavailable`, and does not run.
    #[cfg_attr(feature = "schema", schemars(range(max = RESPONSE_BODY_MAX_BYTES)))]
    pub(in crate::config) response_body_max_bytes: u32,
    /// Whether Latchkey stores and replays cookies. Turn this on with care, because a cookie is often a
    /// session that could be stolen from a replay.
    pub(in crate::config) set_cookie: bool,
    /// What happens to responses with `Cache-Control: no-store`.
    pub(in crate::config) no_store: NoStore,
    /// When the client gets the first response.
    pub(in crate::config) answer: AnswerWhen,
    /// Whether operators see the method, host, path and id of a request, and the other parts of an event's
    /// key. Set it to `false` if any of these holds a secret. Of the query, Latchkey stores only what `key`
    /// or `label` names.
    pub(in crate::config) request: bool,
}

impl Match {
    /// How many of its three kinds of path it has.
    pub(in crate::config) fn path_count(&self) -> usize {
        [&self.path_prefix, &self.path_exact, &self.path_regex].into_iter().flatten().count()
    }
}

// === defaults ===

impl Rule {
    /// The only choice that never runs a payment twice, whatever the service does.
    fn on_ambiguous() -> OnAmbiguous {
        OnAmbiguous::Hold
    }

    /// A gateway renews its lease every 5 s then, so a pause of a few seconds loses nothing.
    fn lease_ms() -> u64 {
        15_000
    }

    /// A day, as at most providers.
    pub(in crate::config) fn ttl_s() -> u64 {
        24 * 60 * 60
    }

    /// 30 days, so that an operator can still decide at the end of the month.
    pub(in crate::config) fn held_ttl_s() -> u64 {
        30 * 24 * 60 * 60
    }

    /// Envoy's own default for what a listener buffers.
    fn request_body_max_bytes() -> u32 {
        1024 * 1024
    }
}

impl Default for Match {
    fn default() -> Self {
        Self {
            methods: None,
            hosts: Vec::new(),
            path_prefix: None,
            path_exact: None,
            path_regex: None,
            ignore_case: true,
            when: None,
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
            query: None,
            parts: Vec::new(),
            fallback: Vec::new(),
            scope: KeyScope::Client,
            required: true,
            syntax: KeySyntax::Lenient,
            length_max: 255,
            upstream: None,
        }
    }
}

impl Default for OnConflict {
    fn default() -> Self {
        let wait = Wait { timeout_ms: None, retry_after_s: Reject::retry_after_s() };
        Self { reject: None, wait: Some(wait) }
    }
}

impl Reject {
    fn retry_after_s() -> u32 {
        1
    }
}

impl Default for OnMismatch {
    /// As in the IETF Idempotency-Key draft, §2.7.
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
