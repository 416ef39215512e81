//! Advice about an internal listener works, whether `--into` generates that listener or not.

use latchkey_envoy_files::IntoRequest;
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, filter, http_options, remove, transcoder};
use crate::into::{fitted, run};

const EXAMPLE: &str = "deploy/execute-listener.yaml";

/// A function of a script that reads metadata.
const HELPER: &str =
    "local function tenant(h) return h:streamInfo():dynamicMetadata():get('tenant') end";

/// The advice of the finding `id`.
fn advice(file: &Bootstrap, id: &str) -> String {
    let findings = file.findings();
    let finding = findings.all().iter().find(|finding| finding.lint.id() == id);
    finding.unwrap_or_else(|| panic!("{:?}", file.ids())).instead.clone()
}

/// Turns the filter off, except on the route. `--into` leaves such a listener alone.
fn enable_by_route(file: &mut Bootstrap) {
    let ours = file.filters(0).iter_mut().find(|filter| filter["name"] == "latchkey");
    ours.unwrap()["disabled"] = json!(true);
    let kind = "type.googleapis.com/envoy.config.route.v3.FilterConfig";
    *file.route(0, "typed_per_filter_config.latchkey") = json!({ "@type": kind, "config": {} });
}

/// Adds the listener of our example with the route's settings, and lets the rule call it.
fn write_listener(file: &mut Bootstrap) {
    let mut example = Bootstrap::new();
    *example.route(1, "route") = file.route(0, "route").clone();
    *example.listener(0) = file.listener(0).clone();
    *example.at("static_resources.clusters.0") = file.at("static_resources.clusters.0").clone();
    example.rule(|rule| {
        remove(&mut rule["execute"], "direct");
        rule["execute"]["cluster"] = json!("latchkey_execute");
    });
    *file = example;
}

fn rewrite(file: &mut Bootstrap) {
    *file.route(0, "route.prefix_rewrite") = json!("/v2/");
}

fn use_http2(file: &mut Bootstrap) {
    http_options(file, 0)["explicit_http_config"] = json!({ "http2_protocol_options": {} });
}

/// A filter that sets a header to `value`.
fn setting(value: &str) -> Value {
    let mut mutation = filter("set", "header_mutation.v3.HeaderMutation");
    let header = json!({ "key": "x-origin", "value": value });
    mutation["typed_config"]["mutations"] =
        json!({ "request_mutations": [{ "append": { "header": header } }] });
    mutation
}

/// A Lua filter that runs this line for each request.
fn script(line: &str) -> Value {
    lua(&format!("function envoy_on_request(request) {line} end"))
}

fn lua(code: &str) -> Value {
    let mut script = filter("script", "lua.v3.Lua");
    script["typed_config"]["default_source_code"] = json!({ "inline_string": code });
    script
}

/// A filter that sets metadata in the namespace `tenant`.
fn writer() -> Value {
    let mut writer = filter("write", "set_metadata.v3.Config");
    writer["typed_config"]["metadata"] = json!([{ "metadata_namespace": "tenant" }]);
    writer
}

/// The same settings, as protobuf's JSON spells them.
fn in_camel_case(settings: &Value) -> Value {
    let mut text = settings.to_string();
    for (snake, camel) in [
        ("typed_config", "typedConfig"),
        ("request_mutations", "requestMutations"),
        ("default_source_code", "defaultSourceCode"),
        ("inline_string", "inlineString"),
        ("metadata_context_namespaces", "metadataContextNamespaces"),
    ] {
        text = text.replace(snake, camel);
    }
    serde_json::from_str(&text).unwrap()
}

fn lacks_input(file: &Bootstrap) -> bool {
    file.ids().contains(&"inner-needs-first-listener")
}

/// Gives the listener's router these upstream filters.
fn set_upstream(file: &mut Bootstrap, listener: usize, filters: &[Value]) {
    let codec = filter("codec", "upstream_codec.v3.UpstreamCodec");
    let router = file.filters(listener).last_mut().unwrap();
    router["typed_config"]["upstream_http_filters"] =
        filters.iter().cloned().chain([codec]).collect();
}

#[test]
fn a_setup_by_hand_is_told_to_write_the_listener_that_others_get_generated() {
    let faults: [(_, fn(&mut Bootstrap)); 2] =
        [("direct-skips-route", rewrite), ("refused-stream-unknown", use_http2)];
    for (id, fault) in faults {
        let mut file = Bootstrap::plain();
        fault(&mut file);
        assert!(advice(&file, id).starts_with("run `latchkey envoy-config --into`"), "{id}");
        assert!(!fitted(&file, &IntoRequest::default()).ids().contains(&id));

        enable_by_route(&mut file);
        let after_into = run(&file, &IntoRequest::default());
        assert!(!after_into.is_ok_and(|new| new.text.contains("internal_listener")), "{id}");
        assert!(advice(&file, id).contains(EXAMPLE), "{id}");
        write_listener(&mut file);
        assert_eq!(file.ids(), [""; 0], "{id}");
    }
}

