//! What `latchkey envoy-config --for` prints.

use latchkey_envoy_files::{IMAGE, Manifests, Output, Platform, STATE_SERVICE, Stage, manifests};
use serde_json::Value;

use crate::bootstrap::document;

const PLATFORMS: [(Platform, &str); 4] = [
    (Platform::EnvoyGateway, "envoy-gateway"),
    (Platform::IstioGateway, "istio-gateway"),
    (Platform::IstioGatewayApi, "istio-gateway-api"),
    (Platform::IstioSidecar, "istio-sidecar"),
];

pub(crate) fn values(platform: Platform) -> Manifests {
    let (state, filter) = (STATE_SERVICE.parse().unwrap(), IMAGE.to_owned());
    Manifests {
        platform,
        dump: None,
        stage: None,
        target: None,
        routes: Vec::new(),
        client_header_set_by: None,
        xds_listener: None,
        xds_routes: None,
        state,
        state_tls: None,
        filter,
    }
}

/// The output for this configuration of the filter.
pub(crate) fn with(config: &str, values: &Manifests) -> Output {
    manifests(values, Some(&document("filter.json", config)))
}

pub(crate) fn documents(printed: &str) -> Vec<Value> {
    printed.split("\n---\n").map(|it| serde_saphyr::from_str(it).unwrap()).collect()
}

fn state_cluster(printed: &str) -> Value {
    let bootstrap = &documents(printed)[0]["spec"]["bootstrap"]["value"];
    let mut bootstrap: Value = serde_saphyr::from_str(bootstrap.as_str().unwrap()).unwrap();
    bootstrap["static_resources"]["clusters"][0].take()
}

#[test]
fn only_the_second_stage_has_the_filter_and_no_stage_has_authentication() {
    let expected: [[&[&str]; 2]; 4] = [
        [&["EnvoyProxy", "EnvoyPatchPolicy"], &["EnvoyExtensionPolicy"]],
        [&["EnvoyFilter"], &["EnvoyFilter"]],
        [&["ConfigMap", "EnvoyFilter"], &["EnvoyFilter"]],
        [&["EnvoyFilter"], &["EnvoyFilter"]],
    ];
    for ((platform, name), [first, second]) in PLATFORMS.into_iter().zip(expected) {
        let kinds = |stage| -> Vec<String> {
            let printed = manifests(&Manifests { stage, ..values(platform) }, None).stdout;
            let kinds = printed.lines().filter_map(|it| it.strip_prefix("kind: "));
            let kinds: Vec<String> = kinds.map(str::to_owned).collect();
            assert_eq!(printed.split("\n---\n").count(), kinds.len(), "{name}");
            kinds
        };
        assert_eq!(kinds(Some(Stage::Prepare)), first, "{name}");
        assert_eq!(kinds(Some(Stage::Switch)), second, "{name}");
        assert_eq!(kinds(None), [first, second].concat(), "{name}");
    }
}

#[test]
fn a_sidecar_closes_idle_connections_of_direct_calls_after_a_second() {
    let config = r#"{ "rules": [ { "paths": ["/orders"], "client": { "jwt_claim": "sub" }, "execute": { "direct": true } } ] }"#;
    let printed = with(config, &values(Platform::IstioSidecar)).stdout;
    assert!(
        printed.contains("idleTimeout: 1s") && printed.contains("{ idle_timeout: 1s }"),
        "{printed}"
    );
}

#[test]
fn a_header_names_clients_only_if_the_user_says_what_sets_it() {
    let config = r#"{ "rules": [ { "paths": ["/orders"], "client": { "header": "x-tenant" } } ] }"#;
    for (platform, name) in PLATFORMS {
        let refused = with(config, &values(platform));
        assert_eq!((refused.stdout.as_str(), refused.code), ("", 1), "{name}");
        assert!(refused.stderr.contains("--client-header-set-by"), "{}", refused.stderr);
        let client_header_set_by = Some("api-keys\nkind: Secret".to_owned());
        let printed = with(config, &Manifests { client_header_set_by, ..values(platform) });
        assert!(printed.code == 0 && !printed.stdout.contains("\nkind: Secret"), "{name}");
    }
}

