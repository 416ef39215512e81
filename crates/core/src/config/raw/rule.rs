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
    /// `name` identifies a rule in the dashboard, the metrics and Envoy's routes. Each rule needs
    /// its own name, and `off` is reserved. A rule without `name` is named after its webhook sender
    /// (`source`), or else `default`. A renamed rule still finds its keys, but Envoy's routes and
    /// the server's `ask` setting need the new name too.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>", extend("not" = { "const": NO_RULE })))]
    pub(in crate::config) name: Option<String>,
    /// `paths` lists 1 to 256 path prefixes whose requests the rule guards. Write each path as the
    /// client sends it, before a route rewrites it. The prefix `/payments` also matches
    /// `/payments/7` and `/payments-old`. An entry of `paths` with `{name}` matches only a whole
    /// path, and lets fields such as `key.parts` read `path:name`.
    ///
    /// ```json
    /// "paths": ["/v1/payments", "/carts/{cart}/complete"]
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<Path>>", length(min = 1, max = PATHS_MAX)))]
    pub(in crate::config) paths: Option<Vec<String>>,
    /// `profile` sets the defaults that clients of a well-known API expect. A rule's own fields
    /// override its profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) profile: Option<Profile>,
    /// `source` sets the defaults for a sender of webhooks, such as where the id of an event is. A
    /// rule that names a webhook sender needs no `client` field. A rule's own fields override the
    /// webhook sender's defaults.
    ///
    /// ```json
    /// "paths": ["/hooks/stripe"],
    /// "source": "stripe-events"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) source: Option<Source>,
    /// A rule's `mode` says whether the rule guards requests or only observes them, and defaults to
    /// the top-level `mode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) mode: Option<RuleMode>,
    /// `match` says more exactly than `paths` which requests a rule guards. A request has to fit
    /// all fields of `match`. Use at most one of `paths`, `path_prefix`, `path_exact` and
    /// `path_regex` in a rule. A rule without a path only guards the Envoy routes that name the
    /// rule.
    ///
    /// ```json
    /// "paths": ["/payments"],
    /// "match": { "methods": ["POST", "PUT"], "hosts": ["api.example"] }
    /// ```
    #[serde(rename = "match", default)]
    pub(in crate::config) matches: Match,
    /// `key` says where the idempotency key is, and what it may look like.
    #[serde(default)]
    pub(in crate::config) key: Key,
    /// `once_per` lets each order of a client succeed only once, even if the client changes its key
    /// or sends none. Set `once_per` to where a request has its order id, such as `body:order.id`,
    /// in 1 to 8 parts as in `key.parts`. With `once_per`, Latchkey answers 400 to a request that
    /// lacks its order id. Operators can find a key by its order id, unless the rule's `label`
    /// names another id.
    ///
    /// ```json
    /// "once_per": "body:order.id"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<OneOrMoreParts>"))]
    pub(in crate::config) once_per: Option<Parts>,
    /// `orders` names a set of orders, each of which can succeed only once (`once_per`). Give card
    /// and wallet rules the same `orders` name, so that only one can pay an order. Refunds need
    /// another name. If several rules guard orders (`once_per`), each must set the field `orders`.
    /// If you set the field `orders` later, the rule still remembers which orders are paid.
    ///
    /// ```json
    /// "once_per": "body:order.id",
    /// "orders": "payments"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) orders: Option<String>,
    /// `one_at_a_time` keeps the requests of one session from overlapping, for a shop whose cart
    /// lives in that session. In `one_at_a_time`, name one secret part of the request that
    /// identifies the session, such as a cookie. A rule that serialises sessions needs no key, and
    /// no `client` or `outcomes` field. Requests without a session pass. By default, a request
    /// waits for its session for 2 s longer than `execute.timeout_ms`.
    ///
    /// ```json
    /// "one_at_a_time": "cookie:sessionid"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) one_at_a_time: Option<String>,
    /// `cooldown_s` is how long `one_at_a_time` blocks a shopper's session after a request that may
    /// have paid, by default 60 s. During a cooldown, the session's requests get 409
    /// `idempotency-may-have-paid` from each rule that has a cooldown. A session is not blocked
    /// after a decline, a refusal such as 422, or a response that means "nothing done"
    /// (`not_done`). Set `cooldown_s` to 0 for a step that does not pay.
    ///
    /// ```json
    /// "one_at_a_time": "cookie:sessionid", "cooldown_s": 0
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = crate::bounds::COOLDOWN_MAX_S)))]
    pub(in crate::config) cooldown_s: Option<u32>,
    /// `label` says where a request has your own id for the operation, such as an order number.
    /// Operators can find a key by its label. A bare name in `label`, such as `reference`, means
    /// the header of that name, or else that field of the body. With a prefix, as in
    /// `body:order.id` or `path:order`, Latchkey looks for the label only there. Latchkey stores a
    /// label's first 128 bytes, unencrypted.
    ///
    /// ```json
    /// "label": "body:order.id"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) label: Option<String>,
    /// Set `label_repeats` if different operations have the same `label` on purpose, as the
    /// instalments of one order do. With `label_repeats`, Latchkey does not warn an operator that
    /// another key has the label of a stuck key.
    #[serde(default)]
    pub(in crate::config) label_repeats: bool,
    /// `client` says where Latchkey finds the caller's name, so that each client has its own keys.
    /// In `client`, use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`. A
    /// client's name has up to 512 bytes of UTF-8, without control characters.
    ///
    /// A rule needs the field `client`, unless it serialises sessions (`one_at_a_time`) or names a
    /// webhook sender (`source`). A webhook sender counts as one client of that name, such as
    /// `{ "fixed": "stripe-events" }`.
    ///
    /// ```json
    /// "client": { "jwt_claim": "sub" }
    /// ```
    pub(in crate::config) client: Option<Client>,
    /// `open_to_strangers` says whether callers without authentication can reach a rule, as with
    /// webhooks. If `open_to_strangers` is `true`, all keys that your service has not confirmed
    /// count towards a limit (`stranger_keys_max`). If it is `false`, no key counts. By default,
    /// Latchkey infers whether callers are authenticated from the fields `client`, `profile` and
    /// `source`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) open_to_strangers: Option<bool>,
    /// `stranger_keys_max` keeps forged requests from filling the store. For callers without
    /// authentication, a rule keeps up to `stranger_keys_max` refused keys, and as many failed and
    /// as many stuck keys. The limit on unauthenticated callers' keys is 1 to 100,000, by
    /// default 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = crate::retention::strangers::KEYS_MAX_LIMIT)))]
    pub(in crate::config) stranger_keys_max: Option<u32>,
    /// `fingerprint` says what a retry must have in common with the first request. By default, a
    /// retry must repeat the method, host, path, query, content type, content encoding and body,
    /// [and some headers](keys.md#headers-that-a-retry-repeats).
    #[serde(default)]
    pub(in crate::config) fingerprint: Fingerprint,
    /// `charset` is the encoding, such as `windows-1252` or `shift_jis`, of a request or response
    /// body that declares none. `charset` defaults to `utf-8`. If you change `charset`, keep its
    /// old value in the field `previous`, because Latchkey may now read different ids from the same
    /// body.
    ///
    /// ```json
    /// "charset": "windows-1252"
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) charset: Option<String>,
    /// `previous` lets a rule find the keys that it stored before you changed the rule. Each entry
    /// of `previous` has the old values of the fields that you changed: `namespace`, `profile`,
    /// `source`, `key`, `once_per`, `orders`, `client`, `charset` or `fingerprint`. Copy a changed
    /// field's whole old value into `previous`, and write `null` for a field that the rule did not
    /// have.
    ///
    /// Put the latest change first in `previous`. `previous` can list 7 earlier versions of a rule,
    /// or 3 if you also set `previous_namespace` or `orders`.
    ///
    /// ```json
    /// "client": { "header": "x-tenant", "realm": "renamed" },
    /// "previous": [{ "client": { "header": "x-client-id" } }]
    /// ```
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(length(max = PREVIOUS_MAX)))]
    pub(in crate::config) previous: Vec<Previous>,
    /// `execute` says how a request gets to your service, and defaults to `{ "direct": true }`.
    /// `latchkey envoy-config --into` chooses an `execute` that fits your routes.
    #[serde(default)]
    pub(in crate::config) execute: Execute,
    /// `lease_ms` is how long a gateway's running keys stay blocked if the gateway dies. A live
    /// gateway keeps extending the block, so `lease_ms` does not limit a request's duration. Set
    /// `lease_ms` to between 5,000 and 3,600,000 ms, and to at least six times `state.timeout_ms`.
    #[serde(default = "Rule::lease_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = LEASE_MIN_MS, max = LEASE_MAX_MS)))]
    pub(in crate::config) lease_ms: u64,
    /// `ttl_s` is how many seconds Latchkey keeps a key after its last change. A retry after
    /// `ttl_s` runs again. `ttl_s` must be at least as long as `lease_ms`, and at most 90 days.
    /// `ttl_s` defaults to one day, or to 30 days with `once_per`.
    #[serde(default = "Rule::ttl_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = TTL_MAX_S)))]
    pub(in crate::config) ttl_s: u64,
    /// `held_ttl_s` is how many seconds Latchkey keeps a stuck or resolved key, by default 30 days.
    /// `held_ttl_s` must be at least `ttl_s`, and at most 90 days.
    #[serde(default = "Rule::held_ttl_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = TTL_MAX_S)))]
    pub(in crate::config) held_ttl_s: u64,
    /// `on_conflict` says what a duplicate gets while the first request is still running: either
    /// `reject`, or by default `wait`.
    ///
    /// ```json
    /// "on_conflict": { "reject": {} }
    /// ```
    #[serde(default)]
    pub(in crate::config) on_conflict: OnConflict,
    /// `on_mismatch` says what a client gets if it uses a key again for a different request.
    #[serde(default)]
    pub(in crate::config) on_mismatch: OnMismatch,
    /// `on_ambiguous` says what a retry does if nobody knows whether the last attempt went through,
    /// as after a timeout. If `on_ambiguous` is `ask`, `held_ttl_s` must be at least an hour longer
    /// than `execute.listen_ms`.
    #[serde(default = "Rule::on_ambiguous")]
    pub(in crate::config) on_ambiguous: OnAmbiguous,
    /// `second_person` makes a second operator approve each release, resolve and delete of the
    /// rule's keys. After you turn `second_person` on, an older key without a result needs approval
    /// only once its client has retried.
    #[serde(default)]
    pub(in crate::config) second_person: bool,
    /// `on_state_failure` says what happens to a request while the Latchkey server or its store is
    /// unavailable.
    #[serde(default)]
    pub(in crate::config) on_state_failure: OnStateFailure,
    /// `on_store_loss` says what happens after the store has lost data, until an operator
    /// acknowledges the loss. `on_store_loss` defaults to `reject`, which costs each guarded
    /// request one more round trip to the store. By default, requests keep running after a loss
    /// (`continue`) if the rule already lets a request run twice, with `on_ambiguous: reexecute`,
    /// `on_state_failure: pass` or `one_at_a_time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) on_store_loss: Option<OnStoreLoss>,
    /// `outcomes` says what the responses of your service mean. Each list in `outcomes` takes
    /// statuses from 200 to 599, and conditions on `status`, `header:NAME` and `body:FIELD`. If a
    /// response matches both a condition and a listed status, the condition wins. `outcomes` does
    /// not apply to Envoy's own responses.
    ///
    /// ```json
    /// "outcomes": { "succeeded": [{ "body:result": "Paid" }], "declined": [{ "body:result": "Refused" }], "not_done": [503] }
    /// ```
    #[serde(default)]
    pub(in crate::config) outcomes: Outcomes,
    /// `request_body_max_bytes` limits a request's body, up to 32 MiB, and larger requests get 413.
    /// Keep the Envoy listener's `per_connection_buffer_limit_bytes` above
    /// `request_body_max_bytes`.
    #[serde(default = "Rule::request_body_max_bytes")]
    #[cfg_attr(feature = "schema", schemars(range(max = REQUEST_BODY_MAX_BYTES)))]
    pub(in crate::config) request_body_max_bytes: u32,
    /// `responses` says what Latchkey's own responses look like.
    #[serde(default)]
    pub(in crate::config) responses: Responses,
    /// `store` says what Latchkey stores of a request and its response.
    #[serde(default)]
    pub(in crate::config) store: Store,
    /// `retry` says how often and how soon a request can run again after a failure.
    #[serde(default)]
    pub(in crate::config) retry: Retry,
    /// `unkeyed_retries` says whether an Envoy route's `retry_policy` still applies to requests
    /// that pass the rule unguarded, such as those without a key.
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
    /// `match.methods` lists the methods to guard, in capitals, by default POST and PATCH. Latchkey
    /// cannot guard CONNECT, OPTIONS and TRACE.
    ///
    /// Without `match.methods`, a rule also guards a PUT or DELETE that has a key and matches no
    /// other rule. By default, PUT and DELETE stay unguarded if the rule guards orders, sessions or
    /// events, or builds keys from the whole body, the path or a cookie.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<Method>>", length(min = 1, max = METHODS_MAX)))]
    pub(in crate::config) methods: Option<Vec<String>>,
    /// `match.hosts` lists up to 64 hosts, without ports, and matches all hosts if it is empty. The
    /// host `*.example` matches all subdomains, but not `example` itself.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HOSTS_MAX)))]
    pub(in crate::config) hosts: Vec<String>,
    /// `match.path_prefix` is the text that a request's path must start with, like `paths` with one
    /// entry.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Path>"))]
    pub(in crate::config) path_prefix: Option<String>,
    /// `match.path_exact` is the text that a request's path, without its query, must equal.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Path>"))]
    pub(in crate::config) path_exact: Option<String>,
    /// `match.path_regex` is a regular expression that the whole path, without its query, must
    /// match. `path_regex` can have 1,024 bytes, and no look-around or back-references. A group in
    /// `path_regex` such as `(?P<id>[^/]+)` lets fields such as `key.parts` read `path:id`.
    ///
    /// ```json
    /// "match": { "path_regex": "/orders/[^/]+/pay" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Pattern>"))]
    pub(in crate::config) path_regex: Option<String>,
    /// `match.ignore_case` makes `/Payments` count as `/payments`, as many frameworks do.
    pub(in crate::config) ignore_case: bool,
    /// `match.when` is a condition on the request, for a path that several operations share. A
    /// request that does not fit `match.when` goes to the next rule that matches, or else passes.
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
    /// `key.header` names the header that has the key, by default `idempotency-key`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Header>"))]
    pub(in crate::config) header: Option<String>,
    /// `key.also` lists other headers that can have the key instead of `key.header`. A request may
    /// send the key in several headers, once in each, but the values must match.
    ///
    /// ```json
    /// "key": { "also": ["x-idempotency-key"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Header>", length(max = HEADERS_MAX)))]
    pub(in crate::config) also: Vec<String>,
    /// `key.body` names the field of a JSON, form or multipart body that has the key, instead of a
    /// header. In `key.body`, `data.id` is the member `id` of `data`, and numbers count as they are
    /// written, so `1.0` is not `1`. With `key.body`, the filter buffers every request that matches
    /// the rule, and rejects bodies that it cannot read.
    ///
    /// ```json
    /// "key": { "body": "data.id" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) body: Option<String>,
    /// `key.query` is the unescaped name of the query parameter that has the key, instead of a
    /// header. With `key.query`, your service gets the query unchanged.
    ///
    /// ```json
    /// "key": { "query": "requestid" }
    /// ```
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) query: Option<String>,
    /// `key.parts` builds the key from up to 8 parts of a request, instead of one header. A part is
    /// `header:NAME`, `cookie:NAME`, `query:NAME`, `path:NAME` or `body:FIELD`. The part `body` is
    /// the whole body, and any other bare word is a header. Operators search by a key's last part,
    /// so put the id that they know last. A request that lacks one of `key.parts` has no key.
    ///
    /// ```json
    /// "key": { "parts": ["x-depot", "body:event.id"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = PARTS_MAX)))]
    pub(in crate::config) parts: Vec<String>,
    /// `key.fallback` has up to 8 alternatives to `key.parts`, for a sender whose requests come in
    /// several forms. If a request lacks one of `key.parts`, Latchkey uses the first list in
    /// `key.fallback` for which the request has every part. The same values make the same key,
    /// wherever in the request they are.
    ///
    /// ```json
    /// "key": { "parts": ["x-event-id"], "fallback": [["body:event.id"]] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Vec<Name>>", length(max = PARTS_MAX)))]
    pub(in crate::config) fallback: Vec<Vec<String>>,
    /// `key.scope` says where a key has to be unique.
    pub(in crate::config) scope: KeyScope,
    /// If `key.required` is `true`, a request without a key gets 400. If `key.required` is `false`,
    /// a request without a key passes unguarded, unless the rule has `once_per`.
    pub(in crate::config) required: bool,
    /// `key.syntax` says how Latchkey treats quotes around a key.
    pub(in crate::config) syntax: KeySyntax,
    /// `key.length_max` limits a key's length without its quotes, 1 to 1,024 bytes.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = KEY_LENGTH_MAX_BYTES)))]
    pub(in crate::config) length_max: usize,
    /// `key.upstream` says which key your service gets. Latchkey makes the upstream key from the
    /// client's name and the client's key, so two clients never have the same upstream key.
    ///
    /// `key.upstream` defaults to `derived`. A proxy behind Envoy may repeat a request that has
    /// `Idempotency-Key` and no body. If unknown outcomes block retries (`on_ambiguous: hold`),
    /// requests without a body default to `operation`, which removes `Idempotency-Key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) upstream: Option<UpstreamKey>,
}

