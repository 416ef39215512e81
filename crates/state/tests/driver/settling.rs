//! What a gateway reports after its claim: a lease renewal, a completion or a failure.

use std::time::Duration;

use latchkey_core::operation::{
    Fail, FailKind, FilterEvent, OperatorEvent, Reply, Ticket, Verdict,
};
use latchkey_core::record::{CompletedBy, Fence, FinalKind, OnAmbiguous, Sealed, State, Subject};
use latchkey_core::time::SECOND;
use latchkey_core::time::micros;

use crate::support::{
    LEASE, World, candidate, claim, claim_under, execution, fail, in_progress, mismatched,
    response, subject, terms,
};

const RENEWED: Reply = Reply::Renewed { lease_left: LEASE };

/// The ticket (proof of a claim) of an execution that the store does not know.
fn foreign(fence: Fence) -> Ticket {
    Ticket {
        execution: execution(9),
        fence,
        attempt: 4,
        sent: 3,
        candidate: candidate(1, "2026-12"),
        terms: terms(OnAmbiguous::Reexecute),
        subject: subject(),
        gateway: "gateway 9".to_owned(),
    }
}

#[tokio::test]
async fn the_owner_renews_its_lease_and_other_executions_are_fenced_off() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.pass(LEASE - Duration::from_micros(1)).await;
    assert_eq!(world.renew(1, &ticket).await, RENEWED);
    let record = world.record(1).await.unwrap();
    assert_eq!(record.revision, 1, "a renewal is no transition");
    world.pass(LEASE + SECOND).await;
    assert_eq!(world.renew(1, &ticket).await, RENEWED, "lost, and nobody has taken over");

    let age = world.now().0 - ticket.fence.0;
    let fenced = Reply::Fenced(in_progress(Duration::from_micros(age), LEASE));
    let other = Ticket { execution: execution(2), ..ticket.clone() };
    assert_eq!(world.renew(1, &other).await, fenced);
    let stale = Ticket { fence: Fence(ticket.fence.0 - 1), ..ticket.clone() };
    assert_eq!(world.renew(1, &stale).await, fenced);

    world.complete(1, &ticket, response(1)).await;
    let fenced = Reply::Fenced(Verdict::Completed(response(1)));
    assert_eq!(world.renew(1, &ticket).await, fenced);
    let mismatched = Ticket { candidate: candidate(2, "2026-12"), ..ticket };
    assert_eq!(world.renew(1, &mismatched).await, Reply::Fenced(Verdict::Mismatch(Vec::new())));
}

#[tokio::test]
async fn a_late_renewal_by_the_owner_resumes_a_key_blocked_by_its_expired_lease() {
    let world = World::start().await;
    let ticket = world.win_as(1, claim_under(1, OnAmbiguous::Hold)).await;
    world.pass(LEASE).await;
    world.claim(1, 2).await;
    let other = Ticket { execution: execution(2), ..ticket.clone() };
    let held = Reply::Fenced(Verdict::Held { last_status: None });
    assert_eq!(world.renew(1, &other).await, held);

    assert_eq!(world.renew(1, &ticket).await, RENEWED);
    let record = world.record(1).await.unwrap();
    assert!(matches!(record.state, State::InProgress { .. }), "{record:?}");
    assert_eq!(record.revision, 3);
    world.fail(1, &ticket, FailKind::Ambiguous).await;
    let held = Reply::Fenced(Verdict::Held { last_status: Some(503) });
    assert_eq!(world.renew(1, &ticket).await, held, "held for what it said itself");
    assert_eq!(world.counts().await.holds, 2);
}

#[tokio::test]
async fn a_lease_renewal_restores_a_record_that_the_store_has_lost() {
    let world = World::start().await;
    let ticket = foreign(Fence(world.now().0 - micros(SECOND)));
    assert_eq!(world.renew(1, &ticket).await, RENEWED);
    let record = world.record(1).await.unwrap();
    assert_eq!((record.fence, record.attempt, record.sent), (ticket.fence, 4, 3));
    assert_eq!((&record.subject, &record.candidate), (&subject(), &ticket.candidate));
    assert_eq!(record.revision, world.now().0, "above any that an operator has seen");
    assert_eq!(world.claim(1, 1).await, Reply::NotClaimed(in_progress(Duration::ZERO, LEASE)));
    assert_eq!(world.counts().await.restored, 1);
    assert_eq!(world.listed(10).await.len(), 1);
}