#[test]
fn without_a_dump_each_named_route_gets_a_policy_that_cannot_replace_the_gateways() {
    let routes = ["shop/orders", "bank/payments", "shop/refunds"].map(|it| it.parse().unwrap());
    let values = Manifests {
        routes: routes.into(),
        stage: Some(Stage::Switch),
        ..values(Platform::EnvoyGateway)
    };
    let policies = documents(&manifests(&values, None).stdout);
    let targets: Vec<_> =
        policies.iter().map(|it| it["spec"]["targetRefs"].as_array().unwrap().len()).collect();
    assert_eq!(targets, [2, 1]);
    assert_eq!(policies[1]["metadata"]["namespace"], "bank");
    assert!(policies.iter().all(|it| it["spec"]["mergeType"] == "StrategicMerge"));
}

#[test]
fn rules_with_any_line_end_give_the_same_manifests() {
    let config = CONFIG.replace(r#""header": "X-Tenant""#, r#""uri_san": true"#);
    let printed = |text: &str| with(text, &values(Platform::IstioGateway)).stdout;
    for end in ["\r", "\r\n"] {
        assert_eq!(printed(&config.replace('\n', end)), printed(&config));
    }
}

#[test]
fn deploy_has_the_output_for_the_default_rules() {
    for (platform, name) in PLATFORMS {
        let printed = manifests(&values(platform), None);
        assert_eq!(printed.code, 0);
        let file = format!("{}/../../deploy/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("LATCHKEY_UPDATE").is_some() {
            std::fs::write(&file, &printed.stdout).unwrap();
        }
        let deployed = std::fs::read_to_string(&file).unwrap_or_default();
        assert!(
            deployed == printed.stdout,
            "deploy/{name}.yaml differs. Update it with `LATCHKEY_UPDATE=1 cargo test -p latchkey-envoy-files`"
        );
    }
}

const CONFIG: &str = r#"{
  "namespace": "prod",
  "secrets": [ { "id": "1", "env": "ORDERS_SECRET" } ],
  "state": { "cluster": "state" },
  "rules": [ {
    "name": "orders",
    "match": { "path_prefix": "/orders" },
    "client": { "header": "X-Tenant" },
    "execute": { "direct": true, "timeout_ms": 120000 },
    "on_ambiguous": "hold", "on_conflict": { "reject": {} },
    "request_body_max_bytes": 4194304
  } ]
}"#;