#[test]
fn a_filter_of_the_router_is_reported_until_the_internal_listener_has_it() {
    let mut file = Bootstrap::plain();
    let both = [setting("a"), setting("b")];
    set_upstream(&mut file, 0, &both);
    assert!(advice(&file, "direct-skips-filters").contains("--into"));
    let mut generated = fitted(&file, &IntoRequest::default());
    assert_eq!(generated.filters(1).last(), file.filters(0).last());

    enable_by_route(&mut file);
    assert!(advice(&file, "direct-skips-filters").contains(EXAMPLE));
    write_listener(&mut file);
    let mut disabled = setting("b");
    disabled["disabled"] = json!(true);
    let swapped = [setting("b"), setting("a")];
    for unlike in [&[setting("a")][..], &[setting("a"), disabled], &swapped] {
        set_upstream(&mut file, 1, unlike);
        assert_eq!(file.ids(), ["cluster-skips-filters"]);
    }
    for like in [both.clone(), both.each_ref().map(in_camel_case)] {
        set_upstream(&mut file, 1, &like);
        assert_eq!(file.ids(), [""; 0]);
    }
}

#[test]
fn a_copy_in_camel_case_is_a_copy() {
    let mut file = Bootstrap::new();
    let logger = script("request:logInfo('paid')");
    let router = file.filters(0).len() - 1;
    file.filters(0).insert(router, logger.clone());
    assert_eq!(file.ids(), ["cluster-skips-filters"]);
    file.filters(1).insert(1, in_camel_case(&logger));
    assert_eq!(file.ids(), [""; 0]);

    *file.route(0, "route.hash_policy") = json!([{ "header": { "header_name": "x-shop" } }]);
    *file.route(1, "route.hash_policy") = json!([{ "header": { "headerName": "x-user" } }]);
    assert_eq!(file.ids(), ["inner-route-differs"]);
    *file.route(1, "route.hash_policy.0.header.headerName") = json!("x-shop");
    assert_eq!(file.ids(), [""; 0]);
}

#[test]
fn a_route_is_compared_with_its_copy_in_camel_case() {
    let mut file = Bootstrap::new();
    for (listener, field) in [(0, "string_match"), (1, "stringMatch")] {
        let mut route = file.route(listener, "match").clone();
        route["headers"] = json!([{ "name": "x-beta", field: { "exact": "1" } }]);
        let mut action = file.route(listener, "route").clone();
        action["host_rewrite_literal"] = json!("beta");
        let routes = file.manager(listener, "route_config.virtual_hosts.0.routes");
        routes.as_array_mut().unwrap().insert(0, json!({ "match": route, "route": action }));
    }
    assert!(!file.ids().contains(&"inner-route-differs"), "{:?}", file.ids());
}

#[test]
fn a_filter_of_the_router_that_reads_what_the_first_listener_knows_needs_attached_mode() {
    for reader in [
        setting("%DOWNSTREAM_REMOTE_ADDRESS%"),
        setting("%DYNAMIC_METADATA(tenant:id)%"),
        setting("%FILTER_STATE(tenant:PLAIN)%"),
        script("request:streamInfo():downstreamSslConnection()"),
    ] {
        let mut file = Bootstrap::new();
        for listener in 0..2 {
            set_upstream(&mut file, listener, std::slice::from_ref(&reader));
        }
        assert!(advice(&file, "inner-needs-first-listener").contains("attached"), "{reader}");

        file.execute_attached();
        assert_eq!(file.findings().exit_code(false), 0, "{:?}", file.ids());
    }
}

