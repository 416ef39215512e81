//! Valid configurations that look like mistakes.

use serde_json::{Value, json};

use crate::bootstrap::{
    Bootstrap, certificates, cluster_policy, cors, filter, http_options, ids, jwt, remove,
};

#[track_caller]
fn clean(change: impl FnOnce(&mut Bootstrap)) {
    let mut bootstrap = Bootstrap::new();
    change(&mut bootstrap);
    assert_eq!(bootstrap.ids(), [""; 0]);
}

/// Puts a route before a listener's existing one.
fn route_first(it: &mut Bootstrap, listener: usize, route: Value) {
    let routes = it.manager(listener, "route_config.virtual_hosts.0.routes");
    routes.as_array_mut().unwrap().insert(0, route);
}

#[test]
fn a_rule_may_add_no_header_that_makes_a_proxy_repeat_a_payment() {
    for key in [
        json!({ "header": "paypal-request-id", "upstream": "operation" }),
        json!({ "header": "paypal-request-id", "upstream": "client" }),
        json!({ "header": "x-idempotency-key" }),
        json!({ "parts": ["header:x-shop", "body:id"] }),
    ] {
        clean(|it| it.rule(|rule| rule["key"] = key.clone()));
    }
    clean(|it| {
        it.rule(|rule| {
            rule["key"] = json!({ "header": "paypal-request-id" });
            rule["on_ambiguous"] = json!("reexecute");
        });
    });
}

#[test]
fn listeners_can_be_needed() {
    let plain = |it: &mut Bootstrap| remove(it.route(1, "route"), "prefix_rewrite");
    clean(|it| {
        plain(it);
        *it.manager(1, "access_log") = json!([{ "name": "log" }]);
    });
    clean(|it| {
        plain(it);
        let refused =
            json!({ "match": { "path": "/payments/old" }, "direct_response": { "status": 403 } });
        route_first(it, 1, refused);
    });
}

#[test]
fn camel_case_is_valid() {
    clean(|it| {
        let plugin = it.plugin("").as_object_mut().unwrap();
        let stops = plugin.remove("allow_on_headers_stop_iteration").unwrap();
        plugin.insert("allowOnHeadersStopIteration".to_owned(), stops);
    });
}

#[test]
fn the_configuration_can_be_a_struct() {
    clean(|it| {
        let text = it.plugin("configuration.value").clone();
        let value: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
        let kind = "type.googleapis.com/google.protobuf.Struct";
        *it.plugin("configuration") = json!({ "@type": kind, "value": value });
    });
}

#[test]
fn finds_the_filter_by_its_configuration() {
    let mut it = Bootstrap::new();
    *it.plugin("name") = json!("idempotency");
    *it.plugin("root_id") = Value::Null;
    *it.plugin("vm_config.vm_id") = json!("idempotency");
    *it.plugin("vm_config.code.local.filename") = json!("/filter.wasm");
    *it.plugin("failure_policy") = json!("FAIL_OPEN");
    it.filters(0)[1]["name"] = json!("idempotency");
    assert_eq!(it.ids(), ["failure-policy-open"]);
}

#[test]
fn finds_the_filter_behind_a_matcher() {
    let mut it = Bootstrap::new();
    *it.plugin("failure_policy") = json!("FAIL_OPEN");
    let kind = "type.googleapis.com/envoy.extensions.common.matching.v3.ExtensionWithMatcher";
    let mut ours = it.filters(0).remove(1);
    ours = json!({
        "name": "latchkey", "typed_config": { "@type": kind, "extension_config": ours }
    });
    it.filters(0).insert(1, ours);
    assert_eq!(it.ids(), ["failure-policy-open"]);
}

#[test]
fn unknown_filters_are_valid() {
    clean(|it| it.filters(0).insert(0, filter("own", "own.v3.Own")));
    clean(|it| it.filters(0).insert(0, json!({ "name": "own", "typed_config": { "a": 1 } })));
    clean(|it| it.filters(0).insert(0, json!(7)));
}

#[test]
fn filters_can_be_in_both_listeners() {
    clean(|it| {
        it.filters(0).insert(2, filter("compress", "compressor.v3.Compressor"));
        it.filters(1).insert(0, filter("compress", "compressor.v3.Compressor"));
    });
    clean(|it| {
        let mut disabled = filter("compress", "compressor.v3.Compressor");
        disabled["disabled"] = json!(true);
        it.filters(0).insert(2, disabled);
    });
}