#[tokio::test]
async fn a_completion_is_final_and_may_be_repeated() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.pass(SECOND).await;
    assert_eq!(world.complete(1, &ticket, response(1)).await, Reply::Reported);
    let record = world.record(1).await.unwrap();
    let by = CompletedBy::Execution(execution(1));
    assert_eq!(record.state, State::Completed { outcome: response(1), by });
    assert_eq!((record.revision, record.changed_at), (2, world.now()));

    assert_eq!(world.complete(1, &ticket, response(2)).await, Reply::Reported);
    let fenced = Reply::Fenced(Verdict::Completed(response(1)));
    assert_eq!(world.fail(1, &ticket, FailKind::NotDone).await, fenced);
    let other = Ticket { execution: execution(2), ..ticket };
    assert_eq!(world.complete(1, &other, response(2)).await, fenced);
    assert_eq!(world.complete(1, &other, response(2)).await, fenced);
    let after = world.record(1).await.unwrap();
    assert_eq!(after.state, record.state);
    assert_eq!(world.counts().await.suspected_duplicates, 1, "once for each execution");
}

#[tokio::test]
async fn completing_a_record_keeps_the_fingerprint_and_erases_the_plaintext_idempotency_key() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    let before = world.record(1).await.unwrap();
    world.complete(1, &ticket, response(1)).await;
    let after = world.record(1).await.unwrap();
    let subject = Subject { key: String::new(), ..before.subject };
    assert_eq!((after.candidate, after.subject), (before.candidate, subject));
    let replay = Reply::NotClaimed(Verdict::Completed(response(1)));
    assert_eq!(world.claim(1, 2).await, replay);
    assert_eq!(
        world.claim_as(1, mismatched(3)).await,
        Reply::NotClaimed(Verdict::Mismatch(Vec::new()))
    );
}

#[tokio::test]
async fn a_completion_restores_a_lost_record() {
    let world = World::start().await;
    let ticket = foreign(Fence(world.now().0 - micros(SECOND)));
    assert_eq!(world.complete(1, &ticket, response(1)).await, Reply::Reported);
    assert_eq!(world.claim(1, 1).await, Reply::NotClaimed(Verdict::Completed(response(1))));
    assert_eq!(
        world.claim_as(1, mismatched(2)).await,
        Reply::NotClaimed(Verdict::Mismatch(Vec::new()))
    );
    assert_eq!(world.counts().await.restored, 1);
    assert!(world.listed(10).await.is_empty());
}

#[tokio::test]
async fn a_late_success_is_stored_and_counts_at_most_once_as_a_suspected_duplicate() {
    let world = World::start().await;
    let first = world.win(1, 1).await;
    world.pass(LEASE).await;
    let second = world.win(1, 2).await;
    world.fail(1, &second, FailKind::NotDone).await;
    assert_eq!(world.complete(1, &first, response(1)).await, Reply::Reported);
    assert_eq!(world.claim(1, 3).await, Reply::NotClaimed(Verdict::Completed(response(1))));
    assert_eq!(world.counts().await.suspected_duplicates, 1, "counted at the take-over");

    let last = world.win_as(2, claim_under(1, OnAmbiguous::Hold)).await;
    world.pass(LEASE).await;
    world.claim(2, 2).await;
    assert_eq!(world.complete(2, &last, response(2)).await, Reply::Reported);
    assert_eq!(world.counts().await.suspected_duplicates, 1, "it was the last, so no duplicate");

    let foreign = foreign(Fence(world.now().0));
    let ticket = world.win(3, 1).await;
    world.fail(3, &ticket, FailKind::NotDone).await;
    assert_eq!(world.complete(3, &foreign, response(3)).await, Reply::Reported);
    assert_eq!(world.counts().await.suspected_duplicates, 2, "forgotten, but the truth");
    let record = world.record(3).await.unwrap();
    assert_eq!(record.execution, execution(1));
    let by = CompletedBy::Execution(execution(9));
    assert_eq!(record.state, State::Completed { outcome: response(3), by });
}

#[tokio::test]
async fn a_decline_from_a_superseded_attempt_gets_the_current_state_of_its_key() {
    let world = World::start().await;
    let first = world.win(1, 1).await;
    world.pass(LEASE).await;
    let second = world.win(1, 2).await;
    let running = Reply::Fenced(in_progress(Duration::ZERO, LEASE));
    let decline = || Sealed { status: 402, kind: FinalKind::of(402, None), ..response(1) };
    assert_eq!(world.complete(1, &first, decline()).await, running);
    assert_eq!(world.complete(1, &first, decline()).await, running);
    assert_eq!(world.complete(1, &second, response(2)).await, Reply::Reported);
    let done = Reply::Fenced(Verdict::Completed(response(2)));
    assert_eq!(world.complete(1, &first, decline()).await, done);
}

#[tokio::test]
async fn an_earlier_attempts_success_becomes_the_keys_outcome_even_while_a_later_attempt_runs() {
    let world = World::start().await;
    let first = world.win(1, 1).await;
    world.pass(LEASE).await;
    let second = world.win(1, 2).await;
    assert_eq!(world.complete(1, &first, response(1)).await, Reply::Reported);
    let done = Reply::Fenced(Verdict::Completed(response(1)));
    assert_eq!(world.complete(1, &second, response(2)).await, done);
    assert_eq!(world.counts().await.suspected_duplicates, 1);
}