/// Who the client is: exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_name())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Client {
    /// `client.header` names the header that has the client's name. An authentication filter before
    /// Latchkey, such as `ext_authz`, or `jwt_authn` with `claim_to_headers`, must overwrite any
    /// value that the client has sent in the header that `client.header` names.
    ///
    /// ```json
    /// "client": { "header": "x-client-id" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Header>"))]
    pub(in crate::config) header: Option<String>,
    /// `client.jwt_claim` names the claim that has the client's name, as a string, in the token
    /// that Envoy's `jwt_authn` has verified.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) jwt_claim: Option<String>,
    /// `client.jwt_payload` is the value of `payload_in_metadata` in your provider of `jwt_authn`,
    /// by default `jwt_payload`.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) jwt_payload: Option<String>,
    /// If `client.uri_san` is `true`, the client's name is the first URI in its TLS certificate.
    /// For `uri_san`, Envoy must require and verify client certificates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::config) uri_san: bool,
    /// `client.path` is the path at which your service says who the caller is, as the service
    /// itself spells that path. The gateway calls `client.path` with the request's credentials, and
    /// remembers the client's name for a minute.
    ///
    /// ```json
    /// "client": { "path": "/me", "field": "id" }
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) path: Option<String>,
    /// `client.field` says where the JSON response of `client.path` has the client's name, such as
    /// `record.id`. The value at `client.field` must be a text or a whole number above 0, and
    /// differ for any two callers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) field: Option<String>,
    /// `client.method` is the method for calling `client.path`: `POST`, or by default `GET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) method: Option<String>,
    /// `client.host` is the host for calling `client.path`, if your route rewrites the host.
    /// `client.host` defaults to the request's own host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) host: Option<String>,
    /// `client.fixed` treats all callers as one client with the name that you give. With
    /// `client.fixed`, all callers share their keys, but a retry gets the stored response only with
    /// the first request's credentials.
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) fixed: Option<String>,
    /// `client.realm` keeps a rule's clients apart from clients of the same name in other rules.
    /// With the realm `partners`, the client `acme` becomes `partners:acme`. If any rule has the
    /// realm `partners`, rules and `previous` entries without a realm reject client names that
    /// start with `partners:`. A realm cannot contain `:`.
    ///
    /// If you add `client.realm`, Latchkey no longer finds the rule's stored keys, unless
    /// `previous` lists the old `client` field.
    ///
    /// ```json
    /// "client": { "jwt_claim": "sub", "realm": "partners" }
    /// ```
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) realm: Option<String>,
    /// `client.missing` says what happens to a request without a client's name, by default
    /// `reject`. `client.missing` does not work with `client.fixed` or `client.path`.
    pub(in crate::config) missing: Option<MissingClient>,
}

