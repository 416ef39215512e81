//! Which rule a request with or without a session gets, and who can share a response.

use latchkey_core::config::Config;
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::problem::Kind;
use latchkey_core::request::cookies;
use latchkey_core::time::StoreTime;
use serde_json::{Value, json};

use super::{Decision, admit, admitted, complete, request};

fn rules(rules: &Value) -> Config {
    Config::from_json(json!({ "rules": rules }).to_string().as_bytes()).unwrap()
}

#[test]
fn only_the_same_caller_has_a_double_clicks_fingerprint() {
    let (secret, short) = ("JWT 0123456789abcdef", "Token 0123456789abcde");
    for (session, token, differing, is_shared) in [
        ("header:authorization", secret, "cookie", true),
        ("header:authorization", secret, "x-api-key", false),
        ("header:authorization", short, "cookie", false),
        ("header:authorization", "JWT null", "cookie", false),
        ("header:authorization", "Basic dW5kZWZpbmVkOnVuZGVmaW5lZA==", "cookie", false),
        ("header:authorization", "Basic YW5uYTpoZXItb3duLXdvcmQ=", "cookie", true),
        ("header:authorization", "Token-of+undefined", "cookie", false),
        ("header:authorization", "0123456789abcdef anna", "cookie", true),
        ("path:cart", secret, "cookie", false),
        ("path:cart", secret, "authorization", false),
        ("path:cart", secret, "x-csrf-token", true),
    ] {
        for fingerprint in [json!({}), json!({ "headers": ["x-shop"] })] {
            let config = rules(
                &json!([{ "paths": ["/{cart}"], "one_at_a_time": session, "fingerprint": fingerprint, "execute": { "cluster": "inner" } }]),
            );
            let with = |value: &[u8]| {
                complete(
                    &config,
                    &request(&[("authorization", token.as_bytes()), (differing, value)]),
                    b"",
                )
                .claim
            };
            assert_eq!(
                with(b"a=1").is_request_of(&with(b"a=2").candidates[0]),
                is_shared,
                "{session} {token} {differing} {fingerprint}"
            );
        }
    }
}

#[test]
fn a_short_cookie_with_a_digit_has_one_lock_and_shares_no_response_with_other_cookies() {
    let config = rules(&json!([{ "paths": ["/payments"], "one_at_a_time": "cookie:cart" }]));
    for (cart, is_guest) in [
        ("48213", false),
        ("100", false),
        ("c-7", false),
        ("123456789012345", false),
        ("-1", true),
        ("none", true),
        ("JWT%20none", true),
    ] {
        let [first, second] = [1, 2].map(|visit| {
            let cookies = format!("cart={cart}; visit={visit}");
            complete(&config, &request(&[("cookie", cookies.as_bytes())]), b"").claim
        });
        assert_eq!(first.subject.session_request().guest.is_empty(), !is_guest, "{cart}");
        assert!(!first.is_request_of(&second.candidates[0]), "{cart}");
    }
}

#[test]
fn a_request_without_a_session_goes_on_to_the_next_rule() {
    let rule =
        |name, session| json!({ "name": name, "paths": ["/payments"], "one_at_a_time": session });
    let config = rules(&json!([rule("a", "cookie:sid"), rule("b", "header:authorization")]));
    for cookie in ["", "sid=", "sid=deleted", "sid=undefined", "other=1"] {
        let with = |token: &[u8]| {
            admit(&config, request(&[("cookie", cookie.as_bytes()), ("authorization", token)]), &())
        };
        assert_eq!(with(b"Bearer abc").rule, Some(1), "{cookie}");
        assert!(matches!(with(b"Bearer null").decision, Decision::Unkeyed), "{cookie}");
    }
}

#[test]
fn a_carts_id_is_hidden_in_every_spelling_of_its_path_and_an_overlong_path_is_refused() {
    let config = rules(&json!([{ "paths": ["/carts/{cart}/pay"], "one_at_a_time": "path:cart" }]));
    for path in ["/carts/s3cr3t/pay", "/carts/s3cr3t/pay.js", "//carts/s3cr3t/pay/"] {
        let shown =
            complete(&config, &request(&[(":path", path.as_bytes())]), b"").claim.subject.request;
        assert!(shown.starts_with("POST /carts/{cart}/pay"), "{shown}");
    }
    let long = |start| {
        admitted(
            &config,
            &request(&[(":path", format!("{start}{}/pay", "a".repeat(9000)).as_bytes())]),
        )
    };
    assert_eq!((long("/carts/"), long("/search/")), (Err((414, Kind::NotGuardable)), Ok(false)));
}

#[test]
fn a_response_keeps_a_cookie_only_with_the_same_value_and_a_future_expiry() {
    let secrets = [Secret::new("a".to_owned(), b"a")];
    for (line, is_kept) in [
        ("cart=a%3Ab; Path=/", true),
        ("cart=a:b; expires=Thu, 01 Jan 1970 00:00:00 GMT; Max-Age=60", true),
        ("cart=a:b; Expires=Fri, 01 Jan 2100 00:00:00 GMT", true),
        ("cart=a:c", false),
        ("cart=a:b; expires=Thu, 1-Jan-70 00:00:00 -0000", false),
        ("cart=a:b; max-age=0", false),
        ("cart=a:b; expires=Thu, 01-Jan-1970 00:00:01 GMT", false),
    ] {
        let set = cookies::set_by(
            &[("set-cookie".to_owned(), line.into())],
            &secrets[0],
            StoreTime(1 << 50),
        );
        assert_eq!(set == cookies::carried(b"cart=a:b", &secrets), is_kept, "{line}");
    }
}
