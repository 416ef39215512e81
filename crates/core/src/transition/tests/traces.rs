//! Counterexamples that a model checker found in an earlier design. Each must end correctly with today's
//! transitions.

use std::time::Duration;

use super::fixture::*;
use super::sender::{ClientGets, client_gets, good_until};
use crate::operation::{FailKind, FilterEvent, OperatorReply, Reply, Verdict};
use crate::record::{CompletedBy, State};

const HELD: Verdict = Verdict::Held { last_status: None };

fn spent() -> Reply {
    Reply::NotClaimed(Verdict::Spent)
}

/// Asserts that the key has no owner, and that the next claim runs.
fn is_free(store: &Store, next: u8, attempt: u32) {
    let claimed = granted(store.clone().claim(claim(next, HOLD)));
    assert_eq!(claimed.attempt, attempt);
}

#[test]
fn a_delayed_copy_of_a_claim_is_not_granted_after_its_execution_has_ended() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    assert_eq!(store.fail(&first, FailKind::NotDone), Reply::Reported);
    assert_eq!(store.claim(claim(1, REEXECUTE)), spent(), "also while it is not void");
    is_free(&store, 2, 2);
}

#[test]
fn repeating_a_claim_after_its_lease_expired_does_not_block_a_key_whose_outcome_is_known() {
    let mut store = Store::new();
    let first = store.claimed(1, HOLD);
    store.pass(LEASE);
    granted(store.claim(claim(1, HOLD)));
    assert_eq!(store.fail(&first, FailKind::NotDone), Reply::Reported);
    is_free(&store, 2, 2);
}

#[test]
fn repeating_a_claim_after_its_lease_expired_does_not_block_a_key_that_never_ran() {
    let mut store = Store::new();
    store.claimed(1, HOLD);
    store.pass(LEASE);
    granted(store.claim(claim(1, HOLD)));
    assert_eq!(store.state(), "in progress");
    assert_eq!(store.filter(FilterEvent::Fail(unheard(1))), Reply::Reported);
    is_free(&store, 2, 2);
}

#[test]
fn a_gateway_can_withdraw_a_claim_whose_reply_was_lost() {
    let mut store = Store::new();
    granted(store.claim(claim(1, REEXECUTE)));
    store.pass(SECOND);
    assert_eq!(store.filter(FilterEvent::Fail(unheard(1))), Reply::Reported);
    assert_eq!(store.the_record().sent, 0);
    is_free(&store, 2, 2);
}

#[test]
fn a_claim_whose_reply_was_lost_does_not_block_the_key_forever() {
    let mut store = Store::new();
    granted(store.claim(claim(2, HOLD)));
    store.pass(LEASE);
    assert_eq!(store.claim(claim(1, HOLD)), Reply::NotClaimed(HELD));
    assert_eq!(store.filter(FilterEvent::Fail(unheard(2))), Reply::Reported);
    is_free(&store, 1, 2);
}

#[test]
fn a_claim_whose_reply_arrives_after_its_lease_expired_gives_no_right_to_run() {
    let mut store = Store::new();
    let dispatched = store.env.now;
    let claimed = granted(store.claim(claim(1, REEXECUTE)));
    store.pass(LEASE);
    let second = store.claimed(2, REEXECUTE);
    assert!(store.env.now >= good_until(dispatched, &claimed), "it has to renew first");
    let reply = store.renew(&ticket(1, &claimed));
    assert!(matches!(reply, Reply::Fenced(Verdict::InProgress { .. })), "{reply:?}");
    assert_eq!(store.owner(), (execution(2), second.fence));
}

#[test]
fn an_owner_that_repeats_its_claim_after_its_lease_expired_gets_the_same_fencing_token() {
    let mut store = Store::new();
    let dispatched = store.env.now;
    let claimed = granted(store.claim(claim(1, REEXECUTE)));
    store.pass(LEASE);
    let again = granted(store.claim(claim(1, REEXECUTE)));
    assert_eq!((again.fence, again.attempt), (claimed.fence, 1), "one execution, one fence");
    assert!(store.env.now >= good_until(dispatched, &claimed));
    assert_eq!(again.lease_left, LEASE, "and the second answer is one to execute on");
}