/// What has to be the same in a retry, as well as method, path, query, content type and
/// content encoding.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Fingerprint {
    /// `fingerprint.body` says how Latchkey compares a retry's body with the first request's. A
    /// body counts as JSON if its type is `application/json` or ends in `+json`, and it has at most
    /// 1 MiB, 100,000 values and 64 levels. To count as JSON, a body must also have no content
    /// encoding, duplicate names or lone surrogates.
    pub(in crate::config) body: BodyMode,
    /// `fingerprint.headers` lists up to 32 headers, or cookies as `cookie:NAME`, that a retry must
    /// repeat with the same values. If callers share one client (fixed or anonymous), Latchkey
    /// compares their credentials by default. A credential that you list in `fingerprint.headers`
    /// replaces those default credentials.
    ///
    /// ```json
    /// "fingerprint": { "headers": ["x-api-version"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<HeaderOrCookie>", length(max = HEADERS_MAX)))]
    pub(in crate::config) headers: Vec<String>,
    /// `fingerprint.query_exclude` lists the unescaped names of up to 32 query parameters that can
    /// differ in a retry, such as signatures and timestamps.
    ///
    /// ```json
    /// "fingerprint": { "query_exclude": ["signature", "timestamp"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) query_exclude: Vec<String>,
    /// `fingerprint.host` says whether a retry must go to the same host.
    pub(in crate::config) host: HostMode,
    /// `fingerprint.body_exclude` lists up to 32 fields of the body that can differ in a retry. In
    /// `body_exclude`, `meta.sentAt` is the member `sentAt` of `meta`, and applies to each item if
    /// `meta` or the body itself is an array.
    ///
    /// To exclude JSON fields, also set `fingerprint.body` to `json` or `json_values`. To exclude
    /// form fields, add `form` to `fingerprint.normalize`, and `multipart` for forms with uploads.
    ///
    /// ```json
    /// "fingerprint": { "body": "json", "body_exclude": ["meta.sentAt"] }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Vec<Name>", length(max = HEADERS_MAX)))]
    pub(in crate::config) body_exclude: Vec<String>,
    /// `fingerprint.normalize` lists formats whose bytes can differ in a retry with the same
    /// content, by default `["multipart"]`.
    ///
    /// ```json
    /// "fingerprint": { "normalize": ["form", "multipart"] }
    /// ```
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) normalize: Option<Vec<Format>>,
    /// `fingerprint.previous` lists your earlier settings of `fingerprint`, so that retries of
    /// older keys still match. An entry of `fingerprint.previous` takes the same fields as
    /// `fingerprint`, except `previous`. The number of `fingerprint` versions, current and earlier,
    /// times the number of `secrets` can be at most 8.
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
    /// `execute.mode` says who sends the request to your service. If Envoy's router sends the
    /// request (`attached`), set no other field of `execute`.
    #[serde(default)]
    pub(in crate::config) mode: Mode,
    /// `execute.cluster` names a cluster that leads to a second, internal listener in the same
    /// Envoy. Latchkey sends requests there, so that your later filters and routes still apply.
    ///
    /// The listener behind `execute.cluster` must add `x-latchkey-details` and
    /// `x-latchkey-attempts` to all responses, and `x-latchkey-redirected` if it follows redirects.
    /// `latchkey envoy-config` generates a listener that adds the required headers.
    ///
    /// ```json
    /// "execute": { "cluster": "latchkey_execute" }
    /// ```
    #[cfg_attr(feature = "schema", schemars(with = "Option<Name>"))]
    pub(in crate::config) cluster: Option<String>,
    /// `execute.context` forwards the client's address, the request's metadata and the headers that
    /// Latchkey replaces to the second listener (`execute.cluster`), whose routes may need them.
    /// `latchkey envoy-config --into` turns `execute.context` on for the second listener that it
    /// generates. Do not set `execute.context` with a hand-written listener, which would pass the
    /// client's address, the metadata and the replaced headers on to your service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::config) context: bool,
    /// `execute.direct` sends the request straight to the route's cluster, and skips later filters
    /// and everything that the route changes, such as `prefix_rewrite`. Requests go straight to the
    /// route's cluster by default, unless you set `execute.cluster` or `execute.mode: attached`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::config) direct: Option<bool>,
    /// `execute.timeout_ms` is how long your service has for its whole response, up to an hour, by
    /// default 30,000 ms. After `execute.timeout_ms`, the outcome is unknown, unless a late
    /// response arrives. Keep the Envoy listener's `stream_idle_timeout` above
    /// `execute.timeout_ms`.
    ///
    /// ```json
    /// "execute": { "timeout_ms": 60000 }
    /// ```
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = EXECUTE_TIMEOUT_MAX_MS)))]
    pub(in crate::config) timeout_ms: Option<u32>,
    /// `execute.listen_ms` is how long the gateway waits for your service's late response after the
    /// timeout, up to an hour. If `listen_ms` is 0, the gateway hangs up at the timeout. By
    /// default, the gateway waits 300,000 ms for a late response. The default is 0 if the rule
    /// reruns unknown outcomes (`on_ambiguous: reexecute`), except for webhooks and events.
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
    /// Envoy's router sends the request, as it would without Latchkey. If the client hangs up
    /// before your service responds, the outcome is unknown.
    Attached,
}

