//! What requests without authentication leave in the store.

use std::ops::Range;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::label::{KEYS_MAX, LabelGroup, Standing};
use latchkey_core::operation::{
    Claim, Fail, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Ticket, Verdict,
};
use latchkey_core::record::{FinalKind, OnAmbiguous, Strangers, Subject, Terms};
use latchkey_core::retention::strangers::{Leftover, REFUSED_KEPT};
use latchkey_core::seal::Sealed;
use latchkey_core::time::DAY;
use latchkey_core::time::SECOND;
use latchkey_state::Collection;
use latchkey_state::faulty::Fault;

use crate::support::{World, candidate, claim, claiming, fail, in_time, response, subject};

const LIMIT: u8 = 3;

const EVENTS: Strangers = Strangers { keys_max: LIMIT as u32, is_certain: true, are_events: true };

/// Eviction settings for a payment rule that gives all callers one client name (`client.fixed`), so Latchkey
/// cannot tell whether they were authenticated.
const FIXED_CLIENT: Strangers = Strangers { is_certain: false, are_events: false, ..EVENTS };

/// A claim for `key`, with an order label that no other key has.
fn request(key: u8, execution: u8, strangers: Option<Strangers>) -> Claim {
    let claim = claim(execution);
    let terms = Terms { strangers, ttl: 30 * DAY, held_ttl: 30 * DAY, ..claim.terms };
    let subject = Subject { label: format!("order-{key}"), ..subject() };
    Claim { terms, subject, deliveries: vec![[1; 32]], ..claim }
}

fn event(key: u8, execution: u8) -> Claim {
    request(key, execution, Some(EVENTS))
}

fn under_hold(claim: Claim) -> Claim {
    Claim { terms: Terms { on_ambiguous: OnAmbiguous::Hold, ..claim.terms }, ..claim }
}

fn labelled(claim: Claim, label: &str) -> Claim {
    Claim { subject: Subject { label: label.to_owned(), ..claim.subject }, ..claim }
}

/// The request runs, and the service answers `status`.
async fn run(world: &World, key: u8, claim: Claim, status: u16) -> Ticket {
    let ticket = world.win_as(key, claim).await;
    let kind = match status {
        500 => FailKind::Ambiguous,
        503 => FailKind::Unavailable,
        _ => FailKind::NotDone,
    };
    let reply = if status == 201 {
        world.complete(key, &ticket, response(key)).await
    } else {
        let fail = Fail { status: Some(status), ..fail(&ticket, kind) };
        world.filter(key, FilterEvent::Fail(fail)).await
    };
    assert_eq!(reply, Reply::Reported);
    ticket
}

async fn forge(world: &World, keys: Range<u8>, status: u16) {
    for key in keys {
        run(world, key, event(key, 1), status).await;
    }
}

/// Flushes the buffers, waits until keys are old enough to evict, and trims the queues.
async fn trim(world: &World) {
    let driver = world.driver();
    driver.bookkeeping().labels.flush().await.unwrap();
    driver.bookkeeping().strangers.flush().await.unwrap();
    world.pass(10 * SECOND).await;
    driver.bookkeeping().strangers.trim_all().await.unwrap();
}

async fn stored(world: &World, keys: Range<u8>) -> Vec<u8> {
    let mut stored = Vec::new();
    for key in keys {
        stored.extend(world.record(key).await.map(|_| key));
    }
    stored
}

fn entries(world: &World, collection: Collection) -> usize {
    world.store.store.entry_count(collection)
}

async fn history(world: &World, label: &str) -> LabelGroup {
    let subject = Subject { label: label.to_owned(), ..subject() };
    world.driver().bookkeeping().labels.histories(&[&subject]).await.remove(0).unwrap()
}

#[tokio::test]
async fn the_oldest_unauthenticated_keys_of_each_failure_kind_are_evicted_with_their_order_labels()
{
    let world = World::start().await;
    let open_payments = Strangers { are_events: false, ..EVENTS };
    for key in 0..5 {
        run(&world, key, under_hold(request(key, 1, Some(open_payments))), 500).await;
    }
    forge(&world, 10..16, 500).await;
    forge(&world, 20..40, 400).await;
    trim(&world).await;
    assert_eq!(stored(&world, 0..40).await, [2, 3, 4, 13, 14, 15, 37, 38, 39]);
    assert_eq!(entries(&world, Collection::Labels), 9);
    let dropped = world.driver().bookkeeping().strangers.dropped_keys();
    let dropped: Vec<_> = dropped.iter().map(|it| (it.leftover, it.count)).collect();
    assert_eq!(dropped, [(Leftover::Refused, 17), (Leftover::Failed, 3), (Leftover::Held, 2)]);
    assert_eq!(world.counts().await.expired_unresolved, 2, "only held keys are missed");
}

