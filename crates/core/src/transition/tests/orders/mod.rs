//! Tests of orders under `once_per`, for the cases that the model checker leaves out.

mod duplicates;
mod meanings;
mod names;
mod observed;
mod restores;
mod tries;

use std::time::Duration;

use super::fixture::{
    ASK, HOLD, LEASE, REEXECUTE, SECOND, START, Store, TTL, failure, granted, order_claim, outcome,
    release, replay,
};
use crate::data_loss::{Trace, joined};
use crate::doubt::{Case, Decision, Doubt, OtherKeys, doubts};
use crate::key::identity::Identity;
use crate::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, OperatorEvent, OperatorReply, Reply,
    Ticket, Verdict,
};
use crate::record::key_standing::Standing;
use crate::record::order::TRIES_MAX;
use crate::record::placeholder::{Placeholder, PlaceholderKind, Stored};
use crate::record::{Fence, FinalKind, OnAmbiguous, Redirect, Sealed};
use crate::transition::duplicates::{Cause, Finding};
use crate::transition::names::NameInStore;
use crate::transition::order::names::obstacle;
use crate::transition::order::{standing_for, standing_of_key};
use crate::wire::{Message as _, decode_operation, encode_operation, encode_record, state_v1};

impl Store {
    #[track_caller]
    #[expect(clippy::needless_pass_by_value, reason = "like the other requests")]
    fn runs(&mut self, claim: Claim) -> Ticket {
        claim.ticket(granted(self.claim(claim.clone())))
    }

    #[track_caller]
    fn refuses(&mut self, claim: Claim) -> Verdict {
        let reply = self.claim(claim);
        let Reply::NotClaimed(verdict) = reply else { panic!("the claim was answered {reply:?}") };
        verdict
    }

    fn reopen(&mut self, upstream_key: &str) -> OperatorReply {
        self.reopen_up_to(upstream_key, None)
    }

    fn reopen_up_to(&mut self, upstream_key: &str, fence: Option<Fence>) -> OperatorReply {
        let upstream_key = upstream_key.to_owned();
        self.operator(self.seen(), OperatorEvent::Reopen { upstream_key, fence })
    }
}

/// An order that key `a` has claimed with card 1. The attempt is still running.
fn first_try(policy: OnAmbiguous) -> (Store, Ticket) {
    let mut store = Store::new();
    let ticket = store.runs(order_claim(1, "a", 1, policy));
    (store, ticket)
}

fn answered(status: u16) -> Store {
    let (mut store, ticket) = first_try(HOLD);
    store.answer(&ticket, status);
    store
}

fn status_of(verdict: &Verdict) -> Option<u16> {
    if let Verdict::Completed(outcome) = verdict { Some(outcome.status) } else { None }
}

#[test]
fn a_paid_order_is_replayed_to_the_same_request_and_closed_to_any_other() {
    let mut store = answered(201);
    for key in ["a", "b", ""] {
        assert_eq!(store.refuses(order_claim(2, key, 1, HOLD)), replay(1), "{key}");
    }
    for key in ["b", ""] {
        let completed = Verdict::OrderCompleted { status: 201 };
        assert_eq!(store.refuses(order_claim(2, key, 2, HOLD)), completed, "{key}");
    }
    assert_eq!(store.refuses(order_claim(2, "a", 2, HOLD)), Verdict::Mismatch(Vec::new()));
}

#[test]
fn a_declined_key_keeps_its_decline_after_another_key_has_paid() {
    let mut store = answered(402);
    let second = store.runs(order_claim(2, "b", 2, HOLD));
    assert_eq!((second.candidate.upstream_key.as_str(), second.attempt), ("derived-b", 1));
    store.complete(&second);
    assert_eq!(status_of(&store.refuses(order_claim(3, "a", 1, HOLD))), Some(402));
}

#[test]
fn a_key_that_waited_for_another_key_of_its_order_runs_after_the_other_key_fails() {
    for status in [402, 429] {
        let (mut store, first) = first_try(HOLD);
        if status == 402 {
            store.answer(&first, status)
        } else {
            store.fail(&first, FailKind::NotDone)
        };
        store.runs(Claim { waited: true, ..order_claim(2, "b", 1, HOLD) });
    }
}