#[test]
fn the_fencing_token_that_the_upstream_sees_never_decreases() {
    let mut store = Store::new();
    let dispatched = store.env.now;
    let claimed = granted(store.claim(claim(1, REEXECUTE)));
    store.pass(LEASE);
    let second = store.claimed(2, REEXECUTE);
    // Execution 2 is forwarded. Execution 1 must not be, because its lease has expired.
    assert!(second.fence > claimed.fence);
    assert!(store.env.now >= good_until(dispatched, &claimed));
    assert!(matches!(store.renew(&ticket(1, &claimed)), Reply::Fenced(_)));
    let again = store.claim(claim(1, REEXECUTE));
    assert!(matches!(again, Reply::NotClaimed(Verdict::InProgress { .. })), "{again:?}");
}

/// Execution 1 has succeeded, and the store is down for longer than the execution's lease.
fn success_in_an_outage() -> (Store, crate::operation::Ticket) {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    store.outage(2 * LEASE);
    (store, first)
}

#[test]
fn a_request_that_succeeded_during_a_store_outage_is_not_executed_again() {
    let (mut store, first) = success_in_an_outage();
    let refused = store.claim(claim(2, REEXECUTE));
    assert!(matches!(refused, Reply::NotClaimed(Verdict::InProgress { .. })), "{refused:?}");
    assert_eq!(store.complete(&first), Reply::Reported);
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(replay(1)));
}

#[test]
fn a_response_that_could_not_be_stored_during_an_outage_is_stored_afterwards() {
    let (mut store, first) = success_in_an_outage();
    let unstored = outcome(1);
    let refused = store.claim(claim(2, REEXECUTE));
    assert!(matches!(refused, Reply::NotClaimed(Verdict::InProgress { .. })), "{refused:?}");
    // The gateway keeps trying to store the response after the client has received it.
    store.pass(LEASE / 2);
    let reply = store.complete(&first);
    assert_eq!(client_gets(unstored.clone(), &reply), ClientGets::Own(unstored.clone()));
    let replayed = Reply::NotClaimed(Verdict::Completed(unstored));
    assert_eq!(store.claim(claim(2, REEXECUTE)), replayed);
}

#[test]
fn a_retry_after_a_store_outage_does_not_give_the_key_a_second_outcome() {
    let (mut store, first) = success_in_an_outage();
    assert!(matches!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(_)), "not executed");
    let reply = store.complete(&first);
    assert_eq!(client_gets(outcome(1), &reply), ClientGets::Own(outcome(1)));
    assert_eq!(store.counts.suspected_duplicates, 0);
}

#[test]
fn the_client_of_a_running_request_gets_the_outcome_that_an_operator_forced() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    assert_eq!(store.resolve(true), OperatorReply::Resolved);
    let reply = store.complete(&first);
    assert_eq!(client_gets(outcome(1), &reply), ClientGets::Record(replay(99)));
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(replay(99)));
}

#[test]
fn a_superseded_execution_answers_its_client_from_the_record_not_with_its_own_response() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    store.pass(LEASE);
    let second = store.claimed(2, REEXECUTE);
    let reply = store.clone().answer(&first, 402);
    let ClientGets::Record(Verdict::InProgress { .. }) = client_gets(outcome(1), &reply) else {
        panic!("{reply:?}")
    };
    let reply = store.complete(&second);
    assert_eq!(client_gets(outcome(2), &reply), ClientGets::Own(outcome(2)));
    let reply = store.complete(&first);
    assert_eq!(client_gets(outcome(1), &reply), ClientGets::Record(replay(2)));
    assert_eq!(store.counts.suspected_duplicates, 1);
}

#[test]
fn the_fencing_token_keeps_rising_after_a_key_is_deleted() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    store.fail(&first, FailKind::Ambiguous);
    assert_eq!(store.forget(), OperatorReply::Forgotten);
    assert!(store.claimed(2, REEXECUTE).fence > first.fence);
}