/// What a duplicate of a running request gets: exactly one of `reject` and `wait`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(extend("oneOf" = one_answer())))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct OnConflict {
    /// With `on_conflict.reject`, a duplicate of a running request gets 409 at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) reject: Option<Reject>,
    /// With `on_conflict.wait`, a duplicate waits for the first request's outcome, and gets that
    /// outcome even if it is a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(in crate::config) wait: Option<Wait>,
}

/// Rejects duplicates.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Reject {
    /// A rejected duplicate's 409 has a random `Retry-After` of one to two times `retry_after_s`,
    /// which is 1 to 3,600 s.
    #[serde(default = "Reject::retry_after_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_s: u32,
}

/// Lets duplicates wait.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct Wait {
    /// `on_conflict.wait.timeout_ms` is how long a duplicate waits before it gets 409, 1 to
    /// 300,000 ms, by default the rule's timeout plus 5 s. Keep the Envoy listener's
    /// `stream_idle_timeout` above `on_conflict.wait.timeout_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = WAIT_MAX_MS)))]
    pub(in crate::config) timeout_ms: Option<u32>,
    /// If a duplicate's wait times out, its 409 has a random `Retry-After` of one to two times
    /// `retry_after_s`, which is 1 to 3,600 s.
    #[serde(default = "Reject::retry_after_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = RETRY_AFTER_MAX_S)))]
    pub(in crate::config) retry_after_s: u32,
}

