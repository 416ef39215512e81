//! What the commands make of the dumps of real control planes, in `tests/platforms/recorded`.

use latchkey_envoy_files::{Document, Finding, Manifests, Output, Severity, Stage, check};
use serde_json::{Value, json};

use crate::bootstrap::document;
use crate::dumps::assert_refused;
use crate::manifests::{documents, values, with};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/platforms/recorded");

const FORMS: [&str; 4] = ["envoy-gateway", "istio-gateway", "istio-gateway-api", "istio-sidecar"];

/// The findings that only a dump has. The other tests need no case for them.
pub(crate) const LINTS: [&str; 7] = [
    "client-may-be-gateway",
    "cluster-update-cuts",
    "draining-unguarded",
    "filter-not-loaded",
    "inner-routes-unused",
    "route-without-filter",
    // This needs statistics, so `tests/tests/gateway/platforms` shows it.
    "state-unreachable",
];

pub(crate) fn read(form: &str, file: &str) -> String {
    std::fs::read_to_string(format!("{FOLDER}/{form}/{file}")).unwrap()
}

fn dump(form: &str, name: &str) -> Document {
    document("dump.json", &read(form, &format!("{name}.json")))
}

/// The manual's command, with these fields in the manual's rule.
pub(crate) fn print(form: &str, dump: Document, stage: Option<Stage>, fields: &Value) -> Output {
    let mut rule = json!({ "paths": ["/payments"], "client": { "jwt_claim": "sub" }, "key": { "required": true } });
    rule.as_object_mut().unwrap().extend(fields.as_object().cloned().unwrap_or_default());
    let filter = "127.0.0.1:5000/filter:1".to_owned();
    let values = Manifests { dump: Some(dump), stage, filter, ..values(form.parse().unwrap()) };
    with(&json!({ "rules": [rule] }).to_string(), &values)
}

fn stage(form: &str, name: &str, stage: Stage) -> Output {
    print(form, dump(form, name), Some(stage), &Value::Null)
}

pub(crate) fn errors(dump: &Document) -> Vec<Finding> {
    let all = check(None, Some(dump)).unwrap();
    all.all().iter().filter(|it| it.severity() == Severity::Error).cloned().collect()
}