#[test]
fn a_filter_gets_metadata_for_a_request_only_from_an_earlier_filter() {
    let mut authorizer = filter("ask", "ext_authz.v3.ExtAuthz");
    authorizer["typed_config"]["metadata_context_namespaces"] = json!(["tenant"]);

    for reader in [
        setting("%DYNAMIC_METADATA(tenant:id)%"),
        script("request:streamInfo():dynamicMetadata():get('tenant')"),
        script("local name = 'tenant' request:streamInfo():dynamicMetadata():get(name)"),
        lua(&format!("{HELPER} function envoy_on_request(request) tenant(request) end")),
        lua("envoy_on_request = function(h) pcall(function() end) \
             h:streamInfo():dynamicMetadata():get('tenant') end \
             function envoy_on_response(h) end"),
        lua("function log(name) end function envoy_on_response(h) end \
             function envoy_on_request(h) h:streamInfo():dynamicMetadata():get(name) end"),
        in_camel_case(&authorizer),
        authorizer,
    ] {
        for (filters, upstream, is_missing) in [
            (vec![writer(), reader.clone()], vec![], false),
            (vec![writer()], vec![reader.clone()], false),
            (vec![], vec![writer(), reader.clone()], false),
            (vec![reader.clone(), writer()], vec![], true),
            (vec![reader.clone()], vec![writer()], true),
            (vec![], vec![reader.clone(), writer()], true),
        ] {
            let mut file = Bootstrap::new();
            file.filters(1).splice(1..1, filters.clone());
            set_upstream(&mut file, 1, &upstream);
            assert_eq!(lacks_input(&file), is_missing, "{filters:?} {upstream:?}");
        }
    }
}

#[test]
fn a_route_gets_metadata_for_a_request_only_from_a_filter_before_the_router() {
    let header = json!({ "key": "x-tenant", "value": "%DYNAMIC_METADATA(tenant:id)%" });
    for (field, reader) in [
        ("request_headers_to_add", json!([{ "header": header }])),
        ("route.host_rewrite", json!("%FILTER_STATE(tenant:PLAIN)%")),
        ("route.hash_policy", json!([{ "filter_state": { "key": "tenant" } }])),
        ("match.dynamic_metadata", json!([{ "filter": "tenant" }])),
    ] {
        let mut file = Bootstrap::new();
        *file.route(1, field) = reader;
        set_upstream(&mut file, 1, &[writer()]);
        assert!(lacks_input(&file), "{field}");
        file.filters(1).insert(1, writer());
        assert!(!lacks_input(&file), "{field}");
    }
}

#[test]
fn a_response_gets_metadata_from_any_filter() {
    let header = json!({ "key": "x-tenant", "value": "%DYNAMIC_METADATA(tenant:id)%" });
    let mut mutation = filter("set", "header_mutation.v3.HeaderMutation");
    mutation["typed_config"]["mutations"] =
        json!({ "response_mutations": [{ "append": { "header": header } }] });
    let reader = lua(&format!(
        "function envoy_on_request(request) end {HELPER} \
         function envoy_on_response(response) tenant(response) end"
    ));

    let wrapped = lua("function envoy_on_request(request) end envoy_on_response = \
                       safe(function(h) h:streamInfo():dynamicMetadata():get('tenant') end)");

    let mut files = [(); 4].map(|()| Bootstrap::new());
    *files[0].route(1, "response_headers_to_add") = json!([{ "header": header }]);
    files[1].filters(1).insert(1, mutation);
    files[2].filters(1).insert(1, reader);
    files[3].filters(1).insert(1, wrapped);
    for mut file in files {
        assert!(lacks_input(&file));
        set_upstream(&mut file, 1, &[writer()]);
        assert!(!lacks_input(&file));
    }
}

#[test]
fn a_script_needs_no_earlier_filter_for_metadata_that_it_sets_itself() {
    for (calls, is_missing) in [
        ("@:set('tenant', 'id', 1) @:get('tenant')", false),
        ("local NAME = 'tenant' @:set(NAME, 'id', 1) @:get('tenant')", false),
        ("local name = 'a' @:set(name, 'id', { name = 'b' }) @:get(name) @:get('a')", false),
        ("local function id() return @:get('a') end @:set('a', 'id', 1) id()", false),
        ("local name = 'a' local function log(name) end @:set('a', 'id', 1) @:get(name)", false),
        ("local own = @ own:set(NAME, 'id', 1) @:get(NAME)", false),
        ("init() @:get('tenant') end function init() @:set('tenant', 'id', 1)", false),
        ("put('tenant') @:get('tenant') end function put(name) @:set(name, 'id', 1)", false),
        ("@:get('tenant') end steps['init'] = function() @:set('tenant', 'id', 1)", false),
        ("@:set('tenant', 'id', 1) read('tenant') end function read(name) @:get(name)", false),
        ("@:get('tenant') end function keep(key, value) cache:set(key, f(value, 1))", true),
        ("@:get('tenant') end function log() @:set(AUDIT, 'id', 1)", true),
        ("local function log() if x then end end @:get('tenant') @:set('tenant', 'id', 1)", true),
        ("require('json') @:get('tenant')", true),
        ("@:get('tenant') @:set('tenant', 'id', 1)", true),
        ("@:set('audit', 'id', 1) @:get('tenant')", true),
        ("@:set('audit', 'id', 1) @:get(NAME)", true),
        ("@:set(NAME, 'id', 1) @:get('tenant')", true),
    ] {
        let reader = script(&calls.replace('@', "request:streamInfo():dynamicMetadata()"));
        let mut file = Bootstrap::new();
        file.filters(1).insert(1, reader);
        assert_eq!(lacks_input(&file), is_missing, "{calls}");
    }
}

