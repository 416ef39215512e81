//! What an order stores about each key that tries to pay it, and what retries with that key get.

use super::*;
use crate::record::attempts::{Call, Fate};
use crate::time::{StoreTime, micros};

#[test]
fn a_key_without_an_effect_gets_order_completed_after_another_key_has_paid() {
    let (mut store, first) = first_try(HOLD);
    store.fail(&first, FailKind::NeedsHeader);
    let second = store.runs(order_claim(2, "b", 2, HOLD));
    store.answer(&second, 201);
    assert_eq!(
        store.refuses(order_claim(3, "a", 3, HOLD)),
        Verdict::OrderCompleted { status: 201 }
    );
}

#[test]
fn a_retry_that_waited_for_its_own_key_in_an_order_does_not_run_after_that_key_fails() {
    let (mut store, first) = first_try(HOLD);
    store.fail(&first, FailKind::NotDone);
    let verdict = store.refuses(Claim { waited: true, ..order_claim(2, "a", 1, HOLD) });
    assert!(matches!(verdict, Verdict::RetryLater { .. }), "{verdict:?}");
}

#[test]
fn an_orders_second_card_needs_no_backoff_even_if_the_clock_has_gone_back() {
    let mut store = answered(402);
    store.env.now = StoreTime(START.0 - micros(SECOND));
    store.runs(order_claim(2, "b", 2, HOLD));
}

#[test]
fn an_order_blocked_by_an_ambiguous_response_lists_that_attempts_outcome_as_unknown() {
    let order = answered(409).record.unwrap();
    let attempts: Vec<_> =
        order.attempts.iter().map(|attempt| (attempt.fate, attempt.status, attempt.call)).collect();
    assert_eq!(attempts, [(Fate::Unknown, Some(409), Call::Ended)]);
}

#[test]
fn a_retryable_key_shows_as_waiting_for_a_retry_while_its_order_is_held_for_an_operator() {
    let (mut store, first) = first_try(HOLD);
    store.fail(&first, FailKind::SendAgain);
    store.refuses(order_claim(2, "b", 2, HOLD));
    let own =
        standing_of_key(store.the_record(), Identity::of_key(&first.subject).unwrap()).unwrap();
    assert_eq!((store.state(), own.standing), ("held", Standing::WaitsForRetry));
}

#[test]
fn an_order_keeps_the_response_of_an_earlier_declined_key_only_up_to_64_kib() {
    for (bytes, is_kept) in [(64 * 1024, true), (64 * 1024 + 1, false)] {
        let (mut store, ticket) = first_try(HOLD);
        let outcome = Sealed {
            status: 402,
            kind: FinalKind::Declined,
            text: "x".repeat(bytes).into(),
            ..outcome(1)
        };
        store.filter(FilterEvent::Complete { ticket, outcome: outcome.clone() });
        store.runs(order_claim(2, "b", 2, HOLD));
        assert_eq!(
            store.refuses(order_claim(3, "a", 1, HOLD)) == Verdict::Completed(outcome),
            is_kept
        );
    }
}

#[test]
fn an_order_at_its_key_limit_drops_its_oldest_declined_keys() {
    let (mut store, ticket) = first_try(HOLD);
    let mut declined = answered(402).record.unwrap();
    (declined.execution, declined.fence) =
        (crate::transition::tests::fixture::execution(9), Fence(1));
    store.record.as_mut().unwrap().of_order.as_mut().unwrap().earlier = vec![declined; TRIES_MAX];
    store.answer(&ticket, 402);
    assert_eq!(store.the_record().tries().count(), TRIES_MAX);
}

#[test]
fn a_keyless_request_for_an_order_keeps_its_upstream_key_when_it_follows_a_redirect() {
    let mut store = Store::new();
    let declined = store.runs(order_claim(1, "", 1, HOLD));
    store.answer(&declined, 402);
    let second = store.runs(order_claim(2, "", 1, HOLD));
    store.gets(&second, "307");
    let retry = store.runs(order_claim(3, "", 7, HOLD));
    assert_ne!(second.candidate.upstream_key, declined.candidate.upstream_key);
    assert_eq!(retry.candidate.upstream_key, second.candidate.upstream_key);
}

#[test]
fn a_late_outcome_of_an_orders_earlier_key_is_recorded_and_raises_the_orders_revision() {
    let (mut store, first) = first_try(HOLD);
    store.fail(&first, FailKind::NotDone);
    store.runs(order_claim(2, "b", 2, HOLD));
    let seen = store.seen();
    store.answer(&first, 402);
    assert!(store.changed && store.seen().revision > seen.revision);

    let mut store = answered(402);
    let fence = store.seen().fence;
    store.runs(order_claim(2, "b", 2, HOLD));
    assert_eq!(store.the_record().try_with_fence(fence).fence, fence);
}

#[test]
fn releasing_an_order_lets_the_key_that_got_an_ambiguous_response_run_again() {
    let mut store = answered(409);
    store.release(false);
    store.runs(order_claim(2, "a", 1, HOLD));
}
