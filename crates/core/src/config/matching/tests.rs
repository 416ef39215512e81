use super::*;

fn on(hosts: &[&str], path: PathMatch) -> Match {
    Match {
        when: None,
        has_keyed_methods: false,
        methods: vec!["POST".to_owned()],
        hosts: hosts.iter().map(|host| Host::new(host)).collect(),
        paths: vec![path],
        ignore_case: true,
    }
}

fn guards(it: &Match, method: &str, host: &str, path: &str) -> bool {
    it.matches(&Target::new(vec![method.as_bytes()], host.as_bytes(), path.as_bytes()))
}

#[test]
fn a_path_prefix_does_not_match_text_in_the_query() {
    let it = on(&[], PathMatch::Prefix("/payments".to_owned()));
    assert!(guards(&it, "POST", "a", "/payments"));
    assert!(guards(&it, "POST", "a", "/payments-old?x=1"));
    assert!(!guards(&it, "POST", "a", "/?/payments"));
}

#[test]
fn an_exact_path_matches_with_any_query_but_not_with_more_segments() {
    let it = on(&[], PathMatch::Exact("/payments".to_owned()));
    assert!(guards(&it, "POST", "a", "/payments?x=/y"));
    assert!(!guards(&it, "POST", "a", "/payments/1"));
}

#[test]
fn a_regular_expression_fits_the_whole_path() {
    let it = on(&[], PathMatch::Regex(PathRegex::new("/v[12]/pay|/pay", true).unwrap()));
    assert!(guards(&it, "POST", "a", "/v1/pay?x"));
    assert!(guards(&it, "POST", "a", "/pay"));
    assert!(!guards(&it, "POST", "a", "/v1/pay/1"));
    assert!(!guards(&it, "POST", "a", "/x/pay"));
    assert!(!guards(&it, "POST", "a", "/pay\n"));
    assert!(PathRegex::new("/(", true).is_err());
    assert!(PathRegex::new("/a)|(/b", true).is_err(), "it would fit the beginning of a path");
}

#[test]
fn hosts_are_compared_without_case_port_and_final_dot() {
    let it = on(&["API.example", "*.shop.example"], PathMatch::Prefix("/".to_owned()));
    for host in [
        "api.example",
        "Api.Example:8443",
        "eu.shop.example",
        "a.b.shop.example.:1",
        "api.example.",
    ] {
        assert!(guards(&it, "POST", host, "/"), "{host}");
    }
    for host in
        ["example", "shop.example", "evilshop.example", "api.example.evil", "api.example..", ""]
    {
        assert!(!guards(&it, "POST", host, "/"), "{host}");
    }
    let it = on(&["[::1]"], PathMatch::Prefix("/".to_owned()));
    assert!(guards(&it, "POST", "[::1]:80", "/") && guards(&it, "POST", "[::1]", "/"));
}

#[test]
fn a_rule_without_a_path_matches_no_request() {
    let mut it = on(&[], PathMatch::Prefix("/".to_owned()));
    it.paths = Vec::new();
    assert!(!guards(&it, "POST", "a", "/"));
}

#[test]
fn a_method_matches_case_insensitively_and_in_a_method_override_header() {
    let it = on(&[], PathMatch::Prefix("/".to_owned()));
    assert!(guards(&it, "post", "a", "/"));
    let overridden = |method| Target::new(vec![b"PUT", method], b"a", b"/");
    assert!(it.matches(&overridden(b"Post")) && !it.matches(&overridden(b"PATCH")));
}

#[test]
fn a_path_is_matched_in_every_spelling_that_a_server_takes_for_it() {
    let exact = on(&[], PathMatch::Exact("/a/payments".to_owned()));
    let regex = on(&[], PathMatch::Regex(PathRegex::new("/a/pay[m]ents", true).unwrap()));
    for path in [
        "/a/payments/",
        "/A/Payments",
        "/a/payments;x=1?y",
        "/a;x/payments",
        "/;x/a/;/payments",
        "//a/payments",
        "/b/..;x/a/./payments",
        "/../a/payments",
    ] {
        for it in [&exact, &regex] {
            assert!(guards(it, "POST", "a", path), "{path}");
        }
    }
    for path in ["/a/payments/x;/..;/x", "/a/payment;s", "/b/a/payments", "/a/payments;/b", "/"] {
        assert!(!guards(&exact, "POST", "a", path), "{path}");
    }
}

