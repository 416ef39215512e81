//! Which rule matches a request, and which key it reads.
//!
//! Each rule rejects a reused key with a different status, which shows the rule that matched.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::{Request, raw};
use latchkey_tests::scenario::{
    Act, EVERY_MODE, Mode, any_mode, check_number, check_problem, check_unguarded,
    number_responses, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path};
use latchkey_tests::stage::{Setup, StoreKind};
use latchkey_tests::{http2, ports};
use serde_json::{Value, json};

const INVALID: &str = "idempotency-key-invalid";
const MISSING: &str = "idempotency-key-missing";
const REUSED: &str = "idempotency-key-reused";

/// Adds a rule with this match. It executes like the stage's rules.
fn add_rule(setup: &mut Setup, name: &str, matches: &Value, mismatch: u16) -> anyhow::Result<()> {
    let mut rule = setup.rule("payments").clone();
    rule["name"] = json!(name);
    rule["match"] = matches.clone();
    rule["on_mismatch"] = json!({ "status": mismatch });
    setup.filter["rules"].as_array_mut().context("no rules")?.push(rule);
    Ok(())
}

/// A request `name` as it goes over the wire.
fn raw_post(method: &str, host: &str, path: &str, key: &str) -> Vec<u8> {
    format!(
        "{method} {path} HTTP/1.1\r\nhost: {host}\r\nx-api-key: acme-demo-key\r\n\
         idempotency-key: {key}\r\ncontent-length: 0\r\n\r\n"
    )
    .into_bytes()
}

