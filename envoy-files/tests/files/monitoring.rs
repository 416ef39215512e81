//! After `--into`, Envoy still finds its bad hosts, and its logs and counters still see guarded calls.

use latchkey_envoy_files::{IntoRequest, into};
use serde_json::{Value, json};

use crate::bootstrap::{self, Bootstrap, document, http_options};
use crate::control_planes::dump;
use crate::into::{RULES, envoy, fitted, rules, with_rules};

const HOST: &str = "route_config.virtual_hosts.0";
const OUTLIERS: &str = "static_resources.clusters.0.outlier_detection";
const MARKS: &str = " latchkey_call=%REQ(X-REQUEST-ID)% latchkey_call_code=%RESPONSE_CODE%\n";

fn guarded(old: &Bootstrap) -> Bootstrap {
    fitted(old, &with_rules(RULES))
}

fn is_direct(mut new: Bootstrap) -> bool {
    rules(&mut new)["rules"][0]["execute"]["direct"] == true
}

fn with_log(kind: &str, mut settings: Value) -> Bootstrap {
    let mut old = envoy();
    settings["@type"] = format!("type.googleapis.com/{kind}").into();
    *old.manager(0, "access_log") = json!([{ "name": "log", "typed_config": settings }]);
    old
}

fn copied_log(kind: &str, settings: Value) -> Value {
    let mut old = with_log(kind, settings);
    let mut new = guarded(&old);
    assert_eq!(new.manager(0, "access_log"), old.manager(0, "access_log"));
    new.manager(1, "access_log.0.typed_config").take()
}

#[test]
fn a_file_stays_direct_unless_a_setting_would_go_blind() {
    let format =
        "%RESPONSE_CODE% %UPSTREAM_CLUSTER% %DURATION% %FILTER_STATE(wasm.latchkey_upstream_us)%";
    let mut plain = with_log("FileAccessLog", json!({ "format": format }));
    *plain.at(OUTLIERS) = json!({});
    *plain.route(0, "route.timeout") = json!("0s");
    assert!(is_direct(guarded(&plain)));

    let changes: [fn(&mut Bootstrap); 6] = [
        |old| bootstrap::remove(old.route(0, "route"), "timeout"),
        |old| old.manager(0, HOST)["retry_policy"] = json!({ "per_try_timeout": "1s" }),
        |old| *old.route(0, "stat_prefix") = json!("pay"),
        |old| old.manager(0, HOST)["virtual_clusters"] = json!([{ "name": "pay" }]),
        |old| bootstrap::remove(old.manager(0, "access_log.0.typed_config"), "format"),
        |old| *old.manager(0, "access_log.0.filter") = json!({ "response_flag_filter": {} }),
    ];
    // The route's `timeout: 0s` has a note of its own.
    let others = |it: &Bootstrap| {
        Vec::from_iter(it.ids().into_iter().filter(|id| *id != "rule-timeout-missing"))
    };
    for change in changes {
        let mut old = guarded(&plain);
        change(&mut old);
        assert_eq!(others(&old), ["file-outdated"]);
        let new = fitted(&old, &IntoRequest::default());
        assert_eq!(others(&new), [""; 0]);
        assert!(!is_direct(new));
    }
}