#[test]
fn a_path_is_matched_also_if_envoy_does_not_normalise_it() {
    let exact = on(&[], PathMatch::Exact("/a/payments".to_owned()));
    for path in [
        "/a/%70ayments",
        "/a%2Fpayments",
        "/a%2f%2fpayments%2f",
        "/a\\payments",
        "/a%5Cpayments",
        "/b/%2e%2E/a/payments",
        "/b%2F..%2Fa/payments",
        "/a/payments%3Bx",
        // Upstream servers normalize paths differently. Each path below is `/a/payments` for only one kind.
        "/b%2Fc/../a/%70ayments",
        "/b%2Fc\\..\\a/payments",
        "/b\\c%2F..%2Fa/payments",
        "/a//../payments",
        "//a/;/../payments",
    ] {
        assert!(guards(&exact, "POST", "a", path), "{path}");
    }
    for path in ["/a/payments%2Fb", "/b%2Fa/payments", "/a/%2570ayments", "/a/payments%", "/a%2"] {
        assert!(!guards(&exact, "POST", "a", path), "{path}");
    }
}

#[test]
fn an_encoded_slash_can_be_part_of_an_id() {
    let it = on(&[], PathMatch::Regex(PathRegex::new("/invoices/[^/]+/pay", true).unwrap()));
    assert!(guards(&it, "POST", "a", "/invoices/2026%2F001/%70ay"));
    let it = on(&[], PathMatch::Prefix("/caf%c3%a9".to_owned()));
    assert!(guards(&it, "POST", "a", "/%63af%C3%A9"));
}

#[test]
fn dot_segments_in_a_path_cannot_select_a_more_lenient_rule() {
    let config = crate::config::Config::from_json(
        br#"{ "rules": [
            { "name": "trial", "paths": ["/trial"], "client": { "fixed": "a" }, "mode": "observe" },
            { "name": "notes", "paths": ["/notes"], "client": { "fixed": "a" }, "key": { "required": false } },
            { "name": "pay", "paths": ["/pay"], "client": { "fixed": "a" }, "key": { "required": true } }
        ] }"#,
    )
    .unwrap();
    let rule = |path: &str| {
        let target = Target::new(vec![b"POST"], b"a", path.as_bytes());
        config.rule_for(&target).unwrap().1.name.clone()
    };
    for path in ["/trial/../pay", "/notes/..;/pay", "/notes%2F%2e%2e%2Fpay", "/pay/../notes"] {
        assert_eq!(rule(path), "pay", "{path}");
    }
    assert_eq!([rule("/trial/1"), rule("/notes/1/../2")], ["trial", "notes"]);
}

#[test]
fn a_path_is_also_matched_before_normalization() {
    let it = on(&[], PathMatch::Prefix("/orders;v=1/pay".to_owned()));
    assert!(guards(&it, "POST", "a", "/orders;v=1/payments"));
    let it = on(&[], PathMatch::Prefix("/payments/".to_owned()));
    assert!(
        guards(&it, "POST", "a", "/payments/..;/orders")
            && guards(&it, "POST", "a", "/;/payments/")
    );
}

#[test]
fn paths_are_case_sensitive_if_ignore_case_is_off() {
    let matching = |path| Match { ignore_case: false, ..on(&[], path) };
    for it in [
        matching(PathMatch::Prefix("/pay".to_owned())),
        matching(PathMatch::Exact("/pay".to_owned())),
        matching(PathMatch::Regex(PathRegex::new("/p.y", false).unwrap())),
    ] {
        assert!(guards(&it, "POST", "a", "/pay") && !guards(&it, "POST", "a", "/Pay"));
    }
}

#[test]
fn a_request_is_unsafe_if_its_http_method_or_a_method_override_is_unsafe() {
    let is_unsafe = |methods: &[&'static str]| {
        Target::new(methods.iter().map(|it| it.as_bytes()).collect(), b"a", b"/").is_unsafe()
    };
    for safe in [&["GET"][..], &["head"], &["OPTIONS", "GET"]] {
        assert!(!is_unsafe(safe), "{safe:?}");
    }
    for method in [&["POST"][..], &["delete"], &["PURGE"], &["GET", "POST"]] {
        assert!(is_unsafe(method), "{method:?}");
    }
}