#[tokio::test]
async fn completing_a_key_with_another_requests_fingerprint_is_rejected_as_a_mismatch() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    let before = world.record(1).await;
    let other = Ticket { candidate: candidate(2, "2026-12"), ..ticket };
    let mismatch = Reply::Fenced(Verdict::Mismatch(Vec::new()));
    assert_eq!(world.complete(1, &other, response(1)).await, mismatch);
    assert_eq!(world.record(1).await, before);
}

#[tokio::test]
async fn the_state_after_a_failure_follows_its_kind_and_the_rules_settings() {
    let world = World::start().await;
    let retryable = |unknown| State::Retryable {
        last_status: Some(503),
        not_before: world.now(),
        unknown,
        released: false,
    };
    let cases = [
        (OnAmbiguous::Reexecute, FailKind::NeverSent, 0, retryable(false)),
        (OnAmbiguous::Reexecute, FailKind::NotDone, 0, retryable(false)),
        (OnAmbiguous::Reexecute, FailKind::Ambiguous, 1, retryable(true)),
        (OnAmbiguous::Hold, FailKind::NeverSent, 0, retryable(false)),
        (OnAmbiguous::Hold, FailKind::NotDone, 0, retryable(false)),
        (
            OnAmbiguous::Hold,
            FailKind::Ambiguous,
            1,
            State::Held { last_status: Some(503), lost_lease: false },
        ),
    ];
    for (key, (on_ambiguous, kind, sent, state)) in (1..).zip(cases) {
        let ticket = world.win_as(key, claim_under(1, on_ambiguous)).await;
        assert_eq!(world.fail(key, &ticket, kind).await, Reply::Reported);
        let record = world.record(key).await.unwrap();
        assert_eq!((record.sent, &record.state), (sent, &state), "{on_ambiguous:?} {kind:?}");
        assert_eq!(world.fail(key, &ticket, kind).await, Reply::Reported, "repeated");
        assert_eq!(world.record(key).await.unwrap(), record);
        let other = Ticket { execution: execution(2), ..ticket };
        assert!(matches!(world.fail(key, &other, kind).await, Reply::Fenced(_)));
    }
    assert_eq!(world.counts().await.holds, 1);
}

#[tokio::test]
async fn a_failure_report_without_a_fencing_token_is_accepted_only_if_the_request_was_never_sent() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    let unanswered = |kind| {
        let fail = Fail { fence: None, fingerprint: None, status: None, ..fail(&ticket, kind) };
        FilterEvent::Fail(fail)
    };
    let fenced = Reply::Fenced(Verdict::Mismatch(Vec::new()));
    assert_eq!(world.filter(1, unanswered(FailKind::Ambiguous)).await, fenced);
    assert_eq!(world.filter(1, unanswered(FailKind::NotDone)).await, fenced);
    assert_eq!(world.filter(1, unanswered(FailKind::NeverSent)).await, Reply::Reported);
    let record = world.record(1).await.unwrap();
    assert!(matches!(record.state, State::Retryable { last_status: None, .. }), "{record:?}");
}

#[tokio::test]
async fn a_failure_without_effect_makes_a_key_blocked_by_its_expired_lease_retryable() {
    let world = World::start().await;
    for (key, kind) in [(1, FailKind::NeverSent), (2, FailKind::NotDone), (3, FailKind::Ambiguous)]
    {
        let ticket = world.win_as(key, claim_under(1, OnAmbiguous::Hold)).await;
        world.pass(LEASE).await;
        world.claim(key, 2).await;
        assert_eq!(world.fail(key, &ticket, kind).await, Reply::Reported);
        let ended = matches!(world.record(key).await.unwrap().state, State::Retryable { .. });
        assert_eq!(ended, kind != FailKind::Ambiguous, "{kind:?}");
    }
}

#[tokio::test]
async fn a_failure_report_for_a_missing_key_gets_the_reply_gone() {
    let world = World::start().await;
    let ticket = foreign(Fence(1));
    assert_eq!(world.fail(1, &ticket, FailKind::NeverSent).await, Reply::Gone);
    assert_eq!(world.record(1).await, None);
    let ticket = world.win(1, 1).await;
    world.fail(1, &ticket, FailKind::NotDone).await;
    world.rest().await;
    world.operate(1, OperatorEvent::Forget).await;
    assert_eq!(world.fail(1, &ticket, FailKind::NotDone).await, Reply::Gone);
    assert!(matches!(world.claim_as(1, claim(2)).await, Reply::Claimed(_)));
}