#[tokio::test]
async fn too_many_webhooks_held_for_an_operator_block_new_webhooks_until_enough_are_resolved() {
    let world = World::start().await;
    run(&world, 20, under_hold(event(20, 1)), 400).await;
    for key in 0..4 {
        run(&world, key, under_hold(event(key, 1)), 500).await;
    }
    let mut of_other_rule = event(11, 1);
    "other".clone_into(&mut of_other_rule.subject.rule);
    for decided in 0..2 {
        trim(&world).await;
        assert_eq!(stored(&world, 0..4).await, [0, 1, 2, 3]);
        assert_eq!(world.claim_as(10, event(10, 1)).await, Reply::Full);
        world.operate(decided, OperatorEvent::Resolve { outcome: response(2), force: false }).await;
    }
    world.win_as(11, of_other_rule).await;
    world.win_as(20, event(20, 2)).await;
    trim(&world).await;
    world.win_as(10, event(10, 1)).await;
}

#[tokio::test]
async fn raising_the_limit_of_webhooks_held_for_an_operator_admits_new_webhooks_at_once() {
    let world = World::start().await;
    for key in 0..LIMIT {
        run(&world, key, under_hold(event(key, 1)), 500).await;
    }
    trim(&world).await;
    assert_eq!(world.claim_as(10, event(10, 1)).await, Reply::Full);
    world.win_as(10, request(10, 1, Some(Strangers { keys_max: 1_000, ..EVENTS }))).await;
}

#[tokio::test]
async fn a_real_webhook_event_that_replaces_a_refused_forgery_is_not_reported_as_data_loss() {
    let world = World::start().await;
    world.driver().watch().await.unwrap();
    world.outage(Duration::from_micros(10));
    let forged = world.win_as(1, event(1, 1)).await;
    let refusal = Sealed {
        status: 410,
        kind: FinalKind::of(410, None),
        only_for: Some(Box::new([9; 32])),
        ..response(1)
    };
    world.complete(1, &forged, refusal).await;
    world.win_as(1, event(1, 2)).await;
    world.outage(SECOND / 10);
    world.driver().watch().await.unwrap();
    assert_eq!(world.driver().last_loss(), None);
}

#[tokio::test]
async fn each_rule_has_its_own_limit_of_unauthenticated_keys() {
    let world = World::start().await;
    let mut of_other_rule = event(0, 1);
    "other".clone_into(&mut of_other_rule.subject.rule);
    run(&world, 0, of_other_rule, 400).await;
    forge(&world, 1..10, 400).await;
    trim(&world).await;
    assert_eq!(stored(&world, 0..10).await, [0, 7, 8, 9]);
}

#[tokio::test]
async fn succeeded_running_resolved_and_released_webhook_events_are_not_evicted() {
    for status in [400, 500] {
        let world = World::start().await;
        forge(&world, 0..4, status).await;
        run(&world, 0, event(0, 2), 201).await;
        world.win_as(1, event(1, 2)).await;
        world.operate(2, OperatorEvent::Resolve { outcome: response(2), force: false }).await;
        world.operate(3, OperatorEvent::Release { force: false, accepts_other_keys: false }).await;
        forge(&world, 10..20, status).await;
        trim(&world).await;
        assert_eq!(stored(&world, 0..20).await, [0, 1, 2, 3, 17, 18, 19]);
        assert_eq!(history(&world, "order-0").await.keys[0].standing, Standing::Succeeded);
        assert_eq!(entries(&world, Collection::Labels), 7);
    }
}

#[tokio::test]
async fn payments_that_may_have_had_an_effect_are_evicted_only_if_surely_unauthenticated() {
    for strangers in [None, Some(FIXED_CLIENT)] {
        let world = World::start().await;
        for key in 0..10 {
            run(&world, key, request(key, 1, strangers), 500).await;
            run(&world, 10 + key, under_hold(request(key, 1, strangers)), 500).await;
            run(&world, 20 + key, request(key, 1, strangers), 503).await;
            let ticket = world.win_as(30 + key, request(key, 1, strangers)).await;
            world
                .complete(
                    30 + key,
                    &ticket,
                    Sealed { status: 402, kind: FinalKind::of(402, None), ..response(key) },
                )
                .await;
            run(&world, 40 + key, request(key, 1, strangers), 401).await;
        }
        trim(&world).await;
        assert_eq!(stored(&world, 0..40).await.len(), 40);
        assert_eq!(stored(&world, 40..50).await.len(), if strangers.is_some() { 3 } else { 10 });
    }
}

