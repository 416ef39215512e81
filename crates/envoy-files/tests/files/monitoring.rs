//! After `--into`, Envoy's logs and health checks still work.

use latchkey_envoy_files::{Endpoint, IntoRequest};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, http_options};
use crate::into::{RULES, direct_rules, envoy, fitted, rules, with_rules};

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
fn a_rule_that_asks_for_direct_calls_keeps_them() {
    let new = fitted(&with_log("StdoutAccessLog", json!({})), &direct_rules());
    assert_eq!(new.ids(), [""; 0]);
    assert!(is_direct(new));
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

    let mut without_format = guarded(&with_log("HttpGrpcAccessLogConfig", json!({})));
    assert_eq!(without_format.manager(1, "access_log"), &Value::Null);
}

#[test]
fn a_log_that_is_added_after_the_listener_gets_only_a_note() {
    let mut old = guarded(&envoy());
    *old.manager(0, "access_log") =
        with_log("StdoutAccessLog", json!({})).manager(0, "access_log").take();
    assert_eq!(old.ids(), ["file-outdated"]);
    assert!(fitted(&old, &IntoRequest::default()).manager(1, "access_log").is_array());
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
}

#[test]
fn the_cluster_of_servers_gets_health_checks_with_its_second_server() {
    let mut one = fitted(&envoy(), &with_rules(RULES));
    assert!(one.0["static_resources"]["clusters"][1].get("health_checks").is_none());

    let server = |host: &str| Endpoint { host: host.to_owned(), port: 7070 };
    let (state, more_servers) = (Some(server("127.0.0.1")), vec![server("127.0.0.2")]);
    one = fitted(&one, &IntoRequest { state, more_servers, ..with_rules(RULES) });
    assert_eq!(one.at("static_resources.clusters.1.health_checks.0.initial_jitter"), "0.01s");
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
