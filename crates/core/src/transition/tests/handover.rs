//! When a different request may take over a used key, and when it must not.

use std::time::Duration;

use super::fixture::*;
use crate::budget::{Budget, Limits};
use crate::key::identity::Identity;
use crate::operation::{
    Claim, Detour, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Verdict,
};
use crate::record::attempts::{Call, Fate};
use crate::record::placeholder::{Placeholder, PlaceholderKind};
use crate::record::{FinalKind, HISTORY_MAX, HOPS_MAX, Redirect, Sealed, Strangers};
use crate::time::StoreTime;
use crate::transition::apply_to_placeholder;
use crate::transition::handover::hand_over;
use crate::wire::{decode_operation, encode_operation};

const MISMATCH: Reply = Reply::NotClaimed(Verdict::Mismatch(Vec::new()));

/// The claim of `request` by execution `number`.
fn of(number: u8, request: u8) -> Claim {
    let (candidates, deliveries) = (vec![candidate(request)], vec![[request; 32]]);
    Claim { candidates, deliveries, ..claim(number, REEXECUTE) }
}

fn priced(claim: Claim) -> Claim {
    let limits = Limits { ratio_permille: 0, min_per_s: 0, window_s: 10 };
    Claim { budget: Budget { rule: Some(limits), client: None }, ..claim }
}

fn run(store: &mut Store, claim: Claim) -> Ticket {
    claim.clone().ticket(granted(store.claim(claim)))
}

fn reject(store: &mut Store, claim: Claim, status: u16) {
    let fail = failure(&run(store, claim), FailKind::of_retryable(status));
    store.filter(FilterEvent::Fail(Fail { status: Some(status), ..fail }));
}

fn redirect(store: &mut Store, ticket: &Ticket, to: u8) -> Verdict {
    let redirect = Redirect { from: ticket.candidate.fingerprint.digest, to: [to; 32] };
    let outcome = Sealed {
        status: 307,
        kind: FinalKind::of(307, None),
        redirect: Some(Box::new(redirect)),
        ..outcome(to)
    };
    store.filter(FilterEvent::Complete { ticket: ticket.clone(), outcome: outcome.clone() });
    Verdict::Completed(outcome)
}

#[test]
fn a_claim_may_omit_the_digests_for_matching_redirects_until_its_key_gets_a_redirect() {
    let omitting =
        |number, request| Claim { deliveries: Vec::new(), is_brief: true, ..of(number, request) };
    let asked = Reply::ClaimAgain(Detour::InFull);
    let mut store = Store::new();
    // A 400 frees the key, and its retry needs no redirect digests.
    reject(&mut store, omitting(1, 1), 400);
    let first = run(&mut store, omitting(2, 1));
    redirect(&mut store, &first, 2);
    assert_eq!(store.claim(omitting(3, 2)), asked);
    run(&mut store, of(3, 2));
    assert_eq!(store.claim(omitting(4, 1)), asked, "the redirect is an earlier hop now");
}

#[test]
fn a_brief_claim_is_decided_only_by_the_very_fingerprint_that_is_stored() {
    let brief = |claim| Claim { deliveries: Vec::new(), is_brief: true, ..claim };
    let asked = Reply::ClaimAgain(Detour::InFull);
    let mut store = Store::new();
    reject(&mut store, brief(of(1, 1)), 400);

    assert_eq!(store.claim(brief(of(2, 2))), asked, "an older fingerprint may show a retry");
    let mut of_other_settings = brief(of(2, 1));
    of_other_settings.candidates[0].recipe += 1;
    assert_eq!(store.claim(of_other_settings), asked);

    run(&mut store, brief(of(2, 1)));
    assert_eq!(store.claim(of(3, 2)), MISMATCH);
}