#[tokio::test]
async fn one_authenticated_claim_protects_a_key_from_eviction() {
    let world = World::start().await;
    forge(&world, 0..1, 400).await;
    run(&world, 0, request(0, 2, None), 500).await;
    run(&world, 0, event(0, 3), 500).await;
    forge(&world, 1..10, 500).await;
    trim(&world).await;
    assert_eq!(stored(&world, 0..10).await, [0, 7, 8, 9]);
}

#[tokio::test]
async fn a_refused_webhook_expires_after_minutes_unless_an_earlier_attempt_may_have_had_an_effect()
{
    let world = World::start().await;
    forge(&world, 0..1, 400).await;
    forge(&world, 1..2, 500).await;
    run(&world, 1, event(1, 2), 400).await;
    world.pass(REFUSED_KEPT).await;
    assert_eq!(stored(&world, 0..2).await, [0, 1]);
    trim(&world).await;
    assert_eq!(stored(&world, 0..2).await, [1]);
    assert_eq!(entries(&world, Collection::Labels), 1);
}

#[tokio::test]
async fn a_key_is_not_evicted_right_after_its_last_change() {
    let world = World::start().await;
    forge(&world, 0..10, 400).await;
    world.driver().bookkeeping().strangers.flush().await.unwrap();
    world.driver().bookkeeping().strangers.trim_grown().await.unwrap();
    assert_eq!(stored(&world, 0..10).await.len(), 10);
    world.rest().await;
    world.driver().bookkeeping().strangers.trim_grown().await.unwrap();
    assert_eq!(stored(&world, 0..10).await, [7, 8, 9]);
}

#[tokio::test]
async fn other_servers_finish_an_eviction_that_failed_at_any_step() {
    for failing_swap in 1..=6 {
        let world = World::start().await;
        forge(&world, 0..10, 500).await;
        world.driver().bookkeeping().strangers.flush().await.unwrap();
        world.rest().await;
        world.store.fail_all(Fault::LosesAnswer);
        let swaps = world.store.swaps.load(std::sync::atomic::Ordering::SeqCst);
        world.store.fail(swaps + failing_swap, swaps + failing_swap);
        let _may_fail = world.driver().bookkeeping().strangers.trim_all().await;
        world.store.fail_all(Fault::Yields);
        let (a, b) = (world.another().await, world.another().await);
        tokio::try_join!(
            a.bookkeeping().strangers.trim_all(),
            b.bookkeeping().strangers.trim_all()
        )
        .unwrap();
        // Flush the buffered updates to the index of keys by order label only now, after those keys were evicted.
        world.driver().bookkeeping().labels.flush().await.unwrap();
        assert_eq!(stored(&world, 0..10).await, [7, 8, 9]);
        assert_eq!(entries(&world, Collection::Labels), 3);
    }
}

#[tokio::test]
async fn evicting_forged_events_that_flooded_an_order_label_leaves_only_its_real_keys() {
    let world = World::start().await;
    run(&world, 0, labelled(request(0, 1, None), "paid"), 201).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    for (first, label) in [(10, "paid"), (40, "made up"), (70, "paid meanwhile")] {
        for key in (first..).take(KEYS_MAX + 2) {
            run(&world, key, labelled(event(key, 1), label), 500).await;
        }
        assert!(history(&world, label).await.lacks_own_keys);
    }
    run(&world, 1, labelled(request(1, 1, None), "paid meanwhile"), 201).await;
    forge(&world, 100..100 + LIMIT, 500).await;
    trim(&world).await;
    let paid = history(&world, "paid").await;
    let standings: Vec<_> = paid.keys.iter().map(|key| key.standing).collect();
    assert_eq!((standings, paid.lacks_own_keys), (vec![Standing::Succeeded], false));
    assert_eq!(history(&world, "made up").await, LabelGroup::default());
    let incomplete = history(&world, "paid meanwhile").await;
    assert!(
        incomplete.keys.iter().any(|key| key.standing == Standing::Succeeded),
        "it has lost a payment"
    );
}

#[tokio::test]
async fn order_labels_sent_with_one_webhook_id_are_trimmed_to_the_limit_of_unauthenticated_keys() {
    let world = World::start().await;
    for number in 1..20 {
        let candidates = vec![candidate(number, "2026-12")];
        run(&world, 0, Claim { candidates, ..event(number, number) }, 500).await;
    }
    trim(&world).await;
    assert_eq!(entries(&world, Collection::Labels), usize::from(LIMIT));
}