#[test]
fn an_ambiguous_response_blocks_the_orders_other_keys_and_is_replayed_to_its_own_key() {
    for status in [409, 424, 500] {
        let mut store = answered(status);
        assert_eq!((store.state(), store.counts.holds), ("held", 1), "{status}");
        assert_eq!(store.the_record().subject.key, "a");
        assert_eq!(status_of(&store.refuses(order_claim(2, "a", 1, HOLD))), Some(status));
        let held = Verdict::Held { last_status: Some(status) };
        assert_eq!(store.refuses(order_claim(3, "b", 1, HOLD)), held);
        assert_eq!(store.release(false), OperatorReply::Released);
        store.runs(order_claim(4, "b", 2, HOLD));
    }
}

#[test]
fn the_service_is_asked_whether_an_order_was_paid_after_an_ambiguous_response() {
    let (mut store, ticket) = first_try(ASK);
    store.answer(&ticket, 409);
    assert_eq!(
        store.refuses(order_claim(2, "b", 2, ASK)),
        Verdict::Asking { last_status: Some(409), has_open_call: false }
    );
    assert_eq!(store.close(), OperatorReply::Released);
    store.runs(order_claim(3, "b", 2, ASK));
}

#[test]
fn a_retryable_key_that_may_have_paid_blocks_the_orders_other_keys_but_not_its_own_retry() {
    for kind in [FailKind::Ambiguous, FailKind::Unavailable, FailKind::SendAgain] {
        let (mut store, ticket) = first_try(REEXECUTE);
        store.fail(&ticket, kind);
        assert_eq!(store.state(), "retryable", "{kind:?}");
        let held = Verdict::Held { last_status: None };
        assert_eq!(store.refuses(order_claim(2, "b", 2, REEXECUTE)), held, "{kind:?}");
        assert_eq!(store.state(), "held", "{kind:?}");
        assert_eq!(store.runs(order_claim(3, "a", 1, REEXECUTE)).attempt, 2, "{kind:?}");
    }
}

#[test]
fn a_redirect_reserves_the_order_for_the_request_that_follows_the_redirect() {
    for key in ["a", ""] {
        let mut store = Store::new();
        let ticket = store.runs(order_claim(1, key, 1, HOLD));
        let redirect = Some(Box::new(Redirect { from: [1; 32], to: [2; 32] }));
        let outcome =
            Sealed { status: 307, kind: FinalKind::of(307, None), redirect, ..outcome(1) };
        store.filter(FilterEvent::Complete { ticket, outcome });
        assert_eq!(store.state(), "completed");
        let held = Verdict::Held { last_status: Some(307) };
        assert_eq!(store.refuses(order_claim(2, "b", 3, HOLD)), held);

        let follower = store.runs(order_claim(3, key, 2, HOLD));
        store.fail(&follower, FailKind::NotDone);
        assert!(matches!(store.refuses(order_claim(4, "b", 3, HOLD)), Verdict::Held { .. }));
    }
}

#[test]
fn a_request_without_a_key_gets_a_new_upstream_key_after_a_decline_and_only_then() {
    let mut store = Store::new();
    let first = store.runs(order_claim(1, "", 1, HOLD));
    store.fail(&first, FailKind::NotDone);
    let other_card = store.runs(order_claim(2, "", 2, HOLD));
    store.fail(&other_card, FailKind::Ambiguous);
    store.release(false);
    let released = store.runs(order_claim(3, "", 2, HOLD));
    store.answer(&released, 402);
    let after_decline = store.runs(order_claim(4, "", 2, HOLD));
    store.fail(&after_decline, FailKind::NotDone);
    let retry = store.runs(order_claim(5, "", 2, HOLD));

    let [first, other_card, released, after_decline, retry] =
        [first, other_card, released, after_decline, retry].map(|it| it.candidate.upstream_key);
    assert_eq!([&other_card, &released], [&first, &first]);
    assert_ne!(after_decline, first);
    assert_eq!(retry, after_decline);
}

#[test]
fn a_new_key_does_not_get_around_the_services_retry_after() {
    let (mut store, ticket) = first_try(HOLD);
    let busy = Fail { retry_after: 9 * SECOND, ..failure(&ticket, FailKind::NotDone) };
    store.filter(FilterEvent::Fail(busy));
    assert!(matches!(store.refuses(order_claim(2, "b", 2, HOLD)), Verdict::RetryLater { .. }));
    store.pass(9 * SECOND);
    store.runs(order_claim(3, "b", 2, HOLD));
}

