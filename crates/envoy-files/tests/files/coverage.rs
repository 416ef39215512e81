//! The list of routes, rules that no route reaches, and routes that bypass a rule.

use latchkey_envoy_files::{Lint, report};
use serde_json::{Value, json};

use crate::bootstrap::Bootstrap;

/// A gateway with these virtual hosts, and a rule with these fields. Both are YAML. Routes that name no
/// cluster lead to `payments`.
fn with_hosts(rule: &str, hosts: &str) -> Bootstrap {
    let mut it = Bootstrap::plain();
    let mut hosts: Value = serde_saphyr::from_str(hosts).unwrap();
    for host in hosts.as_array_mut().unwrap() {
        for route in host["routes"].as_array_mut().unwrap() {
            if route["direct_response"].is_null() && route["route"]["cluster"].is_null() {
                route["route"]["cluster"] = json!("payments");
            }
        }
    }
    *it.manager(0, "route_config.virtual_hosts") = hosts;
    let fields: Value = serde_saphyr::from_str(&format!("{{{rule}}}")).unwrap();
    it.rule(|rule| {
        rule["match"] = json!({ "methods": ["POST"] });
        rule.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    });
    it
}

fn gateway(rule: &str, routes: &str) -> Bootstrap {
    with_hosts(rule, &format!("[{{ domains: ['*'], routes: [{routes}] }}]"))
}

fn output(it: &Bootstrap) -> Value {
    serde_json::from_str(&latchkey_envoy_files::json(&it.findings())).unwrap()
}

/// What the findings of this lint say and advise.
fn said(it: &Bootstrap, lint: Lint) -> String {
    let found = it.findings();
    let of_lint = found.all().iter().filter(|it| it.lint == lint);
    of_lint.map(|it| format!("{}: {}", it.what, it.instead)).collect::<Vec<_>>().join("\n")
}

#[track_caller]
fn assert_says(it: &Bootstrap, lint: Lint, part: &str) {
    let said = said(it, lint);
    assert!(said.contains(part) && said.is_empty() == part.is_empty(), "`{part}` is not `{said}`");
}

const PAYMENTS: &str = "paths: [/payments]";
const GET: &str = "headers: [{ name: ':method', string_match: { exact: GET } }]";
const OFF: &str = "metadata: { filter_metadata: { latchkey: { rule: 'off' } } }";
const NAMED: &str = "metadata: { filter_metadata: { latchkey: { rule: payments } } }";