#[test]
fn skipped_settings_without_effect_are_valid() {
    clean(|it| {
        it.execute_directly();
        *it.route(0, "route.timeout") = json!("0s");
        *it.route(0, "route.auto_host_rewrite") = json!(false);
        *it.route(0, "request_headers_to_add") = json!([]);
        // No execution uses it.
        *it.route(0, "route.retry_policy") = json!({ "retry_on": "5xx" });
        *it.route(0, "route.max_stream_duration.max_stream_duration") = json!("0s");
    });
}

#[test]
fn unguarded_routes_can_have_any_settings() {
    let lively = json!({
        "cluster": "payments", "prefix_rewrite": "/", "request_mirror_policies": [{ "cluster": "b" }]
    });
    let matches = [
        json!({ "prefix": "/orders" }),
        json!({ "path": "/" }),
        json!({ "path_separated_prefix": "/pay" }),
        json!({ "prefix": "/", "headers": [{ "name": ":method", "string_match": { "exact": "GET" } }] }),
    ];
    for matched in matches {
        let route = json!({ "match": matched, "route": lively });
        clean(|it| {
            it.execute_directly();
            route_first(it, 0, route.clone());
        });
        clean(|it| route_first(it, 1, route.clone()));
        clean(|it| {
            it.execute_attached();
            route_first(it, 0, route.clone());
        });
    }
    let off = json!({
        "match": { "prefix": "/payments/test" }, "route": lively,
        "metadata": { "filter_metadata": { "latchkey": { "rule": "off" } } },
    });
    clean(|it| {
        it.execute_attached();
        route_first(it, 0, off);
    });
}

#[test]
fn a_header_can_turn_off_retries_and_hedges() {
    let policy = json!({ "retry_on": "5xx" });
    for attached in [true, false] {
        clean(|it| {
            let inner = if attached { 0 } else { 1 };
            if attached {
                it.execute_attached();
            }
            *it.route(inner, "route.retry_policy") = policy.clone();
            *it.route(inner, "route.hedge_policy.hedge_on_per_try_timeout") = json!(true);
            cluster_policy(it, "retry_policy", &policy);
        });
    }
    clean(|it| {
        it.execute_directly();
        cluster_policy(it, "retry_policy", &policy);
    });
    clean(|it| {
        let once = it.mutations("request_mutations.0.append").take();
        *it.route(1, "request_headers_to_add") = json!([once]);
        *it.route(1, "route.retry_policy") = policy.clone();
    });
}

#[test]
fn routes_and_local_replies_can_mark_responses() {
    clean(|it| {
        let mutations = it.mutations("response_mutations").take();
        let headers = mutations.as_array().unwrap().iter().map(|it| it["append"].clone());
        let headers: Vec<Value> = headers.collect();
        *it.manager(1, "local_reply_config.mappers") = json!([{ "headers_to_add": headers }]);
        *it.manager(1, "route_config.response_headers_to_add") = json!(headers);
    });
}