#[test]
fn backoff_grows_with_an_orders_declines_but_never_blocks_it_for_good() {
    let (mut store, mut pauses) = (Store::new(), Vec::new());
    for number in 1..=60 {
        let claim = order_claim(number, &format!("key-{number}"), number, HOLD);
        let mut reply = store.claim(claim.clone());
        if let Reply::NotClaimed(Verdict::RetryLater { after: after_us }) = reply {
            pauses.push(after_us);
            store.pass(after_us);
            reply = store.claim(claim.clone());
        }
        let ticket = claim.ticket(granted(reply));
        let outcome = Sealed {
            status: 402,
            kind: FinalKind::of(402, None),
            text: vec![number; 10_000],
            ..outcome(number)
        };
        store.filter(FilterEvent::Complete { ticket, outcome });
    }
    assert!(pauses.len() == 51 && pauses.is_sorted(), "{pauses:?}");
    assert!(encode_record(store.the_record().clone()).len() < 100_000);
    let oldest = store.refuses(order_claim(99, "key-1", 1, HOLD));
    assert_eq!(oldest, Verdict::Observed { status: 402 }, "it has lost only its body");
}

#[test]
fn backoff_keeps_an_order_below_its_key_limit_even_over_the_longest_retention() {
    let total: Duration = (0..TRIES_MAX).map(crate::transition::order::pause).sum();
    assert!(total.as_secs() > crate::bounds::TTL_MAX_S);
}

#[test]
fn a_keyless_order_never_reuses_the_upstream_key_of_an_expired_decline() {
    let mut store = Store::new();
    let mut upstream_keys = std::collections::BTreeSet::new();
    for number in 1..=4 {
        let ticket = store.runs(order_claim(number, "", 1, HOLD));
        store.answer(&ticket, 402);
        store.pass(TTL - SECOND);
        assert!(upstream_keys.insert(ticket.candidate.upstream_key));
    }
    assert_eq!(store.the_record().tries().count(), 2);
}

#[test]
fn a_released_keys_late_success_pays_the_order_and_is_a_duplicate_if_another_key_has_paid() {
    for (second_status, is_listed) in [(201, true), (402, false)] {
        let (mut store, first) = first_try(HOLD);
        store.pass(LEASE);
        store.release(false);
        let second = store.runs(order_claim(2, "b", 2, HOLD));
        store.answer(&second, second_status);
        assert_eq!(store.complete(&first), Reply::Reported);

        let finding = Finding::of_order(store.the_record(), store.env.now);
        assert_eq!(finding.map(|it| it.cause), is_listed.then_some(Cause::OrderPaidTwice));
        assert_eq!(store.counts.suspected_duplicates, u64::from(is_listed));
        assert_eq!(store.refuses(order_claim(3, "a", 1, HOLD)), replay(1));
        let completed = Verdict::OrderCompleted { status: 201 };
        assert_eq!(store.refuses(order_claim(4, "c", 3, HOLD)), completed);
    }
}

#[test]
fn a_success_marks_the_order_paid_even_if_the_store_has_lost_its_claim() {
    let (mut store, first) = first_try(HOLD);
    store.lose();
    let second = store.runs(order_claim(2, "b", 2, HOLD));
    store.complete(&first);
    store.answer(&second, 402);
    assert_eq!(
        store.refuses(order_claim(3, "c", 3, HOLD)),
        Verdict::OrderCompleted { status: 201 }
    );
}

#[test]
fn reopening_makes_an_order_payable_again_and_repeating_it_never_undoes_a_newer_payment() {
    let (mut store, first) = first_try(HOLD);
    assert_eq!(store.reopen("derived-a"), OperatorReply::Live);
    store.answer(&first, 202);
    assert_eq!(store.reopen("derived-x"), OperatorReply::NotFound);
    assert_eq!(store.reopen("derived-a"), OperatorReply::Reopened);

    // Delayed copies of the old success must not make the reopened order count as paid.
    store.answer(&first, 202);
    store.note_done(&first);
    assert_eq!(store.refuses(order_claim(2, "a", 1, HOLD)), Verdict::Observed { status: 402 });
    let second = store.runs(order_claim(3, "b", 2, HOLD));
    store.complete(&second);
    assert_eq!(store.reopen("derived-a"), OperatorReply::AlreadyReopened);
    assert_eq!(
        store.refuses(order_claim(4, "c", 3, HOLD)),
        Verdict::OrderCompleted { status: 201 }
    );
    assert_eq!(store.counts.suspected_duplicates, 0);
}

