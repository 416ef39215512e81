//! The errors that operators get for invalid configurations.

use serde_json::{Value, json};

use super::*;

/// The error for the example configuration with the field at `pointer` set to `value`.
fn with(pointer: &str, value: Value) -> String {
    changed(pointer, value).unwrap_err()
}

/// The errors for the example rule with its `field` set to each of `values` in turn.
fn each(field: &str, values: impl IntoIterator<Item = Value>) -> String {
    let pointer = format!("/rules/0/{field}");
    values.into_iter().map(|value| with(&pointer, value)).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_configuration_error_names_the_field_and_its_valid_values() {
    let cases = [
        with("/rules/0/lease_ms", json!(0)),
        with("/rules/0/lease_ms", json!(-1)),
        with("/rules/0/ttl_s", json!(3)),
        with("/state/timeout_ms", json!(3000)),
        with("/rules/0/held_ttl_s", json!(60)),
        with("/rules/0/leese_ms", json!(5000)),
        with("/rules/0/on_ambiguous", json!("guess")),
        with("/rules/0/execute", json!({"direct": false})),
        with("/rules/0/execute", json!({"cluster": "a", "direct": true})),
        with("/rules/0/client", json!({})),
        with("/rules/0/match", json!({"methods": ["post"], "path_prefix": "/"})),
        with("/rules/0/key", json!({"length_max": 2000})),
        with("/rules/0/key", json!({"header": "bad header"})),
        with("/rules/0/retry", json!({"attempts_max": 0})),
        with("/rules/0/store", json!({"response_body_max_bytes": 33_554_432})),
        with("/state/timeout_ms", json!(5)),
        with("/secrets", json!([])),
        with("/namespace", json!("")),
    ];
    insta::assert_snapshot!(cases.join("\n"), @r#"
rules[0].lease_ms: 0 is out of range; it must be from 5000 to 3600000
rules[0].lease_ms: -1 is invalid. Use a whole number in the field's range, without quotes
rules[0].lease_ms: 15000 ms is longer than ttl_s (3 s). Decrease lease_ms or increase ttl_s
rules[0].lease_ms: 15000 ms is too short, because one timeout of the server would end the lease. Use at least 18000 ms, six times state.timeout_ms
rules[0].held_ttl_s: 60 s is less than ttl_s (86400 s). Stuck keys must not expire before others
rules[0].leese_ms: unknown field. Use one of `name`, `paths`, `profile`, `source`, `mode`, `match`, `key`, `once_per`, `orders`, `one_at_a_time`, `cooldown_s`, `label`, `label_repeats`, `client`, `open_to_strangers`, `stranger_keys_max`, `fingerprint`, `charset`, `previous`, `execute`, `lease_ms`, `ttl_s`, `held_ttl_s`, `on_conflict`, `on_mismatch`, `on_ambiguous`, `second_person`, `on_state_failure`, `on_store_loss`, `outcomes`, `request_body_max_bytes`, `responses`, `store`, `retry`, `unkeyed_retries`
rules[0].on_ambiguous: "guess" is invalid. Use one of `reexecute`, `ask`, `hold`
rules[0].execute: set either `direct: true`, if no other filter follows and the route rewrites nothing, or the `cluster` of an internal listener
rules[0].execute: set either `direct: true`, if no other filter follows and the route rewrites nothing, or the `cluster` of an internal listener
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].match.methods: write methods in capitals, as in ["POST"]
rules[0].key.length_max: 2000 is out of range; it must be from 1 to 1024
rules[0].key.header: must be printable ASCII without spaces
rules[0].retry.attempts_max: 0 is out of range; it must be from 1 to 10000
rules[0].store.response_body_max_bytes: 33554432 is out of range; it must be from 0 to 3145728
state.timeout_ms: 5 is out of range; it must be from 10 to 3000
secrets: has 0 entries. Use 1 to 8
namespace: is empty
"#);
}

#[test]
fn invalid_paths_and_methods_in_match_are_rejected() {
    let errors = each(
        "match",
        [
            json!({"path_prefix": "/a", "path_exact": "/b"}),
            json!({"path_exact": "/a", "path_regex": "/b"}),
            json!({"path_prefix": "/a", "path_exact": "/b", "path_regex": "/c"}),
            json!({"hosts": ["api.example"]}),
            json!({"path_prefix": ""}),
            json!({"path_prefix": "payments"}),
            json!({"path_prefix": "/payments?x=1"}),
            json!({"path_exact": "/payments#1"}),
            json!({"path_exact": format!("/{}", "x".repeat(8192))}),
            json!({"path_regex": "/("}),
            json!({"path_regex": "/(?=x)"}),
            json!({"path_regex": ""}),
            json!({"path_regex": "x".repeat(1025)}),
            json!({"path_prefix": "/", "methods": []}),
            json!({"path_prefix": "/", "methods": ["POST", ""]}),
            json!({"path_prefix": "/", "methods": ["POST", "CONNECT"]}),
            json!({"path_prefix": "/", "methods": ["OPTIONS"]}),
            json!({"path_prefix": "/", "methods": ["TRACE"]}),
        ],
    );
    insta::assert_snapshot!(errors, @r#"
rules[0].match: use at most one of `path_prefix`, `path_exact` and `path_regex`
rules[0].match: use at most one of `path_prefix`, `path_exact` and `path_regex`
rules[0].match: use at most one of `path_prefix`, `path_exact` and `path_regex`
rules[0].match: hosts need a path. Use `"paths": ["/"]` for all paths
rules[0].match.path_prefix: a path begins with `/`
rules[0].match.path_prefix: a path begins with `/`
rules[0].match.path_prefix: paths cannot have a query. Move it into `match.when`, as in { "query:action": "pay" }
rules[0].match.path_exact: paths cannot have a query. Move it into `match.when`, as in { "query:action": "pay" }
rules[0].match.path_exact: is longer than 8192 bytes
rules[0].match.path_regex: is not a regular expression: found open group without closing ')'
rules[0].match.path_regex: is not a regular expression: look-around is not supported
rules[0].match.path_regex: has 0 bytes; 1 to 1024 are allowed
rules[0].match.path_regex: has 1025 bytes; 1 to 1024 are allowed
rules[0].match.methods: has 0 entries. Use 1 to 16
rules[0].match.methods: write methods in capitals, as in ["POST"]
rules[0].match.methods: CONNECT cannot be guarded
rules[0].match.methods: OPTIONS cannot be guarded
rules[0].match.methods: TRACE cannot be guarded
"#);
}

#[test]
fn invalid_hosts_in_match_are_rejected() {
    let hosts = ["api.example:443", "*", "*.", "a*.example", "*.*.example", "", "a b", "::1"];
    let hosts = hosts.into_iter().chain(["https://api.example", "me@api.example", "*.example:1"]);
    let matches = hosts.map(|host| json!({"path_prefix": "/", "hosts": ["a.example", host]}));
    let many = json!({"path_prefix": "/", "hosts": vec!["a.example"; 65]});
    insta::assert_snapshot!(each("match", matches.chain([many])), @r#"
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: is empty
rules[0].match.hosts[1]: must be printable ASCII without spaces
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts[1]: write hosts as `api.example`, or `*.example` for all subdomains, without a port
rules[0].match.hosts: has 65 entries; at most 64 are allowed
"#);
}

#[test]
fn invalid_key_settings_are_rejected() {
    let errors = each(
        "key",
        [
            json!({"also": ["Idempotency-Key"]}),
            json!({"also": ["x-key", "request-id", "X-Key"]}),
            json!({"also": ["x-key", "x key"]}),
            json!({"also": ["x-key:"]}),
            json!({"also": [""]}),
            json!({"also": vec!["x-key"; 33]}),
            json!({"length_max": 0}),
            json!({"header": "x".repeat(129)}),
            json!({"upstream": "both"}),
            json!({"syntax": "odd"}),
        ],
    );
    insta::assert_snapshot!(errors, @r#"
rules[0].key.also[0]: `idempotency-key` is a duplicate
rules[0].key.also[2]: `x-key` is a duplicate
rules[0].key.also[1]: must be printable ASCII without spaces
rules[0].key.also[0]: is not a header's name (RFC 9110 §5.1)
rules[0].key.also[0]: is empty
rules[0].key.also: has 33 entries; at most 32 are allowed
rules[0].key.length_max: 0 is out of range; it must be from 1 to 1024
rules[0].key.header: has 129 bytes; at most 128 are allowed
rules[0].key.upstream: "both" is invalid. Use one of `derived`, `operation`, `client`
rules[0].key.syntax: "odd" is invalid. Use one of `strict`, `lenient`, `opaque`, `any`
"#);
}

#[test]
fn invalid_client_settings_are_rejected() {
    let errors = each(
        "client",
        [
            json!({"missing": "reject"}),
            json!({"uri_san": false}),
            json!({"header": "x-client", "fixed": "a"}),
            json!({"header": "x-client", "jwt_claim": "sub"}),
            json!({"jwt_claim": "sub", "uri_san": true}),
            json!({"uri_san": true, "fixed": "a"}),
            json!({"header": "x-client", "jwt_payload": "p"}),
            json!({"jwt_payload": "p"}),
            json!({"jwt_claim": ""}),
            json!({"jwt_claim": "sub", "jwt_payload": "a b"}),
            json!({"fixed": "a", "missing": "anonymous"}),
            json!({"fixed": ""}),
            json!({"header": "x client"}),
            json!({"header": "x-client", "missing": "pass"}),
        ],
    );
    insta::assert_snapshot!(errors, @r#"
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client.jwt_payload: only works with `jwt_claim`
rules[0].client.jwt_payload: only works with `jwt_claim`
rules[0].client: use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[0].client.jwt_claim: is empty
rules[0].client.jwt_payload: must be printable ASCII without spaces
rules[0].client.missing: has no effect with `fixed`. Remove it
rules[0].client.fixed: is empty
rules[0].client.header: must be printable ASCII without spaces
rules[0].client.missing: "pass" is invalid. Use one of `reject`, `anonymous`, `bypass`
"#);
}

#[test]
fn invalid_fingerprint_settings_are_rejected() {
    let errors = each(
        "fingerprint",
        [
            json!({"body": "yaml"}),
            json!({"headers": ["x-version", "x version"]}),
            json!({"headers": vec!["x-version"; 33]}),
            json!({"query_exclude": ["sig", ""]}),
            json!({"query_exclude": vec!["sig"; 33]}),
            json!({"previous": [{}, {"headers": ["x version"]}]}),
            json!({"previous": [{"query_exclude": [""]}]}),
            json!({"previous": vec![json!({}); 8]}),
        ],
    );
    insta::assert_snapshot!(errors, @r#"
rules[0].fingerprint.body: "yaml" is invalid. Use one of `raw`, `json`, `json_values`, `ignore`
rules[0].fingerprint.headers[1]: must be printable ASCII without spaces
rules[0].fingerprint.headers: has 33 entries; at most 32 are allowed
rules[0].fingerprint.query_exclude[1]: is empty
rules[0].fingerprint.query_exclude: has 33 entries; at most 32 are allowed
rules[0].fingerprint.previous[1].headers[0]: must be printable ASCII without spaces
rules[0].fingerprint.previous[0].query_exclude[0]: is empty
rules[0].fingerprint.previous: 9 fingerprints, 9 for each secret. At most 8 are allowed. Remove those that no unexpired key uses
"#);
}

#[test]
fn invalid_execute_settings_are_rejected() {
    let errors = each(
        "execute",
        [
            json!({"direct": false}),
            json!({"mode": "attached", "cluster": "a"}),
            json!({"mode": "attached", "direct": true}),
            json!({"mode": "attached", "timeout_ms": 1000}),
            json!({"cluster": "a", "timeout_ms": 0}),
            json!({"cluster": "a", "timeout_ms": 3_600_001}),
            json!({"cluster": ""}),
            json!({"mode": "half", "cluster": "a"}),
        ],
    );
    insta::assert_snapshot!(errors, @r#"
rules[0].execute: set either `direct: true`, if no other filter follows and the route rewrites nothing, or the `cluster` of an internal listener
rules[0].execute: `attached` uses the route's cluster. Remove `cluster` and `direct`
rules[0].execute: `attached` uses the route's cluster. Remove `cluster` and `direct`
rules[0].execute.timeout_ms: does not work with `attached`. Set the route's `timeout`
rules[0].execute.timeout_ms: 0 is out of range; it must be from 1 to 3600000
rules[0].execute.timeout_ms: 3600001 is out of range; it must be from 1 to 3600000
rules[0].execute.cluster: is empty
rules[0].execute.mode: "half" is invalid. Use `detached` or `attached`
"#);
}

#[test]
fn invalid_settings_for_conflicts_outages_and_outcomes_are_rejected() {
    let errors = [
        each(
            "on_conflict",
            [
                json!({}),
                json!("wait"),
                json!({"wait": {}, "reject": {}}),
                json!({"queue": {}}),
                json!({"wait": {"timeout_ms": 0}}),
                json!({"wait": {"timeout_ms": 300_001}}),
                json!({"wait": {"retry_after_s": 0}}),
                json!({"reject": {"retry_after_s": 3601}}),
            ],
        ),
        each("on_mismatch", [json!({"status": 200}), json!({"status": 404})]),
        each("on_state_failure", [json!("pass"), json!("ignore")]),
        each(
            "outcomes",
            [
                json!({"retryable": [100]}),
                json!({"ambiguous": [409, "500"]}),
                json!({"final": [199]}),
                json!({"final": [600]}),
                json!({"final": [409], "retryable": [503, 409]}),
                json!({"ambiguous": [500, 500]}),
            ],
        ),
        each("store", [json!({"no_store": "keep"}), json!({"set_cookie": 1})]),
        each("name", [json!("off"), json!(""), json!("a b"), json!("ä")]),
    ];
    insta::assert_snapshot!(errors.join("\n"), @r#"
rules[0].on_conflict: use exactly one of `reject` and `wait`
rules[0].on_conflict: "wait" is invalid. Use an object with fields such as `reject` or `wait`
rules[0].on_conflict: use exactly one of `reject` and `wait`
rules[0].on_conflict.queue: unknown field. Use `reject` or `wait`
rules[0].on_conflict.wait.timeout_ms: 0 is out of range; it must be from 1 to 300000
rules[0].on_conflict.wait.timeout_ms: 300001 is out of range; it must be from 1 to 300000
rules[0].on_conflict.wait.retry_after_s: 0 is out of range; it must be from 1 to 3600
rules[0].on_conflict.reject.retry_after_s: 3601 is out of range; it must be from 1 to 3600
rules[0].on_mismatch.status: 200 is not one of 422, 409 and 400
rules[0].on_mismatch.status: 404 is not one of 422, 409 and 400
rules[0].on_state_failure: `pass` lets requests through unguarded, but this rule requires a key. Use `reject`, or set key.required to false
rules[0].on_state_failure: "ignore" is invalid. Use `reject` or `pass`
rules[0].outcomes.retryable[0]: 100 is out of range; it must be from 200 to 599
rules[0].outcomes.ambiguous[1]: is not a status. Use a whole number, without quotes
rules[0].outcomes.final[0]: 199 is out of range; it must be from 200 to 599
rules[0].outcomes.final[0]: 600 is out of range; it must be from 200 to 599
rules[0].outcomes.retryable[1]: 409 is a duplicate
rules[0].outcomes.ambiguous[1]: 500 is a duplicate
rules[0].store.no_store: "keep" is invalid. Use `ignore` or `tombstone`
rules[0].store.set_cookie: 1 is invalid. Use `true` or `false`, without quotes
rules[0].name: `off` is reserved for routes without a rule
rules[0].name: is empty
rules[0].name: must be printable ASCII without spaces
rules[0].name: must be printable ASCII without spaces
"#);
}

#[test]
fn invalid_limits_secrets_and_names_in_the_configuration_are_rejected() {
    let errors = [
        with("/limits", json!({"executions_max": 0})),
        with("/limits", json!({"bytes_max": 536_870_913})),
        with("/limits", json!({"waiters_max": 65_537})),
        with("/limits", json!({"client_percent": 0})),
        with("/rules", json!([])),
        with("/secrets", json!(vec![json!({"id": "a", "env": "A"}); 9])),
        with("/secrets", json!([{"id": "a", "env": "A"}, {"id": "a", "env": "B"}])),
        with("/secrets", json!([{"id": "a", "env": ""}])),
        with("/state", json!({"cluster": "latchkey", "token_env": "A B"})),
        with("/namespace", json!("x".repeat(129))),
    ];
    insta::assert_snapshot!(errors.join("\n"), @r#"
limits.executions_max: 0 is out of range; it must be from 1 to 65536
limits.bytes_max: 536870913 is out of range; it must be from 1 to 536870912
limits.waiters_max: 65537 is out of range; it must be from 0 to 65536
limits.client_percent: 0 is out of range; it must be from 1 to 100
rules: has 0 entries. Use 1 to 256
secrets: has 9 entries. Use 1 to 8
secrets[1].id: `a` is a duplicate
secrets[0].env: is empty
state.token_env: must be printable ASCII without spaces
namespace: has 129 bytes; at most 128 are allowed
"#);
}

#[test]
fn invalid_retry_settings_are_rejected() {
    let errors = each(
        "retry",
        [
            json!({"retry_after_max_s": 3601}),
            json!({"backoff": {"base_s": 0}}),
            json!({"backoff": {"base_s": 10, "cap_s": 9}}),
            json!({"budget": {"ratio": 1.001}}),
            json!({"budget": {"ratio": -0.1}}),
            json!({"budget": {"ratio": 0.1234}}),
            json!({"budget": {"min_per_s": 1_000_001}}),
            json!({"client_budget": {"window_s": 0}}),
            json!({"client_budget": {"window_s": 3601}}),
            json!({"budget": {"ratio": 0, "min_per_s": 0}}),
        ],
    );
    insta::assert_snapshot!(errors, @r#"
rules[0].retry.retry_after_max_s: 3601 is out of range; it must be from 0 to 3600
rules[0].retry.backoff.base_s: 0 is out of range; it must be from 1 to 3600
rules[0].retry.backoff.cap_s: 9 s is less than base_s (10 s)
rules[0].retry.budget.ratio: 1.001 is out of range; it must be from 0 to 1
rules[0].retry.budget.ratio: -0.1 is out of range; it must be from 0 to 1
rules[0].retry.budget.ratio: 0.1234 has more than three decimals
rules[0].retry.budget.min_per_s: 1000001 is out of range; it must be from 0 to 1000000
rules[0].retry.client_budget.window_s: 0 is out of range; it must be from 1 to 3600
rules[0].retry.client_budget.window_s: 3601 is out of range; it must be from 1 to 3600
rules[0].retry.budget: would never allow a retry. Set ratio or min_per_s
"#);
}

#[test]
fn all_configuration_errors_are_reported_at_once_with_their_paths_and_valid_choices() {
    let config = json!({
        "secrets": [{}],
        "state": { "clutser": "a", "timeout_ms": "500" },
        "rules": [
            { "paths": "/payments", "client": "sub", "on_ambiguous": "retry", "ttl_s": 0 },
            7,
            { "name": "b", "paths": [1, "refunds", true], "key": { "required": "yes", "length_max": 0 } },
            { "source": "sns", "execute": { "mode": 1 }, "fingerprint": { "normalize": ["zip", "tar"] } },
        ],
    });
    insta::assert_snapshot!(read(&config).unwrap_err(), @r#"
rules[0].client: "sub" is invalid. Use an object with fields such as `header`, `jwt_claim`, `jwt_payload`, `uri_san`, `path`, `field`, `method`, `host`, `fixed`, `realm`, `missing`
rules[0].on_ambiguous: "retry" is invalid. Use one of `reexecute`, `ask`, `hold`
rules[0].paths: "/payments" is invalid. Use a list in `[` and `]`
rules[1]: 7 is invalid. Use an object with fields such as `name`, `paths`, `profile`, `source`, `mode`, `match`, `key`, `once_per`, `orders`, `one_at_a_time`, `cooldown_s`, `label`, `label_repeats`, `client`, `open_to_strangers`, `stranger_keys_max`, `fingerprint`, `charset`, `previous`, `execute`, `lease_ms`, `ttl_s`, `held_ttl_s`, `on_conflict`, `on_mismatch`, `on_ambiguous`, `second_person`, `on_state_failure`, `on_store_loss`, `outcomes`, `request_body_max_bytes`, `responses`, `store`, `retry`, `unkeyed_retries`
rules[2].key.required: "yes" is invalid. Use `true` or `false`, without quotes
rules[2].paths[0]: 1 is invalid. Use a string in quotes
rules[2].paths[2]: true is invalid. Use a string in quotes
rules[3].execute.mode: 1 is invalid. Use `detached` or `attached`
rules[3].fingerprint.normalize[0]: "zip" is invalid. Use one of `gzip`, `multipart`, `form`
rules[3].fingerprint.normalize[1]: "tar" is invalid. Use one of `gzip`, `multipart`, `form`
state.clutser: unknown field. Use one of `cluster`, `token_env`, `token_optional`, `timeout_ms`, `stream`
state.timeout_ms: "500" is invalid. Use a whole number in the field's range, without quotes
secrets[0].id: is missing. Give the secret a public name, such as "1"
secrets[0].env: is missing. Name the environment variable that has the secret
rules[0].ttl_s: 0 is out of range; it must be from 1 to 7776000
rules[2].key.length_max: 0 is out of range; it must be from 1 to 1024
rules[2].paths[1]: a path begins with `/`
rules[2].client: is missing. Say who the client is, such as { "jwt_claim": "sub" }, and use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`
rules[3].paths: is missing. List the paths to guard, such as ["/payments"]. If Envoy's routes choose this rule, give the rule a `name` instead
"#);
}

#[test]
fn the_error_for_an_empty_configuration_shows_a_valid_example_rule() {
    let error = only_error("{}");
    let (_, example) = error.reason.split_once("such as ").unwrap();
    Config::from_json(format!(r#"{{ "rules": {example} }}"#).as_bytes()).unwrap();
}

#[test]
fn a_duplicate_field_in_the_configuration_is_an_error() {
    for first in [r#"["/a"]"#, "1"] {
        let rule = format!(r#""paths": {first}, "paths": ["/b"], "client": {{ "fixed": "a" }}"#);
        let error = only_error(&format!(r#"{{ "rules": [{{ {rule} }}] }}"#));
        assert!(error.path.starts_with("rules[0]"), "{error}");
    }
}

#[test]
fn at_most_50_configuration_errors_are_reported() {
    let unknown: serde_json::Map<_, _> =
        (0..500).map(|at| (format!("a/~{at}"), json!(1))).collect();
    for config in [Value::Object(unknown), json!({ "rules": vec![json!({}); 200] })] {
        let errors = read(&config).unwrap_err();
        assert_eq!(errors.lines().collect::<std::collections::BTreeSet<_>>().len(), 51);
        assert!(errors.ends_with(".: has more errors than these 50"), "{errors}");
    }
}
