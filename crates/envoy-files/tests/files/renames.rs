//! `latchkey check --against`, for changes that give clients other names.

use latchkey_envoy_files::{IntoRequest, human};
use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, filter, ids, remove};
use crate::changes::{compare, config, fixed};
use crate::into::{envoy, run, with_rules};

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
fn the_advised_realm_is_one_that_no_rule_has() {
    for (realm, advised) in [("", "renamed"), (", realm: renamed", "renamed-2")] {
        let [old, new] =
            ["x-a", "x-b"].map(|it| config(&format!("client: {{header: {it}{realm}}}")));
        let text = human(&compare(&old, &fixed(&old, new)));
        assert!(text.contains(&format!(r#"`"realm": "{advised}"`"#)), "{text}");
    }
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
    let says_kept = human(&found).contains("Stored keys are kept");
    assert!(!(is_reported && says_kept));
    is_reported
}

#[test]
fn a_change_of_a_script_is_reported_whatever_it_writes_unless_the_rule_only_observes() {
    for (header, mode, expected) in [
        ("x-client-id", "enforce", true),
        ("x-client-id", "observe", false),
        ("x-other", "enforce", true),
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
    let edits: [&dyn Fn(&str) -> Bootstrap; 9] = [
        &|name| of_filter(script("x-' .. 'client-id", name)),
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

    let with_version = |version| of_route(json!({ "filter_context": { "version": version } }));
    assert!(is_reported(&with_version("1.1"), &with_version("1.10")));
}

#[test]
fn a_change_of_routes_is_reported_only_if_guarded_requests_get_another_script() {
    // Each route has a prefix, and the name of its script.
    let with_routes = |routes: &[(&str, &str)]| {
        let mut envoy = with_script(&script("x-client-id", "id"), &Value::Null);
        envoy.rule(|rule| rule["match"] = json!({ "path_prefix": "/pay" }));
        let list = envoy.manager(0, "route_config.virtual_hosts.0.routes");
        let action = list[0]["route"].clone();
        let route = |(prefix, name): &(&str, &str)| {
            let own = json!({ "ask": { "name": name } });
            json!({ "match": { "prefix": prefix }, "route": action, "typed_per_filter_config": own })
        };
        *list = routes.iter().map(route).collect();
        envoy
    };

    let (cards, rest) = (("/pay/cards", "login"), ("/", "id"));
    let old = with_routes(&[cards, rest]);
    for (routes, expected) in [
        (&[rest][..], true),
        (&[rest, cards], true),
        (&[cards, ("/pay/bank", "login"), rest], true),
        (&[cards, ("/pay/bank", "id"), rest], false),
        (&[("/health", "login"), cards, rest], false),
    ] {
        assert_eq!(is_reported(&old, &with_routes(routes)), expected, "{routes:?}");
    }

    let mut with_domain = old.clone();
    *with_domain.manager(0, "route_config.virtual_hosts.0.domains") = json!(["*", "api.example"]);
    assert!(!is_reported(&old, &with_domain));
}

/// Adds a first route with this `match`, and returns it.
fn add_route<'a>(envoy: &'a mut Bootstrap, matches: &Value) -> &'a mut Value {
    let routes = envoy.manager(0, "route_config.virtual_hosts.0.routes").as_array_mut().unwrap();
    routes.insert(0, json!({ "match": matches, "route": routes[0]["route"] }));
    &mut routes[0]
}

#[test]
fn a_route_that_names_its_rule_is_compared_behind_an_unguarded_one() {
    let [old, new] = ["login", "mail"].map(|field| {
        let mut envoy = with_script(&script("x-client-id", "id"), &Value::Null);
        envoy.rule(|rule| {
            rule["name"] = json!("pay");
            rule["match"] = json!({ "path_prefix": "/v1/" });
        });

        let route = add_route(&mut envoy, &json!({ "prefix": "/checkout/" }));
        route["metadata"] = json!({ "filter_metadata": { "latchkey": { "rule": "pay" } } });
        route["typed_per_filter_config"]["ask"]["source_code"] = script("x-client-id", field);
        add_route(&mut envoy, &json!({ "safe_regex": { "regex": "/checkout/[a-z]{0,2}/?" } }));
        envoy
    });
    assert!(is_reported(&old, &new));
}

#[test]
fn scripts_are_still_compared_if_the_routes_are_too_complex() {
    let [old, new] = ["login", "mail"].map(|field| {
        let mut envoy = with_script(&script("x-client-id", "id"), &Value::Null);
        // The search for example paths gives up on a class with a letter outside ASCII.
        let route = add_route(&mut envoy, &json!({ "safe_regex": { "regex": "/.*[éè]" } }));
        route["typed_per_filter_config"]["ask"]["source_code"] = script("x-client-id", field);
        envoy
    });

    let found = latchkey_envoy_files::json(&compare(&old.0, &new.0));
    assert!(found.contains(FILTER) && found.contains("the routes are too complex"), "{found}");
}

#[test]
fn a_script_that_loads_other_code_may_set_the_clients_header_and_the_path() {
    for loader in [
        "load (read('login.lua'))()",
        "loadfile('login.lua')()",
        "pcall ( require, 'login')",
        "require [[login]]",
        "require",
        "_G['require']('login')",
        "package.loadlib('login.so', 'open')",
    ] {
        let code = format!("local login = {loader} function envoy_on_request(r) login(r) end");
        let mut envoy = with_filter("lua.v3.Lua", &json!({ "inline_code": code }), &Value::Null);
        envoy.rule(|rule| rule["client"] = json!({ "header": "x-login" }));
        *envoy.manager(0, "early_header_mutation_extensions.0.typed_config.mutations") =
            json!([{ "remove": "x-login" }]);

        assert_eq!(envoy.ids(), ["script-may-change-path"], "{loader}");
    }
}

#[test]
fn two_words_in_a_comment_are_no_loader() {
    let code = "function envoy_on_request(r) end -- Tags the upload file name.";
    let mut envoy = with_filter("lua.v3.Lua", &json!({ "inline_code": code }), &Value::Null);
    envoy.rule(|rule| rule["client"] = json!({ "header": "x-login" }));
    assert_eq!(envoy.ids(), ["client-forgeable"]);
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
        let found = latchkey_envoy_files::json(&compare(&with_file("a.lua").0, &without_routes.0));
        assert!(found.contains("has no route for the rule"), "{found}");
    }
}

#[test]
fn each_provider_has_its_own_claim() {
    let [old, new] = ["azp", "sub"].map(|machines_claim| {
        let provider = |claim| {
            let copies = json!([{ "header_name": "x-client-id", "claim_name": claim }]);
            json!({ "issuer": "https://login.example", "claim_to_headers": copies })
        };
        let providers = json!({ "people": provider("sub"), "machines": provider(machines_claim) });
        with_filter(
            "jwt_authn.v3.JwtAuthentication",
            &json!({ "providers": providers }),
            &Value::Null,
        )
    });
    assert!(is_reported(&old, &new) && is_reported(&new, &old));
}

fn with_mutations(list: &Value) -> Bootstrap {
    let settings = json!({ "mutations": { "request_mutations": list } });
    with_filter("header_mutation.v3.HeaderMutation", &settings, &Value::Null)
}

#[test]
fn each_change_of_a_mutation_is_reported() {
    let append = |key: &str, value: &str, action: Option<&str>| json!({ "append": { "header": { "key": key, "value": value }, "append_action": action } });
    let user = append("x-user", "a", None);
    let name = append("x-client-id", "%REQ(x-org?x-user)%", None);
    let lists = [
        json!([user, name]),
        json!([name, user]),
        json!([append("x-user", "b", None), name]),
        json!([user, append("x-client-id", "%DOWNSTREAM_PEER_SUBJECT%", None)]),
        json!([user, append("x-client-id", "%REQ(x-org?x-user)%", Some("ADD_IF_ABSENT"))]),
        json!([{ "remove": "x-org" }, user, name]),
        json!([{ "remove_on_match": { "key_matcher": { "prefix": "x-client-" } } }, user, name]),
    ];

    let old = with_mutations(&lists[0]);
    for (position, list) in lists.iter().enumerate() {
        assert_eq!(is_reported(&old, &with_mutations(list)), position > 0, "{list}");
    }
}

#[test]
fn the_note_names_the_filter_that_was_added_removed_moved_or_edited() {
    let with_filters = |scripts: &[(&str, &str)]| {
        let mut envoy = Bootstrap::new();
        for (name, field) in scripts.iter().rev() {
            let mut lua = filter(name, "lua.v3.Lua");
            lua["typed_config"]["default_source_code"] = script("x-user", field);
            envoy.filters(0).insert(0, lua);
        }
        envoy.0
    };

    let (first, second) = (("first", "id"), ("second", "id"));
    for (scripts, changed) in [
        (&[first, ("added", "id"), second][..], "added"),
        (&[second], "first"),
        (&[second, first], "second"),
        (&[first, ("second", "login")], "second"),
    ] {
        let text = human(&compare(&with_filters(&[first, second]), &with_filters(scripts)));
        let note = format!("note[{FILTER}]: the filter `{changed}` before Latchkey has changed");
        assert!(text.contains(&note), "{text}");
    }
}

#[test]
fn a_later_filter_and_one_that_never_names_clients_are_no_change() {
    let old = Bootstrap::new();
    for (position, kind) in
        [(0, "cors.v3.Cors"), (0, "local_ratelimit.v3.LocalRateLimit"), (2, "lua.v3.Lua")]
    {
        let mut new = old.clone();
        new.filters(0).insert(position, filter("added", kind));
        assert!(!is_reported(&old, &new), "{kind}");
    }
}

#[test]
fn our_own_filters_are_no_change_when_they_are_added_or_upgraded() {
    let rules = {
        let client = json!({ "header": "x-user" });
        let rule = json!({ "paths": ["/v1/payments"], "client": client });
        with_rules(&json!({ "rules": [rule] }).to_string())
    };
    let mut own = envoy();
    own.filters(0)[0] = filter("login", "lua.v3.Lua");
    own.filters(0)[0]["typed_config"]["default_source_code"] = script("x-user", "id");
    let current = Bootstrap(serde_json::from_str(&run(&own, &rules).unwrap().text).unwrap());

    let is_helper = |filter: &Value| filter["name"].as_str().unwrap().starts_with("latchkey_");
    let mut without_helpers = current.clone();
    without_helpers.filters(0).retain(|filter| !is_helper(filter));
    assert_ne!(without_helpers.0, current.0);
    assert!(!is_reported(&without_helpers, &current));

    for name in ["latchkey_carry", "latchkey_context_save"] {
        let [old, new] = ["1", "2"].map(|version| {
            let mut helper = filter(name, "lua.v3.Lua");
            helper["typed_config"]["default_source_code"] = script("latchkey-context", version);
            let mut envoy = current.clone();
            envoy.filters(0).insert(1, helper);
            envoy
        });
        assert!(!is_reported(&old, &new) && !is_reported(&current, &new), "{name}");
    }

    let upgrade = run(&without_helpers, &IntoRequest::default()).unwrap();
    assert!(upgrade.text.contains("latchkey_route") && !ids(&upgrade.findings).contains(&FILTER));
}

/// What a running Envoy shows of this file, whose settings the caller has spelled as Envoy does.
fn dumped(file: &Bootstrap) -> Bootstrap {
    let listeners = file.0["static_resources"]["listeners"].as_array().unwrap();
    let listeners = listeners.iter().map(|listener| json!({ "listener": listener }));
    Bootstrap(json!({ "configs": [{
        "@type": "type.googleapis.com/envoy.admin.v3.ListenersConfigDump",
        "static_listeners": Vec::from_iter(listeners),
    }] }))
}

#[test]
fn a_file_equals_its_dump_although_envoy_spells_it_differently() {
    let with = |settings: &Value| with_filter("ext_authz.v3.ExtAuthz", settings, &Value::Null);
    let file = with(&json!({
        "grpcService": { "timeout": "0.5s", "initial_metadata": [] },
        "failure_mode_allow": false,
        "stat_prefix": "",
        "limit": 7,
        "secret": { "inline_string": "a" },
    }));
    let dump = json!({
        "grpc_service": { "timeout": "0.500s" },
        "limit": "7",
        "secret": { "inline_string": "[redacted]" },
    });
    assert!(!is_reported(&dumped(&with(&dump)), &file));
    assert!(is_reported(&with(&dump), &file), "two files must be equal as they are written");

    for (field, value) in [
        ("grpc_service", json!({ "timeout": "0.600s" })),
        ("failure_mode_allow", json!(true)),
        ("limit", json!("8")),
        ("allow_missing", json!({})),
    ] {
        let mut other = dump.clone();
        other[field] = value;
        assert!(is_reported(&dumped(&with(&other)), &file), "{field}");
    }
}

#[test]
fn a_scripts_parameters_must_equal_those_of_a_dump_exactly() {
    let with = |context: &Value| {
        with_script(&script("x-client-id", "id"), &json!({ "filter_context": context }))
    };
    let context = json!({ "userId": 2, "strip": false });
    let dump = dumped(&with(&context));
    assert!(!is_reported(&dump, &with(&context)));

    for other in [
        json!({ "userId": 2 }),
        json!({ "user_id": 2, "strip": false }),
        json!({ "userId": "2", "strip": false }),
        json!({ "userId": 2.0, "strip": false }),
    ] {
        assert!(is_reported(&dump, &with(&other)), "{other}");
    }
}

#[test]
fn a_routes_condition_equals_that_of_its_dump() {
    let with_route = |header: Value| {
        let mut envoy = with_script(&script("x-client-id", "id"), &Value::Null);
        let route = add_route(&mut envoy, &json!({ "prefix": "/", "headers": [header] }));
        route["typed_per_filter_config"] = json!({ "ask": { "name": "login" } });
        envoy
    };
    let file = with_route(
        json!({ "name": "x-app", "stringMatch": { "exact": "a" }, "invert_match": false }),
    );
    let dump =
        |app| dumped(&with_route(json!({ "name": "x-app", "string_match": { "exact": app } })));

    assert!(!is_reported(&dump("a"), &file));
    assert!(is_reported(&dump("b"), &file));
}

fn with_keys(keys: &[(&str, &str)]) -> Bootstrap {
    let list: Vec<_> =
        keys.iter().map(|(key, client)| json!({ "key": key, "client": client })).collect();
    let settings = json!({ "credentials": list, "forwarding": { "header": "x-client-id" } });
    with_filter("api_key_auth.v3.ApiKeyAuth", &settings, &Value::Null)
}

#[test]
fn each_change_of_the_api_keys_is_reported() {
    let old = with_keys(&[("k1", "ann"), ("k2", "bob")]);
    for (keys, expected) in [
        (&[("k1", "bob"), ("k2", "ann")][..], true),
        (&[("k1", "ann"), ("k3", "robert")], true),
        (&[("k1", "ann"), ("k3", "bob"), ("k4", "zed")], true),
        (&[("k2", "bob")], true),
        (&[("k1", "ann"), ("k2", "bob")], false),
    ] {
        assert_eq!(is_reported(&old, &with_keys(keys)), expected, "{keys:?}");
    }
}

#[test]
fn another_kind_of_login_is_reported() {
    let upstream =
        json!({ "allowed_upstream_headers": { "patterns": [{ "exact": "x-client-id" }] } });
    let logins = [
        with_keys(&[("k1", "ann")]),
        with_filter(
            "basic_auth.v3.BasicAuth",
            &json!({ "forward_username_header": "x-client-id" }),
            &Value::Null,
        ),
        with_filter(
            "ext_authz.v3.ExtAuthz",
            &json!({ "http_service": { "authorization_response": upstream } }),
            &Value::Null,
        ),
        with_filter("ext_authz.v3.ExtAuthz", &json!({ "grpc_service": {} }), &Value::Null),
    ];
    for (from, old) in logins.iter().enumerate() {
        for (to, new) in logins.iter().enumerate() {
            assert_eq!(is_reported(old, new), from != to, "from {from} to {to}");
        }
    }
}

#[test]
fn the_verdict_lists_what_it_could_not_compare() {
    let keys = with_keys(&[("k1", "ann")]).0;
    let dump = dumped(&with_keys(&[("[redacted]", "[redacted]")])).0;
    let file = with_script(&json!({ "filename": "a.lua" }), &Value::Null).0;

    for (old, new, gap) in [
        (&dump, &keys, "secrets such as API keys"),
        (&file, &file, "what the filters before Latchkey get from files and services"),
        (&config(""), &config(""), "the filters that set `x-a`"),
    ] {
        let found = compare(old, new);
        assert!(human(&found).contains(&format!("Not compared: {gap}")), "{}", human(&found));
        assert!(latchkey_envoy_files::json(&found).contains(gap), "{gap}");
    }
    assert!(!human(&compare(&keys, &keys)).contains("secrets"));
}
