//! What `latchkey envoy-config --for` reads from the dump of a running Envoy.

use latchkey_envoy_files::{Manifests, Output, Platform, Stage};
use serde_json::{Value, json};

use crate::bootstrap::{document, filter};
use crate::manifests::{documents, values, with};

const BY_TOKEN: &str =
    r#"{ "rules": [ { "paths": ["/payments"], "client": { "jwt_claim": "sub" } } ] }"#;
const BY_HEADER: &str =
    r#"{ "rules": [ { "paths": ["/payments"], "client": { "header": "x-client-id" } } ] }"#;

const JWT: &str = "envoy.filters.http.jwt_authn";
const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

type Change = fn(&mut Envoy);

/// An Envoy with a listener for each set of routes.
struct Envoy {
    platform: Platform,
    bootstrap: Value,
    filters: Vec<Value>,
    /// The name of each listener, and its routes.
    listeners: Vec<(&'static str, Vec<Value>)>,
    listener: Value,
    chain: Value,
    manager: Value,
    cluster: Value,
}

/// A route as Envoy Gateway makes it from the `HTTPRoute` `name`, with a `SecurityPolicy`.
fn route(name: &str) -> Value {
    json!({
        "name": format!("httproute/{name}/rule/0/match/0/*"),
        "match": { "path_separated_prefix": "/payments" },
        "route": { "cluster": "service", "upgrade_configs": [{ "upgrade_type": "websocket" }] },
        "typed_per_filter_config": { JWT: { "requirement_name": "shop" } },
    })
}

fn merged(mut base: Value, more: &Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
    base
}

impl Envoy {
    fn gateway(minor: u64) -> Self {
        let mut jwt = filter(JWT, "jwt_authn.v3.JwtAuthentication");
        jwt["typed_config"]["providers"] = json!({ "shop_1": { "payload_in_metadata": "shop" } });
        jwt["typed_config"]["requirement_map"] = json!({ "shop": { "provider_name": "shop_1" } });
        let version = json!({ "version": { "major_number": 1, "minor_number": minor } });
        Self {
            platform: Platform::EnvoyGateway,
            bootstrap: json!({ "node": { "user_agent_build_version": version } }),
            filters: vec![jwt],
            listeners: vec![("tcp-80", vec![route("shop/payments")])],
            listener: Value::Null,
            chain: Value::Null,
            manager: Value::Null,
            cluster: Value::Null,
        }
    }

    fn istio(platform: Platform, minor: u64, labels: &Value) -> Self {
        let mut envoy = Self { platform, ..Self::gateway(minor) };
        envoy.bootstrap["node"]["metadata"] = json!({ "NAMESPACE": "edge", "LABELS": labels });
        envoy
    }

    fn route(&mut self) -> &mut Value {
        &mut self.listeners[0].1[0]
    }

    /// Gives the first route a filter from the user's `EnvoyExtensionPolicy`.
    fn extend(&mut self, name: &str, kind: &str) {
        let name = format!("envoy.filters.http.{name}/envoyextensionpolicy/edge/firewall/{name}/0");
        self.filters.push(merged(filter(&name, kind), &json!({ "disabled": true })));
        self.route()["typed_per_filter_config"][name] = json!({ "config": {} });
    }

    fn dump(&self) -> Value {
        let kind = |name: &str| format!("type.googleapis.com/envoy.{name}");
        let router = filter("envoy.filters.http.router", "router.v3.Router");
        let source = json!({ "kind": "Gateway", "namespace": "edge", "name": "public" });
        let metadata = json!({ "filter_metadata": { "envoy-gateway": { "resources": [source] } } });
        let (mut listeners, mut configs) = (Vec::new(), Vec::new());
        for (port, (name, routes)) in (8080..).zip(&self.listeners) {
            let manager = json!({
                "@type": kind("extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"),
                "http_filters": ([self.filters.as_slice(), std::slice::from_ref(&router)].concat()),
                "normalize_path": true,
                "rds": { "route_config_name": format!("routes-{port}") },
            });
            let chain = json!({ "filters": [{ "typed_config": merged(manager, &self.manager) }] });
            let listener = json!({
                "name": name,
                "address": { "socket_address": { "address": "127.0.0.1", "port_value": port } },
                "default_filter_chain": merged(chain, &self.chain),
            });
            listeners
                .push(json!({ "active_state": { "listener": merged(listener, &self.listener) } }));
            let host = json!({ "domains": ["*"], "metadata": metadata, "routes": routes });
            let config = json!({ "name": format!("routes-{port}"), "virtual_hosts": [host] });
            configs.push(json!({ "route_config": config }));
        }
        let servers = json!({ "name": "outbound|7070||latchkey.latchkey.svc.cluster.local" });
        let service = merged(json!({ "name": "service" }), &self.cluster);
        let clusters = json!([{ "cluster": service }, { "cluster": servers }]);
        json!({ "configs": [
            { "@type": kind("admin.v3.BootstrapConfigDump"), "bootstrap": self.bootstrap },
            { "@type": kind("admin.v3.ClustersConfigDump"), "dynamic_active_clusters": clusters },
            { "@type": kind("admin.v3.ListenersConfigDump"), "dynamic_listeners": listeners },
            { "@type": kind("admin.v3.RoutesConfigDump"), "dynamic_route_configs": configs },
        ] })
    }

