//! The reply to a claim, in every state of its key.

use std::time::Duration;

use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Verdict,
};
use latchkey_core::record::attempts::Attempts;
use latchkey_core::record::{
    Fence, HISTORY_MAX, History, OnAmbiguous, Record, State, Terms, Trail,
};
use latchkey_core::seal::Sealed;
use latchkey_core::time::SECOND;
use latchkey_core::time::StoreTime;

use crate::support::{
    LEASE, World, candidate, claim, claim_under, execution, fail, identity, in_progress,
    mismatched, response, subject, terms,
};

#[tokio::test]
async fn an_absent_key_is_claimed_and_recorded() {
    let world = World::start().await;
    assert_eq!(world.record(1).await, None);

    let ticket = world.win(1, 1).await;

    let now = world.now();
    assert_eq!(ticket.fence, Fence(now.0), "the fence is at least the clock");
    assert_eq!((ticket.attempt, ticket.sent), (1, 1));
    let expected = Record {
        trail: Some(Trail::default()),
        subject: subject(),
        candidate: candidate(1, "2026-12"),
        terms: terms(OnAmbiguous::Reexecute),
        execution: execution(1),
        gateway: "gateway 1".to_owned(),
        fence: ticket.fence,
        attempt: 1,
        sent: 1,
        revision: 1,
        created_at: now,
        changed_at: now,
        history: History::default(),
        state: State::InProgress { claimed_at: now, lease_until: now.plus(LEASE) },
        attempts: Attempts::default(),
        kept_until: StoreTime::default(),
        closed: 0,
        of_order: None,
        journal: None,
    };
    assert_eq!(world.record(1).await, Some(expected));
}

#[tokio::test]
async fn a_claim_with_a_live_lease_is_granted_again_to_its_owner_and_refused_to_others() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.pass(4 * SECOND).await;

    let again = world.win(1, 1).await;
    assert_eq!(again, ticket);
    let left = LEASE - 4 * SECOND;
    assert_eq!(world.claim(1, 2).await, Reply::NotClaimed(in_progress(4 * SECOND, left)));
    assert_eq!(world.record(1).await.unwrap().revision, 1);
}

#[tokio::test]
async fn a_claim_with_an_expired_lease_is_restarted_for_its_owner() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.pass(LEASE).await;

    let Reply::Claimed(again) = world.claim(1, 1).await else { panic!("not claimed") };
    assert_eq!((again.fence, again.attempt), (ticket.fence, 1));
    assert_eq!(again.lease_left, LEASE);
    let refused = Reply::NotClaimed(in_progress(LEASE, LEASE));
    assert_eq!(world.claim(1, 2).await, refused);
}

#[tokio::test]
async fn a_retry_takes_over_an_expired_lease_if_the_rule_reexecutes_unknown_outcomes() {
    let world = World::start().await;
    let first = world.win(1, 1).await;
    world.pass(LEASE - Duration::from_micros(1)).await;
    assert_eq!(
        world.claim(1, 2).await,
        Reply::NotClaimed(in_progress(LEASE - Duration::from_micros(1), Duration::from_micros(1)))
    );
    world.pass(Duration::from_micros(1)).await;

    let second = world.win(1, 2).await;
    assert!(second.fence > first.fence);
    assert_eq!((second.attempt, second.sent), (2, 2));
    assert_eq!(second.candidate, first.candidate, "the derived key stays");
    let record = world.record(1).await.unwrap();
    let past: Vec<_> = record.history.iter().map(|it| (it.execution, it.suspected)).collect();
    assert_eq!(past, [(execution(1), true)]);
    let counts = world.counts().await;
    assert_eq!((counts.take_overs, counts.suspected_duplicates), (1, 1));
    world.pass(LEASE).await;
    assert_eq!(world.claim(1, 1).await, Reply::NotClaimed(Verdict::Spent), "it claims once");
}

#[tokio::test]
async fn an_expired_lease_blocks_retries_if_the_rule_holds_unknown_outcomes_for_an_operator() {
    let world = World::start().await;
    world.win_as(1, claim_under(1, OnAmbiguous::Hold)).await;
    world.pass(LEASE).await;

    let held = Reply::NotClaimed(Verdict::Held { last_status: None });
    assert_eq!(world.claim_as(1, claim_under(2, OnAmbiguous::Hold)).await, held);
    assert_eq!(world.claim(1, 3).await, held, "the record's terms count");
    let record = world.record(1).await.unwrap();
    assert_eq!(record.state, State::Held { last_status: None, lost_lease: true });
    assert_eq!((record.execution, record.revision), (execution(1), 2));
    assert_eq!(world.counts().await.holds, 1);
}

#[tokio::test]
async fn a_completed_key_is_replayed_byte_for_byte() {
    let world = World::start().await;
    let text = (0..1_000_000u32).flat_map(u32::to_le_bytes).collect();
    let large = Sealed { text, ..response(2) };
    for (key, outcome) in [(1, response(1)), (2, large)] {
        let ticket = world.win(key, 1).await;
        assert_eq!(world.complete(key, &ticket, outcome.clone()).await, Reply::Reported);
        let replay = Reply::NotClaimed(Verdict::Completed(outcome));
        assert_eq!(world.claim(key, 2).await, replay);
        assert_eq!(world.claim(key, 1).await, replay, "also to the one that executed");
    }
}