/// The status for reusing this request's key, or `None` if no rule matches.
async fn applied_rule(
    act: &Act<'_>,
    upstream: &Scripted,
    (method, host, path): (&str, &str, &str),
) -> anyhow::Result<Option<u16>> {
    let name = path.split('?').next().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    number_responses(upstream, name);
    let key = format!("{method}-{host}-{}", path.replace(['?', '/', '*', '&'], "-"));
    let first = raw_post(method, host, path, &key);
    let (_, first) = raw::converse(act.gateway(), &first).await?;
    ensure!(first.status() == Some(201), "{method} {host} {path}: {first:?}");
    // Other headers do not count, but the content type does.
    let other = raw_post(method, host, path, &key);
    let other =
        String::from_utf8(other)?.replace("content-length", "content-type: a/b\r\ncontent-length");
    let (_, other) = raw::converse(act.gateway(), other.as_bytes()).await?;
    let refused = String::from_utf8_lossy(&other.body).contains(REUSED);
    ensure!(refused != (other.status() == Some(201)), "{other:?}");
    upstream.received(name, if refused { 1 } else { 2 })?;
    Ok(other.status().filter(|_| refused))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_rule_that_matches_host_path_and_method_applies() {
    let change = |setup: &mut Setup| {
        let host = json!({ "hosts": ["Pay.Example", "*.shop.example"], "path_prefix": "/a/" });
        add_rule(setup, "hosts", &host, 409)?;
        add_rule(setup, "exact", &json!({ "path_exact": "/a/scripted/exact" }), 400)?;
        let fits = "/[ab]/scripted/v[0-9]+(/[a-z]+)?";
        add_rule(setup, "regex", &json!({ "path_regex": fits, "methods": ["PUT", "POST"] }), 409)?;
        add_rule(
            setup,
            "prefix",
            &json!({ "path_prefix": "/a/scripted/v", "methods": ["DELETE", "POST", "PATCH"] }),
            400,
        )?;
        add_rule(setup, "shadowed", &json!({ "path_prefix": "/a/scripted/v2" }), 422)
    };
    play_scripted(any_mode(), change, async |act, upstream, _| {
        let host = "any.example";
        for (request, status) in [
            // Hosts match without port and case. A wildcard matches only subdomains.
            (("POST", "pay.example", "/a/scripted/host-1"), Some(409)),
            (("POST", "PAY.example:8443", "/a/scripted/host-2"), Some(409)),
            (("POST", "a.b.shop.example", "/a/scripted/host-3"), Some(409)),
            (("POST", "shop.example", "/a/scripted/host-4"), None),
            (("POST", "notshop.example", "/a/scripted/host-5"), None),
            (("POST", "xpay.example", "/a/scripted/host-6"), None),
            (("POST", "pay.example", "/b/scripted/host-7"), None),
            // A PUT with a key needs no `methods`.
            (("PUT", "pay.example", "/a/scripted/host-8"), Some(409)),
            // It comes before the rules below.
            (("PATCH", "pay.example", "/a/scripted/exact"), Some(409)),
            // The exact path, whatever the query; by default also PATCH.
            (("POST", host, "/a/scripted/exact"), Some(400)),
            (("PATCH", host, "/a/scripted/exact?b=/c"), Some(400)),
            (("POST", host, "/a/scripted/exactly"), None),
            (("POST", host, "/a/scripted/exact/x"), None),
            (("GET", host, "/a/scripted/exact"), None),
            // The whole path must match, without the query. Otherwise the prefix rule applies.
            (("POST", host, "/a/scripted/v1"), Some(409)),
            (("PUT", host, "/b/scripted/v27/x?y=1"), Some(409)),
            (("POST", host, "/a/scripted/v2"), Some(409)),
            (("POST", host, "/a/scripted/v2/x/y"), Some(400)),
            (("POST", host, "/a/scripted/void"), Some(400)),
            (("DELETE", host, "/a/scripted/v3"), Some(400)),
            (("PUT", host, "/a/scripted/v4/1"), None),
            (("POST", host, "/c/scripted/v5"), None),
            (("POST", host, "/b/scripted/void"), None),
            (("PATCH", host, "/b/scripted/v6"), None),
        ] {
            let had = applied_rule(act, upstream, request).await?;
            ensure!(had == status, "{request:?} was had by {had:?} and not {status:?}");
        }
        Ok(())
    })
    .await;
}

/// Sends this request, then other spellings of it. They must not execute again.
async fn check_paid_once(
    act: &Act<'_>,
    upstream: &Scripted,
    (to, name): (SocketAddr, &str),
    request: &[u8],
) -> anyhow::Result<()> {
    number_responses(upstream, name);
    for replayed in [None, Some("true")] {
        let (_, response) = raw::converse(to, request).await?;
        ensure!(response.status() == Some(201), "{name}: {response:?}");
        ensure!(response.header("idempotent-replayed") == replayed, "{name}: {response:?}");
    }
    let usual = raw_post("POST", "api.example", &path("payments", name), name);
    let (_, response) = raw::converse(act.gateway(), &usual).await?;
    let refused = String::from_utf8_lossy(&response.body).contains(REUSED);
    ensure!(
        refused || response.header("idempotent-replayed") == Some("true"),
        "{name}: {response:?}"
    );
    upstream.received(name, 1).map(drop)
}

/// Everything goes to the scripted upstream, and only `api.example` has the rule `payments`.
fn with_one_host(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["match"]["hosts"] = json!(["api.example"]);
    let route = "- match: { prefix: / }\n  route: { cluster: scripted, timeout: 0s }";
    setup.ingress.insert_before("- match: { safe_regex", route)?;
    setup.inner.insert_before("- match: { safe_regex", route)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_spelling_of_a_guarded_request_is_paid_once() {
    play_scripted(any_mode(), with_one_host, async |act, upstream, _| {
        let host = "api.example";
        for (name, method, host, path) in [
            ("case", "POST", host, "/Payments/scripted/case"),
            ("final-dot", "POST", "api.example.", "/payments/scripted/final-dot"),
            (
                "final-dot-and-port",
                "POST",
                "API.example.:80",
                "/payments/scripted/final-dot-and-port",
            ),
            ("parameter-before", "POST", host, "/;a/payments/scripted/parameter-before"),
            ("parameter-behind", "POST", host, "/payments;a=1/scripted/parameter-behind"),
            ("parent", "POST", host, "/orders/..;/payments/scripted/parent"),
            ("override", "PUT", host, "/payments/scripted/override"),
        ] {
            let request = String::from_utf8(raw_post(method, host, path, name))?;
            let request = match method {
                "PUT" => request
                    .replace("content-length", "x-http-method-override: post\r\ncontent-length"),
                _ => request,
            };
            check_paid_once(act, upstream, (act.gateway(), name), request.as_bytes()).await?;
        }
        let unmatched = act.stage.first_gateway().statistic(UNMATCHED).await?;
        ensure!(unmatched == 0, "{unmatched} passed without a rule");
        Ok(())
    })
    .await;
}

/// Envoy accepts methods in lower case over HTTP/2, but not over HTTP/1.
const LOWER_CASE: &str = r#"- name: lower
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(request) request:headers():replace(":method", "post") end"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_method_in_lower_case_over_http2_is_paid_once() -> anyhow::Result<()> {
    let front = ports::free()?;
    let change = |setup: &mut Setup| {
        http2::put_in_front(front, setup)?;
        setup.ingress.insert_before("- name: envoy.filters.http.router", LOWER_CASE)
    };
    play_scripted(any_mode(), change, async |act, upstream, _| {
        let name = "lower-case";
        let request = raw_post("POST", "api.example", &path("payments", name), name);
        check_paid_once(act, upstream, (front, name), &request).await
    })
    .await;
    Ok(())
}

const UNMATCHED: &str = "wasmcustom.latchkey_unmatched";

/// A route that says that it has no rule.
fn with_a_route_that_is_off(setup: &mut Setup) -> anyhow::Result<()> {
    with_one_host(setup)?;
    let off = "- match: { prefix: /off/ }\n  route: { cluster: scripted, timeout: 0s }\n  \
               metadata: { filter_metadata: { latchkey: { rule: \"off\" } } }";
    setup.ingress.insert_before("- match: { prefix: / }", off)
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_without_a_rule_pass_and_are_counted_if_they_may_change_something() {
    let place = [(Mode::Detached, StoreKind::Sqlite)];
    play_scripted(&place, with_a_route_that_is_off, async |act, upstream, _| {
        let mut expected = 0;
        for (number, (method, path, counts)) in [
            (Method::POST, "/other", true),
            (Method::DELETE, "/payments", true),
            (Method::from_bytes(b"PURGE")?, "/payments", true),
            (Method::GET, "/other", false),
            (Method::POST, "/off", false),
        ]
        .into_iter()
        .enumerate()
        {
            let name = &format!("passes-{number}");
            number_responses(upstream, name);
            let request = Request::new(method, &format!("{path}/{name}")).key(name);
            for number in [1, 2] {
                check_unguarded(act, &request, number).await?;
                expected += u64::from(counts);
            }
            let unmatched = act.stage.first_gateway().statistic(UNMATCHED).await?;
            ensure!(unmatched == expected, "{request}: {unmatched} and not {expected}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_without_a_rule_are_rejected_if_the_configuration_says_so() {
    let change = |setup: &mut Setup| {
        setup.filter["on_unmatched"] = json!("reject");
        with_a_route_that_is_off(setup)
    };
    let place = [(Mode::Detached, StoreKind::Sqlite)];
    play_scripted(&place, change, async |act, upstream, _| {
        number_responses(upstream, "refused");
        for request in
            [Request::post("/other/refused"), Request::new(Method::PUT, "/payments/refused")]
        {
            check_problem(&act.send(&request.key("a")).await?, 403, "idempotency-rule-missing")?;
        }
        upstream.received("refused", 0)?;
        for request in [Request::post("/off/passes"), Request::new(Method::GET, "/other/passes")] {
            number_responses(upstream, "passes");
            check_unguarded(act, &request, 1).await?;
        }
        Ok(())
    })
    .await;
}

/// Routes that name rules: one without a match, none, and an unknown one.
fn with_named_rules(setup: &mut Setup) -> anyhow::Result<()> {
    add_rule(setup, "named", &json!({ "methods": ["POST"] }), 409)?;
    add_rule(
        setup,
        "guarded-elsewhere",
        &json!({ "path_prefix": "/orders/", "hosts": ["no.example"] }),
        400,
    )?;
    let routes: String = [
        ("/named/", "named"),
        ("/payments/scripted/named", "named"),
        ("/elsewhere/", "guarded-elsewhere"),
        ("/payments/scripted/off", "off"),
        ("/unknown/", "nobody"),
        ("/payments/scripted/unknown", "Named"),
    ]
    .iter()
    .map(|(prefix, rule)| {
        format!(
            "- match: {{ prefix: {prefix} }}\n  route: {{ cluster: scripted, timeout: 0s }}\n  \
             metadata: {{ filter_metadata: {{ latchkey: {{ rule: \"{rule}\" }} }} }}\n"
        )
    })
    .collect();
    setup.ingress.insert_before("- match: { safe_regex", routes.trim_end())?;
    // Detached executions use these routes.
    let inner = "- match: { prefix: / }\n  route: { cluster: scripted, timeout: 0s }";
    setup.inner.insert_before("- match: { safe_regex", inner)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_of_a_route_overrides_every_match() {
    play_scripted(any_mode(), with_named_rules, async |act, upstream, _| {
        let host = "payments.example";
        for (request, status) in [
            (("POST", host, "/named/plain"), Some(409)),
            (("POST", host, "/payments/scripted/named"), Some(409)),
            (("POST", host, "/elsewhere/its-match-does-not-count"), Some(400)),
            (("PATCH", host, "/elsewhere/its-methods-are-the-default"), Some(400)),
            (("PUT", host, "/named/other-method"), None),
            (("PATCH", host, "/named/other-default"), None),
            (("POST", host, "/payments/scripted/off"), None),
            (("POST", host, "/payments/scripted/its-own"), Some(422)),
        ] {
            let had = applied_rule(act, upstream, request).await?;
            ensure!(had == status, "{request:?} was had by {had:?} and not {status:?}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_with_an_unknown_rule_executes_nothing() {
    play_scripted(any_mode(), with_named_rules, async |act, upstream, _| {
        for path in ["/unknown/keyed", "/payments/scripted/unknown"] {
            let name = path.rsplit('/').next().unwrap_or_default();
            number_responses(upstream, name);
            let keyed = Request::post(path).key(name);
            let get = Request::new(Method::GET, path);
            for request in [&keyed, &keyed, &keyed.clone().without_key(), &get] {
                let refused = act.send(request).await?;
                check_problem(&refused, 500, "idempotency-rule-unknown")?;
                ensure!(refused.json()["retryable"] == false, "{:?}", refused.body);
            }
            upstream.received(name, 0)?;
        }
        let refused = "wasmcustom.latchkey_refused";
        let refused = act.stage.first_gateway().statistic(refused).await?;
        ensure!(refused == 8, "{refused} were refused");
        Ok(())
    })
    .await;
}

/// A rule with three key headers. `upstream` sets which key the upstream gets.
fn several_fields(upstream: &'static str) -> impl Fn(&mut Setup) -> anyhow::Result<()> {
    move |setup| {
        setup.rule("payments")["key"] = json!({
            "header": "Idempotency-Key",
            "also": ["PayPal-Request-Id", "x-idempotency-key"],
            "upstream": upstream,
        });
        Ok(())
    }
}

const FIELDS: [&str; 3] = ["idempotency-key", "paypal-request-id", "x-idempotency-key"];

/// The lines of all key fields that the upstream got.
fn keys_received(upstream: &Scripted, name: &str) -> anyhow::Result<Vec<(String, String)>> {
    let received = upstream.received(name, 1)?;
    let lines = received.into_iter().flat_map(|request| request.headers);
    Ok(lines.filter(|(name, _)| FIELDS.contains(&name.as_str())).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_can_be_in_any_key_headers_if_they_agree() {
    play_scripted(any_mode(), several_fields("derived"), async |act, upstream, _| {
        for first in FIELDS {
            let name = &format!("first-in-{first}");
            number_responses(upstream, name);
            let request = Request::post(&path("payments", name));
            check_number(act, &request.clone().header(first, name), 1, false).await?;
            for again in FIELDS {
                check_number(act, &request.clone().header(again, name), 1, true).await?;
                let quoted = request.clone().header(again, format!("\"{name}\""));
                check_number(act, &quoted, 1, true).await?;
                let twice = request.clone().header(first, name).header(again, name);
                let mut invalid =
                    vec![request.clone().header(again, name).header(first, "another")];
                if again == first {
                    invalid.push(twice);
                } else {
                    check_number(act, &twice, 1, true).await?;
                }
                for two in invalid {
                    let refused = act.send(&two).await?;
                    check_problem(&refused, 400, INVALID)?;
                    let detail = refused.json()["detail"].to_string();
                    ensure!(detail.contains("`idempotency-key`"), "{detail}");
                }
            }
            let keys = keys_received(upstream, name)?;
            let mut wanted = vec!["idempotency-key", first];
            wanted.dedup();
            ensure!(keys.iter().map(|(header, _)| header).eq(wanted), "{keys:?}");
            ensure!(keys[0].1.len() == 36 && keys[0].1 != *name, "{keys:?}");
            ensure!(keys.iter().all(|(_, key)| *key == keys[0].1), "{keys:?}");
        }
        let none = act.send(&Request::post(&path("payments", "none"))).await?;
        check_problem(&none, 400, MISSING)?;
        upstream.received("none", 0).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_upstream_gets_the_clients_own_key_if_the_rule_says_so() {
    play_scripted(&EVERY_MODE, several_fields("client"), async |act, upstream, _| {
        for field in FIELDS {
            for (number, key) in ["plain", "\"quoted\"", "\"with\";a=1"].into_iter().enumerate() {
                let name = &format!("{field}-{number}");
                number_responses(upstream, name);
                let request = Request::post(&path("payments", name));
                let key = key.replacen(['p', 'q', 'w'], &format!("{name}-"), 1);
                check_number(act, &request.header(field, &key), 1, false).await?;
                let keys = keys_received(upstream, name)?;
                ensure!(keys == [(field.to_owned(), key)], "the upstream got {keys:?}");
                let received = upstream.received(name, 1)?;
                ensure!(
                    received[0].header("idempotency-attempt") == Some("1"),
                    "{:?}",
                    received[0]
                );
            }
        }
        Ok(())
    })
    .await;
}