    fn values(&self) -> Manifests {
        let dump = Some(document("dump.json", &self.dump().to_string()));
        Manifests { dump, filter: "example/filter:1".to_owned(), ..values(self.platform) }
    }

    fn print(&self, rules: &str) -> Output {
        with(rules, &self.values())
    }

    /// The `spec` of each printed resource of this kind.
    #[track_caller]
    fn specs(&self, kind: &str) -> Vec<Value> {
        let printed = self.print(BY_TOKEN);
        assert!(printed.code == 0 && !printed.stdout.contains("CHANGE"), "{printed:?}");
        let all = documents(&printed.stdout).into_iter().filter(|it| it["kind"] == kind);
        all.map(|mut it| it["spec"].take()).collect()
    }

    #[track_caller]
    fn rule(&self) -> Value {
        self.specs("EnvoyExtensionPolicy")[0]["wasm"][0]["config"]["rules"][0].take()
    }

    /// The values of the patches for this field.
    #[track_caller]
    fn patched(&self, path: &str) -> Vec<(Value, Value)> {
        let patches = self.specs("EnvoyPatchPolicy")[0]["jsonPatches"].take();
        let all = patches.as_array().unwrap().iter().filter(|it| it["operation"]["path"] == path);
        all.map(|it| (it["name"].clone(), it["operation"]["value"].clone())).collect()
    }
}

#[track_caller]
pub(crate) fn assert_refused(output: &Output, words: &str) {
    assert!(output.stdout.is_empty() && output.code != 0, "{output:?}");
    assert!(output.stderr.contains(words), "{}", output.stderr);
}

#[test]
fn routes_that_no_internal_listener_fits_execute_directly_with_a_warning() {
    let mut envoy = Envoy::gateway(37);
    let mut other = route("shop/other");
    other["match"] = json!({ "prefix": "/" });
    envoy.listeners.push(("tcp-443", vec![other]));
    assert_eq!(envoy.rule()["execute"], json!({ "direct": true }));
    assert!(envoy.print(BY_TOKEN).stderr.contains("warning[cluster-update-cuts]"));
    assert_eq!(envoy.rule()["client"]["jwt_payload"], "shop");
    assert_eq!(envoy.specs("EnvoyPatchPolicy")[0]["targetRef"]["name"], "public");
    assert_eq!(envoy.patched("failure_policy")[0], (json!("tcp-80"), json!("FAIL_RELOAD")));
    let filters =
        envoy.patched(&format!("/typed_extension_protocol_options/{OPTIONS}/http_filters"));
    assert_eq!(filters[0].0, "service");
}

#[test]
fn a_new_installation_gets_an_internal_listener_whatever_its_routes_do() {
    let changes: [Change; 7] = [
        |_| {},
        |it| it.route()["route"]["prefix_rewrite"] = json!("/"),
        |it| it.route()["request_headers_to_remove"] = json!(["x-debug"]),
        |it| it.route()["route"]["timeout"] = json!("120s"),
        |it| it.manager = json!({ "tracing": {} }),
        |it| {
            let options = json!({ "@type": OPTIONS, "http_filters": [{ "name": "credentials" }] });
            it.cluster = json!({ "typed_extension_protocol_options": { OPTIONS: options } });
        },
        // `/Payments` takes this rule of the same HTTPRoute.
        |it| {
            let action = json!({ "cluster": "service", "host_rewrite_literal": "old" });
            let other = json!({ "match": { "prefix": "/" }, "route": action });
            it.listeners[0].1.push(merged(route("shop/payments"), &other));
        },
    ];
    for (at, change) in changes.into_iter().enumerate() {
        let mut envoy = Envoy::gateway(39);
        change(&mut envoy);
        assert_eq!(envoy.rule()["execute"]["cluster"], "latchkey_execute", "change {at}");
        let manager = &envoy.patched("")[0].1["filter_chains"][0]["filters"][0]["typed_config"];
        assert_eq!(manager["rds"]["route_config_name"], "routes-8080");
    }
}

#[test]
fn a_rule_waits_as_long_as_its_route() {
    let mut envoy = Envoy::gateway(39);
    envoy.route()["route"]["timeout"] = json!("120s");
    assert_eq!(envoy.rule()["execute"]["timeout_ms"], 120_000);
}

#[test]
fn each_route_and_listener_of_a_guarded_path_is_covered() {
    let mut envoy = Envoy::gateway(39);
    envoy.route()["match"]["headers"] = json!([{ "name": "x-canary", "present_match": true }]);
    let other = merged(route("shop/search"), &json!({ "match": { "prefix": "/search" } }));
    envoy.listeners[0].1.extend([route("bank/payments"), other.clone()]);
    let redirect =
        json!({ "name": "httproute/edge/tls/rule/0", "match": { "prefix": "/" }, "redirect": {} });
    envoy.listeners.extend([
        ("udp-443", vec![route("shop/second")]),
        ("tcp-81", vec![other]),
        ("tcp-82", vec![redirect]),
    ]);
    let mut routes = Vec::new();
    for policy in envoy.specs("EnvoyExtensionPolicy") {
        let targets = policy["targetRefs"].as_array().unwrap();
        routes.push(targets.iter().map(|it| it["name"].clone()).collect::<Vec<_>>());
    }
    assert_eq!(json!(routes), json!([["payments"], ["payments", "second"]]));
    let listeners: Vec<_> = envoy.patched("failure_policy").into_iter().map(|it| it.0).collect();
    assert_eq!(listeners, ["tcp-80", "udp-443"]);
}

#[test]
fn the_internal_listener_is_shared_only_by_listeners_with_the_same_routes() {
    let mut envoy = Envoy::gateway(39);
    envoy.route()["route"]["prefix_rewrite"] = json!("/");
    let same = envoy.route().clone();
    envoy.listeners.push(("tcp-443", vec![same]));
    assert_eq!(envoy.patched("failure_policy").len(), 2);
    envoy.route()["route"]["prefix_rewrite"] = json!("/v2");
    assert_refused(&envoy.print(BY_TOKEN), "routes-8080 and routes-8081");
}

#[test]
fn a_header_names_clients_only_if_each_guarded_route_sets_it() {
    let mut envoy = Envoy::gateway(39);
    assert_refused(&envoy.print(BY_HEADER), "client-forgeable");
    let claims = json!([{ "claim_name": "sub", "header_name": "X-Client-Id" }]);
    envoy.filters[0]["typed_config"]["providers"]["shop_1"]["claim_to_headers"] = claims;
    assert_eq!(envoy.print(BY_HEADER).code, 0);
    let open = merged(route("shop/open"), &json!({ "typed_per_filter_config": {} }));
    envoy.listeners.push(("tcp-81", vec![open]));
    assert_refused(&envoy.print(BY_HEADER), "client-forgeable");
}

#[test]
fn an_external_service_may_name_clients_once_envoy_removes_their_own_name() {
    let mut envoy = Envoy::gateway(39);
    assert_refused(&envoy.print(BY_HEADER), "--client-header-set-by");
    envoy.extend("ext_proc", "ext_proc.v3.ExternalProcessor");
    let printed = envoy.print(BY_HEADER);
    assert!(
        printed.code == 0 && printed.stdout.contains("latchkey_remove_x-client-id"),
        "{printed:?}"
    );
}

#[test]
fn an_extension_policy_of_the_user_is_merged_or_left_alone() {
    for (minor, name, kind, is_merged) in [
        (39, "lua", "lua.v3.Lua", true),
        (38, "lua", "lua.v3.Lua", false),
        (39, "wasm", "wasm.v3.Wasm", false),
    ] {
        let mut envoy = Envoy::gateway(minor);
        envoy.extend(name, kind);
        let policies = envoy.specs("EnvoyExtensionPolicy");
        let merges: Vec<_> = policies.iter().map(|it| it["mergeType"].as_str()).collect();
        assert_eq!(merges, Vec::from_iter(is_merged.then_some(Some("StrategicMerge"))), "{name}");
        let printed = envoy.print(BY_TOKEN);
        assert!(printed.stderr.contains("edge/firewall"), "{}", printed.stderr);
        assert_eq!(printed.stdout.contains("\n# wasm:\n# - name: latchkey\n"), !is_merged);
    }
}

#[test]
fn a_wasm_filter_of_the_user_is_never_moved() {
    let mut envoy = Envoy::gateway(39);
    envoy.extend("wasm", "wasm.v3.Wasm");
    envoy.filters.push(filter("envoy.filters.http.ratelimit", "ratelimit.v3.RateLimit"));
    assert_refused(&envoy.print(BY_TOKEN), "filterOrder");
}

#[test]
fn limits_that_the_user_has_chosen_stay() {
    let mut envoy = Envoy::gateway(39);
    envoy.listener = json!({ "per_connection_buffer_limit_bytes": 9_000_000 });
    envoy.manager = json!({ "stream_idle_timeout": "90s" });
    envoy.cluster = json!({ "circuit_breakers": { "thresholds": [{ "max_requests": 50 }] } });
    assert_eq!(envoy.patched("/per_connection_buffer_limit_bytes")[0].1, 9_000_000);
    assert_eq!(envoy.patched("stream_idle_timeout"), []);
    let policy = &envoy.specs("BackendTrafficPolicy")[0];
    assert!(policy["mergeType"] == "StrategicMerge" && policy["circuitBreaker"].is_null());
}

#[test]
fn certificates_make_rules_attached_and_a_detached_rule_needs_routes_that_ignore_them() {
    let mut envoy = Envoy::gateway(39);
    let tls = json!({ "@type": "Tls", "common_tls_context": { "validation_context": {} } });
    envoy.chain = json!({ "transport_socket": { "typed_config": tls } });
    envoy.route()["route"]["prefix_rewrite"] = json!("/");
    let usual = envoy.print(BY_TOKEN).stdout;
    assert!(usual.contains(r#""mode": "attached""#) && !usual.contains("routes_ignore"), "{usual}");

    let execute = r#""execute": { "mode": "detached", "cluster": "latchkey_execute" }, "client""#;
    let detached = BY_TOKEN.replace(r#""client""#, execute);
    assert!(envoy.print(&detached).stdout.contains("routes_ignore_certificates = true\n"));
    let header = json!({ "key": "x-user", "value": "%DOWNSTREAM_PEER_SUBJECT%" });
    envoy.route()["request_headers_to_add"] = json!([{ "header": header }]);
    assert_refused(&envoy.print(&detached), "inner-needs-first-listener");
}

#[test]
fn nothing_is_printed_for_an_envoy_in_which_payments_would_fail() {
    let changes: [(Change, &str); 4] = [
        (|it| it.route()["match"] = json!({ "prefix": "/search" }), "no route sends"),
        (|it| it.filters.clear(), "jwt-payload-missing"),
        (
            |it| it.route()["route"]["request_mirror_policies"] = json!([{ "cluster": "service" }]),
            "mirror",
        ),
        (
            |it| it.bootstrap["cluster_manager"] = json!({ "local_cluster_name": "eg" }),
            "mergeGateways",
        ),
    ];
    for (change, words) in changes {
        let mut envoy = Envoy::gateway(39);
        change(&mut envoy);
        assert_refused(&envoy.print(BY_TOKEN), words);
    }
    let values = Envoy::gateway(39).values();
    let early = Manifests { stage: Some(Stage::Switch), ..values.clone() };
    assert_refused(&with(BY_TOKEN, &early), "Finish stage 1");
    let other = Manifests { target: Some("edge/private/http".parse().unwrap()), ..values.clone() };
    assert_refused(&with(BY_TOKEN, &other), "belongs to edge/public");
    let no_dump = Manifests { dump: Some(document("list.json", "[]")), ..values };
    assert_refused(&with(BY_TOKEN, &no_dump), "not a whole /config_dump");
}

#[test]
fn the_labels_of_an_istio_gateway_say_how_to_select_it() {
    let from_chart = Envoy::istio(Platform::IstioGateway, 39, &json!({ "istio": "ingress" }));
    let filter = &from_chart.specs("EnvoyFilter")[1];
    assert_eq!(filter["workloadSelector"]["labels"], json!({ "istio": "ingress" }));
    assert_eq!(filter["configPatches"][3]["match"]["listener"]["portNumber"], 8080);

    let labels = json!({ "gateway.networking.k8s.io/gateway-name": "public" });
    let from_api = Envoy::istio(Platform::IstioGateway, 39, &labels);
    let filter = &from_api.specs("EnvoyFilter")[0];
    assert!(filter["targetRefs"][0]["name"] == "public" && filter["workloadSelector"].is_null());
    let overlay = &documents(&from_api.print(BY_TOKEN).stdout)[0]["data"]["deployment"];
    let overlay: Value = serde_saphyr::from_str(overlay.as_str().unwrap()).unwrap();
    assert_eq!(overlay["spec"]["template"]["spec"]["containers"][0]["name"], "istio-proxy");

    let unlabelled = Envoy::istio(Platform::IstioGateway, 39, &json!({}));
    assert_refused(&unlabelled.print(BY_TOKEN), "the label `istio`");
}

#[test]
fn an_old_envoy_starts_v8_in_the_first_stage() {
    let labels =
        [json!({ "istio": "a" }), json!({ "gateway.networking.k8s.io/gateway-name": "a" })];
    for minor in [37, 38] {
        let istio = labels.iter().map(|it| Envoy::istio(Platform::IstioGateway, minor, it));
        for envoy in istio.chain([Envoy::gateway(minor)]) {
            let first =
                with(BY_TOKEN, &Manifests { stage: Some(Stage::Prepare), ..envoy.values() });
            assert_eq!(first.stdout.contains("envoy.bootstrap.wasm"), minor == 37, "{first:?}");
            let all = documents(&envoy.print(BY_TOKEN).stdout);
            assert!(all.iter().all(|it| it["kind"].is_string()), "{all:?}");
        }
    }
}

#[test]
fn a_sidecar_that_takes_clients_without_certificates_is_refused() {
    let mut envoy = Envoy::istio(Platform::IstioSidecar, 39, &json!({ "app": "payments" }));
    envoy.listeners[0].0 = "virtualInbound";
    envoy.chain = json!({ "filter_chain_match": { "destination_port": 9000 } });
    envoy.route()["route"]["cluster"] = json!("inbound|9000||");
    assert!(envoy.print(BY_TOKEN).stdout.contains(r#"route: { cluster: "inbound|9000||" }"#));
    let by_certificate = BY_TOKEN.replace(r#""jwt_claim": "sub""#, r#""uri_san": true"#);
    assert_refused(&envoy.print(&by_certificate), "PeerAuthentication");
}

#[test]
fn a_sidecar_that_calls_directly_keeps_the_protocol_and_the_timeout_of_its_service() {
    let mut envoy = Envoy::istio(Platform::IstioSidecar, 39, &json!({ "app": "payments" }));
    envoy.listeners[0].0 = "virtualInbound";
    envoy.chain = json!({ "filter_chain_match": { "destination_port": 9000 } });
    envoy.route()["route"]["cluster"] = json!("inbound|9000||");
    let http2 = json!({ "http2_protocol_options": {} });
    let timeout = json!({ "idle_timeout": "2s" });
    let options = json!({ "@type": OPTIONS, "explicit_http_config": http2, "common_http_protocol_options": timeout });
    envoy.cluster = json!({ "name": "inbound|9000||", "typed_extension_protocol_options": { OPTIONS: options } });
    let direct = BY_TOKEN.replace(r#""client""#, r#""execute": { "direct": true }, "client""#);
    let printed = documents(&envoy.print(&direct).stdout);
    assert_eq!(printed[0]["spec"]["ingress"][0]["port"]["protocol"], "HTTP2");
    assert!(printed[0]["spec"]["inboundConnectionPool"].is_null());
    let patched = &printed[1]["spec"]["configPatches"][0]["patch"]["value"]["typed_extension_protocol_options"]
        [OPTIONS];
    assert_eq!(
        (&patched["explicit_http_config"], &patched["common_http_protocol_options"]),
        (&http2, &timeout)
    );

    let sniffed = json!({ "@type": OPTIONS, "use_downstream_protocol_config": {} });
    envoy.cluster["typed_extension_protocol_options"][OPTIONS] = sniffed;
    assert_refused(&envoy.print(&direct), "appProtocol");
}

#[test]
fn a_running_envoy_gets_only_the_first_stage_without_an_image() {
    let istio = Envoy::istio(Platform::IstioGateway, 39, &json!({ "istio": "ingress" }));
    for envoy in [Envoy::gateway(39), istio] {
        let unnamed = Manifests { dump: envoy.values().dump, ..values(envoy.platform) };
        assert_refused(&with(BY_TOKEN, &unnamed), "--filter");
        let first = with(BY_TOKEN, &Manifests { stage: Some(Stage::Prepare), ..unnamed });
        assert_eq!(first.code, 0, "{first:?}");
    }
}
