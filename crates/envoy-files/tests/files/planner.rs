//! `--into` and `--for` ask one planner, so the same setting gives a rule the same mode in both.

use latchkey_envoy_files::{Output, Stage};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, document, filter};
use crate::into::{direct_rules, envoy, rules, run};
use crate::recorded::{print, read};

const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

/// The cluster of the guarded route in Envoy Gateway's dumps, and that of another route.
const PAYMENTS: &str = "httproute/default/payments/rule/0";
const SEARCH: &str = "httproute/default/search/rule/0";

/// The part of an Envoy that a case changes.
#[derive(Clone, Copy)]
enum Part {
    /// The cluster of the guarded route.
    Cluster,
    Manager,
    /// The route configuration, in which the guarded route comes first.
    Routes,
}

type Change = fn(&mut Value);

/// Settings that a direct call would skip.
const AGAINST_DIRECT_CALLS: [(&str, Part, Change); 12] = [
    ("ring hash", Part::Cluster, |cluster| cluster["lb_policy"] = json!("RING_HASH")),
    ("maglev", Part::Cluster, |cluster| cluster["lb_policy"] = json!("MAGLEV")),
    ("maglev as a policy", Part::Cluster, |cluster| {
        let kind = "type.googleapis.com/envoy.extensions.load_balancing_policies.maglev.v3.Maglev";
        let policy = json!({ "name": "maglev", "typed_config": { "@type": kind } });
        cluster["load_balancing_policy"] =
            json!({ "policies": [{ "typed_extension_config": policy }] });
    }),
    ("subsets of hosts", Part::Cluster, |cluster| {
        cluster["lb_subset_config"] = json!({ "subset_selectors": [{ "keys": ["version"] }] });
    }),
    ("an HTTP option", Part::Cluster, |cluster| {
        let options = &mut cluster["typed_extension_protocol_options"][OPTIONS];
        options["@type"] = json!(format!("type.googleapis.com/{OPTIONS}"));
        options["upstream_http_protocol_options"] = json!({ "auto_sni": true });
    }),
    ("an unknown cluster", Part::Cluster, |cluster| cluster["name"] = json!("renamed")),
    ("tracing", Part::Manager, |manager| manager["tracing"] = json!({})),
    ("a setting of the router", Part::Manager, |manager| {
        let router = manager["http_filters"].as_array_mut().unwrap().last_mut().unwrap();
        router["typed_config"]["strict_check_headers"] = json!(["x-envoy-max-retries"]);
    }),
    ("a filter that calls the same cluster", Part::Manager, |manager| {
        for cluster in ["payments", PAYMENTS] {
            let mut authorization = filter(cluster, "ext_authz.v3.ExtAuthz");
            authorization["typed_config"]["http_service"] =
                json!({ "server_uri": { "cluster": cluster } });
            manager["http_filters"].as_array_mut().unwrap().insert(0, authorization);
        }
    }),
    ("another cluster for `/help/../payments`", Part::Routes, |config| {
        let routes = config["virtual_hosts"][0]["routes"].as_array_mut().unwrap();
        let mut other = routes[0].clone();
        other["match"] = json!({ "prefix": "/help" });
        other["route"]["cluster"] = json!(SEARCH);
        routes.insert(0, other);
    }),
    ("a removed header for `/help/../payments` on another host", Part::Routes, |config| {
        let mut host = config["virtual_hosts"][0].clone();
        let mut route = host["routes"][0].clone();
        route["match"] = json!({ "prefix": "/help" });
        route["request_headers_to_remove"] = json!(["x-user"]);
        host["name"] = json!("help");
        host["domains"] = json!(["help.example"]);
        host["routes"] = json!([route]);
        config["virtual_hosts"].as_array_mut().unwrap().push(host);
    }),
    ("a rewrite for an overridden method on another host", Part::Routes, |config| {
        let mut host = config["virtual_hosts"][0].clone();
        let mut route = host["routes"][0].clone();
        route["match"]["headers"] =
            json!([{ "name": ":method", "string_match": { "exact": "GET" } }]);
        route["route"]["prefix_rewrite"] = json!("/old/");
        host["name"] = json!("old");
        host["domains"] = json!(["old.example"]);
        host["routes"] = json!([route]);
        config["virtual_hosts"].as_array_mut().unwrap().push(host);
    }),
];