#[tokio::test]
async fn a_failure_without_effect_uses_up_no_attempt_and_runs_again_after_its_retry_delay() {
    let world = World::start().await;
    for attempt in 1..=5 {
        let ticket = world.win(1, attempt).await;
        assert_eq!((ticket.attempt, ticket.sent), (attempt.into(), 1));
        let mut failed = fail(&ticket, FailKind::NotDone);
        failed.retry_after = 3 * SECOND;
        failed.status = Some(429);
        assert_eq!(world.filter(1, FilterEvent::Fail(failed)).await, Reply::Reported);
        world.pass(SECOND).await;
        let later = Verdict::RetryLater { after: 2 * SECOND };
        assert_eq!(world.claim(1, 9).await, Reply::NotClaimed(later));
        assert_eq!(world.claim(1, attempt).await, Reply::NotClaimed(Verdict::Spent));
        world.pass(2 * SECOND).await;
    }
    assert_eq!(world.counts().await.suspected_duplicates, 0, "all are known to have failed");
}

#[tokio::test]
async fn executions_that_may_have_had_an_effect_use_up_a_keys_attempts() {
    let world = World::start().await;
    for attempt in 1..=3 {
        let ticket = world.win(1, attempt).await;
        assert_eq!((ticket.attempt, ticket.sent), (attempt.into(), attempt.into()));
        let failed = Fail { status: Some(500), ..fail(&ticket, FailKind::Ambiguous) };
        assert_eq!(world.filter(1, FilterEvent::Fail(failed)).await, Reply::Reported);
    }
    let exhausted = Verdict::Exhausted { last_status: Some(500) };
    assert_eq!(world.claim(1, 4).await, Reply::NotClaimed(exhausted));
}

#[tokio::test]
async fn a_duplicate_that_waited_for_an_attempt_does_not_run_when_that_attempt_fails() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.fail(1, &ticket, FailKind::Ambiguous).await;
    let waited = || Claim { waited: true, ..claim(2) };
    let later = Reply::NotClaimed(Verdict::RetryLater { after: Duration::ZERO });
    assert_eq!(world.claim_as(1, waited()).await, later);
    let ticket = world.win(1, 3).await;
    let record = world.record(1).await.unwrap();
    assert_eq!(record.execution, ticket.execution);
    world.pass(LEASE + Duration::from_micros(1)).await;
    world.win_as(1, waited()).await;
}

#[tokio::test]
async fn a_key_blocked_by_an_unknown_outcome_stays_blocked() {
    let world = World::start().await;
    let ticket = world.win_as(1, claim_under(1, OnAmbiguous::Hold)).await;
    assert_eq!(world.fail(1, &ticket, FailKind::Ambiguous).await, Reply::Reported);

    let held = Reply::NotClaimed(Verdict::Held { last_status: Some(503) });
    assert_eq!(world.claim(1, 2).await, held);
    assert_eq!(world.claim(1, 1).await, Reply::NotClaimed(Verdict::Spent));
    world.pass(LEASE).await;
    assert_eq!(world.claim(1, 2).await, held);
}

#[tokio::test]
async fn a_different_request_is_a_mismatch_in_every_state_of_a_key_that_may_have_acted() {
    let world = World::start().await;
    let live = 1;
    world.win(live, 1).await;
    let completed = 2;
    let ticket = world.win(completed, 1).await;
    world.complete(completed, &ticket, response(1)).await;
    let retryable = 3;
    let ticket = world.win(retryable, 1).await;
    world.fail(retryable, &ticket, FailKind::Ambiguous).await;
    let held = 4;
    let ticket = world.win_as(held, claim_under(1, OnAmbiguous::Hold)).await;
    world.fail(held, &ticket, FailKind::Ambiguous).await;

    for key in [live, completed, retryable, held] {
        let before = world.record(key).await;
        // The mismatched request has stricter settings too, which the record must not adopt.
        let claim = Claim { terms: terms(OnAmbiguous::Hold), ..mismatched(7) };
        assert_eq!(
            world.claim_as(key, claim).await,
            Reply::NotClaimed(Verdict::Mismatch(Vec::new()))
        );
        assert_eq!(
            world.claim_as(key, mismatched(1)).await,
            Reply::NotClaimed(Verdict::Mismatch(Vec::new()))
        );
        assert_eq!(world.record(key).await, before, "key {key}");
    }
    let none = Claim { candidates: vec![], ..claim(1) };
    assert_eq!(world.claim_as(5, none).await, Reply::NotClaimed(Verdict::Mismatch(Vec::new())));
    assert_eq!(world.record(5).await, None);
}

