//! `latchkey check --against`, for changes that give clients other names.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, filter, ids, remove};
use crate::changes::{compare, config, fixed};

const NEW_SOURCE: &str = "client-source-changed";
const NEW_REALM: &str = "realm-added";
const FILTER: &str = "client-filter-changed";
pub(crate) const LINTS: [&str; 3] = [NEW_SOURCE, NEW_REALM, FILTER];

#[test]
fn a_new_source_of_names_needs_a_realm_to_keep_clients_apart() {
    for (client, is_reported) in
        [("header: x-b", true), ("header: x-b, realm: b", false), ("header: x-a", false)]
    {
        let new = fixed(&config(""), config(&format!("client: {{ {client} }}")));
        let found = ids(&compare(&config(""), &new));
        assert_eq!(found.contains(&NEW_SOURCE), is_reported, "{client}");

        // The first step of a rollout without errors only reads the new names.
        let first_step =
            config(&format!("previous: [{{ client: {{ {client} }}, key: {{ scope: url }} }}]"));
        let found = ids(&compare(&config(""), &first_step));
        assert_eq!(found.contains(&NEW_SOURCE), is_reported, "{client} in `previous`");
    }
}

#[test]
fn a_realm_elsewhere_makes_no_source_of_names_new() {
    let renamed = "client: {header: x-b}, previous: [{client: {header: x-a}}]";
    let partners = "match: {path_prefix: /partners}, client: {header: x-c, realm: partners}";
    let found = compare(&config(renamed), &config(&format!("{renamed} | {partners}")));
    assert!(!ids(&found).contains(&NEW_SOURCE));
}

#[test]
fn a_new_realm_is_reported_once_if_an_old_name_may_begin_with_it() {
    let renamed = "client: {header: x-b, realm: b}, previous: [{client: {header: x-a}}]";
    let partners = "match: {path_prefix: /partners}, client: {header: x-b, realm: b}";
    for (old, new, count) in [
        ("", renamed, 1),
        ("", "previous: [{client: {header: x-b, realm: b}}]", 1),
        ("", &format!(" | {partners}"), 1),
        ("", &format!("{renamed} | {partners}"), 1),
        ("client: {fixed: 'b:1'}", partners, 1),
        ("client: {fixed: shop}", partners, 0),
        ("client: {header: x-a, realm: a}", partners, 0),
        ("mode: observe", renamed, 0),
        (renamed, renamed, 0),
    ] {
        let found = ids(&compare(&config(old), &config(new)));
        assert_eq!(found.iter().filter(|id| **id == NEW_REALM).count(), count, "{old} to {new}");
    }
}

/// A script that writes the `field` of a user into `header`.
fn script(header: &str, field: &str) -> Value {
    let code = format!("function envoy_on_request(r) r:headers():replace('{header}', {field}) end");
    json!({ "inline_string": code })
}

/// A file whose first filter, `ask`, has these settings. Its route has the settings `own` for it.
fn with_filter(kind: &str, settings: &Value, own: &Value) -> Bootstrap {
    let mut ask = filter("ask", kind);
    ask["typed_config"].as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());

    let mut envoy = Bootstrap::new();
    envoy.rule(|rule| rule["client"] = json!({ "header": "x-client-id" }));
    envoy.filters(0).insert(0, ask);
    if !own.is_null() {
        *envoy.route(0, "typed_per_filter_config.ask") = own.clone();
    }
    envoy
}

fn with_script(source: &Value, own: &Value) -> Bootstrap {
    let named =
        json!({ "id": script("x-client-id", "id"), "login": script("x-client-id", "login") });
    let settings = json!({ "default_source_code": source, "source_codes": named });
    with_filter("lua.v3.Lua", &settings, own)
}

fn is_reported(old: &Bootstrap, new: &Bootstrap) -> bool {
    let found = compare(&old.0, &new.0);
    let is_reported = ids(&found).contains(&FILTER);
    let says_kept = latchkey_envoy_files::human(&found).contains("Stored keys are kept");
    assert!(!(is_reported && says_kept));
    is_reported
}

#[test]
fn a_change_of_a_script_is_reported_only_if_it_names_the_clients_of_an_enforcing_rule() {
    for (header, mode, expected) in [
        ("x-client-id", "enforce", true),
        ("x-client-id", "observe", false),
        ("x-other", "enforce", false),
    ] {
        let [old, new] = ["id", "login"].map(|field| {
            let mut envoy = with_script(&script(header, field), &Value::Null);
            envoy.rule(|rule| rule["mode"] = json!(mode));
            envoy
        });
        assert_eq!(is_reported(&old, &new), expected, "{header}, {mode}");
    }
}

