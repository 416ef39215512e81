//! One change for each lint.

use latchkey_envoy_files::Lint;
use serde_json::{Value, json};

use crate::bootstrap::{
    Bootstrap, certificates, cluster_policy, cors, filter, http_options, jwt, remove, transcoder,
};

/// Each finding, and a change that causes it.
type Case = (&'static str, fn(&mut Bootstrap));

#[rustfmt::skip]
const CASES: &[Case] = &[
    ("client-is-credential", |it| {
        it.rule(|rule| rule["client"]["header"] = json!("Authorization"));
        let basic = filter("basic", "basic_auth.v3.BasicAuth");
        it.filters(0)[0] = basic;
    }),
    ("clients-anonymous", |it| it.rule(|rule| rule["client"]["missing"] = json!("anonymous"))),
    ("clients-are-one", |it| it.rule(|rule| rule["client"] = json!({ "fixed": "partner" }))),
    ("client-names-shared", |it| {
        it.filters(0)[0]["typed_config"]["key_sources"] = json!([{ "header": "x-partner" }]);
        it.configure(|config| {
            let mut partner = config["rules"][0].clone();
            (partner["name"], partner["match"]["path_prefix"]) = (json!("partner"), json!("/partner"));
            partner["client"] = json!({ "header": "x-partner" });
            config["rules"].as_array_mut().unwrap().push(partner);
        });
    }),
    ("api-key-public", public_key),
    ("client-forgeable", |it| {
        public_key(it);
        it.listener(0)["address"]["socket_address"]["address"] = json!("0.0.0.0");
    }),
    ("drain-forbidden", |it| *it.at("admin.allow_paths") = json!([{ "exact": "/ready" }])),
    ("rule-shadowed", |it| it.configure(|config| {
        let mut narrower = config["rules"][0].clone();
        narrower["name"] = json!("refunds");
        narrower["match"]["path_prefix"] = json!("/payments/refunds");
        config["rules"].as_array_mut().unwrap().push(narrower);
    })),
    ("state-failure-passes", |it| it.rule(|rule| {
        rule["key"]["required"] = json!(false);
        rule["on_state_failure"] = json!("pass");
    })),
    ("ask-open-to-strangers", |it| it.rule(|rule| {
        ask_briefly(rule);
        rule["open_to_strangers"] = json!(true);
    })),
    ("order-numbers-guessable", |it| it.rule(|rule| {
        (rule["once_per"], rule["ttl_s"]) = (json!("body:order"), json!(86_400));
        (rule["client"], rule["open_to_strangers"]) = (json!({ "fixed": "shop" }), json!(false));
        rule["fingerprint"]["headers"] = json!(["x-client-id"]);
    })),
    ("order-is-session", |it| it.rule(|rule| (rule["once_per"], rule["ttl_s"]) = (json!("cookie:id"), json!(86_400)))),
    ("session-guessable", |it| {
        it.filters(0).remove(0);
        session(it, "body:cart");
        it.rule(|rule| rule["on_conflict"] = json!({ "reject": {} }));
        it.rule(|rule| (rule["fingerprint"], rule["client"]) = (json!({ "headers": [] }), json!({ "fixed": "shop" })));
    }),
    ("notification-swallowed", |it| session(it, "body:data.object.id")),
    ("clients-collide", |it| {
        session(it, "body:cart");
        it.rule(|rule| rule["on_conflict"] = json!({ "reject": {} }));
        it.rule(|rule| rule["client"] = json!({ "fixed": "shop" }));
    }),
    ("clients-collide", |it| {
        session(it, "header:cart-token");
        let mut mutation = filter("mutation", "header_mutation.v3.HeaderMutation");
        let removal = json!({ "remove_on_match": { "key_matcher": { "prefix": "cart-" } } });
        mutation["typed_config"]["mutations"] = json!({ "request_mutations": [removal] });
        it.filters(0).insert(0, mutation);
    }),
    ("rewritten-host-unseen", |it| {
        it.execute_attached();
        it.rule(|rule| rule["outcomes"] = json!({ "declined": [{ "header:location": "/cart" }] }));
        *it.route(0, "route.host_rewrite_literal") = json!("127.0.0.2");
    }),
    ("session-cookie-changes", |it| session(it, "cookie:_shop_session")),
    ("session-missing-refused", |it| {
        let mut keyed = Value::Null;
        it.rule(|rule| keyed = rule.clone());
        keyed["name"] = json!("keyed");
        session(it, "cookie:sid");
        it.configure(|config| config["rules"].as_array_mut().unwrap().push(keyed));
    }),
    ("cooldown-refuses-honest", |it| {
        session(it, "cookie:sid");
        it.rule(|rule| (rule["cooldown_s"], rule["match"]) = (json!(60), json!({ "methods": ["POST"], "path_exact": "/payments" })));
    }),
    ("clients-collide", |it| {
        session(it, "header:authorization");
        it.filters(0)[0] = jwt("/", &json!({ "provider_name": "a" }));
    }),
    ("clients-collide", |it| {
        session(it, "cookie:sid");
        script(it, "request:headers():remove('Cookie')");
    }),
    ("invisible-text", |it| it.rule(|rule| rule["match"]["when"] = json!({ "body:op": "Pay " }))),
    ("invisible-text", |it| it.rule(|rule| rule["outcomes"] = json!({ "declined": [{ "body:is": { "contains": "n\u{200b}o" } }] }))),
    ("grpc-bridge-before", |it| {
        it.execute_attached();
        it.filters(0).insert(0, filter("web", "grpc_web.v3.GrpcWeb"));
    }),
    ("stream-hangs", |it| {
        it.execute_attached();
        let mut processor = filter("processor", "ext_proc.v3.ExternalProcessor");
        processor["typed_config"]["processing_mode"] = json!({ "response_body_mode": "STREAMED" });
        it.filters(0).insert(0, processor);
    }),
    ("success-runs-again", |it| it.rule(|rule| rule["outcomes"] = json!({ "declined": [200] }))),
    ("bare-word", |it| it.rule(|rule| rule["label"] = json!("order"))),
    ("orders-need-storage", |it| it.rule(|rule| rule["once_per"] = json!("body:order"))),
    ("host-compared", |it| it.configure(|config| {
        config["on_unmatched"] = json!("reject");
        config["rules"][0]["match"]["hosts"] = json!(["127.0.0.1", "127.0.0.2"]);
    })),
    ("key-names-one-item", |it| {
        it.rule(|rule| {
            rule["key"] = json!({ "parts": ["body:events.0.id"], "scope": "url" });
            rule["fingerprint"] = json!({ "body": "ignore" });
        });
    }),
    ("client-is-credential", |it| {
        it.rule(|rule| rule["client"]["header"] = json!("x-real-ip"));
        it.filters(0)[0]["typed_config"]["forwarding"]["header"] = json!("x-real-ip");
    }),
    ("forgery-is-final", |it| {
        it.rule(|rule| {
            *rule = json!({ "source": "github-events", "paths": ["/events"], "outcomes": { "final": [401] } });
            rule["request_body_max_bytes"] = json!(1024);
            rule["execute"] = json!({ "direct": true, "timeout_ms": 30_000 });
        });
    }),
    ("form-loses-cookie", |it| {
        it.rule(|rule| {
            rule["key"] = json!({ "body": "key" });
            rule["fingerprint"] = json!({ "normalize": ["form"] });
        });
    }),
    ("rpc-id-compared", |it| it.rule(|rule| rule["key"] = json!({ "body": "params.key" }))),
    ("rpc-id-compared", |it| it.rule(|rule| rule["match"]["path_prefix"] = json!("/payments/rpc"))),
    ("setting-without-effect", |it| it.rule(|rule| {
        rule["source"] = json!("stripe-events");
        rule["request_body_max_bytes"] = json!(1024);
        rule["fingerprint"] = json!({ "headers": ["x-account"] });
    })),
    ("setting-without-effect", |it| it.rule(|rule| {
        rule["key"]["scope"] = json!("url");
        rule["fingerprint"] = json!({ "body": "ignore", "body_exclude": ["signature"] });
    })),
    ("setting-without-effect", |it| it.rule(|rule| {
        rule["responses"] = json!({ "errors": "events" });
        rule["key"]["required"] = json!(false);
        rule["on_mismatch"] = json!({ "status": 409 });
    })),
    ("setting-without-effect", |it| it.rule(|rule| rule["key"] = json!({ "body": "id", "syntax": "strict" }))),
    ("setting-without-effect", |it| it.rule(|rule| rule["unkeyed_retries"] = json!("keep"))),
    ("setting-without-effect", |it| it.configure(|config| {
        config["limits"] = json!({ "waiters_max": 0 });
        config["rules"][0]["on_conflict"] = json!({ "wait": { "timeout_ms": 35_000 } });
    })),
    ("key-optional-by-default", |it| it.rule(|rule| {
        rule["profile"] = json!("stripe");
        rule["key"] = json!({});
    })),
    ("endpoint-check", |it| it.rule(|rule| rule["profile"] = json!("events"))),
    ("endpoint-check", |it| it.rule(|rule| {
        rule["source"] = json!("sns");
        rule["request_body_max_bytes"] = json!(1024);
    })),
    ("filter-not-found", |it| { it.filters(0).remove(1); }),
    ("route-names-no-rule", |it| {
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("refunds");
    }),
    ("filter-off-on-route", |it| *it.route(0, "typed_per_filter_config") = off("latchkey")),
    ("inner-route-differs", |it| *it.route(0, "route.prefix_rewrite") = json!("/v2/")),
    ("inner-route-differs", |it| *it.route(0, "route.host_rewrite_literal") = json!("pay.localhost")),
    ("inner-route-differs", |it| *it.route(0, "request_headers_to_remove") = json!(["x-admin"])),
    ("inner-route-differs", |it| *it.route(0, "response_headers_to_remove") = json!(["x-debug"])),
    ("inner-route-differs", |it| *it.route(1, "match.prefix") = json!("/refunds")),
    ("inner-route-does-more", |it| *it.route(1, "route.prefix_rewrite") = json!("/v2/")),
    ("inner-needs-first-listener", |it| add_in_both(it, "request", "%DYNAMIC_METADATA(auth:sub)%")),
    ("inner-needs-first-listener", |it| add_in_both(it, "request", "%DOWNSTREAM_PEER_URI_SAN%")),
    ("inner-needs-first-listener", |it| add_in_both(it, "request", "%CEL(source.address)%")),
    ("inner-needs-first-listener", |it| {
        for listener in [0, 1] {
            *it.route(listener, "route.hash_policy") = json!([{ "connection_properties": { "source_ip": true } }]);
        }
    }),
    ("response-changed-twice", |it| add_in_both(it, "response", "DENY")),
    ("response-changed-twice", |it| {
        it.filters(0).insert(2, wrapping_script());
        it.filters(1).insert(1, wrapping_script());
    }),
    ("response-changed-twice", |it| {
        it.execute_attached();
        it.filters(0).insert(2, wrapping_script());
    }),
    ("route-timeout-too-short", |it| *it.route(1, "route.retry_policy.per_try_idle_timeout") = json!("8s")),
    ("execution-differs", |it| {
        it.execute_directly();
        it.filters(0).insert(1, filter("sticky", "stateful_session.v3.StatefulSession"));
    }),
    ("rule-unreached", |it| *it.route(0, "match.prefix") = json!("/v1/")),
    ("route-bypasses-rule", |it| {
        let alias = json!({ "match": { "prefix": "/v1/" }, "route": { "cluster": "payments", "prefix_rewrite": "/" } });
        it.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap().insert(0, alias);
    }),
    ("upstream-filter", |it| {
        let ours = it.filters(0).remove(1);
        it.filters(0)[1]["typed_config"]["upstream_http_filters"] = json!([ours]);
    }),
    ("upstream-filter", |it| {
        let ours = it.filters(0)[1].clone();
        http_options(it, 0)["http_filters"][0] = ours;
    }),
    ("script-may-change-path", |it| script(it, "request:headers():replace(name, value)")),
    ("script-may-change-path", |it| script(it, "request:headers():add(':' .. 'path', value)")),
    ("script-may-change-path", |it| script(it, "require('paths').rewrite(request)")),
    ("script-may-change-path", |it| script(it, "loadfile('paths.lua')()")),
    ("script-may-change-path", |it| script(it, "require [[paths]]")),
    ("script-may-change-path", |it| script(it, "pcall(require, 'paths')")),
    ("script-may-change-path", |it| script(it, "headers.replace(headers, ':path', value)")),
    ("proxy-100-continue", |it| *it.manager(0, "proxy_100_continue") = json!(true)),
    ("grpc-before", |it| {
        it.filters(0).insert(0, transcoder());
        it.rule(|rule| rule["match"]["path_prefix"] = json!("/pay"));
    }),
    ("grpc-before", |it| {
        it.filters(0).insert(0, transcoder());
        http_options(it, 0)["explicit_http_config"] = json!({ "http2_protocol_options": {} });
    }),
    ("grpc-before", |it| {
        it.filters(0).insert(0, filter("web", "grpc_web.v3.GrpcWeb"));
        it.rule(|rule| rule["match"]["path_prefix"] = json!("/pay.Pay/"));
    }),
    ("grpc-before", |it| {
        it.filters(0).insert(0, filter("connect", "connect_grpc_bridge.v3.FilterConfig"));
        it.rule(|rule| rule["match"]["path_prefix"] = json!("/pay.v1.Pay/Charge"));
    }),
    ("grpc-before", |it| {
        it.filters(0).insert(0, filter("connect", "connect_grpc_bridge.v3.FilterConfig"));
        it.rule(|rule| rule["match"]["path_prefix"] = json!("/api/pay.v1.Pay/Charge"));
    }),
    ("grpc-before", |it| {
        it.filters(0).insert(0, filter("connect", "connect_grpc_bridge.v3.FilterConfig"));
        it.rule(|rule| rule["match"] = json!({ "path_regex": r"/pay\.v1\.Pay/(Charge|Refund)" }));
    }),
    ("grpc-bridge-before", |it| {
        it.filters(0).insert(0, filter("connect", "connect_grpc_bridge.v3.FilterConfig"));
        it.rule(|rule| rule["match"]["path_prefix"] = json!("/Pay/Charge"));
        http_options(it, 0)["explicit_http_config"] = json!({ "http2_protocol_options": {} });
    }),
    ("all-requests-rejected", |it| {
        it.execute_directly();
        *it.route(0, "match.grpc") = json!({});
    }),
    ("all-requests-rejected", |it| {
        let header = json!({ "key": "Content-Type", "value": "application/grpc+json" });
        mutate_first(it, &json!({ "append": { "header": header, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD" } }));
    }),
    ("all-requests-rejected", |it| mutate_first(it, &json!({ "remove": "Idempotency-Key" }))),
    ("rule-widened", |it| {
        let mut script = filter("script", "lua.v3.Lua");
        script["typed_config"]["inline_code"] = json!("it:headers():replace(':path', '/pay')");
        it.filters(0).insert(0, script);
        it.rule(|rule| (rule["name"], rule["match"]["path_prefix"]) = (json!("pay"), json!("/pay")));
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("pay");
    }),
    ("value-unreadable", |it| *it.plugin("allow_on_headers_stop_iteration") = json!("${STOP}")),
    ("transcoder-before", |it| it.filters(0).insert(0, transcoder())),
    ("direct-skips-filters", |it| {
        it.execute_directly();
        it.filters(0).insert(2, filter("web", "grpc_web.v3.GrpcWeb"));
        it.rule(|rule| rule["match"]["path_prefix"] = json!("/pay.Pay/"));
    }),
    ("grpc-unguarded", transcode_after),
    ("grpc-exhausted-retried", |it| {
        transcode_after(it);
        it.rule(|rule| {
            rule["match"] = json!({});
            rule["paths"] = json!(["/payments", "/pay.Pay/Charge"]);
            rule["outcomes"] = json!({ "retryable": [429] });
        });
    }),
    ("observed-retries", |it| {
        observe(it);
        *it.route(0, "route.retry_policy.retry_on") = json!("connect-failure, 5xx");
    }),
    ("observed-retries", |it| {
        observe(it);
        *it.manager(0, "route_config.virtual_hosts.0.hedge_policy.hedge_on_per_try_timeout") = json!(true);
    }),
    ("observed-retries", |it| {
        observe(it);
        cluster_policy(it, "retry_policy", &json!({ "retry_on": "reset" }));
    }),
    ("refused-stream-unknown", |envoy| {
        envoy.execute_attached();
        cluster_policy(envoy, "explicit_http_config", &json!({ "http2_protocol_options": {} }));
    }),
    ("attached-timeout-default", |it| {
        it.execute_attached();
        remove(it.route(0, "route"), "timeout");
    }),
    ("attached-timeout-missing", |envoy| {
        attach_without_timeout(envoy);
        *envoy.route(0, "route.retry_policy.per_try_timeout") = json!("2s");
    }),
    ("attached-timeout-missing", |envoy| {
        attach_without_timeout(envoy);
        *envoy.manager(0, "route_config.virtual_hosts.0.retry_policy.per_try_timeout") = json!("2s");
    }),
    ("attached-timeout-missing", |envoy| {
        attach_without_timeout(envoy);
        cluster_policy(envoy, "retry_policy", &json!({ "per_try_timeout": "2s" }));
    }),
    ("state-token-missing", without_token),
    ("state-without-token", |it| {
        without_token(it);
        *it.plugin("vm_config.environment_variables.host_env_keys") = json!(["LATCHKEY_SECRET"]);
    }),
    ("frame-limit-too-low", |it| remove(it.manager(0, "http2_protocol_options"), "max_outbound_frames")),
    ("frame-limit-too-low", |it| {
        *it.manager(0, "http2_protocol_options") = json!({ "max_concurrent_streams": 100, "max_outbound_frames": 20_000 });
    }),
    ("buffer-too-small", |it| *it.manager(0, "http2_protocol_options.initial_stream_window_size") = json!(65_536)),
    ("buffer-too-small", |it| {
        *it.manager(0, "codec_type") = json!("HTTP3");
        let quic = json!({ "quic_protocol_options": { "initial_stream_window_size": 65_536 } });
        it.listener(0)["udp_listener_config"]["quic_options"] = quic;
    }),
    ("outer-timeout-too-short", |it| {
        it.rule(|rule| rule["on_ambiguous"] = json!("ask"));
        *it.manager(0, "request_timeout") = json!("66s");
        *it.manager(0, "stream_idle_timeout") = json!("60s");
    }),
    ("cors-hides-replays", |it| {
        cors(it, json!({ "allow_headers": "idempotency-key", "expose_headers": "idempotent-replayed" }));
    }),
    ("cors-hides-replays", |it| {
        cors(it, json!({ "allow_headers": "idempotency-key", "expose_headers": "*", "allow_credentials": true }));
    }),
    ("cors-blocks-keys", |it| {
        it.filters(0).insert(0, filter("cors", "cors.v3.Cors"));
        *it.manager(0, "route_config.virtual_hosts.0.cors.allow_headers") = json!("content-type");
    }),
    ("stop-iteration-not-allowed", |it| *it.plugin("allow_on_headers_stop_iteration") = json!(false)),
    ("stop-iteration-not-allowed", |it| *it.plugin("allow_on_headers_stop_iteration") = Value::Null),
    ("failure-policy-open", |it| *it.plugin("failure_policy") = json!("FAIL_OPEN")),
    ("failure-policy-open", |it| {
        *it.plugin("failure_policy") = Value::Null;
        *it.plugin("fail_open") = json!(true);
    }),
    ("failure-policy-not-reload", |it| *it.plugin("failure_policy") = Value::Null),
    ("failure-policy-not-reload", |it| *it.plugin("failure_policy") = json!("FAIL_CLOSED")),
    ("environment-not-passed", |it| {
        *it.plugin("vm_config.environment_variables.host_env_keys") = json!(["OTHER"]);
    }),
    ("environment-not-passed", |it| {
        it.configure(|config| config["state"]["token_env"] = json!("TOKEN"));
    }),
    ("direct-skips-filters", |it| {
        it.execute_directly();
        it.filters(0).insert(2, filter("compress", "compressor.v3.Compressor"));
    }),
    ("direct-skips-route", |it| {
        it.execute_directly();
        *it.route(0, "route.prefix_rewrite") = json!("/v2");
    }),
    ("direct-skips-route", |it| {
        it.execute_directly();
        *it.route(0, "route.timeout") = json!("3s");
    }),
    ("direct-skips-route", |it| {
        it.execute_directly();
        *it.manager(0, "route_config.virtual_hosts.0.request_headers_to_remove") = json!(["x-a"]);
    }),
    ("login-skips-route", |it| {
        it.execute_attached();
        it.configure(|config| config["rules"][0]["client"] = json!({ "path": "/me", "field": "id" }));
        *it.route(0, "request_headers_to_remove") = json!(["x-user-id"]);
    }),
    ("direct-without-address", |it| {
        it.execute_directly();
        *it.at("static_resources.clusters.0.type") = json!("ORIGINAL_DST");
    }),
    ("cluster-skips-filters", |it| {
        it.filters(0).insert(2, filter("compress", "compressor.v3.Compressor"));
    }),
    ("listener-not-needed", |it| remove(it.route(1, "route"), "prefix_rewrite")),
    ("authentication-after", |it| {
        it.filters(0).insert(2, filter("authorise", "rbac.v3.RBAC"));
        it.filters(0)[2]["typed_config"]["rules"] = json!({});
    }),
    ("authentication-after", |it| {
        it.execute_attached();
        it.filters(0).insert(2, filter("authorise", "ext_authz.v3.ExtAuthz"));
    }),
    ("authentication-missing", |it| {
        it.rule(|rule| {
            rule["client"] = json!({ "jwt_claim": "sub", "missing": "bypass" });
        });
        it.filters(0)[0] = jwt("/other", &json!({ "provider_name": "a" }));
    }),
    ("client-forgeable", |it| { it.filters(0).remove(0); }),
    ("client-forgeable", |it| it.rule(|rule| rule["client"]["header"] = json!("x-user"))),
    ("client-forgeable", |it| {
        *it.route(0, "typed_per_filter_config") = off("envoy.filters.http.api_key_auth");
    }),
    ("client-forgeable", |it| it.filters(0)[0] = jwt("/elsewhere", &json!({ "provider_name": "a" }))),
    ("clients-collide", add_chain_with_another_acme),
    ("clients-may-collide", |it| {
        add_chain_with_another_acme(it);
        it.rule(|rule| {
            rule["previous"] = json!([{ "client": rule["client"] }]);
            rule["client"]["realm"] = json!("partners");
        });
    }),
    ("clients-may-collide", |it| {
        add_chain_with_another_acme(it);
        it.configure(|config| {
            config["previous_namespace"] = json!("default");
            config["namespace"] = json!("partners");
        });
    }),
    ("client-forgeable", |it| {
        it.filters(0)[0] = filter("ask", "ext_authz.v3.ExtAuthz");
        *it.manager(0, "early_header_mutation_extensions") = json!([]);
    }),
    ("client-unproven", |it| {
        *it.chain(0, "metadata.filter_metadata.latchkey.headers_set_by.x-client-id") = json!("nginx");
        *it.manager(0, "early_header_mutation_extensions") = json!([]);
        it.filters(0).remove(0);
    }),
    ("routing-header-ignored", |it| {
        it.execute_attached();
        *it.route(0, "route") = json!({ "cluster_header": "x-brand", "timeout": "30s" });
    }),
    ("jwt-payload-missing", |it| it.rule(|rule| rule["client"] = json!({ "jwt_claim": "sub" }))),
    ("jwt-payload-missing", |it| {
        it.filters(0)[0] = jwt("/", &json!({ "provider_name": "a" }));
        it.rule(|rule| rule["client"] = json!({ "jwt_claim": "sub", "jwt_payload": "other" }));
    }),
    ("client-certificate-optional", |it| it.rule(|rule| rule["client"] = json!({ "uri_san": true }))),
    ("client-certificate-optional", |it| {
        certificates(it);
        *it.chain(0, "transport_socket.typed_config.require_client_certificate") = json!(false);
    }),
    ("client-certificate-optional", |it| {
        certificates(it);
        let context = "transport_socket.typed_config.common_tls_context.validation_context";
        *it.chain(0, &format!("{context}.trust_chain_verification")) = json!("ACCEPT_UNTRUSTED");
    }),
    ("buffer-too-small", |it| it.listener(0)["per_connection_buffer_limit_bytes"] = json!(1_048_576)),
    ("buffer-too-small", |it| remove(it.listener(0), "per_connection_buffer_limit_bytes")),
    ("buffer-too-small-to-store", |it| {
        it.execute_attached();
        it.rule(|rule| rule["store"]["response_body_max_bytes"] = json!(3_145_728));
    }),
    ("replies-rewritten", |it| {
        *it.manager(0, "local_reply_config.body_format.text_format") = json!("sorry");
    }),
    ("replies-rewritten", |it| {
        let at_least = json!({ "op": "GE", "value": { "default_value": 500, "runtime_key": "a" } });
        let mapper = json!({
            "filter": { "status_code_filter": { "comparison": at_least } }, "status_code": 500
        });
        *it.manager(0, "local_reply_config.mappers") = json!([mapper]);
    }),
    ("markers-missing", |it| *it.mutations("response_mutations") = json!([])),
    ("markers-missing", |it| *it.mutations("response_mutations.1.append.append_action") = Value::Null),
    ("response-headers-limited", |it| {
        remove(&mut http_options(it, 2)["common_http_protocol_options"], "max_headers_count");
    }),
    ("response-headers-limited", |it| {
        http_options(it, 2)["common_http_protocol_options"]["max_response_headers_kb"] = json!(80);
    }),
    ("response-headers-limited", |it| {
        http_options(it, 0)["common_http_protocol_options"]["max_headers_count"] = json!(195);
    }),
    ("route-retries", |it| {
        may_send_twice(it);
        *it.route(1, "route.retry_policy") = json!({ "retry_on": "5xx" });
    }),
    ("route-retries", |it| {
        may_send_twice(it);
        *it.manager(1, "route_config.virtual_hosts.0.retry_policy.retry_on") = json!("connect-failure,reset");
    }),
    ("route-retries", |it| {
        may_send_twice(it);
        cluster_policy(it, "retry_policy", &json!({ "retry_on": "5xx" }));
    }),
    ("route-retries-unsent", |it| {
        may_send_twice(it);
        *it.route(1, "route.retry_policy.retry_on") = json!("connect-failure,refused-stream");
    }),
    ("inner-filter-runs-again", |file| file.filters(1).insert(1, filter("ext_proc", "ext_proc.v3.ExternalProcessor"))),
    ("unkeyed-retries", |file| {
        file.rule(|rule| rule["key"]["required"] = json!(false));
        file.rule(|rule| rule["unkeyed_retries"] = json!("keep"));
        *file.manager(0, "route_config.virtual_hosts.0.retry_policy.retry_on") = json!("5xx");
    }),
    ("route-hedges", |it| {
        may_send_twice(it);
        *it.route(1, "route.hedge_policy.hedge_on_per_try_timeout") = json!(true);
    }),
    ("route-mirrors", |it| *it.route(1, "route.request_mirror_policies") = json!([{ "cluster": "b" }])),
    ("route-mirrors", |it| {
        cluster_policy(it, "request_mirror_policies", &json!([{ "cluster": "b" }]));
    }),
    ("route-redirects", |it| {
        *it.route(1, "route.internal_redirect_policy.max_internal_redirects") = json!(2);
    }),
    ("outer-timeout-missing", |it| {
        *it.manager(0, "request_timeout") = Value::Null;
        *it.manager(0, "stream_idle_timeout") = json!("0s");
    }),
    ("outer-timeout-too-short", |it| *it.manager(0, "request_timeout") = json!("30s")),
    ("outer-timeout-too-short", |it| *it.manager(0, "stream_idle_timeout") = json!("20s")),
    ("outer-timeout-too-short", |it| *it.route(0, "route.idle_timeout") = json!("5s")),
    ("inner-timeout-too-short", |it| *it.manager(1, "stream_idle_timeout") = json!("10s")),
    ("route-timeout-too-short", |it| *it.mutations("request_mutations.1") = Value::Null),
    ("route-timeout-too-short", |it| {
        *it.mutations("request_mutations.1") = Value::Null;
        *it.route(1, "route.timeout") = json!("29.999s");
    }),
    ("route-timeout-too-short", |it| *it.route(1, "route.idle_timeout") = json!("5s")),
    ("listening-cut-short", |it| *it.manager(1, "stream_idle_timeout") = json!("60s")),
    ("listening-cut-short", |it| *it.manager(1, "stream_idle_timeout") = Value::Null),
    ("listening-cut-short", |it| *it.route(1, "route.idle_timeout") = json!("120s")),
    ("listening-cut-short", |it| {
        *it.mutations("request_mutations.1") = Value::Null;
        *it.route(1, "route.timeout") = json!("45s");
    }),
    ("listening-fills-cluster", |it| {
        let thresholds = json!([{ "priority": "HIGH" }, { "max_connections": 200 }]);
        *it.at("static_resources.clusters.0.circuit_breakers.thresholds") = thresholds;
    }),
    ("listening-fills-cluster", |it| {
        *it.at("static_resources.clusters.2.circuit_breakers.thresholds.0.max_requests") = json!(1000);
    }),
    ("idle-timeout-missing", |it| {
        remove(http_options(it, 0), "common_http_protocol_options");
    }),
    ("idle-timeout-missing", |it| {
        it.execute_directly();
        http_options(it, 0)["common_http_protocol_options"]["idle_timeout"] = json!("0s");
    }),
    ("idle-timeout-missing", |it| {
        let cluster = it.at("static_resources.clusters.0");
        remove(cluster, "typed_extension_protocol_options");
        cluster["http2_protocol_options"] = json!({});
        cluster["protocol_selection"] = json!("USE_DOWNSTREAM_PROTOCOL");
    }),
    // Envoy ignores these two next to the newer options.
    ("idle-timeout-missing", |it| {
        remove(http_options(it, 0), "common_http_protocol_options");
        *it.at("static_resources.clusters.0.http2_protocol_options") = json!({});
    }),
    ("idle-timeout-missing", |it| {
        remove(http_options(it, 0), "common_http_protocol_options");
        *it.at("static_resources.clusters.0.common_http_protocol_options") =
            json!({ "idle_timeout": "4s" });
    }),
    ("path-not-normalised", |it| {
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("payments");
        *it.manager(0, "normalize_path") = Value::Null;
    }),
    ("path-not-normalised", |it| {
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("payments");
        *it.manager(0, "merge_slashes") = json!(false);
    }),
    ("path-not-normalised", |it| {
        *it.route(0, "metadata.filter_metadata.latchkey.rule") = json!("payments");
        *it.manager(0, "path_with_escaped_slashes_action") = json!("KEEP_UNCHANGED");
    }),
    ("hosts-open", |it| it.rule(|rule| rule["match"]["hosts"] = json!(["pay.example"]))),
    ("hosts-open", |it| {
        it.rule(|rule| rule["match"]["hosts"] = json!(["pay.example"]));
        let hosts = it.manager(0, "route_config.virtual_hosts").as_array_mut().unwrap();
        let mut named = hosts[0].clone();
        named["domains"] = json!(["pay.example"]);
        hosts.push(named);
    }),
    ("cluster-missing", |it| { it.configure(|config| config["state"]["cluster"] = json!("b")); }),
    ("cluster-missing", |it| it.rule(|rule| rule["execute"]["cluster"] = json!("b"))),
    ("state-without-tls", |it| {
        let state = "static_resources.clusters.1.load_assignment.endpoints.0.lb_endpoints.0";
        *it.at(&format!("{state}.endpoint.address.socket_address.address")) = json!("10.0.0.5");
    }),
    ("state-without-health-checks", |it| {
        remove(it.at("static_resources.clusters.1"), "health_checks");
        let servers = it.at("static_resources.clusters.1.load_assignment.endpoints.0.lb_endpoints");
        *servers = json!([servers[0], servers[0]]);
    }),
    ("state-uses-http2", |it| {
        *it.at("static_resources.clusters.1.http2_protocol_options") = json!({});
    }),
    ("state-uses-http2", |it| {
        *http_options(it, 1) = http_options(it, 0).clone();
        http_options(it, 1)["explicit_http_config"] = json!({ "http2_protocol_options": {} });
    }),
    ("cluster-not-internal", |it| it.rule(|rule| rule["execute"]["cluster"] = json!("payments"))),
    ("internal-listener-missing", |it| it.listener(1)["name"] = json!("other")),
    ("internal-listeners-off", |it| *it.at("bootstrap_extensions") = json!([])),
    ("clients-look-internal", |it| {
        it.execute_directly();
        remove(http_options(it, 0), "http_filters");
    }),
    ("header-case-lost", keep_case_of_responses),
    ("header-case-lost", |it| {
        it.execute_attached();
        keep_case_of_responses(it);
    }),
    ("header-lost", |it| *it.manager(0, "tracing.provider.name") = json!("opentelemetry")),
    ("header-lost", |it| {
        *it.manager(0, "forward_client_cert_details") = json!("SANITIZE_SET");
        remove(it.manager(1, ""), "forward_client_cert_details");
    }),
    ("cors-hides-replays", |it| {
        cors(it, json!({ "allow_headers": "idempotency-key", "expose_headers": "etag" }));
    }),
    ("cors-blocks-keys", |it| cors(it, json!({ "allow_headers": "content-type" }))),
    ("cors-after", |it| it.filters(0).insert(2, filter("cors", "cors.v3.Cors"))),
    ("not-judged", |it| {
        *it.manager(0, "route_config") = Value::Null;
        *it.manager(0, "rds.route_config_name") = json!("elsewhere");
    }),
    ("not-judged", |it| {
        let by_cel = json!({ "extension_filter": { "name": "cel" } });
        let mapper = json!({ "filter": by_cel, "status_code": 500 });
        *it.manager(0, "local_reply_config.mappers") = json!([mapper]);
    }),
    ("not-judged", |it| {
        it.filters(0)[1] = json!({ "name": "latchkey", "config_discovery": {} });
    }),
    ("not-judged", |it| {
        it.listener(1)["name"] = json!("other");
        *it.at("dynamic_resources.lds_config.path_config_source.path") = json!("lds.yaml");
    }),
    ("not-judged", |it| *it.at("static_resources.clusters.2.load_assignment") = Value::Null),
];

/// A retry can wait for the answer and then run. Both together fit into Envoy's timeouts.
fn ask_briefly(rule: &mut Value) {
    rule["on_ambiguous"] = json!("ask");
    rule["on_conflict"] = json!({ "wait": { "timeout_ms": 10_000 } });
}

fn without_token(it: &mut Bootstrap) {
    it.configure(|config| config["state"] = json!({ "cluster": "latchkey" }));
}

fn observe(it: &mut Bootstrap) {
    it.rule(|rule| rule["mode"] = json!("observe"));
}

/// Both listeners get a transcoder, after Latchkey.
fn transcode_after(it: &mut Bootstrap) {
    it.filters(0).insert(2, transcoder());
    it.filters(1).insert(1, transcoder());
}

/// The routes of both listeners add a header to each `side`: request or response.
fn add_in_both(it: &mut Bootstrap, side: &str, value: &str) {
    for listener in [0, 1] {
        let header = json!({ "header": { "key": "x-added", "value": value } });
        *it.route(listener, &format!("{side}_headers_to_add")) = json!([header]);
    }
}

fn wrapping_script() -> Value {
    let mut script = filter("wrap", "lua.v3.Lua");
    let code = "function envoy_on_response(it) it:body():setBytes('{}') end";
    script["typed_config"]["default_source_code"]["inline_string"] = json!(code);
    script
}

/// A filter in front that makes this change to every request.
fn mutate_first(it: &mut Bootstrap, mutation: &Value) {
    let mut first = filter("first", "header_mutation.v3.HeaderMutation");
    first["typed_config"]["mutations"] = json!({ "request_mutations": [mutation] });
    it.filters(0).insert(0, first);
}

fn public_key(it: &mut Bootstrap) {
    it.filters(0)[0]["typed_config"]["credentials"][1]["key"] = json!("globex-demo-key");
}

/// A filter that is off on a route.
fn off(filter: &str) -> Value {
    let kind = "type.googleapis.com/envoy.config.route.v3.FilterConfig";
    json!({ filter: { "@type": kind, "disabled": true } })
}

/// As if the internal listener allowed retries.
fn may_send_twice(it: &mut Bootstrap) {
    *it.mutations("request_mutations.0.append.header.value") = json!("1");
}

#[test]
fn the_deployed_files_have_no_findings() {
    assert_eq!(Bootstrap::new().ids(), [""; 0]);
    assert_eq!(Bootstrap::plain().ids(), [""; 0]);
}

#[test]
fn one_server_needs_no_health_check_and_plain_routes_no_redirect_marker() {
    let mut plain = Bootstrap::new();
    remove(plain.at("static_resources.clusters.1"), "health_checks");
    plain.mutations("response_mutations").as_array_mut().unwrap().truncate(2);
    assert_eq!(plain.ids(), [""; 0]);
}

#[test]
fn each_change_causes_one_finding() {
    let mut wrong = String::new();
    for (at, (expected, change)) in CASES.iter().enumerate() {
        let mut bootstrap = Bootstrap::new();
        change(&mut bootstrap);
        let mut found = bootstrap.ids();
        // Some mistakes need HTTP/2, which gets this warning in some modes.
        found.retain(|id| id == expected || *id != "refused-stream-unknown");
        if found != [*expected] {
            wrong += &format!("change {at} makes {found:?}, not {expected}\n");
        }
    }
    assert_eq!(wrong, "");
}

#[test]
fn every_lint_has_a_change() {
    // They need a second file, or come with another finding, so they have tests of their own.
    let apart = [Lint::UploadStalls, Lint::CannotBeAdded, Lint::ConfigurationDiffers];
    let made: Vec<&str> = CASES
        .iter()
        .map(|(id, _)| *id)
        .chain(crate::changes::LINTS)
        .chain(crate::renames::LINTS)
        .chain(crate::discovery::LINTS)
        .chain(crate::networks::LINTS)
        .chain(crate::orders::LINTS)
        .chain(crate::recorded::LINTS)
        .chain(crate::rerouting::LINTS)
        .chain(crate::into::LINTS)
        .chain(crate::shared_routes::LINTS)
        .collect();
    let missing = Lint::ALL.iter().filter(|it| !apart.contains(it) && !made.contains(&it.id()));
    assert_eq!(missing.collect::<Vec<_>>(), [&Lint::ConfigurationDiffers; 0]);
}

fn add_chain_with_another_acme(it: &mut Bootstrap) {
    let mut other = it.chain(0, "").clone();
    other["filters"][0]["typed_config"]["http_filters"][0]["typed_config"]["credentials"] =
        json!([{ "key": "other", "client": "acme" }]);
    it.listener(0)["filter_chains"].as_array_mut().unwrap().push(other);
}

fn session(it: &mut Bootstrap, part: &str) {
    it.rule(|rule| (rule["one_at_a_time"], rule["cooldown_s"]) = (json!(part), json!(0)));
}

/// Puts a script with this statement before all filters.
fn script(it: &mut Bootstrap, statement: &str) {
    let mut lua = filter("script", "lua.v3.Lua");
    let code = format!("function envoy_on_request(request)\n  {statement}\nend");
    lua["typed_config"]["default_source_code"] = json!({ "inline_string": code });
    it.filters(0).insert(0, lua);
}

#[test]
fn a_script_that_cannot_write_the_path_is_no_finding() {
    for statement in [
        "request:headers():replace('x-' .. name, value)",
        "-- request:headers():replace(name, require('paths'))",
        "request:headers():add(\n  \"x-tenant\", value)",
        "end function envoy_on_response(response) response:headers():replace(name, value)",
    ] {
        let mut it = Bootstrap::new();
        script(&mut it, statement);
        assert_eq!(it.ids(), [""; 0], "{statement}");
    }
}

#[test]
fn a_condition_on_the_body_needs_at_least_envoys_default_buffer() {
    for (bytes, hangs) in [(32_768, true), (1 << 20, false)] {
        let mut it = Bootstrap::new();
        it.rule(|rule| rule["match"]["when"] = json!({ "body:op": "Pay" }));
        it.listener(0)["per_connection_buffer_limit_bytes"] = json!(bytes);
        assert_eq!(it.ids().contains(&"upload-stalls"), hangs);
    }
}

fn attach_without_timeout(envoy: &mut Bootstrap) {
    envoy.execute_attached();
    *envoy.route(0, "route.timeout") = json!("0s");
}

#[test]
fn an_attached_route_that_keeps_a_deadline_or_never_had_one_is_no_finding() {
    for (field, time) in [
        ("route.timeout", "2s"),
        ("route.max_stream_duration.max_stream_duration", "60s"),
        ("route.retry_policy.per_try_idle_timeout", "2s"),
        ("route.retry_policy.per_try_timeout", "0s"),
    ] {
        let mut envoy = Bootstrap::new();
        attach_without_timeout(&mut envoy);
        *envoy.route(0, "route.retry_policy.per_try_timeout") = json!("2s");
        *envoy.route(0, field) = json!(time);
        assert_eq!(envoy.ids(), [""; 0], "{field}");
    }
}

fn keep_case_of_responses(envoy: &mut Bootstrap) {
    let name = envoy.route(0, "route.cluster").clone();
    let clusters = envoy.at("static_resources.clusters").as_array().unwrap();
    let index = clusters.iter().position(|cluster| cluster["name"] == name).unwrap();
    let format = json!({ "stateful_formatter": { "name": "preserve_case" } });
    http_options(envoy, index)["explicit_http_config"] =
        json!({ "http_protocol_options": { "header_key_format": format } });
}