#[test]
fn a_rule_that_asks_for_direct_calls_keeps_them() {
    let direct = RULES.replace(r#""paths""#, r#""execute": { "direct": true }, "paths""#);
    let new = fitted(&with_log("StdoutAccessLog", json!({})), &with_rules(&direct));
    assert_eq!(new.ids(), [""; 0]);
    assert!(is_direct(new));
}

#[test]
fn a_direct_rule_that_envoy_reloads_stays_direct_until_it_names_a_cluster() {
    let mut old = guarded(&envoy());
    *old.route(0, "stat_prefix") = json!("pay");
    old.listener(0)["@type"] = json!("type.googleapis.com/envoy.config.listener.v3.Listener");
    let run = |old: &Bootstrap, request: IntoRequest| {
        let mut old = Bootstrap(old.0.clone());
        let listeners = std::mem::replace(old.at("static_resources.listeners"), json!([]));
        *old.at("dynamic_resources.lds_config.path_config_source.path") = json!("lds.json");
        let resources = vec![document("lds.json", &json!({ "resources": listeners }).to_string())];
        into(&document("envoy.json", &old.0.to_string()), &IntoRequest { resources, ..request })
            .unwrap()
    };
    let enforce = IntoRequest { enforce: true, ..IntoRequest::default() };
    for request in [IntoRequest::default(), enforce, with_rules(RULES)] {
        let new = run(&old, request);
        assert!(!new.text.contains("internal_listener"));
    }
    assert!(run(&old, with_rules(RULES)).reasons.concat().contains("stays direct"));
    old.rule(|rule| rule["execute"] = json!({ "cluster": "latchkey_execute" }));
    assert!(run(&old, IntoRequest::default()).text.contains("internal_listener"));
}

#[test]
fn a_host_fails_after_the_shorter_timeout_which_neither_ends_nor_repeats_the_call() {
    let cases = [(None, "0s", "15000"), (Some("2s"), "3s", "2000"), (Some("0s"), "0.5s", "500")];
    for (whole, per_try, expected) in cases {
        let mut old = envoy();
        *old.at(OUTLIERS) = json!({});
        *old.route(0, "route.timeout") = json!(whole);
        *old.route(0, "route.retry_policy") =
            json!({ "retry_on": "5xx", "per_try_timeout": per_try });
        let mut new = guarded(&old);
        assert_eq!(new.route(1, "route"), &json!({ "cluster": "payments" }));
        let set =
            new.route(1, "typed_per_filter_config.latchkey_execute.mutations.request_mutations");
        assert_eq!(
            set[0]["append"]["header"],
            json!({ "key": "x-envoy-hedge-on-per-try-timeout", "value": "true" })
        );
        assert_eq!(set[1]["append"]["header"]["value"], expected);
    }
}

#[test]
fn no_route_hedges_towards_a_cluster_that_may_have_a_retry_policy() {
    let mut old = envoy();
    *old.at(OUTLIERS) = json!({});
    let mut changed = guarded(&old);
    http_options(&mut changed, 0)["retry_policy"] = json!({ "retry_on": "connect-failure" });
    assert!(changed.ids().contains(&"route-hedges"));
    assert!(!fitted(&changed, &IntoRequest::default()).0.to_string().contains("hedge"));
    assert!(dump(changed).ids().contains(&"route-hedges"));

    let mut dynamic = Bootstrap(old.0.clone());
    let mut clusters = std::mem::replace(dynamic.at("static_resources.clusters"), json!([]));
    clusters[0]["@type"] = json!("type.googleapis.com/envoy.config.cluster.v3.Cluster");
    *dynamic.at("dynamic_resources.cds_config.path_config_source.path") = json!("cds.json");
    let resources = vec![document("cds.json", &json!({ "resources": clusters }).to_string())];
    let new = crate::into::run(&dynamic, &IntoRequest { resources, ..with_rules(RULES) }).unwrap();
    assert!(!new.text.contains("hedge") && new.reasons.concat().contains("outlier detection"));

    for field in ["name", "cluster_header"] {
        let clusters =
            json!([{ "name": "payments", "weight": 1 }, { field: "other", "weight": 1 }]);
        *old.route(0, "route") = json!({ "weighted_clusters": { "clusters": clusters } });
        assert!(!crate::into::run(&old, &with_rules(RULES)).unwrap().text.contains("hedge"));
    }
}

#[test]
fn the_line_of_a_call_is_no_payment_in_any_format() {
    let line = "%REQ(:method)% %PATH% %RESPONSE_CODE% %UPSTREAM_HOST%\n";
    let masked = "LATCHKEY %FILTER_STATE(none)% 0 %UPSTREAM_HOST%";
    let text = copied_log("FileAccessLog", json!({ "logFormat": { "textFormat": line } }));
    assert_eq!(text["logFormat"], json!({ "textFormat": format!("{masked}{MARKS}") }));

    let default = copied_log("StdoutAccessLog", json!({}));
    let default = default["log_format"]["text_format_source"]["inline_string"].as_str().unwrap();
    assert!(default.contains("%PROTOCOL%\" 0 %RESPONSE_FLAGS% 0 0") && default.ends_with(MARKS));

    let fields = json!({ "http": { "status": "%RESPONSE_CODE%" }, "host": "%UPSTREAM_HOST%" });
    let typed = copied_log("FileAccessLog", json!({ "log_format": { "json_format": fields } }));
    let typed = &typed["log_format"]["json_format"];
    assert_eq!(typed["http"]["status"], 0);
    assert_eq!(typed["latchkey_call"], "%REQ(X-REQUEST-ID)%");

    let spelled = "{\"http\":{\"status\":%RESPONSE_CODE%},\"host\":\"%UPSTREAM_HOST%\"}\n";
    let spelled = copied_log("FileAccessLog", json!({ "format": spelled }));
    assert_eq!(&serde_json::from_str::<Value>(spelled["format"].as_str().unwrap()).unwrap(), typed);

    let text_of = |format| {
        copied_log("FileAccessLog", json!({ "format": format }))["format"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let spaced = text_of(
        r#"{ "h" : "%UPSTREAM_HOST%", "c" : %CONNECTION_ID%, "b" : %REQUEST_HEADERS_BYTES% }"#,
    );
    assert!(serde_json::from_str::<Value>(&spaced).is_ok(), "{spaced}");
    assert_eq!(text_of("%UPSTREAM_HOST%,%DURATION%\n").split(',').nth(1), Some("%DURATION%"));
    assert_eq!(
        copied_log("StdoutAccessLog", json!({ "format": "" })),
        copied_log("StdoutAccessLog", json!({}))
    );

    let telemetry =
        copied_log("OpenTelemetryAccessLogConfig", json!({ "body": { "string_value": line } }));
    assert_eq!(telemetry["body"]["string_value"], format!("{masked}\n"));
    assert_eq!(telemetry["attributes"]["values"][0]["key"], "latchkey_call");

    assert!(is_direct(guarded(&with_log("HttpGrpcAccessLogConfig", json!({})))));
}

#[test]
fn monitoring_that_is_added_after_the_listener_gets_only_a_note() {
    let mut old = envoy();
    let clusters = json!([{ "name": "payments", "weight": 9 }, { "name": "canary", "weight": 0 }]);
    old.at("static_resources.clusters").as_array_mut().unwrap().push(json!({ "name": "canary" }));
    *old.route(0, "route") = json!({ "weighted_clusters": { "clusters": clusters } });
    let mut old = guarded(&old);
    *old.at(OUTLIERS) = json!({});
    old.manager(0, HOST)["virtual_clusters"] = json!([{ "name": "pay" }]);
    *old.manager(0, "access_log") =
        with_log("StdoutAccessLog", json!({})).manager(0, "access_log").take();
    assert_eq!(old.ids(), ["file-outdated"]);

    let mut new = fitted(&old, &IntoRequest::default());
    assert_eq!(new.manager(1, HOST)["virtual_clusters"], json!([{ "name": "pay" }]));
    assert_eq!(new.route(1, "match.headers.0.string_match.exact"), "canary");
    assert_eq!(
        new.route(1, "route.weighted_clusters.clusters"),
        &json!([{ "name": "canary", "weight": 1 }])
    );
}

#[test]
fn every_health_check_gets_a_jitter_also_while_observing() {
    let mut old = envoy();
    let checks = json!([{ "timeout": "1s" }, { "initialJitter": "0s" }, { "initial_jitter": "3s" }, { "initial_jitter": "${JITTER}" }]);
    old.at("static_resources.clusters")
        .as_array_mut()
        .unwrap()
        .push(json!({ "name": "other", "health_checks": checks }));
    let mut new = fitted(&old, &IntoRequest { observe: true, ..with_rules(RULES) });
    let mut expected = checks;
    expected[0]["initial_jitter"] = json!("0.01s");
    expected[1]["initialJitter"] = json!("0.01s");
    assert_eq!(new.at("static_resources.clusters.1.health_checks"), &expected);
    assert_eq!(new.at("static_resources.clusters.2.health_checks.0.initial_jitter"), "0.01s");
}

#[test]
fn a_cluster_keeps_its_own_idle_timeout() {
    let mut own = envoy();
    http_options(&mut own, 0)["@type"] = json!("type.googleapis.com/HttpProtocolOptions");
    http_options(&mut own, 0)["common_http_protocol_options"] = json!({ "idle_timeout": "4s" });
    assert_eq!(
        http_options(&mut guarded(&own), 0)["common_http_protocol_options"]["idle_timeout"],
        "4s"
    );
}

#[test]
fn a_server_with_a_name_is_called_over_ipv4_if_it_has_that() {
    let request = IntoRequest { state: "localhost:7070".parse().ok(), ..with_rules(RULES) };
    for old in [envoy(), guarded(&envoy())] {
        assert_eq!(
            fitted(&old, &request).at("static_resources.clusters.1.dns_lookup_family"),
            "V4_PREFERRED"
        );
    }
}