/// The response if a key belongs to a different request.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct OnMismatch {
    /// `on_mismatch.status` is the status for a key that is reused with a different request: 422,
    /// 409 or 400.
    #[cfg_attr(feature = "schema", schemars(extend("enum" = MISMATCH_STATUSES)))]
    pub(in crate::config) status: u16,
}

/// What the gateway's own responses look like.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Responses {
    /// `responses.errors` sets the format of Latchkey's errors.
    pub(in crate::config) errors: ErrorFormat,
    /// `responses.echo` lists up to 32 request headers that Latchkey copies into each response. If
    /// Envoy's router sends the request (`execute.mode: attached`), a first response has only the
    /// headers that your service sends.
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
    /// `store.response_body_max_bytes` is the largest response body that Latchkey stores, up to
    /// 3 MiB. A response that is too large to store still reaches its client, but Latchkey keeps
    /// only its status and `Location`. A retry after an oversized response gets 409
    /// `idempotency-replay-unavailable`, and does not run.
    #[cfg_attr(feature = "schema", schemars(range(max = RESPONSE_BODY_MAX_BYTES)))]
    pub(in crate::config) response_body_max_bytes: u32,
    /// `store.set_cookie` makes Latchkey store and replay cookies. Turn `store.set_cookie` on with
    /// care, because a cookie is often a session that could be stolen from a replay.
    pub(in crate::config) set_cookie: bool,
    /// `store.no_store` says what happens to responses with `Cache-Control: no-store`.
    pub(in crate::config) no_store: NoStore,
    /// `store.answer` says when the client gets a key's first response.
    pub(in crate::config) answer: AnswerWhen,
    /// `store.request` lets operators see a request's method, host, path and id, and the other
    /// parts of an event's key. Set `store.request` to `false` if any value that it shows holds a
    /// secret. Of a request's query, Latchkey stores only what `key` or `label` names.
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