#[test]
fn attempts_before_and_after_a_key_is_deleted_have_different_fencing_tokens() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    store.fail(&first, FailKind::Ambiguous);
    store.forget();
    let second = store.claimed(2, REEXECUTE);
    assert_eq!(second.attempt, 1);
    assert_ne!((second.fence, second.attempt), (first.fence, first.attempt));
    assert!(matches!(store.renew(&first), Reply::Fenced(_)), "the old attempt 1 owns nothing");
}

#[test]
fn an_operators_release_based_on_a_record_that_has_since_expired_changes_nothing() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    store.complete(&first);
    let seen = store.seen();
    store.pass(TTL + Duration::from_micros(1));
    let second = store.claimed(2, REEXECUTE);
    let release = release(true);
    assert_eq!(store.operator(seen, release), OperatorReply::Changed);
    assert_eq!(store.owner(), (execution(2), second.fence));
    assert_eq!(store.state(), "in progress");
}

#[test]
fn a_release_is_rejected_if_the_key_became_blocked_after_the_operator_read_its_record() {
    let mut store = Store::new();
    store.claimed(2, HOLD);
    store.pass(LEASE);
    let seen = store.seen();
    assert_eq!(store.claim(claim(1, HOLD)), Reply::NotClaimed(HELD));
    let release = release(false);
    assert_eq!(store.operator(seen, release), OperatorReply::Changed);
    assert_eq!(store.state(), "held");
}

#[test]
fn a_rule_that_reexecutes_cannot_take_over_a_key_that_another_rule_holds_for_an_operator() {
    let mut store = Store::new();
    let first = store.claimed(1, HOLD);
    store.pass(LEASE);
    assert_eq!(store.claim(claim(2, REEXECUTE)), Reply::NotClaimed(HELD));
    assert_eq!(store.owner(), (execution(1), first.fence));
}

#[test]
fn a_key_whose_leases_keep_expiring_stops_at_its_attempt_limit() {
    let mut store = Store::new();
    for number in 1..=4 {
        let mut next = claim(number, REEXECUTE);
        next.terms.attempts_max = 3;
        let reply = store.claim(next);
        if number <= 3 {
            assert_eq!(granted(reply).attempt, u32::from(number));
        } else {
            assert_eq!(reply, Reply::NotClaimed(Verdict::Exhausted { last_status: None }));
        }
        store.pass(LEASE);
    }
}

#[test]
fn an_attempts_late_success_is_stored_even_after_the_next_attempt_has_failed() {
    let mut store = Store::new();
    let first = store.claimed(1, REEXECUTE);
    store.pass(LEASE);
    let second = store.claimed(2, REEXECUTE);
    store.fail(&second, FailKind::NotDone);
    let reply = store.complete(&first);
    assert_eq!(client_gets(outcome(1), &reply), ClientGets::Own(outcome(1)));
    let State::Completed { by, .. } = store.the_record().state else { panic!("{store:?}") };
    assert_eq!(by, CompletedBy::Execution(execution(1)));
    assert_eq!(store.claim(claim(3, REEXECUTE)), Reply::NotClaimed(replay(1)));
}

#[test]
fn releasing_a_key_needs_force_once_its_owner_has_renewed_the_expired_lease() {
    let mut store = Store::new();
    let second = store.claimed(2, HOLD);
    store.pass(LEASE);
    assert_eq!(store.claim(claim(1, HOLD)), Reply::NotClaimed(HELD));
    let seen = store.seen();
    assert_eq!(store.renew(&second), Reply::Renewed { lease_left: LEASE });
    let release = release(false);
    assert_eq!(store.operator(seen, release), OperatorReply::Changed);
    assert_eq!(store.release(false), OperatorReply::Live, "nor by an operator who looks again");
    assert_eq!(store.owner(), (execution(2), second.fence));
}

#[test]
fn a_key_blocked_by_an_expired_lease_is_freed_when_its_owner_reports_no_effect() {
    let mut store = Store::new();
    let second = store.claimed(2, HOLD);
    store.pass(LEASE);
    assert_eq!(store.claim(claim(1, HOLD)), Reply::NotClaimed(HELD));
    assert_eq!(store.fail(&second, FailKind::NotDone), Reply::Reported);
    is_free(&store, 1, 2);
}
