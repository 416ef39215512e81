use std::time::{Duration, SystemTime};

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use super::{Outcome, wait_before_retry};

const BACKOFF: Duration = Duration::from_millis(100);
const LEFT: Duration = Duration::from_secs(60);

/// The wait in milliseconds after a response with this status, headers and `retryable`.
fn wait_ms(status: u16, lines: &[(&str, &str)], retryable: Option<bool>) -> Option<u128> {
    let headers: HeaderMap = lines
        .iter()
        .map(|(name, value)| {
            (name.parse::<HeaderName>().unwrap(), value.parse::<HeaderValue>().unwrap())
        })
        .collect();
    let status = StatusCode::from_u16(status).unwrap();
    let outcome = Outcome::Response { status, headers: &headers, retryable };
    let now = httpdate::parse_http_date("Tue, 01 Dec 2026 10:00:00 GMT").unwrap();
    wait_before_retry(outcome, BACKOFF, LEFT, now).map(|wait| wait.as_millis())
}

#[test]
fn the_status_decides_if_nothing_else_does() {
    for status in [429, 502, 503, 504] {
        assert_eq!(wait_ms(status, &[], None), Some(100), "{status}");
    }
    for status in [200, 201, 303, 400, 401, 403, 404, 409, 422, 500, 501] {
        assert_eq!(wait_ms(status, &[], None), None, "{status}");
    }
}

#[test]
fn a_409_is_retried_if_it_says_when() {
    assert_eq!(wait_ms(409, &[("retry-after", "1")], None), Some(1_100));
    assert_eq!(wait_ms(422, &[("retry-after", "1")], None), None);
}

#[test]
fn the_service_decides_before_the_status() {
    for (status, header, retryable, retried) in [
        (202, Some("true"), None, true),
        (202, Some("false"), None, false),
        (402, Some("true"), None, true),
        (409, Some("true"), None, true),
        (500, Some("true"), None, true),
        (503, Some("false"), None, false),
        (409, None, Some(true), true),
        (503, None, Some(false), false),
        // The header is newer than a stored body.
        (503, Some("false"), Some(true), false),
        (503, Some("perhaps"), None, true),
    ] {
        let lines: Vec<_> = header.map(|value| ("x-should-retry", value)).into_iter().collect();
        let wait = wait_ms(status, &lines, retryable);
        assert_eq!(wait.is_some(), retried, "{status} {header:?} {retryable:?}");
    }
}

#[test]
fn retry_after_is_a_number_of_seconds_or_a_date() {
    for (value, wait) in [
        ("0", Some(100)),
        ("7", Some(7_100)),
        ("Tue, 01 Dec 2026 10:00:09 GMT", Some(9_100)),
        ("Tue, 01 Dec 2026 09:00:00 GMT", Some(100)),
        ("soon", Some(100)),
        // Later than the deadline.
        ("60", None),
        ("18446744073709551615", None),
        ("Tue, 01 Dec 2026 11:00:00 GMT", None),
    ] {
        assert_eq!(wait_ms(503, &[("retry-after", value)], None), wait, "{value}");
    }
}

#[test]
fn a_lost_response_is_retried_until_the_deadline() {
    let wait = |left| wait_before_retry(Outcome::Lost, BACKOFF, left, SystemTime::UNIX_EPOCH);
    assert_eq!(wait(LEFT), Some(BACKOFF));
    assert_eq!(wait(BACKOFF), None);
}