#[tokio::test]
async fn a_retry_matches_under_any_known_secret_and_the_record_keeps_its_fingerprint() {
    let world = World::start().await;
    let old = candidate(1, "old");
    let both = vec![candidate(1, "new one"), old.clone()];
    world.win_as(1, Claim { candidates: vec![old.clone()], ..claim(1) }).await;
    world.pass(LEASE).await;

    let ticket = world.win_as(1, Claim { candidates: both, ..claim(2) }).await;
    assert_eq!(ticket.candidate, old);
    assert_eq!(world.record(1).await.unwrap().candidate, old);
    let new = Claim { candidates: vec![candidate(1, "new one")], ..claim(3) };
    assert_eq!(world.claim_as(1, new).await, Reply::NotClaimed(Verdict::RuleChanged));
}

#[tokio::test]
async fn a_retry_can_only_tighten_the_settings_stored_with_its_key() {
    let world = World::start().await;
    world.win(1, 1).await;
    let strict = Terms { attempts_max: 2, ..terms(OnAmbiguous::Hold) };
    world.claim_as(1, Claim { terms: strict, ..claim(2) }).await;
    let record = world.record(1).await.unwrap();
    assert_eq!((record.terms, record.revision), (strict, 2));

    let lax = Terms { attempts_max: 9, ..terms(OnAmbiguous::Reexecute) };
    world.claim_as(1, Claim { terms: lax, ..claim(3) }).await;
    assert_eq!(world.record(1).await.unwrap(), record);
    world.pass(LEASE).await;
    let held = Reply::NotClaimed(Verdict::Held { last_status: None });
    assert_eq!(world.claim_as(1, Claim { terms: lax, ..claim(3) }).await, held);
}

#[tokio::test]
async fn switching_a_rule_to_block_unknown_outcomes_applies_to_existing_keys_unless_released() {
    let world = World::start().await;
    for key in 1..=2 {
        let ticket = world.win(key, 1).await;
        let mut failed = fail(&ticket, FailKind::Ambiguous);
        failed.retry_after = SECOND;
        world.filter(key, FilterEvent::Fail(failed)).await;
    }
    let held = Reply::NotClaimed(Verdict::Held { last_status: Some(503) });
    assert_eq!(world.claim_as(1, claim_under(2, OnAmbiguous::Hold)).await, held);
    let record = world.record(1).await.unwrap();
    assert_eq!(record.state, State::Held { last_status: Some(503), lost_lease: false });
    assert_eq!(world.counts().await.holds, 1);

    world.operate(2, OperatorEvent::Release { force: false, accepts_other_keys: false }).await;
    world.win_as(2, claim_under(2, OnAmbiguous::Hold)).await;
}

#[tokio::test]
async fn a_record_with_many_past_executions_drops_the_oldest() {
    let world = World::start().await;
    let last = u8::try_from(HISTORY_MAX).unwrap() + 4;
    let terms = Terms { attempts_max: 100, ..terms(OnAmbiguous::Reexecute) };
    for n in 1..=last {
        let ticket = world.win_as(1, Claim { terms, ..claim(n) }).await;
        let kind = if n % 2 == 0 { FailKind::Ambiguous } else { FailKind::NotDone };
        world.fail(1, &ticket, kind).await;
    }
    let record = world.record(1).await.unwrap();
    let past: Vec<_> = record.history.iter().map(|it| (it.execution, it.suspected)).collect();
    let expected: Vec<_> = (4..last).map(|n| (execution(n), n % 2 == 0)).collect();
    assert_eq!(past, expected);
    assert!(record.history.iter().map(|it| it.fence).is_sorted());
    let remembered = world.claim_as(1, Claim { terms, ..claim(4) }).await;
    assert_eq!(remembered, Reply::NotClaimed(Verdict::Spent));
    world.win_as(1, Claim { terms, ..claim(3) }).await;
}

#[tokio::test]
async fn operations_that_miss_their_deadline_change_nothing() {
    let world = World::start().await;
    let void_after = world.now();
    let event = Event::Filter { void_after, event: FilterEvent::Claim(claim(1)) };
    world.pass(Duration::from_micros(1)).await;
    assert_eq!(world.attempt(1, event.clone()).await.unwrap(), Reply::Void);
    assert_eq!(world.record(1).await, None);

    let ticket = world.win(2, 1).await;
    let before = world.record(2).await;
    let complete = FilterEvent::Complete { ticket: ticket.clone(), outcome: response(1) };
    for event in [
        FilterEvent::Claim(claim(1)),
        FilterEvent::Renew(ticket.clone()),
        complete,
        FilterEvent::Fail(fail(&ticket, FailKind::NotDone)),
    ] {
        let late = Event::Filter { void_after, event };
        let operation = Operation { identity: identity(2), event: late };
        let applied = world.driver().apply(vec![operation]).await.unwrap();
        assert_eq!(applied.results, [Ok(Reply::Void)]);
        assert_eq!(world.record(2).await, before);
    }
    let on_time = Event::Filter { void_after: world.now(), event: FilterEvent::Claim(claim(1)) };
    assert!(matches!(world.attempt(1, on_time).await.unwrap(), Reply::Claimed(_)));
    world.operate(2, OperatorEvent::Release { force: true, accepts_other_keys: false }).await;
}