#[test]
fn a_delayed_or_waiting_claim_does_not_take_a_key_back_from_a_different_request() {
    let mut store = Store::new();
    reject(&mut store, of(1, 1), 400);
    reject(&mut store, of(2, 2), 400);
    assert_eq!(store.claim(of(1, 1)), MISMATCH);
    assert_eq!(store.claim(Claim { waited: true, ..of(3, 1) }), MISMATCH);
}

#[test]
fn a_key_that_may_have_had_an_effect_rejects_other_requests_despite_releases_and_retries() {
    let doubts: [fn(&mut Store); 5] = [
        |store| reject(store, of(1, 1), 503),
        |store| drop(run(store, of(1, 1))),
        |store| {
            reject(store, of(1, 1), 400);
            store.record.as_mut().unwrap().trail = None;
        },
        |store| {
            let ticket = run(store, of(1, 1));
            store.lose();
            store.renew(&ticket);
            store.fail(&ticket, FailKind::NotDone);
        },
        |store| {
            let (namespace, fingerprint) = (subject().namespace, vec![1; 32]);
            let kind = PlaceholderKind::Observed { namespace, fingerprint, status: None };
            let event = Event::Filter { void_after: START, event: FilterEvent::Claim(of(1, 1)) };
            store.record =
                apply_to_placeholder(&Placeholder { until: START, kind }, &event, &store.env)
                    .record;
            store.filter(FilterEvent::Fail(unheard(1)));
        },
    ];
    for (at, doubt) in doubts.into_iter().enumerate() {
        let mut store = Store::new();
        doubt(&mut store);
        store.release(true);
        for number in 2..HISTORY_MAX as u8 + 5 {
            assert_eq!(store.claim(of(99, 2)), MISMATCH, "case {at}");
            reject(&mut store, of(number, 1), 400);
        }
    }
}

#[test]
fn a_request_that_takes_over_a_key_obeys_retry_limits_and_keeps_the_upstream_key() {
    let mut store = Store::new();
    let fail = failure(&run(&mut store, of(1, 1)), FailKind::NotDone);
    store.filter(FilterEvent::Fail(Fail { retry_after: SECOND, ..fail }));
    let before = store.record.clone();
    assert!(matches!(store.claim(of(2, 2)), Reply::NotClaimed(Verdict::RetryLater { .. })));
    store.pass(SECOND);
    assert!(matches!(store.claim(priced(of(2, 2))), Reply::NeedsRetryToken(_)));
    let mut rotated = of(2, 2);
    rotated.candidates[0].upstream_key = "another".to_owned();
    assert_eq!(store.claim(rotated.clone()), Reply::NotClaimed(Verdict::RuleChanged));
    assert_eq!(store.record, before);
    rotated.candidates.push(candidate(2));
    assert_eq!(run(&mut store, rotated).candidate, candidate(2));
}

#[test]
fn retries_after_a_402_challenge_or_a_redirect_need_no_retry_budget_up_to_a_limit() {
    let (mut challenged, mut redirected, last) = (Store::new(), Store::new(), HOPS_MAX as u8 + 1);
    for number in 1..=last {
        reject(&mut challenged, priced(of(number, 1)), 402);
        let ticket = run(&mut redirected, priced(of(number, number)));
        redirect(&mut redirected, &ticket, number + 1);
    }
    assert!(matches!(challenged.claim(priced(of(99, 1))), Reply::NeedsRetryToken(_)));
    assert_eq!(redirected.claim(of(99, last + 1)), MISMATCH);
}

#[test]
fn a_request_that_follows_a_redirect_or_a_challenge_needs_no_retry_budget() {
    let invitations = [301, 302, 307, 308, 401, 402, 407].map(|status| (status, true));
    for (status, is_free) in invitations.into_iter().chain([(400, false), (429, false)]) {
        let mut store = Store::new();
        reject(&mut store, of(1, 1), status);
        let reply = store.claim(priced(of(2, 1)));
        assert_eq!(matches!(reply, Reply::Claimed(_)), is_free, "{status}");
    }
}