/// Resources as values, so that comments and the layout of the rules do not count.
fn meaning(manifests: &str) -> Value {
    fn unpack(value: &mut Value) {
        match value {
            Value::String(text) => {
                *value = serde_json::from_str(text).unwrap_or_else(|_| text.as_str().into())
            }
            Value::Array(items) => items.iter_mut().for_each(unpack),
            Value::Object(fields) => fields.values_mut().for_each(unpack),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut all = documents(manifests).into();
    unpack(&mut all);
    drop_frame_limit(&mut all);
    all
}

/// No control plane has run the patches for `max_outbound_frames` yet, so the recordings lack them.
/// Delete this function after the next `cargo xtask platforms --record`.
fn drop_frame_limit(value: &mut Value) {
    if let Some(patches) = value.as_array_mut() {
        patches
            .retain(|it| it["operation"]["path"] != "http2_protocol_options/max_outbound_frames");
        patches.iter_mut().for_each(drop_frame_limit);
    } else if let Some(fields) = value.as_object_mut() {
        fields.values_mut().for_each(drop_frame_limit);
        fields.remove("max_outbound_frames");
        fields.retain(|name, field| name != "http2_protocol_options" || *field != json!({}));
    }
}

#[test]
fn each_platform_raises_the_limit_of_frames_unless_the_user_has_set_one() {
    for form in FORMS {
        for (frames, is_patched) in [(None, true), (Some(70_000), true), (Some(20_000), false)] {
            let mut installed = serde_json::from_str(&read(form, "installed.json")).unwrap();
            if let Some(frames) = frames {
                set_frame_limit(&mut installed, frames);
            }
            let printed =
                print(form, document("dump.json", &installed.to_string()), None, &Value::Null);
            assert_eq!(printed.code, 0, "{form}: {}", printed.stderr);
            assert_eq!(printed.stdout.contains("max_outbound_frames"), is_patched, "{form}");
        }
    }
}

fn set_frame_limit(value: &mut Value, frames: u64) {
    if value["@type"].as_str().is_some_and(|kind| kind.ends_with("HttpConnectionManager")) {
        value["http2_protocol_options"]["max_outbound_frames"] = frames.into();
    } else if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(|item| set_frame_limit(item, frames));
    } else if let Some(fields) = value.as_object_mut() {
        fields.values_mut().for_each(|field| set_frame_limit(field, frames));
    }
}

/// Envoy's `normalize_path` leaves `/search/%2e%2e;/payments` alone, and the filter guards it.
#[test]
fn a_rule_is_attached_if_a_path_with_dots_can_take_a_route_that_reads_the_connection() {
    for form in ["istio-gateway", "istio-gateway-api"] {
        for (matcher, is_reached) in [("prefix", true), ("path", false)] {
            let with_search = |name: &str| {
                let mut dump = serde_json::from_str(&read(form, name)).unwrap();
                add_search_route(&mut dump, matcher);
                document("dump.json", &dump.to_string())
            };

            let printed = print(form, with_search("prepared.json"), None, &Value::Null);
            assert_eq!(printed.code, 0, "{form}, {matcher}: {}", printed.stderr);
            assert_eq!(printed.stdout.contains(r#""attached""#), is_reached, "{form}, {matcher}");

            let errors = errors(&with_search("installed.json"));
            let is_reported = errors.iter().any(|it| it.lint.id() == "inner-needs-first-listener");
            assert_eq!(is_reported, is_reached, "{form}, {matcher}: {errors:?}");
        }
    }
}

#[test]
fn istio_gets_no_direct_call_that_would_skip_the_header_of_such_a_route() {
    let mut dump = serde_json::from_str(&read("istio-gateway", "before.json")).unwrap();
    add_search_route(&mut dump, "prefix");
    let with_execute = |execute: Value| {
        let dump = document("dump.json", &dump.to_string());
        print("istio-gateway", dump, Some(Stage::Prepare), &json!({ "execute": execute }))
    };

    let printed = with_execute(json!({ "direct": true }));
    assert!(printed.stderr.contains("is attached, because"), "{}", printed.stderr);

    let refused = with_execute(json!({ "mode": "detached", "direct": true }));
    assert_eq!(refused.stdout, "");
    assert!(refused.stderr.contains("inner-needs-first-listener"), "{}", refused.stderr);
}

/// Adds a virtual host with a route for `/search`, which sets a header from the connection.
fn add_search_route(value: &mut Value, matcher: &str) {
    let first_route = &value["virtual_hosts"][0]["routes"][0];
    if first_route["metadata"]["filter_metadata"]["istio"].is_object() {
        let mut search = first_route.clone();
        search["match"] = json!({ matcher: "/search" });
        search["request_headers_to_add"] =
            json!([{ "header": { "key": "x-port", "value": "%DOWNSTREAM_LOCAL_PORT%" } }]);
        let host = json!({ "name": "search", "domains": ["search.example"], "routes": [search] });
        value["virtual_hosts"].as_array_mut().unwrap().push(host);
    } else if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(|item| add_search_route(item, matcher));
    } else if let Some(fields) = value.as_object_mut() {
        fields.values_mut().for_each(|field| add_search_route(field, matcher));
    }
}

#[test]
fn todays_manifests_are_those_that_the_control_planes_have_run() {
    for form in FORMS {
        for (before, number) in [("before", Stage::Prepare), ("prepared", Stage::Switch)] {
            let applied = meaning(&read(form, &format!("{before}.yaml")));
            // Printing again must change nothing.
            for name in [before, "installed"] {
                let printed = stage(form, name, number);
                assert!(
                    printed.code == 0 && meaning(&printed.stdout) == applied,
                    "{form}, {name}: run `cargo xtask platforms --record` to try the new manifests. {printed:?}"
                );
            }
        }
    }
}

#[test]
fn only_istios_gateways_are_advised_to_guard_the_sidecar() {
    for form in FORMS {
        let notes = stage(form, "before", Stage::Prepare).stderr;
        let is_advised = notes.contains("use --for istio-sidecar");
        assert_eq!(is_advised, form.starts_with("istio-gateway"), "{form}: {notes}");
    }
}

#[test]
fn envoy_gateway_keeps_the_idle_timeout_that_a_cluster_has() {
    let installed = read("envoy-gateway", "installed.json");
    for (timeout, is_ours) in [("1s", true), ("4s", true), ("9s", false)] {
        let text =
            installed.replace(r#""idle_timeout":"1s""#, &format!(r#""idle_timeout":"{timeout}""#));
        let dump = document("dump.json", &text);
        let printed = print("envoy-gateway", dump, Some(Stage::Prepare), &Value::Null).stdout;
        let written = printed.split_once("connectionIdleTimeout: ").map(|(_, rest)| &rest[..2]);
        assert_eq!(written, is_ours.then_some(timeout));
    }
}

#[test]
fn a_platforms_default_retries_without_a_key_are_left_to_the_user() {
    for form in FORMS {
        let fields = json!({ "key": { "required": false } });
        let printed = print(form, dump(form, "prepared"), Some(Stage::Switch), &fields);
        let keep = r#""unkeyed_retries": "keep""#;
        assert!(!printed.stdout.contains(keep), "{form}");
        assert_eq!(printed.stderr.contains(keep), form.starts_with("istio"), "{form}");
    }
}

#[test]
fn each_platform_removes_a_name_that_a_token_sets_even_if_a_proxy_is_named() {
    let rules = r#"{ "rules": [ { "paths": ["/payments"], "client": { "header": "x-user" } } ] }"#;
    let claim =
        r#""claim_to_headers":[{"claim_name":"sub","header_name":"x-user"}],"payload_in_metadata""#;
    for form in FORMS {
        let text = read(form, "prepared.json").replace(r#""claim_to_headers""#, r#""unused""#);
        let dump = document("dump.json", &text.replace(r#""payload_in_metadata""#, claim));
        for proxy in [None, Some("cdn".to_owned())] {
            let is_named = proxy.is_some();
            let values = Manifests {
                dump: Some(dump.clone()),
                client_header_set_by: proxy,
                filter: "127.0.0.1:5000/filter:1".to_owned(),
                ..values(form.parse().unwrap())
            };
            let printed = with(rules, &values);
            let manifests = json!(documents(&printed.stdout)).to_string();
            assert_eq!(printed.code, 0, "{form}: {}", printed.stderr);
            assert!(manifests.contains(r#""mutations":[{"remove":"x-user"}]"#), "{form}");
            assert_eq!(manifests.contains("headers_set_by"), is_named, "{form}");
        }
    }
}

#[test]
fn the_second_stage_is_refused_until_the_pod_has_the_first() {
    for form in FORMS {
        assert_refused(&stage(form, "before", Stage::Switch), "Finish stage 1");
        let whole = print(form, dump(form, "before"), None, &Value::Null);
        assert!(whole.code == 0 && whole.stderr.contains("one stage at a time"), "{whole:?}");
    }
}

#[test]
fn a_new_secret_needs_new_pods_and_the_old_one_stays_until_the_filter_has_changed() {
    let rules = r#"{ "secrets": [ { "id": "2", "env": "NEW_SECRET" } ],
        "rules": [ { "paths": ["/payments"], "client": { "jwt_claim": "sub" } } ] }"#;
    for form in FORMS {
        let values =
            Manifests { dump: Some(dump(form, "installed")), ..values(form.parse().unwrap()) };
        let first =
            with(rules, &Manifests { stage: Some(Stage::Prepare), ..values.clone() }).stdout;
        assert!(
            first.contains("name: NEW_SECRET,") && first.contains("name: LATCHKEY_SECRET,"),
            "{first}"
        );
        if form != "envoy-gateway" {
            assert_refused(&with(rules, &values), "NEW_SECRET");
        }
    }
}

#[test]
fn the_first_stage_keeps_the_internal_listener_while_a_filter_calls_it() {
    let attached = json!({ "execute": { "mode": "attached" } });
    for form in FORMS {
        let first = |name| print(form, dump(form, name), Some(Stage::Prepare), &attached).stdout;
        assert_eq!(meaning(&first("installed")), meaning(&read(form, "before.yaml")), "{form}");
        let fresh = first("before");
        assert!(!fresh.contains("internal_listener") && fresh.contains("\nkind: "), "{fresh}");
    }
}

#[test]
fn a_filter_that_calls_directly_stays_so_and_keeps_its_cluster_through_a_change_of_mode() {
    for form in ["envoy-gateway", "istio-sidecar"] {
        let findings = check(None, Some(&dump(form, "direct"))).unwrap();
        let warning =
            findings.all().iter().find(|it| it.lint.id() == "cluster-update-cuts").unwrap();
        assert!(warning.instead.contains("#change-the-mode"), "{warning:?}");
        let again = print(form, dump(form, "direct"), None, &Value::Null);
        assert!(
            !again.stdout.contains("envoy_internal_address")
                && again.stderr.contains("[cluster-update-cuts]"),
            "{again:?}"
        );
        let inner = json!({ "execute": { "cluster": "latchkey_execute" } });
        let first = print(form, dump(form, "direct"), Some(Stage::Prepare), &inner).stdout;
        assert!(first.contains("internal_listener") && first.contains("not_internal"), "{first}");
    }
}

#[test]
fn check_passes_an_installation_and_says_what_a_dump_does_not_show() {
    for form in FORMS {
        // The dump is from within the drain time. Only statistics show that the old listener has no connection.
        let drained = read(form, "installed.json").replace("draining_state", "drained_state");
        let findings = check(None, Some(&document("dump.json", &drained))).unwrap();
        assert_eq!(findings.exit_code(false), 0, "{findings:?}");
        assert!(
            findings.all().iter().any(|it| it.what.contains("whether the filter has loaded")),
            "{form}"
        );
    }
}

#[test]
fn check_names_the_cause_and_the_remedy_of_each_fault() {
    for (form, name, id, remedy) in [
        (
            "envoy-gateway",
            "wrong-image",
            "filter-not-loaded",
            "kubectl describe envoyextensionpolicy",
        ),
        ("envoy-gateway", "draining", "draining-unguarded", "wait"),
        ("envoy-gateway", "renamed-listener", "inner-routes-unused", "both stages"),
        ("envoy-gateway", "new-route", "route-without-filter", "both stages"),
        ("istio-gateway", "no-download", "filter-not-loaded", "replacing its pod"),
        ("istio-gateway", "two-issuers", "clients-collide", "outputClaimToHeaders"),
        ("istio-sidecar", "hidden-server", "cluster-missing", "latchkey/*"),
    ] {
        let errors = errors(&dump(form, name));
        assert!(
            errors.iter().any(|it| it.lint.id() == id && it.instead.contains(remedy)),
            "{name}: {errors:#?}"
        );
        assert!(errors.iter().all(|it| !it.instead.contains("--into")), "{name}: {errors:#?}");
    }
}

#[test]
fn nothing_is_printed_that_would_fail_or_share_payments() {
    assert_refused(&stage("envoy-gateway", "wrong-image", Stage::Switch), "with 500");
    assert_refused(&stage("istio-gateway", "two-issuers", Stage::Switch), "clients-collide");
    assert_refused(&stage("istio-sidecar", "hidden-server", Stage::Switch), "latchkey/*");
}

#[test]
fn a_certificate_names_a_sidecars_client_only_if_no_gateway_may_call() {
    let form = "istio-sidecar";
    let by_certificate =
        |dump| print(form, dump, Some(Stage::Switch), &json!({ "client": { "uri_san": true } }));
    assert_refused(&by_certificate(dump(form, "open-to-gateway")), "clients-collide");
    let closed = by_certificate(dump(form, "only-services"));
    assert!(closed.code == 0 && !closed.stderr.contains("gateway]"), "{closed:?}");

    let allowed = read(form, "only-services.json")
        .replace("/ns/shop/sa/shop", "/ns/istio-ingress/sa/istio-ingress");
    assert_refused(&by_certificate(document("dump.json", &allowed)), "clients-collide");
    let unseen = read(form, "open-to-gateway.json").replace("outbound|15021||", "outbound|1||");
    let warned = by_certificate(document("dump.json", &unseen));
    assert!(warned.code == 0 && warned.stderr.contains("[client-may-be-gateway]"), "{warned:?}");
}

#[test]
fn a_policy_that_is_no_longer_printed_is_named() {
    let form = "envoy-gateway";
    assert!(!stage(form, "installed", Stage::Switch).stderr.contains("delete"));
    let moved =
        read(form, "installed.json").replace("policy/default/latchkey/", "policy/team/latchkey/");
    let printed = print(form, document("dump.json", &moved), Some(Stage::Switch), &Value::Null);
    assert!(printed.stderr.contains("`kubectl -n team delete"), "{printed:?}");
}
