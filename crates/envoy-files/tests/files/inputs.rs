//! The kinds of files that users have, and what happens to one that is not understood.

use latchkey_envoy_files::{InputError, IntoError, IntoRequest, check, into, remove};
use serde_json::{Value, json};

use crate::bootstrap::{document, ids};
use crate::into::{RULES, envoy, fitted, rules, run, with_rules};
use crate::removal::{OWN, added, removed};

const ACCOUNT: &str = "apiVersion: v1\nkind: ServiceAccount\nmetadata: { name: envoy }\n";

fn config_map(entries: &[(&str, &str)]) -> String {
    let mut text = "apiVersion: v1\nkind: ConfigMap\ndata:\n".to_owned();
    for (key, entry) in entries {
        text += &format!("  {key}: |\n");
        for line in entry.lines() {
            text += &if line.is_empty() { "\n".to_owned() } else { format!("    {line}\n") };
        }
    }
    text
}

/// The user's file as a bootstrap, a file for LDS and one for CDS.
fn split() -> [String; 3] {
    let mut all: Value = serde_saphyr::from_str(OWN).unwrap();
    let mut file = |list: &str, kind: &str| {
        let mut resources = all["static_resources"][list].take();
        for resource in resources.as_array_mut().unwrap() {
            resource["@type"] = json!(format!("type.googleapis.com/envoy.config.{kind}"));
        }
        format!("{:#}\n", json!({ "resources": resources }))
    };
    let bootstrap = "dynamic_resources:\n  lds_config: { path: /etc/lds.yaml }\n  cds_config: { path: cds.yaml }\n";
    [
        bootstrap.to_owned(),
        file("listeners", "listener.v3.Listener"),
        file("clusters", "cluster.v3.Cluster"),
    ]
}

/// The error of both commands.
fn unusable(text: &str) -> InputError {
    let file = document("envoy.yaml", text);
    let error = check(None, Some(&file)).unwrap_err();
    assert!(matches!(into(&file, &with_rules(RULES)), Err(IntoError::Input(it)) if it == error));
    error
}

#[test]
fn a_file_gets_the_same_changes_wherever_it_is_kept() {
    let plain = added(OWN, &with_rules(RULES));
    let wrappers: [fn(&str) -> String; 6] = [
        |it| config_map(&[("envoy.yaml", it)]).replacen(": |", ": |+", 1) + "\n\n",
        |it| config_map(&[("notes", "See static_resources: {"), ("envoy.yaml", it), ("z", "z")]),
        |it| format!("{ACCOUNT}---\n{}---\n{ACCOUNT}", config_map(&[("envoy.yaml", it)])),
        |it| config_map(&[("envoy.yaml", it)]).replace('\n', "\r\n"),
        |it| format!("# All\n---\n{ACCOUNT}...\n---\n{it}---\n"),
        |it| json!({ "items": [{ "kind": "ConfigMap", "data": { "e": it } }] }).to_string(),
    ];
    for wrap in wrappers {
        let new = added(&wrap(OWN), &with_rules(RULES));
        assert_eq!(new, wrap(&plain));
        assert_eq!(check(None, Some(&document("all.yaml", &new))).unwrap().exit_code(false), 0);
        assert_eq!(removed(&new).text, wrap(OWN));
    }
}

#[test]
fn a_finding_in_a_config_map_has_the_line_of_the_file() {
    let mirrored = OWN.replace("idle_timeout: 5s", "request_mirror_policies: [{ cluster: a }]");
    let text = format!("{ACCOUNT}---\n{}", config_map(&[("envoy.yaml", &mirrored)]));
    let result = into(&document("all.yaml", &text), &with_rules(RULES));
    let Err(IntoError::Refused(refusals)) = result else { panic!("accepted") };
    let line = text.lines().position(|it| it.contains("mirror")).unwrap() + 1;
    assert_eq!(refusals.all()[0].place.line, Some(line as u64));
}

#[test]
fn listeners_and_clusters_change_in_their_own_files() {
    let [bootstrap, listeners, clusters] = split();
    let resources = vec![document("lds.yaml", &listeners), document("cds.yaml", &clusters)];
    let request = IntoRequest { resources, ..with_rules(RULES) };
    let new = into(&document("envoy.yaml", &bootstrap), &request).unwrap();
    for part in ["latchkey_context_restore", "plugin.wasm"] {
        assert!(new.resources[0].text.contains(part) && !new.text.contains(part), "{part}");
    }
    assert!(new.resources[1].text.contains("idle_timeout"));

    let old = remove(&document("envoy.yaml", &new.text), &new.resources, None).unwrap();
    assert_eq!(
        [&old.text, &old.resources[0].text, &old.resources[1].text],
        [&bootstrap, &listeners, &clusters]
    );

    let alone = into(&document("lds.yaml", &listeners), &with_rules(RULES));
    assert!(
        matches!(alone, Err(IntoError::Input(it)) if it.reason.contains("--resources lds.yaml"))
    );
}

#[test]
fn only_the_entries_that_envoy_loads_change_in_a_config_map() {
    let [bootstrap, listeners, clusters] = split();
    let entries = [
        ("cds.yaml", &clusters),
        ("old-lds.yaml", &listeners),
        ("lds.yaml", &listeners),
        ("envoy.yaml", &bootstrap),
    ];
    let old = config_map(&entries.map(|(key, text)| (key, text.as_str())));
    let new = added(&old, &with_rules(RULES));
    let (before, after) = new.split_once("\n  lds.yaml").unwrap();
    assert!(!before.contains("plugin.wasm") && after.contains("plugin.wasm"));
    assert_eq!(removed(&new).text, old);
}