#[test]
fn the_order_of_filters_does_not_count_for_a_script_that_loads_other_code() {
    let reader = script(
        "require('tenant').set(request) request:streamInfo():dynamicMetadata():get('tenant')",
    );
    let mut file = Bootstrap::new();
    file.filters(1).splice(1..1, [reader, writer()]);
    assert!(!lacks_input(&file));
}

#[test]
fn an_authorizer_needs_metadata_only_if_it_lists_a_namespace_even_within_a_wrapper() {
    let mut authorizer = filter("ask", "ext_authz.v3.ExtAuthz");
    authorizer["typed_config"]["metadata_context_namespaces"] = json!([]);
    let mut file = Bootstrap::new();
    file.filters(1).insert(1, authorizer.clone());
    assert!(!lacks_input(&file));

    authorizer["typed_config"]["metadata_context_namespaces"] = json!(["tenant"]);
    let kind = "type.googleapis.com/envoy.extensions.common.matching.v3.ExtensionWithMatcher";
    file.filters(1)[1]["typed_config"] = json!({ "@type": kind, "extension_config": authorizer });
    assert!(lacks_input(&file));
}

#[test]
fn a_skipped_filter_that_works_with_the_router_needs_attached_mode() {
    let signer = filter("sign", "aws_request_signing.v3.AwsRequestSigning");
    let sticky = filter("sticky", "stateful_session.v3.StatefulSession");
    for later in [transcoder(), signer, sticky] {
        let mut file = Bootstrap::plain();
        let router = file.filters(0).len() - 1;
        file.filters(0).insert(router, later);
        assert!(advice(&file, "direct-skips-filters").contains("attached"));

        file.execute_attached();
        assert_eq!(file.findings().exit_code(false), 0, "{:?}", file.ids());
    }
}

#[test]
fn an_own_listener_learns_which_header_it_lacks_for_http2() {
    let mut file = Bootstrap::new();
    use_http2(&mut file);
    assert_eq!(file.ids(), [""; 0]);

    let mutations = file.mutations("response_mutations").as_array_mut().unwrap();
    mutations.retain(|mutation| mutation["append"]["header"]["key"] != "x-latchkey-received");
    assert!(advice(&file, "refused-stream-unknown").starts_with("set `x-latchkey-received`"));
}

#[test]
fn a_generated_listener_that_the_user_has_taken_over_gets_advice_without_into() {
    let mut file = Bootstrap::new();
    enable_by_route(&mut file);
    let mark = json!({ "filter_metadata": { "latchkey": { "generated": true } } });
    file.listener(1)["metadata"] = mark;
    assert!(advice(&file, "routes-copied").contains("remove `generated`"));
    remove(file.listener(1), "metadata");
    assert_eq!(file.ids(), [""; 0]);
}

#[test]
fn a_later_filter_is_no_longer_skipped_once_it_comes_first() {
    let mut file = Bootstrap::plain();
    enable_by_route(&mut file);
    let router = file.filters(0).len() - 1;
    file.filters(0).insert(router, filter("fault", "fault.v3.HTTPFault"));
    assert_eq!(advice(&file, "direct-skips-filters"), "put it before the Latchkey filter");

    file.filters(0).swap(router - 1, router);
    assert_eq!(file.ids(), [""; 0]);
}

#[test]
fn nobody_is_told_to_remove_a_listener_that_would_not_be_generated_again() {
    let mut file = Bootstrap::new();
    rewrite(&mut file);
    assert!(advice(&file, "inner-route-differs").contains("Or remove the internal listener"));

    enable_by_route(&mut file);
    assert_eq!(advice(&file, "inner-route-differs"), "the same setting there");
}

#[test]
fn a_setup_by_hand_stops_hedging_without_the_clusters_retry_policy() {
    let mut file = Bootstrap::new();
    let header = json!({ "key": "x-envoy-hedge-on-per-try-timeout", "value": "true" });
    *file.route(1, "typed_per_filter_config.latchkey_execute") =
        json!({ "mutations": { "request_mutations": [{ "append": { "header": header } }] } });
    http_options(&mut file, 0)["retry_policy"] = json!({ "retry_on": "connect-failure" });
    assert!(advice(&file, "route-hedges").starts_with("remove this cluster's `retry_policy`"));

    remove(http_options(&mut file, 0), "retry_policy");
    assert!(!file.ids().contains(&"route-hedges"));
}
