//! What a program reads about a key in a response's headers.

use http::{HeaderMap, HeaderValue, StatusCode};
use latchkey_client::{KeyStanding, key_status, order_status};

fn header(name: &'static str, value: &'static str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(name, HeaderValue::from_static(value));
    headers
}

#[test]
fn only_a_missing_header_is_no_standing() {
    assert_eq!(KeyStanding::of(&HeaderMap::new()), None);
    for (value, standing) in [
        ("running", KeyStanding::Running),
        ("unknown", KeyStanding::Unknown),
        ("waits_for_retry", KeyStanding::WaitsForRetry),
        ("succeeded", KeyStanding::Succeeded),
        ("declined", KeyStanding::Declined),
        ("from_a_later_release", KeyStanding::Unknown),
    ] {
        let headers = header("idempotency-key-standing", value);
        assert_eq!(KeyStanding::of(&headers), Some(standing), "{value}");
    }
}

#[test]
fn a_missing_or_invalid_status_is_none() {
    assert_eq!(key_status(&header("idempotency-key-status", "201")), Some(StatusCode::CREATED));
    assert_eq!(key_status(&header("idempotency-key-status", "paid")), None);
    assert_eq!(key_status(&HeaderMap::new()), None);
}

#[test]
fn the_status_of_an_order_is_not_that_of_the_key() {
    let completed = header("idempotency-order-status", "201");
    assert_eq!(order_status(&completed), Some(StatusCode::CREATED));
    assert_eq!((key_status(&completed), KeyStanding::of(&completed)), (None, None));
    assert_eq!(order_status(&header("idempotency-key-status", "201")), None);
}