#[test]
fn unreachable_routes_can_have_any_settings() {
    clean(|it| {
        let routes = it.manager(1, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap();
        let mirrors =
            json!({ "cluster": "payments", "request_mirror_policies": [{ "cluster": "b" }] });
        routes.push(json!({ "match": { "prefix": "/payments" }, "route": mirrors }));
    });
}

#[test]
fn routes_can_name_their_rule() {
    let by_name = |it: &mut Bootstrap| {
        it.execute_attached();
        it.rule(|rule| rule["match"] = json!({ "methods": ["POST"] }));
        let mirrors = json!({ "cluster": "payments", "timeout": "30s", "request_mirror_policies": [{ "cluster": "b" }] });
        route_first(it, 0, json!({ "match": { "prefix": "/a" }, "route": mirrors }));
    };
    let mut it = Bootstrap::new();
    by_name(&mut it);
    assert_eq!(it.ids(), ["rule-unreached"]);
    *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("payments");
    assert_eq!(it.ids(), ["route-mirrors"]);
}

#[test]
fn other_virtual_hosts_can_have_any_settings() {
    let with_hosts = |it: &mut Bootstrap, domain: &str| {
        it.execute_attached();
        it.rule(|rule| rule["match"]["hosts"] = json!(["pay.example"]));
        *it.manager(0, "route_config.virtual_hosts.0.domains") = json!(["pay.example"]);
        let mirrors = json!({ "cluster": "shop", "timeout": "30s", "request_mirror_policies": [{ "cluster": "b" }] });
        let routes = json!([{ "match": { "prefix": "/" }, "route": mirrors }]);
        let hosts = it.manager(0, "route_config.virtual_hosts").as_array_mut().unwrap();
        hosts.push(json!({ "name": "other", "domains": [domain], "routes": routes }));
    };
    clean(|it| with_hosts(it, "shop.example"));
    let mut it = Bootstrap::new();
    with_hosts(&mut it, "pay.example:443");
    assert_eq!(it.ids(), ["route-mirrors"]);
}

#[test]
fn any_host_is_valid_if_it_is_guarded() {
    let with_hosts = |config: &mut Value| {
        config["rules"][0]["match"]["hosts"] = json!(["pay.example"]);
    };
    clean(|it| {
        it.configure(|config| {
            with_hosts(config);
            config["on_unmatched"] = json!("reject");
        });
    });
    clean(|it| {
        it.configure(|config| {
            let mut any_host = config["rules"][0].clone();
            any_host["name"] = json!("any-host");
            with_hosts(config);
            config["rules"].as_array_mut().unwrap().push(any_host);
        });
    });
    clean(|it| {
        it.configure(with_hosts);
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("payments");
    });
}

#[test]
fn verified_tokens_can_name_clients() {
    clean(|it| it.filters(0)[0] = jwt("/", &json!({ "provider_name": "a" })));
    clean(|it| {
        it.filters(0)[0] = jwt("/payments", &json!({ "provider_name": "a" }));
        it.rule(|rule| rule["client"] = json!({ "jwt_claim": "sub" }));
    });
}

#[test]
fn tokens_that_cover_only_some_paths_need_the_removal_of_the_header() {
    let mut it = Bootstrap::new();
    it.filters(0)[0] = jwt("/payments/refunds", &json!({ "provider_name": "a" }));
    assert_eq!(it.ids(), [""; 0]);
    *it.manager(0, "early_header_mutation_extensions") = json!([]);
    assert_eq!(it.ids(), ["client-forgeable"]);
}

#[test]
fn verified_certificates_can_name_clients() {
    clean(certificates);
    clean(|it| {
        certificates(it);
        it.rule(|rule| rule["client"] = json!({ "header": "x-forwarded-client-cert" }));
        *it.manager(0, "forward_client_cert_details") = json!("SANITIZE_SET");
    });
    let mut it = Bootstrap::new();
    it.filters(0).remove(0);
    certificates(&mut it);
    it.rule(|rule| rule["client"] = json!({ "header": "x-forwarded-client-cert" }));
    assert_eq!(it.ids(), ["client-forgeable"]);
}

#[test]
fn envoy_can_rewrite_other_local_replies() {
    clean(|it| {
        let by_flag = json!({ "response_flag_filter": { "flags": ["UH", "UF"] } });
        *it.manager(0, "local_reply_config.mappers") =
            json!([{ "filter": by_flag, "status_code": 503 }]);
    });
    clean(|it| {
        let at_least = json!({ "op": "GE", "value": { "default_value": 0, "runtime_key": "a" } });
        let all = json!({ "status_code_filter": { "comparison": at_least } });
        let header = json!({ "header": { "key": "x-edge", "value": "1" } });
        *it.manager(0, "local_reply_config.mappers") =
            json!([{ "filter": all, "headers_to_add": [header] }]);
    });
}

#[test]
fn cors_policies_can_expose_nothing() {
    clean(|it| cors(it, json!({ "allow_headers": "Content-Type, Idempotency-Key" })));
    clean(|it| cors(it, json!({ "allow_headers": "*", "expose_headers": "*" })));
}

#[test]
fn routes_can_raise_the_buffer_limit() {
    clean(|it| {
        it.listener(0)["per_connection_buffer_limit_bytes"] = json!(1024);
        *it.route(0, "request_body_buffer_limit") = json!(2_097_152);
    });
    clean(|it| {
        it.execute_attached();
        it.listener(0)["per_connection_buffer_limit_bytes"] = json!(1024);
        *it.manager(0, "route_config.virtual_hosts.0.request_body_buffer_limit") = json!("2097152");
    });
}

#[test]
fn envoys_limit_of_frames_is_valid_with_few_streams_or_without_http_2() {
    clean(|it| *it.manager(0, "http2_protocol_options") = json!({ "max_concurrent_streams": 4 }));
    clean(|it| {
        *it.manager(0, "http2_protocol_options") = json!({});
        *it.manager(0, "codec_type") = json!("HTTP1");
    });
}

#[test]
fn a_small_window_is_valid_if_routes_raise_it_or_nobody_speaks_http_2() {
    let small = |it: &mut Bootstrap| {
        *it.manager(0, "http2_protocol_options.initial_stream_window_size") = json!(65_536);
    };
    for field in ["request_body_buffer_limit", "per_request_buffer_limit_bytes"] {
        clean(|it| {
            small(it);
            *it.route(0, field) = json!(2_097_152);
        });
    }
    clean(|it| {
        small(it);
        *it.manager(0, "codec_type") = json!("HTTP1");
    });
}

#[test]
fn grpc_web_does_nothing_to_other_paths() {
    for (at, path) in [(0, "/v1.0/payments"), (2, "/payments"), (2, "/index.php")] {
        clean(|it| {
            it.execute_directly();
            it.rule(|rule| rule["match"]["path_prefix"] = json!(path));
            it.filters(0).insert(at, filter("web", "grpc_web.v3.GrpcWeb"));
        });
    }
}

#[test]
fn a_certificate_replaces_the_token() {
    clean(|it| {
        it.configure(|config| config["state"] = json!({ "cluster": "latchkey" }));
        *it.at("static_resources.clusters.1.transport_socket.typed_config") = json!({
            "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
            "common_tls_context": { "tls_certificates": [{}] },
        });
    });
}

#[test]
fn http_2_needs_no_idle_timeout() {
    let mut envoy = Bootstrap::new();
    let options = http_options(&mut envoy, 0);
    options["common_http_protocol_options"] = json!({});
    options["explicit_http_config"] = json!({ "http2_protocol_options": {} });
    assert_eq!(envoy.ids(), [""; 0]);

    remove(envoy.at("static_resources.clusters.0"), "typed_extension_protocol_options");
    *envoy.at("static_resources.clusters.0.http2_protocol_options") = json!({});
    assert_eq!(envoy.ids(), [""; 0]);
}

#[test]
fn timeouts_depend_on_the_rules() {
    clean(|it| {
        it.execute_attached();
        it.rule(|rule| rule["on_conflict"] = json!({ "reject": {} }));
        *it.manager(0, "stream_idle_timeout") = json!("5s");
        *it.manager(0, "request_timeout") = json!("5s");
    });
    let mut it = Bootstrap::new();
    it.execute_attached();
    *it.manager(0, "stream_idle_timeout") = json!("5s");
    it.rule(|rule| rule["on_conflict"] = json!({ "wait": { "timeout_ms": 6000 } }));
    assert_eq!(it.ids(), ["outer-timeout-too-short"]);
}

#[test]
fn default_circuit_breakers_have_room_for_listening_and_a_rule_need_not_listen() {
    clean(|it| remove(it.at("static_resources.clusters.0"), "circuit_breakers"));
    clean(|it| {
        *it.manager(1, "stream_idle_timeout") = json!("60s");
        *it.at("static_resources.clusters.0.circuit_breakers.thresholds.0.max_requests") =
            json!(10);
        it.rule(|rule| rule["execute"]["listen_ms"] = json!(0));
    });
}

#[test]
fn checks_a_file_of_listeners() {
    let mut it = Bootstrap::new();
    let listeners = it.at("static_resources.listeners").as_array().unwrap().clone();
    let kind = "type.googleapis.com/envoy.config.listener.v3.Listener";
    let mut resources = json!({ "resources": listeners });
    for listener in resources["resources"].as_array_mut().unwrap() {
        listener["@type"] = json!(kind);
    }
    let lds = Bootstrap(resources);
    assert_eq!(lds.ids(), ["not-judged"], "the cluster is elsewhere");
    let mut open = lds;
    let plugin =
        "resources.0.filter_chains.0.filters.0.typed_config.http_filters.1.typed_config.config";
    *open.at(&format!("{plugin}.failure_policy")) = json!("FAIL_OPEN");
    assert_eq!(ids(&open.findings()), ["failure-policy-open", "not-judged"]);
}
