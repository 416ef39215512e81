//! Hint headers on the service's response, which tell a client its key's state and whether to retry.

use super::fixture::{ASK, HOLD, REEXECUTE};
use crate::http::classify::challenge::Challenge;
use crate::http::classify::{Advice, UpstreamResponse};
use crate::http::hint::Hint;
use crate::operation::FailKind::{Ambiguous, NeverSent, NotDone, SendAgain};
use crate::record::key_standing::KeyStanding;
use crate::record::key_standing::Standing::{Declined, Succeeded, Unknown};

fn response(status: u16) -> UpstreamResponse<'static> {
    UpstreamResponse { status: Some(status), ..UpstreamResponse::default() }
}

#[test]
fn a_final_response_gets_retry_hint_headers_only_if_its_status_would_mislead() {
    let table = [
        (Succeeded, 201, false),
        (Declined, 402, false),
        (Declined, 422, false),
        (Declined, 200, true),
        (Declined, 409, true),
        (Unknown, 302, false),
        (Unknown, 422, true),
        (Unknown, 500, true),
    ];
    for (standing, status, has_hint) in table {
        let expected =
            has_hint.then_some(Hint { is_pending: false, should_retry: false, standing });
        assert_eq!(
            Hint::for_result(KeyStanding { standing, status: Some(status) }, status),
            expected
        );
    }
}

#[test]
fn a_non_final_response_tells_the_client_whether_a_retry_helps() {
    let challenge = Some(Challenge::BeforeWork);
    let advice = Advice::of(|name| (name == "x-should-retry").then_some("false"));
    let table = [
        (response(500), Ambiguous, ASK, Some(true)),
        (response(500), Ambiguous, HOLD, Some(false)),
        (response(500), Ambiguous, REEXECUTE, Some(true)),
        (UpstreamResponse { advice, ..response(500) }, Ambiguous, REEXECUTE, Some(false)),
        (response(402), NotDone, HOLD, Some(true)),
        (response(423), SendAgain, HOLD, Some(true)),
        (response(503), NeverSent, HOLD, Some(true)),
        (response(404), NeverSent, HOLD, Some(false)),
        (response(401), NotDone, HOLD, None),
        (response(403), NotDone, HOLD, None),
        (response(429), NotDone, HOLD, None),
        (UpstreamResponse { challenge, ..response(402) }, NotDone, HOLD, None),
        (response(403), Ambiguous, REEXECUTE, Some(true)),
    ];
    for (response, kind, on_ambiguous, should_retry) in table {
        let expected = should_retry.map(|should_retry| Hint {
            is_pending: false,
            should_retry,
            standing: Unknown,
        });
        let hint = Hint::for_failure(&response, kind, on_ambiguous, Unknown);
        assert_eq!(hint, expected, "{:?}, {kind:?}, {on_ambiguous:?}", response.status);
    }
}

#[test]
fn a_streamed_response_is_marked_outcome_unknown_if_its_status_could_mislead_the_client() {
    let accepted = |outcome| UpstreamResponse { outcome: Some(outcome), ..response(202) };
    for plain in [response(200), response(401), response(503), accepted(b"final")] {
        assert_eq!(Hint::for_stream(&plain), None, "{plain:?}");
    }
    for unclear in [response(402), response(422), accepted(b"declined")] {
        let expected = Hint { is_pending: false, should_retry: false, standing: Unknown };
        assert_eq!(Hint::for_stream(&unclear), Some(expected), "{unclear:?}");
    }
}

#[test]
fn a_retry_hint_has_the_headers_that_client_libraries_obey() {
    let expected = [
        ("x-should-retry", "true"),
        ("stripe-should-retry", "true"),
        ("idempotency-key-standing", "unknown"),
    ];
    let expected = expected.map(|(name, value)| (name.to_owned(), Vec::from(value)));
    assert_eq!(Vec::from_iter(Hint::UNSTORED_FAILURE.headers()), expected);
}