#[test]
fn a_request_that_was_answered_with_a_redirect_never_runs_again() {
    let mut store = Store::new();
    let first = run(&mut store, of(1, 1));
    let stored = redirect(&mut store, &first, 2);
    assert_eq!(store.claim(of(9, 3)), MISMATCH);
    let mut brief = of(2, 2);
    brief.terms.ttl = Duration::from_micros(1);
    reject(&mut store, brief, 400);
    store.pass(TTL / 2);
    assert_eq!(store.claim(of(9, 3)), MISMATCH, "the redirect may have followed the work");
    assert_eq!(store.complete(&first), Reply::Fenced(stored.clone()));
    let second = run(&mut store, of(3, 2));
    redirect(&mut store, &second, 1);
    assert_eq!(store.claim(of(9, 1)), Reply::NotClaimed(stored));
    assert_eq!(store.claim(Claim { candidates: vec![candidate(7)], ..of(9, 1) }), MISMATCH);
}

#[test]
fn each_redirect_hop_runs_once_even_with_the_same_fingerprint() {
    let moved = |number| Claim { deliveries: vec![[2; 32]], ..of(number, 1) };
    let mut store = Store::new();
    let first = run(&mut store, of(1, 1));
    let stored = redirect(&mut store, &first, 2);
    reject(&mut store, moved(2), 401);
    assert_eq!(store.claim(of(9, 1)), Reply::NotClaimed(stored));
    let before = store.record.clone();
    redirect(&mut store, &first, 2);
    assert_eq!(store.record, before, "a late copy of the redirect");
    let last = run(&mut store, moved(3));
    store.complete(&last);
    assert!(matches!(store.claim(moved(9)), Reply::NotClaimed(Verdict::Completed(_))));
    assert_eq!(store.claim(of(9, 1)), store.claim(moved(9)));
}

#[test]
fn a_reported_419_lets_a_retry_run_but_not_a_different_request() {
    let mut store = Store::new();
    let ticket = run(&mut store, of(1, 1));
    let fail = Fail { status: Some(419), ..failure(&ticket, FailKind::SendAgain) };
    let event = Event::Filter { void_after: StoreTime(u64::MAX), event: FilterEvent::Fail(fail) };
    let operation = Operation { identity: Identity::of(&subject()), event };
    let message = encode_operation(operation.clone()).unwrap();
    assert_eq!(decode_operation(message.clone()), Ok(operation));

    assert_eq!(store.apply(&decode_operation(message).unwrap().event), Reply::Reported);
    assert_eq!(store.claim(of(2, 2)), MISMATCH);
    assert_eq!(run(&mut store, of(3, 1)).attempt, 2);
}

#[test]
fn a_client_can_follow_a_redirect_even_if_two_attempts_both_returned_it() {
    let mut store = Store::new();
    let first = run(&mut store, of(1, 1));
    store.pass(LEASE);
    let second = run(&mut store, of(2, 1));
    for (number, ticket) in [(1, first), (2, second)] {
        let redirect = Some(Box::new(Redirect { from: [1; 32], to: [2; 32] }));
        let outcome =
            Sealed { status: 302, kind: FinalKind::of(302, None), redirect, ..outcome(number) };
        store.filter(FilterEvent::Complete { ticket, outcome });
    }
    granted(store.claim(of(3, 2)));
}

#[test]
fn following_a_redirect_does_not_clear_an_earlier_unknown_attempt() {
    let (mut store, first) = (Store::new(), of(1, 1));
    let first = run(&mut store, first);
    store.fail(&first, FailKind::Ambiguous);
    let second = run(&mut store, of(2, 1));
    redirect(&mut store, &second, 2);
    let mut follower = of(3, 2);
    follower.subject.request = "POST /moved".to_owned();
    let passed_on = hand_over(store.the_record(), &follower, &store.env).unwrap();
    assert!(passed_on.may_have_succeeded());
    assert_eq!(passed_on.subject, follower.subject);
}