#[test]
fn a_template_is_called_a_template() {
    for (old, new) in [
        ("32768", "{{ .Values.buffer }}"),
        ("  clusters:", "  {{- if .Values.search }}\n  clusters:"),
        ("  clusters:", "{% if search %}\n  clusters:"),
        ("issuer: login", "issuer: ${ISSUER}"),
    ] {
        let template = OWN.replace(old, new);
        for text in [config_map(&[("envoy.yaml", &template)]), template] {
            let error = unusable(&text);
            let line =
                text.lines().position(|it| it.contains(new.lines().next().unwrap())).unwrap();
            assert!(error.reason.contains("template"), "{new}: {error}");
            assert_eq!(error.line, Some(line as u64 + 1), "{error}");
        }
    }
    let broken = OWN.replace("32768", "${BUFFER}").replace("[\"*\"]", "[\"*\"");
    assert!(!unusable(&broken).reason.contains("template"));
}

#[test]
fn other_files_get_no_verdict() {
    let two = format!("{OWN}---\n{OWN}");
    for (text, words) in [
        (ACCOUNT, "no ConfigMap"),
        (RULES, "filter's configuration"),
        ("resources: [a.yaml]", "not Envoy's"),
        ("just words", "not Envoy's"),
        ("# nothing\n", "empty"),
        (&two, "second configuration"),
        ("static_resources:\n  listeners: ${LISTENERS}\n", "not a list"),
    ] {
        let error = unusable(text);
        assert!(error.reason.contains(words), "{text}: {error}");
    }
}

#[test]
fn an_unreadable_value_is_not_taken_for_a_missing_one() {
    let route = "route_config.virtual_hosts.0.routes.0";
    for (field, value) in [
        (format!("{route}.route.timeout"), "${TIMEOUT}"),
        (format!("{route}.route.timeout"), "2m"),
        (format!("{route}.route.idle_timeout"), "$IDLE"),
        (format!("{route}.match.case_sensitive"), "{{ .Values.case }}"),
        (format!("{route}.match.headers"), "${HEADERS}"),
        ("stream_idle_timeout".to_owned(), "@IDLE@"),
        ("http2_protocol_options.initial_stream_window_size".to_owned(), "64Ki"),
    ] {
        let mut old = envoy();
        *old.route(0, "route.prefix_rewrite") = json!("/a/");
        let mut new = fitted(&old, &with_rules(RULES));
        *old.manager(0, &field) = json!(value);
        *new.manager(0, &field) = json!(value);
        let Err(IntoError::Input(error)) = run(&old, &with_rules(RULES)) else { panic!("{field}") };
        assert!(error.reason.contains(field.rsplit('.').next().unwrap()), "{error}");
        assert!(new.ids().contains(&"value-unreadable"), "{field}: {:?}", new.ids());
    }
}

#[test]
fn a_duration_can_be_a_message() {
    let mut old = envoy();
    *old.route(0, "route.timeout") = json!({ "seconds": 90, "nanos": 500_000_000 });
    let mut new = fitted(&old, &with_rules(RULES));
    assert_eq!(rules(&mut new)["rules"][0]["execute"]["timeout_ms"], 90_500);
}

#[test]
fn a_placeholder_in_an_address_is_no_obstacle() {
    let mut old = envoy();
    let address = json!({ "socket_address": { "address": "${HOST}", "port_value": "${PORT}" } });
    old.listener(0)["address"] = address.clone();
    *old.at("static_resources.clusters.0.load_assignment.endpoints") =
        json!([{ "lb_endpoints": [{ "endpoint": { "address": address } }] }]);
    fitted(&old, &with_rules(RULES));
}

#[test]
fn a_mirror_stays_an_error_if_its_list_is_a_placeholder() {
    let mut old = envoy();
    *old.route(0, "route.prefix_rewrite") = json!("/a/");
    let mut new = fitted(&old, &with_rules(RULES));
    *new.route(0, "route.request_mirror_policies") = json!("${MIRRORS}");
    assert!(new.ids().contains(&"route-mirrors"), "{:?}", new.ids());
}

#[test]
fn a_route_with_a_placeholder_may_take_payments() {
    let mut old = envoy();
    let action = json!({ "cluster": "payments", "request_mirror_policies": [{ "cluster": "a" }] });
    let route = json!({ "match": { "prefix": "${API}" }, "route": action });
    old.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, route);
    let Err(IntoError::Refused(refusals)) = run(&old, &with_rules(RULES)) else {
        panic!("accepted")
    };
    assert_eq!(ids(&refusals), ["route-mirrors"]);
}

#[test]
fn a_comment_in_the_rules_is_named_with_its_line() {
    for comment in ["// payments", "# payments", "/* payments */"] {
        let text = format!("{{ \"namespace\": \"a\\\"//#\",\n{comment}\n\"rules\": [] }}");
        let error = check(Some(&document("rules.json", &text)), None).unwrap_err();
        assert_eq!(error.to_string(), "rules.json:2: JSON has no comments. Remove this one");
    }
}