#[test]
fn lists_each_route_with_its_rule() {
    let routes = format!(
        "{{ match: {{ prefix: /payments, {GET} }} }},
         {{ match: {{ prefix: /payments/test }}, {OFF} }},
         {{ match: {{ prefix: /payments, headers: [{{ name: x-canary }}] }} }},
         {{ match: {{ prefix: /payments }} }},
         {{ match: {{ path: /payments/old }} }},
         {{ match: {{ safe_regex: {{ regex: '/orders/[0-9]+/pay' }} }}, {NAMED} }},
         {{ match: {{ path_match_policy: {{ typed_config: {{ path_template: '/v1/{{kind}}/*' }} }} }} }},
         {{ match: {{ path_separated_prefix: /v2 }} }},
         {{ match: {{ prefix: / }} }}"
    );
    let text =
        report(&gateway("paths: [/payments, /v1/refunds/, /v2/refunds]", &routes).findings());
    insta::assert_snapshot!(text, @"
    Routes of the listener `ingress`:
      HOSTS  REQUESTS                  COVERAGE           RULE
      *      GET /payments*            unguarded
      *      /payments/test*           unguarded
      *      /payments* (conditional)  guarded            payments guards POST
      *      /payments*                guarded            payments guards POST
      *      /payments/old             shadowed
      *      ~/orders/[0-9]+/pay       guarded            payments guards POST
      *      /v1/{kind}/*              guarded as listed  payments guards POST /v1/refunds/*
      *      /v2, /v2/*                guarded as listed  payments guards POST /v2/refunds*
      *      /*                        guarded as listed  payments guards POST /v1/refunds/*

    0 errors, 0 warnings, 0 notes
    ");
}

#[test]
fn json_has_the_routes() {
    let it = gateway("mode: observe, paths: [/payments]", "{ name: all, match: { prefix: / } }");
    let output = output(&it);
    let path =
        "static_resources.listeners[0].filter_chains[0].filters[0].typed_config.route_config";
    let expected = json!([{
        "listener": "ingress", "path": format!("{path}.virtual_hosts[0].routes[0]"), "line": 1, "name": "all",
        "domains": ["*"], "match": "/*", "coverage": "partly_observed", "rejects_unmatched": false,
        "rules": [{
            "name": "payments", "mode": "observe", "execute": "direct", "methods": ["POST"],
            "only_paths": ["/payments*"], "only_hosts": [],
        }],
    }]);
    assert_eq!((&output["routes"], &output["routes_omitted"]), (&expected, &json!(0)));
}

#[test]
fn a_route_with_more_hosts_than_its_rule_is_partly_guarded() {
    let it = gateway("match: { hosts: [pay.example], path_prefix: / }", "{ match: { prefix: / } }");
    let route = &output(&it)["routes"][0];
    assert_eq!(route["coverage"], "partly_guarded");
    assert_eq!(route["rules"][0]["only_hosts"], json!(["pay.example"]));
}

#[test]
fn a_huge_list_is_cut_and_keeps_the_guarded_routes() {
    let mut it = gateway(PAYMENTS, "{ match: { prefix: /payments } }");
    let other =
        |at| json!({ "match": { "prefix": format!("/{at}/") }, "route": { "cluster": "other" } });
    let routes = it.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap();
    routes.splice(0..0, (0..2_100).map(other));
    let found = it.findings();
    let text = report(&found);
    assert!(text.lines().count() < 110 && text.contains("Routes not shown: 2001."), "{text}");
    assert!(text.contains("payments guards POST"), "{text}");
    let output: Value = serde_json::from_str(&latchkey_envoy_files::json(&found)).unwrap();
    assert_eq!(output["routes"][1_999]["coverage"], "guarded");
    assert_eq!(output["routes_omitted"], 101);
}

#[test]
fn a_bypass_is_found_among_many_routes_that_rewrite_to_one_prefix() {
    // Comparing all pairs of these routes would spend the check's budget before the last route.
    let route = |number| {
        format!("{{ match: {{ prefix: /api/r{number}/ }}, route: {{ prefix_rewrite: /v1/ }} }}, ")
    };
    let routes: String = (0..300).map(route).collect();
    let it = gateway("paths: [/api/]", &format!("{routes}{{ match: {{ prefix: / }} }}"));
    assert_says(&it, Lint::RouteBypassesRule, "`POST /v1/` is unguarded");
    assert_eq!(said(&it, Lint::NotJudged), "");
}

#[test]
fn says_why_no_request_reaches_a_rule() {
    let by_regex = r"regex_rewrite: { pattern: { regex: '^/api/(.*)' }, substitution: '/\1' }";
    for (rule, routes, advice) in [
        (
            PAYMENTS,
            "{ match: { prefix: /v1/payments }, route: { prefix_rewrite: /payments } }",
            "the path `/v1/payments`",
        ),
        (
            PAYMENTS,
            "{ match: { prefix: /v1/ }, route: { prefix_rewrite: / } }",
            "the path `/v1/payments`",
        ),
        (
            PAYMENTS,
            &format!("{{ match: {{ prefix: /api }}, route: {{ {by_regex} }} }}"),
            "the path `/api/payments`",
        ),
        ("", "{ match: { prefix: / } }", "has no path"),
        (
            "",
            &format!("{{ match: {{ prefix: / }} }}, {{ match: {{ prefix: /a }}, {NAMED} }}"),
            "has no path",
        ),
        (
            "paths: [/payments, /refund/]",
            "{ match: { prefix: /payments } }, { match: { prefix: /refunds } }",
            "at `/refund/*`:",
        ),
        (PAYMENTS, &format!("{{ match: {{ prefix: /, {GET} }} }}"), "No route forwards POST"),
        (
            PAYMENTS,
            "{ match: { prefix: /pay }, direct_response: { status: 404 } }, { match: { prefix: / } }",
            "No route forwards",
        ),
        (
            PAYMENTS,
            &format!(
                "{{ match: {{ prefix: /pay }}, {OFF} }}, {{ match: {{ prefix: /payments }} }}"
            ),
            "rule: off",
        ),
        (PAYMENTS, &format!("{{ match: {{ prefix: /other }}, {NAMED} }}"), ""),
        ("paths: [/Payments]", "{ match: { path: /Payments } }", ""),
    ] {
        assert_says(&gateway(rule, routes), Lint::RuleUnreached, advice);
    }
}

#[test]
fn a_rule_needs_a_host_that_envoy_serves() {
    for (domain, host, advice) in [
        ("api.example", "pay.example", "No route has this path at pay.example"),
        ("pay.example:8443", "pay.example", ""),
        ("*.example", "pay.example", ""),
        ("api.*", "*.example", ""),
    ] {
        let hosts =
            format!("[{{ domains: ['{domain}'], routes: [{{ match: {{ prefix: / }} }}] }}]");
        let it = with_hosts(&format!("paths: [/payments], match: {{ hosts: ['{host}'] }}"), &hosts);
        assert_says(&it, Lint::RuleUnreached, advice);
    }
}

#[test]
fn one_listener_that_reaches_a_rule_is_enough() {
    let mut it = gateway(PAYMENTS, "{ match: { prefix: /health } }");
    let other = gateway(PAYMENTS, "{ match: { prefix: /payments } }").listener(0).take();
    it.at("static_resources.listeners").as_array_mut().unwrap().push(other);
    assert_eq!(it.ids(), [""; 0]);
}

#[test]
fn finds_other_ways_to_a_guarded_path() {
    let (v1, all) =
        ("{ match: { prefix: /v1/ }, route: { prefix_rewrite: / } }", "{ match: { prefix: / } }");
    let to_web = "{ match: { prefix: / }, route: { cluster: web } }";
    let optional = "regex_rewrite: { pattern: { regex: '^/api' }, substitution: '' }";
    for (rule, routes, what) in [
        (PAYMENTS, format!("{v1}, {all}"), "`POST /v1/payments` is unguarded"),
        ("paths: [/v1/payments]", format!("{v1}, {all}"), "`POST /payments` is unguarded"),
        (
            PAYMENTS,
            format!(
                "{{ match: {{ path: /buy }}, route: {{ prefix_rewrite: /payments/new }} }}, {all}"
            ),
            "`POST /buy`",
        ),
        (
            PAYMENTS,
            format!("{{ match: {{ prefix: / }}, route: {{ {optional} }} }}"),
            "`POST /api/payments`",
        ),
        (
            "",
            format!(
                "{{ match: {{ prefix: /, headers: [{{ name: x-canary }}] }} }}, {{ match: {{ prefix: / }}, {NAMED} }}"
            ),
            "name the rule",
        ),
        (
            PAYMENTS,
            format!(
                "{{ match: {{ prefix: /v1/payments }}, route: {{ prefix_rewrite: /payments }} }}, {to_web}"
            ),
            "rewrites the unguarded `/v1/payments`",
        ),
        ("paths: [/payments, /v1/payments]", format!("{v1}, {all}"), ""),
        (
            PAYMENTS,
            format!(
                "{{ match: {{ prefix: /shop/ }}, route: {{ cluster: web, prefix_rewrite: / }} }}, {all}"
            ),
            "",
        ),
        (
            PAYMENTS,
            format!(
                "{{ match: {{ prefix: /v1/ }}, route: {{ prefix_rewrite: / }}, {OFF} }}, {all}"
            ),
            "",
        ),
        (
            PAYMENTS,
            format!(
                "{{ match: {{ prefix: /v1/, {GET} }}, route: {{ prefix_rewrite: / }} }}, {all}"
            ),
            "",
        ),
    ] {
        assert_says(&gateway(rule, &routes), Lint::RouteBypassesRule, what);
    }
}

#[test]
fn finds_other_hosts_and_listeners_of_a_guarded_service() {
    let host = |name| format!("{{ domains: [{name}], routes: [{{ match: {{ prefix: / }} }}] }}");
    let hosts = format!("[{}, {}]", host("pay.example"), host("old.example"));
    let it = with_hosts("paths: [/payments], match: { hosts: [pay.example] }", &hosts);
    assert_says(&it, Lint::RouteBypassesRule, "add the host `old.example`");

    let mut it = Bootstrap::plain();
    let mut other = Bootstrap::plain();
    other.filters(0).remove(1);
    *other.route(0, "route.cluster") = json!("same_address");
    let mut cluster = other.at("static_resources.clusters.0").take();
    cluster["name"] = json!("same_address");
    it.at("static_resources.clusters").as_array_mut().unwrap().push(cluster);
    it.at("static_resources.listeners").as_array_mut().unwrap().push(other.listener(0).take());
    assert_says(&it, Lint::RouteBypassesRule, "add the Latchkey filter to this listener");
    assert_eq!(output(&it)["routes"][1]["coverage"], "unguarded");
}

#[test]
fn each_path_of_a_rule_is_checked() {
    let routes = "{ match: { prefix: /payments } }, { match: { prefix: /refunds }, route: { prefix_rewrite: /r } }";
    assert_eq!(gateway("paths: [/payments, /refunds]", routes).ids(), ["direct-skips-route"]);
}

#[test]
fn finds_each_path_that_a_pattern_rewrites_to_the_guarded_one() {
    for (path, pattern, substitution, alias) in [
        ("/v1/payments", "^/v[0-9]+/", "/", "/v0/payments"),
        ("/v1/payments", "^/(v1|beta)/(.*)$", r"/\2", "/beta/payments"),
        ("/v1/payments", r"^/v\d", "", "/v0/payments"),
        ("/api/v1/payments", "/v[12]/", "/", "payments` is unguarded"),
        ("/eu/payments", "^/[^/]+/payments", "/charge", "/a/payments"),
        ("/v1/payments", "^/v([0-9]+)/", r"/internal/\1/", ""),
    ] {
        let rewrite =
            format!("{{ pattern: {{ regex: '{pattern}' }}, substitution: '{substitution}' }}");
        let start = &path[..2];
        let routes = format!(
            "{{ match: {{ safe_regex: {{ regex: '({start}|/beta|/a/).*' }} }}, route: {{ regex_rewrite: {rewrite} }} }}"
        );
        assert_says(&gateway(&format!("paths: [{path}]"), &routes), Lint::RouteBypassesRule, alias);
    }
}