#[test]
fn a_refused_forged_webhook_stays_in_the_attempt_list_of_the_real_webhook() {
    let mut store = Store::new();
    let ticket = run(&mut store, of(1, 1));
    let (fence, only_for) = (ticket.fence, Some(Box::new([1; 32])));
    store.filter(FilterEvent::Complete {
        ticket,
        outcome: Sealed { status: 410, kind: FinalKind::Refused, only_for, ..outcome(1) },
    });
    run(&mut store, Claim { deliveries: vec![[2; 32]], ..of(2, 1) });
    let refused = store.the_record().attempts.get(fence).unwrap();
    assert_eq!(
        (refused.fate, refused.status, refused.call),
        (Fate::NoEffect, Some(410), Call::Ended)
    );
}

fn event(mut claim: Claim) -> Claim {
    claim.terms.strangers = Some(Strangers { keys_max: 9, is_certain: true, are_events: true });
    claim
}

#[test]
fn a_webhook_needs_no_retry_budget_after_a_forgery_with_its_id_was_refused() {
    for (status, is_free) in [(400, true), (503, false)] {
        let mut store = Store::new();
        reject(&mut store, event(of(1, 1)), status);
        assert_eq!(
            matches!(store.claim(priced(event(of(2, 1)))), Reply::Claimed(_)),
            is_free,
            "{status}"
        );
    }
}

#[test]
fn a_webhook_waits_for_a_running_forgery_and_needs_an_operator_only_after_the_lease_expires() {
    let delivery = |number| event(Claim { terms: terms(HOLD), ..of(number, number) });
    let mut store = Store::new();
    run(&mut store, delivery(1));
    assert!(matches!(store.claim(delivery(2)), Reply::NotClaimed(Verdict::InProgress { .. })));
    store.pass(LEASE + Duration::from_micros(1));
    assert!(matches!(store.claim(delivery(2)), Reply::NotClaimed(Verdict::Held { .. })));
}

#[test]
fn a_filter_that_supports_it_is_told_to_claim_again_with_the_keys_stored_host_if_it_differs() {
    for (recipe, reply) in [(7, Reply::ClaimAgain(Detour::Host(subject().host))), (0, MISMATCH)] {
        let (mut store, mut first, mut second) = (Store::new(), of(1, 1), of(2, 2));
        (first.candidates[0].recipe, second.candidates[0].recipe) = (recipe, recipe);
        second.subject.host = "other.example".to_owned();
        run(&mut store, first);
        assert_eq!(store.claim(second), reply);
    }
}

#[test]
fn a_followed_redirect_is_an_attempt_that_has_ended_and_counts_towards_no_limit() {
    let mut store = Store::new();
    let ticket = run(&mut store, of(1, 1));
    redirect(&mut store, &ticket, 2);
    store.record.as_mut().unwrap().closed = 1;
    let passed_on = hand_over(store.the_record(), &of(2, 2), &store.env).unwrap();
    let first = passed_on.attempts.get(ticket.fence).unwrap();
    assert_eq!((first.fate, first.status, first.call), (Fate::Partial, Some(307), Call::Ended));
    assert_eq!((passed_on.sent, passed_on.closed), (0, 0));
}

#[test]
fn an_authenticated_claim_removes_the_limits_for_unauthenticated_keys() {
    let mut store = Store::new();
    run(&mut store, event(of(1, 1)));
    store.claim(of(2, 1));
    assert_eq!(store.the_record().terms.strangers, None);
}

#[test]
fn the_claim_that_follows_a_redirect_keeps_an_earlier_unknown_outcome_in_the_record() {
    let mut store = Store::new();
    let first = run(&mut store, of(1, 1));
    store.fail(&first, FailKind::Ambiguous);
    let second = run(&mut store, of(2, 1));
    redirect(&mut store, &second, 2);
    run(&mut store, of(3, 2));
    assert!(store.the_record().attempts.get(first.fence).unwrap().fate.may_be_success());
}