#[test]
fn a_late_call_to_reopen_an_order_never_undoes_a_newer_attempt_with_the_same_upstream_key() {
    // Requests for one order that have no idempotency key send the same key upstream, even with different cards.
    for (key, card) in [("a", 1), ("", 1), ("", 2)] {
        let mut store = Store::new();
        let first = store.runs(order_claim(1, key, 1, HOLD));
        let upstream_key = first.candidate.upstream_key.clone();
        store.fail(&first, FailKind::Ambiguous);
        assert_eq!(store.reopen(&upstream_key), OperatorReply::Live);
        store.release(false);
        store.pass(SECOND);
        let second = store.runs(order_claim(2, key, card, HOLD));
        store.answer(&second, 202);

        assert_eq!(store.reopen(&upstream_key), OperatorReply::Changed);
        let late = store.reopen_up_to(&upstream_key, Some(first.fence));
        assert_eq!(late, OperatorReply::AlreadyReopened);
        let refused = store.refuses(order_claim(3, "b", 3, HOLD));
        assert_eq!(refused, Verdict::OrderCompleted { status: 202 });
        assert_eq!(store.reopen_up_to(&upstream_key, Some(second.fence)), OperatorReply::Reopened);
    }
}

#[test]
fn reopening_a_released_or_failed_key_keeps_its_late_202_from_blocking_the_order() {
    let failed = OperatorEvent::Resolve {
        outcome: Sealed { status: 402, kind: FinalKind::of(402, None), ..outcome(1) },
        force: false,
    };
    for decision in [release(false), failed] {
        let (mut store, first) = first_try(HOLD);
        store.fail(&first, FailKind::Ambiguous);
        store.operator(store.seen(), decision);
        assert_eq!(store.reopen("derived-a"), OperatorReply::Reopened);
        store.answer(&first, 202);
        store.runs(order_claim(2, "b", 2, HOLD));
    }
}

#[test]
fn a_key_from_observe_mode_is_checked_against_its_paid_order_before_it_runs_again() {
    let order = Stored::Record(answered(201).record.unwrap());
    for (policy, status, goes_to_order) in
        [(REEXECUTE, None, true), (REEXECUTE, Some(402), false), (HOLD, None, false)]
    {
        let claim = order_claim(2, "b", 2, policy);
        let kind =
            PlaceholderKind::Observed { namespace: String::new(), fingerprint: Vec::new(), status };
        let placeholder = Stored::Mark(Placeholder { until: START.plus(TTL), kind });
        let key = NameInStore { name: Identity([1; 32]), stored: Some(&placeholder) };
        let record = NameInStore { name: Identity::of(&claim.subject), stored: Some(&order) };
        assert_eq!(obstacle(&claim, &[key], &[record]).is_none(), goes_to_order, "{status:?}");
    }
}

#[test]
fn a_retryable_status_that_can_hide_a_success_allows_a_retry_but_blocks_the_orders_other_keys() {
    for (status, lets_other_key_run) in [(429, true), (500, false), (503, false)] {
        let (mut store, first) = first_try(HOLD);
        let fail = Fail { status: Some(status), ..failure(&first, FailKind::of_retryable(status)) };
        store.filter(FilterEvent::Fail(fail));
        let other = store.claim(order_claim(2, "b", 2, HOLD));
        assert_eq!(matches!(other, Reply::Claimed(_)), lets_other_key_run, "{status}");
        if !lets_other_key_run {
            let retry = store.runs(order_claim(3, "a", 1, HOLD));
            store.answer(&retry, 402);
            store.runs(order_claim(4, "b", 2, HOLD));
        }
    }
}

#[test]
fn a_key_with_a_shorter_retention_does_not_shorten_its_orders_retention() {
    let mut store = answered(402);
    let mut short = order_claim(2, "b", 2, HOLD);
    short.terms.ttl = TTL / 10;
    let second = store.runs(short);
    store.answer(&second, 402);
    store.pass(TTL / 2);
    assert_eq!(status_of(&store.refuses(order_claim(3, "a", 1, HOLD))), Some(402));
}

#[test]
fn a_key_keeps_its_result_while_its_order_is_open_again() {
    for status in [402, 302] {
        let (mut store, first) = first_try(HOLD);
        assert!(!store.record.as_ref().unwrap().has_result_for(first.execution));
        store.answer(&first, status);
        store.claim(order_claim(2, "b", 2, HOLD));
        let order = store.record.unwrap();
        assert!(order.unresolved() && order.has_result_for(first.execution), "{status}");
    }
}