/// The lines that the default output does not have.
fn changed(config: &str, platform: Platform, target: &str) -> String {
    let target = Some(target.parse().unwrap());
    let before = manifests(&values(platform), None).stdout;
    let client_header_set_by = Some("api-keys".to_owned());
    let after = with(config, &Manifests { target, client_header_set_by, ..values(platform) });
    // Only a sidecar's manifests can remove the mark of direct executions.
    let notes: Vec<_> =
        after.stderr.lines().filter_map(|it| Some(it.split_once("]: ")?.0)).collect();
    let is_marked = config.contains(r#""direct": true"#) && platform != Platform::IstioSidecar;
    assert_eq!(notes, Vec::from_iter(is_marked.then_some("warning[clients-look-internal")));
    let lines = after.stdout.lines().filter(|line| before.lines().all(|it| it != *line));
    lines.map(|line| format!("{}\n", line.trim_start())).collect()
}

#[test]
fn manifests_fit_the_rules() {
    let gateway = changed(CONFIG, Platform::EnvoyGateway, "shop/public/https");
    for line in [
        "metadata: { name: latchkey, namespace: shop }",
        "shutdown: { minDrainDuration: 145s, drainTimeout: 175s }",
        "- { name: ORDERS_SECRET, valueFrom: { secretKeyRef: { name: latchkey-filter, key: orders_secret } } }",
        "env: { hostKeys: [ LATCHKEY_TOKEN, ORDERS_SECRET ] }",
        r#""state": { "cluster": "state", "token_env": "LATCHKEY_TOKEN" },"#,
        "targetRef: { group: gateway.networking.k8s.io, kind: Gateway, name: public }",
        r#"name: "shop/public/https""#,
        "cluster_name: state",
        "value: 8388608",
        r#"# The header that names clients is set by "api-keys"."#,
    ] {
        assert!(gateway.lines().any(|it| it == line), "no `{line}` in {gateway}");
    }
    let sidecar = changed(CONFIG, Platform::IstioSidecar, "shop/orders/9000");
    assert!(sidecar.contains("defaultEndpoint: 0.0.0.0:9000\n"), "{sidecar}");
}

#[test]
fn envoy_gateway_mounts_certificates_for_the_state() {
    let state_tls = Some("/run/tls".to_owned());
    let with_tls = |platform| Manifests { state_tls: state_tls.clone(), ..values(platform) };
    let printed = manifests(&with_tls(Platform::EnvoyGateway), None).stdout;
    let documents = documents(&printed);
    let at = |kind: &str, path: &str| {
        let document = documents.iter().find(|it| it["kind"] == kind).unwrap();
        document.pointer(path).unwrap().as_str().unwrap().to_owned()
    };
    let deployment = "/spec/provider/kubernetes/envoyDeployment";
    let mounted = at("EnvoyProxy", &format!("{deployment}/container/volumeMounts/0/mountPath"));
    let volume = at("EnvoyProxy", &format!("{deployment}/pod/volumes/0/name"));
    assert_eq!((mounted.as_str(), volume.as_str()), ("/run/tls", "latchkey-tls"));
    let certificate: Value =
        serde_saphyr::from_str(&at("ConfigMap", "/data/certificate.yaml")).unwrap();
    let file = &certificate["resources"][0]["tls_certificate"]["private_key"]["filename"];
    assert_eq!(file, "/run/tls/tls.key");
    let context =
        &state_cluster(&printed)["transport_socket"]["typed_config"]["common_tls_context"];
    let validation = &context["combined_validation_context"]["default_validation_context"];
    let name = &validation["match_typed_subject_alt_names"][0]["matcher"]["exact"];
    assert_eq!(name, "latchkey.latchkey.svc.cluster.local");
    let refused = manifests(&with_tls(Platform::IstioGateway), None);
    assert_eq!((refused.stdout.as_str(), refused.code), ("", 2));
    assert!(refused.stderr.contains("--state-tls: Istio encrypts"), "{}", refused.stderr);
}

#[test]
fn istio_knows_listeners_by_their_port() {
    let target = Some("shop/public/https".parse().unwrap());
    let refused = manifests(&Manifests { target, ..values(Platform::IstioGateway) }, None);
    let error =
        "latchkey: --target: `https` is not a port. Write one, as istio-ingress/ingress/80\n";
    assert_eq!((refused.stderr.as_str(), refused.code), (error, 2));
}

#[test]
fn a_short_rule_executes_through_an_internal_listener() {
    let config = r#"{ "rules": [ { "paths": ["/orders"], "client": { "jwt_claim": "sub" } } ] }"#;
    for (platform, name) in PLATFORMS {
        let printed = with(config, &values(platform));
        assert!(printed.code == 0 && !printed.stderr.contains("internal"), "{}", printed.stderr);
        assert!(printed.stdout.contains(r#""cluster": "latchkey_execute""#), "{name}");
        assert!(printed.stdout.contains(r#""token_env": "LATCHKEY_TOKEN" }"#), "{name}");
    }
}

#[test]
fn an_istio_pod_outlives_the_longest_execution() {
    let config = CONFIG.replace(r#""header": "X-Tenant""#, r#""uri_san": true"#);
    for platform in [Platform::IstioGateway, Platform::IstioGatewayApi, Platform::IstioSidecar] {
        let printed = with(&config, &values(platform)).stdout;
        for line in ["terminationDrainDuration: 145s", "terminationGracePeriodSeconds: 155"] {
            assert!(printed.contains(line), "{printed}");
        }
    }
}

#[test]
fn a_sidecar_that_asks_for_direct_calls_gets_a_patch_for_its_service() {
    let config = CONFIG.replace(r#""header": "X-Tenant""#, r#""uri_san": true"#);
    let printed = with(&config, &values(Platform::IstioSidecar)).stdout;
    assert!(printed.contains("kind: Sidecar") && printed.contains("not_internal"), "{printed}");
}

#[test]
fn a_sidecar_that_asks_for_the_internal_listener_leaves_its_service_alone() {
    let config = CONFIG.replace(r#""direct": true"#, r#""cluster": "inner""#);
    let config = config.replace(r#""header": "X-Tenant""#, r#""uri_san": true"#);
    let printed = with(&config, &values(Platform::IstioSidecar)).stdout;
    assert!(
        printed.contains("cluster_name: inner") && !printed.contains("kind: Sidecar"),
        "{printed}"
    );
    assert!(!printed.contains("not_internal"), "{printed}");
}

#[test]
fn an_istio_gateway_asks_for_the_cluster_of_the_state() {
    let printed = manifests(&values(Platform::IstioGateway), None).stdout;
    let filter = &documents(&printed)[1];
    let services = &filter["metadata"]["annotations"]["envoyfilter.istio.io/referenced-services"];
    assert_eq!(services, "latchkey.latchkey.svc.cluster.local");
}

#[test]
fn envoy_gateway_prefers_the_address_of_each_server_to_the_service_of_the_chart() {
    let hosts_by_priority = |state: &str| {
        let values = Manifests { state: state.parse().unwrap(), ..values(Platform::EnvoyGateway) };
        let cluster = state_cluster(&manifests(&values, None).stdout);
        let groups = cluster.pointer("/load_assignment/endpoints");
        let mut hosts = Vec::new();
        for (priority, group) in (0..).zip(groups.unwrap().as_array().unwrap()) {
            assert_eq!(group["priority"].as_u64().unwrap_or(0), priority);
            let host = group.pointer("/lb_endpoints/0/endpoint/address/socket_address/address");
            hosts.push(host.unwrap().as_str().unwrap().to_owned());
        }
        hosts
    };
    assert_eq!(
        hosts_by_priority(STATE_SERVICE),
        ["latchkey-headless.latchkey.svc.cluster.local", "latchkey.latchkey.svc.cluster.local"]
    );
    assert_eq!(
        hosts_by_priority("keys.shop.svc:7070"),
        ["keys-headless.shop.svc", "keys.shop.svc"]
    );
    assert_eq!(hosts_by_priority("keys-headless.shop.svc:7070"), ["keys-headless.shop.svc"]);
    assert_eq!(hosts_by_priority("keys.shop.svc:80"), ["keys.shop.svc"]);
    assert_eq!(hosts_by_priority("127.0.0.1:7070"), ["127.0.0.1"]);
}

#[test]
fn without_a_registry_the_image_cannot_be_pulled_and_a_warning_names_the_flag() {
    assert_eq!(IMAGE, concat!("registry.invalid/filter:", env!("CARGO_PKG_VERSION")));
    for (platform, name) in PLATFORMS {
        for (stage, has_image) in
            [(None, true), (Some(Stage::Prepare), false), (Some(Stage::Switch), true)]
        {
            let printed = manifests(&Manifests { stage, ..values(platform) }, None);
            assert_eq!(printed.code, 0, "{name}");
            assert_eq!(printed.stdout.contains(IMAGE), has_image, "{name}");
            assert_eq!(printed.stderr.contains("--filter"), has_image, "{}", printed.stderr);
        }
    }
}

#[test]
fn a_named_image_gets_no_warning() {
    let image = "127.0.0.1:5000/filter:1";
    for (platform, name) in PLATFORMS {
        let printed = manifests(&Manifests { filter: image.to_owned(), ..values(platform) }, None);
        assert!(printed.code == 0 && printed.stdout.contains(image), "{name}");
        assert!(!printed.stdout.contains("cannot be pulled"), "{name}");
        assert!(!printed.stderr.contains("--filter"), "{}", printed.stderr);
    }
}
