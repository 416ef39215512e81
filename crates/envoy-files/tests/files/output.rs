//! Text and JSON output, and errors.

use latchkey_envoy_files::{check, human, json};
use serde_json::json;

use crate::bootstrap::{Bootstrap, document, ids};

const FILTER: &str = r#"{
  "namespace": "demo",
  "secrets": [{ "id": "1", "env": "LATCHKEY_SECRET" }],
  "state": { "cluster": "latchkey" },
  "rules": [
    {
      "name": "payments",
      "match": { "path_prefix": "/payments" },
      "key": { "required": false },
      "client": { "header": "authorization", "missing": "anonymous" },
      "execute": { "cluster": "latchkey_execute" },
      "on_ambiguous": "hold", "on_conflict": { "reject": {} },
      "on_state_failure": "pass"
    }
  ]
}"#;

#[test]
fn text_output_starts_with_errors() {
    let text = include_str!("../../../../deploy/envoy.yaml");
    let text = text.replace("-demo-key", "-own-key");
    let text = text.replace("failure_policy: FAIL_RELOAD", "failure_policy: FAIL_OPEN");
    let text = text.replace(r#""missing": "reject""#, r#""missing": "anonymous""#);
    let found = check(None, Some(&document("envoy.yaml", &text))).unwrap();
    insta::assert_snapshot!(human(&found), @r#"
    error[failure-policy-open]: the filter fails open
      at: envoy.yaml:146: static_resources.listeners[0].filter_chains[0].filters[0].typed_config.http_filters[1].typed_config.config.failure_policy (listener ingress)
      why: If the filter fails, every request passes unguarded.
      instead: failure_policy: FAIL_RELOAD
      docs: latchkey explain failure-policy-open

    1 error, 0 warnings, 0 notes
    "#);
}

#[test]
fn json_output_has_the_same_findings() {
    let found = check(Some(&document("filter.json", FILTER)), None).unwrap();
    insta::assert_snapshot!(json(&found), @r#"
    {
      "findings": [
        {
          "id": "client-is-credential",
          "severity": "warning",
          "document": "filter.json",
          "path": "rules[0].client.header",
          "line": 10,
          "listener": null,
          "what": "`authorization` names the clients, and changes with each new credential",
          "why": "Keys belong to a client. A renewed credential, a new request id or another address looks like a new client, so a retry with it runs again.",
          "instead": "a stable name: a header that the authentication filter sets, or `jwt_claim`. If your service checks logins itself, let the rule ask it who calls: `\"client\": { \"path\": \"/me\", \"field\": \"id\" }`. See docs/identify.md#your-service-checks-logins",
          "docs": "docs/envoy-files.md#check-a-configuration"
        },
        {
          "id": "clients-anonymous",
          "severity": "warning",
          "document": "filter.json",
          "path": "rules[0].client.missing",
          "line": 10,
          "listener": null,
          "what": "all clients without a name count as one client",
          "why": "All clients without a name share their keys. One that guesses another's key can block it. If neither sends a credential, it gets the other's response.",
          "instead": "`\"missing\": \"reject\"`, or `bypass` if they need no guard",
          "docs": "docs/envoy-files.md#check-a-configuration"
        },
        {
          "id": "state-failure-passes",
          "severity": "note",
          "document": "filter.json",
          "path": "rules[0].on_state_failure",
          "line": 13,
          "listener": null,
          "what": "requests pass unguarded while the server is unreachable",
          "why": "While the server is unreachable, retries run again, unguarded.",
          "instead": "`\"on_state_failure\": \"reject\"`, unless a second attempt is harmless",
          "docs": "docs/envoy-files.md#check-a-configuration"
        }
      ],
      "errors": 0,
      "warnings": 2,
      "notes": 1,
      "routes": [],
      "routes_omitted": 0
    }
    "#);
}

#[test]
fn text_output_counts_no_findings() {
    assert_eq!(human(&Bootstrap::new().findings()), "0 errors, 0 warnings, 0 notes\n");
}

#[test]
fn a_file_overrides_the_embedded_configuration() {
    let mut it = Bootstrap::new();
    let embedded = it.plugin("configuration.value").as_str().unwrap().to_owned();
    assert_eq!(ids(&it.findings_with_file(Some(&embedded))), [""; 0]);
    let other = embedded.replace("30000", "59000");
    assert_eq!(
        ids(&it.findings_with_file(Some(&other))),
        ["rules-outdated", "configuration-differs"]
    );
    let longer = embedded.replace("30000", "300000");
    let found = it.findings_with_file(Some(&longer));
    let expected = [
        "rules-outdated",
        "outer-timeout-too-short",
        "outer-timeout-too-short",
        "configuration-differs",
    ];
    assert_eq!(ids(&found), expected);
    *it.plugin("configuration") = serde_json::Value::Null;
    assert_eq!(ids(&it.findings_with_file(Some(&embedded))), ["configuration-differs"]);
}

#[test]
fn errors_name_the_place() {
    let error = |filter: Option<&str>, envoy: Option<&str>| {
        let filter = filter.map(|text| document("filter.json", text));
        let envoy = envoy.map(|text| document("envoy.yaml", text));
        check(filter.as_ref(), envoy.as_ref()).unwrap_err().to_string()
    };
    let wrong =
        FILTER.replace(r#""on_ambiguous": "hold","#, r#""on_ambiguous": "hold", "lease_ms": 1,"#);
    let mut embedded = Bootstrap::new();
    embedded.rule(|rule| rule["lease_ms"] = json!(1));
    let mut nothing = Bootstrap::new();
    *nothing.plugin("configuration") = serde_json::Value::Null;
    let errors = [
        error(Some(&wrong), None),
        error(Some("{"), None),
        error(None, Some("a: [")),
        error(None, Some(&embedded.0.to_string())),
        error(None, Some(&nothing.0.to_string())),
    ];
    insta::assert_snapshot!(errors.join("\n"), @"
    filter.json:12: rules[0].lease_ms: 1 is out of range; it must be from 5000 to 3600000
    filter.json: EOF while parsing an object at line 1 column 1
    envoy.yaml: unclosed bracket '[' at line 1, column 4
    envoy.yaml:1: static_resources.listeners[0].filter_chains[0].filters[0].typed_config.http_filters[1].typed_config.config.configuration.value: rules[0].lease_ms: 1 is out of range; it must be from 5000 to 3600000
    envoy.yaml:1: static_resources.listeners[0].filter_chains[0].filters[0].typed_config.http_filters[1].typed_config.config: the filter has no configuration. Pass it as a file
    ");
}