#[test]
fn an_order_that_a_redirect_has_made_stuck_can_be_reopened() {
    let mut store = answered(302);
    assert_eq!(
        store.refuses(order_claim(2, "b", 2, HOLD)),
        Verdict::Held { last_status: Some(302) }
    );
    assert_eq!(store.reopen("derived-a"), OperatorReply::Reopened);
    store.runs(order_claim(3, "b", 2, HOLD));
}

#[test]
fn deleting_an_order_raises_a_warning_only_if_the_order_is_paid() {
    for (status, expected) in [(201, vec![Doubt::OrderPaid]), (402, Vec::new())] {
        let (store, others) = (answered(status), OtherKeys::default());
        let record = store.the_record();
        let case = Case { record, decision: Decision::Release, evidence: None, others: &others };
        assert_eq!(doubts(&case, store.env.now), expected);
    }
}

#[test]
fn deleting_a_stored_error_lets_its_key_run_again_and_keeps_the_orders_earlier_declines() {
    let mut store = answered(402);
    let ticket = store.runs(order_claim(2, "b", 2, HOLD));
    let outcome =
        Sealed { status: 404, kind: FinalKind::of(404, None), shows_no_work: true, ..outcome(2) };
    store.filter(FilterEvent::Complete { ticket, outcome });
    store.pass(6 * SECOND);
    let forget = OperatorEvent::ForgetError { location: None };
    assert_eq!(store.operator(store.seen(), forget), OperatorReply::Forgotten);
    assert_eq!(status_of(&store.refuses(order_claim(3, "a", 1, HOLD))), Some(402));
    store.runs(order_claim(4, "b", 2, HOLD));
}

#[test]
fn a_superseded_key_is_not_data_loss_and_a_backups_payment_is_restored_to_an_unpaid_order() {
    let (mut store, first) = first_try(HOLD);
    store.answer(&first, 402);
    let declined = store.the_record().clone();
    let second = store.runs(order_claim(2, "b", 2, HOLD));
    assert_eq!(Trace::of(first.execution, first.fence, store.record.as_ref()), Trace::Kept);
    assert!(joined(&declined, store.the_record()).is_none());
    store.complete(&second);
    let paid = store.the_record().clone();
    assert!(joined(&paid, &declined).unwrap().has_stored_success());
    store.reopen("derived-b");
    assert!(joined(&paid, store.the_record()).is_none());
}

#[test]
fn an_operation_means_the_same_if_it_is_nested() {
    let claim = order_claim(1, "a", 1, HOLD);
    let identity = Identity::of(&claim.subject);
    let event = Event::Filter { void_after: START, event: FilterEvent::Claim(claim) };
    let operation = Operation { identity, event };
    let message = encode_operation(operation.clone()).unwrap();
    let nested = state_v1::Operation { nested: message.encode_to_vec(), ..Default::default() };
    assert_eq!(decode_operation(message), Ok(operation.clone()));
    assert_eq!(decode_operation(nested), Ok(operation));
}

#[test]
fn the_idempotency_key_is_used_to_encrypt_the_stored_response_except_for_orders() {
    assert_eq!(super::fixture::claim(1, HOLD).subject.lock_key(), "k1");
    assert_eq!(order_claim(1, "a", 1, HOLD).subject.lock_key(), "");
}

#[test]
fn a_reply_has_the_keys_own_state_or_none_if_another_key_of_the_order_blocks_it() {
    for (is_declined, expected) in [(true, Some(Standing::Declined)), (false, None)] {
        let (mut store, first) = first_try(HOLD);
        if is_declined {
            store.answer(&first, 402)
        } else {
            store.fail(&first, FailKind::NotDone)
        };
        let second = store.runs(order_claim(2, "b", 2, HOLD));
        let retry = order_claim(3, "a", 1, HOLD);
        let verdict = store.refuses(retry.clone());
        let heard = standing_for(store.the_record(), &FilterEvent::Claim(retry), &verdict);
        assert_eq!(heard.map(|key| key.standing), expected);
        let running =
            standing_of_key(store.the_record(), Identity::of_key(&second.subject).unwrap());
        assert_eq!(running.map(|key| key.standing), Some(Standing::Running));
    }
}