#[test]
fn a_script_counts_as_changed_wherever_the_file_chooses_its_code_or_parameters() {
    let named = script("x-client-id", "id");
    let of_filter = |source: Value| with_script(&source, &Value::Null);
    let of_route = |own: Value| with_script(&named, &own);
    let edits: [&dyn Fn(&str) -> Bootstrap; 8] = [
        &|name| of_filter(json!({ "filename": name })),
        &|name| of_filter(json!({ "inline_string": format!("require('{name}')") })),
        &|name| {
            with_filter(
                "lua.v3.Lua",
                &json!({ "inline_code": script("x-client-id", name)["inline_string"] }),
                &Value::Null,
            )
        },
        &|name| of_route(json!({ "name": name })),
        &|name| of_route(json!({ "source_code": script("x-client-id", name) })),
        &|name| of_route(json!({ "config": { "sourceCode": { "filename": name } } })),
        &|name| of_route(json!({ "filter_context": { "field": name } })),
        &|name| {
            let mut envoy = of_route(Value::Null);
            *envoy.route(0, "metadata.filter_metadata.ask.field") = json!(name);
            envoy
        },
    ];
    for (at, edit) in edits.iter().enumerate() {
        assert!(is_reported(&edit("id"), &edit("login")), "edit {at}");
        assert!(!is_reported(&edit("id"), &edit("id")), "edit {at}");
    }

    // The same code in another place.
    assert!(!is_reported(&of_route(Value::Null), &of_route(json!({ "name": "id" }))));
}

#[test]
fn a_new_route_is_reported_only_if_it_runs_another_script_for_guarded_requests() {
    let mut old = with_script(&script("x-client-id", "id"), &Value::Null);
    old.rule(|rule| rule["match"] = json!({ "path_prefix": "/pay" }));

    for (prefix, name, expected) in
        [("/pay/cards", "login", true), ("/pay/cards", "id", false), ("/health", "login", false)]
    {
        let mut new = old.clone();
        let mut route = new.manager(0, "route_config.virtual_hosts.0.routes.0").clone();
        route["match"] = json!({ "prefix": prefix });
        route["typed_per_filter_config"] = json!({ "ask": { "name": name } });
        let routes = new.manager(0, "route_config.virtual_hosts.0.routes");
        routes.as_array_mut().unwrap().insert(0, route);
        assert_eq!(is_reported(&old, &new), expected, "{prefix}, {name}");
    }
}

#[test]
fn only_the_filters_are_compared_if_one_document_lacks_its_routes() {
    let with_file = |name| with_script(&json!({ "filename": name }), &json!({ "name": "login" }));
    for (name, expected) in [("a.lua", false), ("b.lua", true)] {
        let mut without_routes = with_file(name);
        let manager = without_routes.chain(0, "filters.0.typed_config");
        remove(manager, "route_config");
        manager["rds"] = json!({ "route_config_name": "api", "config_source": { "ads": {} } });
        assert_eq!(is_reported(&with_file("a.lua"), &without_routes), expected, "{name}");
    }
}

#[test]
fn another_claim_or_value_for_the_clients_header_is_reported() {
    for (header, expected) in [("X-Client-Id", true), ("x-other", false)] {
        let [old, new] = ["sub", "email"].map(|claim| {
            let copies = json!([{ "header_name": header, "claim_name": claim }]);
            let settings = json!({ "providers": { "login": { "claim_to_headers": copies } } });
            with_filter("jwt_authn.v3.JwtAuthentication", &settings, &Value::Null)
        });
        assert_eq!(is_reported(&old, &new), expected, "a claim in {header}");

        let [old, new] = ["%DOWNSTREAM_PEER_SUBJECT%", "%DOWNSTREAM_PEER_URI_SAN%"].map(|value| {
            let append = json!({ "append": { "header": { "key": header, "value": value } } });
            let settings = json!({ "mutations": { "request_mutations": [append] } });
            with_filter("header_mutation.v3.HeaderMutation", &settings, &Value::Null)
        });
        assert_eq!(is_reported(&old, &new), expected, "a value in {header}");
    }
}

#[test]
fn api_keys_are_reported_only_if_one_gets_another_name() {
    let with_keys = |keys: &[(&str, &str)]| {
        let list: Vec<_> =
            keys.iter().map(|(key, client)| json!({ "key": key, "client": client })).collect();
        let settings = json!({ "credentials": list, "forwarding": { "header": "x-client-id" } });
        with_filter("api_key_auth.v3.ApiKeyAuth", &settings, &Value::Null)
    };
    let old = with_keys(&[("k1", "ann"), ("k2", "bob")]);

    assert!(is_reported(&old, &with_keys(&[("k1", "ann"), ("k2", "robert")])));
    // Bob's key is replaced, Ann leaves, and Zed comes.
    assert!(!is_reported(&old, &with_keys(&[("k3", "bob"), ("k4", "zed")])));
}