/// Applies `change` to each value within `value` for which `is_meant` holds.
fn change_each(value: &mut Value, is_meant: &dyn Fn(&Value) -> bool, change: Change) {
    if is_meant(value) {
        return change(value);
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(|it| change_each(it, is_meant, change)),
        Value::Object(fields) => {
            fields.values_mut().for_each(|it| change_each(it, is_meant, change));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn recorded(form: &str, name: &str) -> Value {
    serde_json::from_str(&read(form, &format!("{name}.json"))).unwrap()
}

/// The dump of an Envoy Gateway whose filter calls directly, after a change.
fn gateway_with(part: Part, change: Change) -> Value {
    let is_meant = |value: &Value| match part {
        Part::Cluster => value["name"] == PAYMENTS && value.get("connect_timeout").is_some(),
        Part::Manager => value.get("rds").is_some(),
        Part::Routes => value["name"] == "default/eg/http" && value.get("virtual_hosts").is_some(),
    };
    let mut dump = recorded("envoy-gateway", "direct");
    change_each(&mut dump, &is_meant, change);
    dump
}

/// The first stage, for a rule with these `fields`.
fn first_stage(form: &str, dump: &Value, fields: &Value) -> Output {
    print(form, document("dump.json", &dump.to_string()), Some(Stage::Prepare), fields)
}

#[track_caller]
fn has_internal_listener(printed: &Output) -> bool {
    assert!(!printed.stdout.is_empty(), "{}", printed.stderr);
    printed.stdout.contains("envoy_internal_address")
}

fn asks_for_direct() -> Value {
    json!({ "execute": { "direct": true } })
}

/// The names of the cases for which `stays_direct` holds.
fn direct_cases(stays_direct: impl Fn(Part, Change) -> bool) -> Vec<&'static str> {
    assert!(stays_direct(Part::Cluster, |_| {}), "a plain route allows direct calls");
    let all = AGAINST_DIRECT_CALLS.into_iter();
    all.filter(|(_, part, change)| stays_direct(*part, *change)).map(|(name, ..)| name).collect()
}

#[test]
fn a_file_gets_no_direct_call_that_would_skip_a_setting() {
    let direct = direct_cases(|part, change| {
        let mut old = envoy();
        change(match part {
            Part::Cluster => old.at("static_resources.clusters.0"),
            Part::Manager => {
                old.at("static_resources.listeners.0.filter_chains.0.filters.0.typed_config")
            }
            Part::Routes => old.manager(0, "route_config"),
        });
        let text = run(&old, &direct_rules()).unwrap().text;
        let mut new = Bootstrap(serde_json::from_str(&text).unwrap());
        rules(&mut new)["rules"][0]["execute"]["direct"] == true
    });
    assert_eq!(direct, [""; 0]);
}

#[test]
fn a_running_filter_stops_direct_calls_that_would_skip_a_setting() {
    let direct = direct_cases(|part, change| {
        let dump = gateway_with(part, change);
        !has_internal_listener(&first_stage("envoy-gateway", &dump, &Value::Null))
    });
    assert_eq!(direct, [""; 0]);
}

#[test]
fn manifests_say_why_a_rule_does_not_get_the_direct_call_that_it_asks_for() {
    let direct = direct_cases(|part, change| {
        let printed = first_stage("envoy-gateway", &gateway_with(part, change), &asks_for_direct());
        let has_listener = has_internal_listener(&printed);
        let is_explained = printed.stderr.contains("asks for a direct call, but uses the internal");
        assert_eq!(has_listener, is_explained, "{}", printed.stderr);
        !has_listener
    });
    assert_eq!(direct, [""; 0]);
}

#[test]
fn internal_clients_of_another_listener_keep_their_header() {
    let mut dump = recorded("envoy-gateway", "direct");
    let is_for_probes = |value: &Value| {
        value["route_config"]["name"] == "ready_route" && value.get("http_filters").is_some()
    };
    change_each(&mut dump, &is_for_probes, |manager| {
        manager["internal_address_config"] = json!({})
    });
    assert!(has_internal_listener(&first_stage("envoy-gateway", &dump, &Value::Null)));
}

#[test]
fn another_virtual_host_allows_direct_calls_but_its_cluster_is_reported() {
    let mut old = envoy();
    old.at("static_resources.clusters").as_array_mut().unwrap().push(json!({ "name": "help" }));
    let route = json!({ "match": { "prefix": "/help" }, "route": { "cluster": "help" } });
    let host = json!({ "name": "help", "domains": ["help.example"], "routes": [route] });
    old.manager(0, "route_config.virtual_hosts").as_array_mut().unwrap().push(host);

    let mut new =
        Bootstrap(serde_json::from_str(&run(&old, &direct_rules()).unwrap().text).unwrap());
    assert_eq!(rules(&mut new)["rules"][0]["execute"]["direct"], true);
    assert_eq!(new.ids(), ["clients-look-internal"]);
}

#[test]
fn manifests_patch_the_cluster_that_a_path_with_dots_reaches_on_another_virtual_host() {
    let patched_search = |dump: &Value| {
        let printed = first_stage("envoy-gateway", dump, &asks_for_direct());
        assert!(!has_internal_listener(&printed), "{}", printed.stderr);
        printed.stdout.contains(SEARCH)
    };
    assert!(!patched_search(&gateway_with(Part::Routes, |_| {})));

    let mut dump = gateway_with(Part::Routes, |config| {
        let mut host = config["virtual_hosts"][0].clone();
        let mut route = host["routes"][0].clone();
        route["match"] = json!({ "prefix": "/help" });
        route["route"]["cluster"] = json!(SEARCH);
        host["name"] = json!("help");
        host["domains"] = json!(["help.example"]);
        host["routes"] = json!([route]);
        config["virtual_hosts"].as_array_mut().unwrap().push(host);
    });
    assert!(patched_search(&dump));

    // The calls of the user's own filter may need the header.
    change_each(&mut dump, &|value| value.get("rds").is_some(), |manager| {
        let mut authorization = filter("authorization", "ext_authz.v3.ExtAuthz");
        authorization["typed_config"]["http_service"] =
            json!({ "server_uri": { "cluster": SEARCH } });
        manager["http_filters"].as_array_mut().unwrap().insert(0, authorization);
    });
    assert!(!patched_search(&dump));
}

#[test]
fn a_backend_with_tls_keeps_its_direct_calls() {
    let dump = gateway_with(Part::Cluster, |cluster| {
        cluster["transport_socket_matches"] = json!([{ "transport_socket": { "name": "tls" } }]);
    });
    assert!(!has_internal_listener(&first_stage("envoy-gateway", &dump, &Value::Null)));
}

#[test]
fn istio_gets_the_internal_listener_if_a_path_with_dots_could_evade_a_removed_header() {
    let mut dump = recorded("istio-gateway", "before");
    let has_routes_of_istio = |value: &Value| {
        value["virtual_hosts"][0]["routes"][0]["metadata"]["filter_metadata"]["istio"].is_object()
    };
    change_each(&mut dump, &has_routes_of_istio, |config| {
        let routes = config["virtual_hosts"][0]["routes"].as_array_mut().unwrap();
        let mut help = routes[0].clone();
        help["match"] = json!({ "prefix": "/help" });
        help["request_headers_to_remove"] = json!(["x-user"]);
        routes.insert(0, help);
    });
    assert!(has_internal_listener(&first_stage("istio-gateway", &dump, &asks_for_direct())));
}

#[test]
fn istio_calls_no_cluster_directly_that_balances_by_hash() {
    let mut dump = recorded("istio-gateway", "before");
    assert!(!has_internal_listener(&first_stage("istio-gateway", &dump, &asks_for_direct())));

    let is_cluster = |value: &Value| value.get("eds_cluster_config").is_some();
    change_each(&mut dump, &is_cluster, |cluster| cluster["lb_policy"] = json!("RING_HASH"));
    assert!(has_internal_listener(&first_stage("istio-gateway", &dump, &asks_for_direct())));
}

#[test]
fn the_cluster_of_a_route_that_names_a_direct_rule_is_patched() {
    let dump = gateway_with(Part::Routes, |config| {
        let search = &mut config["virtual_hosts"][0]["routes"][1];
        search["metadata"]["filter_metadata"]["latchkey"] = json!({ "rule": "payments" });
    });
    let printed = first_stage("envoy-gateway", &dump, &json!({ "name": "payments" }));
    assert!(!has_internal_listener(&printed) && printed.stdout.contains(SEARCH), "{printed:?}");
}

#[test]
fn manifests_attach_a_rule_whose_route_reads_the_connection() {
    let dump = gateway_with(Part::Routes, |config| {
        let header = json!({ "key": "x-tls", "value": "%DOWNSTREAM_TLS_CIPHER%" });
        config["virtual_hosts"][0]["routes"][0]["request_headers_to_add"] =
            json!([{ "header": header }]);
    });
    let printed =
        print("envoy-gateway", document("dump.json", &dump.to_string()), None, &Value::Null);
    assert!(printed.stdout.contains(r#""mode": "attached""#), "{printed:?}");
    assert!(printed.stderr.contains("only the client's listener has"), "{}", printed.stderr);
}