#[tokio::test]
async fn a_real_webhooks_late_success_takes_its_key_back_from_a_forged_event() {
    let world = World::start().await;
    let real = run(&world, 0, event(0, 1), 500).await;
    let forged = || Claim { candidates: vec![candidate(2, "2026-12")], ..event(0, 2) };
    run(&world, 0, forged(), 400).await;
    world.complete(0, &real, response(7)).await;
    assert_eq!(
        world.claim_as(0, event(0, 3)).await,
        Reply::NotClaimed(Verdict::Completed(response(7)))
    );
    assert_eq!(world.claim_as(0, forged()).await, Reply::NotClaimed(Verdict::Mismatch(Vec::new())));
}

#[tokio::test]
async fn the_pointer_under_a_keys_old_storage_name_is_evicted_only_after_that_key() {
    let world = World::start().await;
    let driver = world.driver();
    let old_name = |key: u8| Subject { key: format!("old-{key}"), ..subject() };
    for key in 0..40 {
        let subject = Subject { key: format!("new-{key}"), ..subject() };
        let claim = Claim { subject, previous: vec![old_name(key)], ..event(key, 1) };
        let identity = Identity::of(&claim.subject);
        let applied = driver.apply(vec![claiming(identity, claim.clone())]).await.unwrap();
        let Ok(Reply::Claimed(claimed)) = applied.results[0].clone() else { panic!("{applied:?}") };
        let ticket = claim.ticket(claimed);
        let event = match key {
            0 => FilterEvent::Complete { ticket, outcome: response(0) },
            _ => FilterEvent::Fail(Fail { status: Some(400), ..fail(&ticket, FailKind::NotDone) }),
        };
        let event = in_time(event);
        driver.apply(vec![Operation { identity, event }]).await.unwrap();
    }
    trim(&world).await;
    // Trim again, to delete the key pointers that the first trim kept because their keys were not evicted yet.
    driver.bookkeeping().strangers.flush().await.unwrap();
    trim(&world).await;
    // Allow for a full eviction queue of key pointers, plus the pointers that wait to be queued again.
    let (keys, marks_max) = (1 + LIMIT, 1 + 4 * LIMIT);
    assert!(entries(&world, Collection::Records) <= usize::from(keys + marks_max));
    let by_old_name = Claim { subject: old_name(0), ..event(0, 2) };
    let applied = driver.apply(vec![claiming(Identity::of(&old_name(0)), by_old_name)]).await;
    assert_eq!(applied.unwrap().results, [Ok(Reply::NotClaimed(Verdict::RuleChanged))]);
}

#[tokio::test]
async fn unauthenticated_keys_are_evicted_even_after_they_leave_the_list_of_unfinished_keys() {
    let world = World::start().await;
    forge(&world, 0..10, 500).await;
    forge(&world, 10..20, 400).await;
    assert_eq!(world.driver().sweep(None, 20).await.unwrap().unlisted, 20);
    trim(&world).await;
    assert_eq!(stored(&world, 0..20).await, [7, 8, 9, 17, 18, 19]);
}

#[tokio::test]
async fn a_key_whose_retention_an_operator_has_extended_is_not_evicted() {
    let world = World::start().await;
    let open_rule = Strangers { are_events: false, ..EVENTS };
    for key in 0..6 {
        run(&world, key, under_hold(request(key, 1, Some(open_rule))), 500).await;
        if key == 0 {
            let keep = OperatorEvent::Keep { duration: 60 * DAY };
            let event = latchkey_core::operation::Event::Operator {
                seen: world.seen(0).await,
                event: keep,
            };
            let identity = crate::support::identity(0);
            world.driver().apply(vec![Operation { identity, event }]).await.unwrap();
        }
    }
    trim(&world).await;
    assert_eq!(stored(&world, 0..6).await, [0, 3, 4, 5]);
}

#[tokio::test]
async fn failed_webhook_events_expire_without_an_audit_entry_unless_they_are_held_for_an_operator()
{
    let world = World::start().await;
    forge(&world, 0..2, 500).await;
    run(&world, 2, under_hold(event(2, 1)), 500).await;
    world.outage(31 * DAY);
    world.driver().ping().await.unwrap();
    assert_eq!(world.driver().sweep(None, 20).await.unwrap().dropped, 3);
    let expiries = world.driver().bookkeeping().expiries.take(10).await.unwrap();
    assert_eq!(expiries.iter().map(|expiry| &expiry.label).collect::<Vec<_>>(), ["order-2"]);
}
