//! Outages, and budgets that are raised after one.

use latchkey_api::outages::OutageList;
use latchkey_core::budget::{Budget, Limits};
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply, Verdict};
use latchkey_core::record::OnAmbiguous;
use latchkey_state::StoreClock;
use serde_json::json;

use crate::tests::keys::approvals::change;
use crate::tests::world::{SECOND_US, World, claim, fail, outcome};

/// A claim under a budget of one retry a second for each client.
fn budgeted(client: &str, name: &str, execution: u8) -> Claim {
    let mut claim = claim(name, OnAmbiguous::Reexecute, execution);
    let limits = Limits { ratio_permille: 0, min_per_s: 1, window_s: 10 };
    (claim.subject.client, claim.terms.attempts_max) = (client.to_owned(), 200);
    Claim { budget: Budget { rule: None, client: Some(limits) }, ..claim }
}

pub(crate) async fn use_budget(world: &World, client: &str) {
    world.gateway(vec![FilterEvent::Claim(budgeted(client, "budgeted", 1))]).await;
    world.endpoint.budgets().flush().await.unwrap();
}

/// What the service and the clients have seen.
#[derive(Debug, Default, PartialEq)]
struct Log {
    failed: u64,
    firsts: u64,
    retries: u64,
    rejected: u64,
}

/// Sends the requests of one second. Returns the orders that are not served.
async fn second(
    world: &World,
    orders: Vec<(String, u8)>,
    is_down: bool,
    log: &mut Log,
) -> Vec<(String, u8)> {
    let claims: Vec<_> = orders.iter().map(|(name, nth)| budgeted("acme", name, *nth)).collect();
    let replies = world.gateway(claims.iter().cloned().map(FilterEvent::Claim).collect()).await;
    let (mut ends, mut left) = (Vec::new(), Vec::new());
    for ((claim, reply), (name, nth)) in claims.into_iter().zip(replies).zip(orders) {
        let Reply::Claimed(claimed) = reply else {
            assert!(matches!(reply, Reply::NotClaimed(Verdict::OverBudget { .. })), "{reply:?}");
            log.rejected += 1;
            left.push((name, nth + 1));
            continue;
        };
        *if claimed.attempt == 1 { &mut log.firsts } else { &mut log.retries } += 1;
        let ticket = claim.ticket(claimed);
        if is_down {
            log.failed += 1;
            ends.push(FilterEvent::Fail(fail(&ticket, FailKind::NotDone)));
            left.push((name, nth + 1));
        } else {
            ends.push(FilterEvent::Complete { ticket, outcome: outcome(&name) });
        }
    }
    if !is_down && !ends.is_empty() {
        world.report_results("executed", ends.len() as u64).await;
    }
    world.gateway(ends).await;
    world.endpoint.flush(false).await.unwrap();
    world.clock.advance(SECOND_US);
    left
}

/// Two new orders a second, whose clients give up after four attempts.
async fn run(world: &World, seconds: u64, is_down: bool) -> Log {
    let (mut log, mut orders) = (Log::default(), Vec::new());
    for _ in 0..seconds {
        orders.extend([0, 1].map(|nth| (format!("order-{}-{nth}", world.clock.now().0), 1)));
        orders = second(world, orders, is_down, &mut log).await;
        orders.retain(|(_, nth)| *nth <= 4);
    }
    log
}

async fn outages(world: &World) -> OutageList {
    serde_json::from_value(world.get("/outages").await).unwrap()
}

#[tokio::test]
async fn ten_minutes_of_failures_are_one_outage_with_the_numbers_of_the_services_log() {
    let world = World::start().await;
    run(&world, 30, false).await;
    let from_s = world.clock.now().0 / SECOND_US;
    let log = run(&world, 600, true).await;
    assert!(outages(&world).await.outages[0].ongoing);
    run(&world, 130, false).await;
    let list = outages(&world.restarted().await).await;
    let [it] = &list.outages[..] else { panic!("{list:?}") };
    assert_eq!(
        (&*it.rule, it.from_s, it.to_s, it.ongoing),
        ("payments", from_s, from_s + 600, false)
    );
    let (failed, firsts, retries, rejected) =
        (it.upstream_errors, it.first_executions, it.re_executions, it.over_budget);
    assert_eq!(Log { failed, firsts, retries, rejected }, log);
    assert_eq!((it.waiting, it.clients[0].keys, it.clients[0].is_retrying), (1_200, 1_200, false));
    let summary = it.summary.join(" ");
    for part in
        ["1.5 times the new requests, instead of 4.0", "1,200 keys still wait", "stopped retrying"]
    {
        assert!(summary.contains(part), "{summary}");
    }
    let budgets = world.restarted().await.get("/budgets").await;
    assert_eq!(budgets["budgets"][0]["client"], "acme");
}

#[tokio::test]
async fn an_old_outage_does_not_borrow_the_retries_of_a_later_one() {
    let world = World::start().await;
    run(&world, 20, true).await;
    run(&world, 130, false).await;
    let mut log = Log::default();
    let mut orders = (0..100).map(|nth| (format!("later-{nth}"), 1)).collect();
    orders = second(&world, orders, true, &mut log).await;
    for _ in 0..25 {
        orders = second(&world, orders, false, &mut log).await;
    }

    let list = outages(&world).await;
    let [later, old] = &list.outages[..] else { panic!("{list:?}") };
    assert!(later.is_limited && later.summary.join(" ").contains("At the pace"), "{later:?}");
    assert!(!old.is_limited && old.summary.join(" ").contains("stopped retrying"), "{old:?}");
}

#[tokio::test]
async fn keys_belong_to_an_outage_that_begins_while_the_store_writes_them() {
    let world = World::start().await;
    // The server's own clock stands still, so it decides by the time of the store's last answer.
    let server = world.restarted_with(StoreClock::manual(world.clock.now())).await;
    let claims: Vec<_> =
        (0..12).map(|nth| claim(&format!("order-{nth}"), OnAmbiguous::Hold, 1)).collect();
    world.clock.advance(10 * SECOND_US - 1);
    let replies = server.gateway(claims.iter().cloned().map(FilterEvent::Claim).collect()).await;
    let failure = |(claim, reply): (Claim, Reply)| {
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        FilterEvent::Fail(fail(&claim.ticket(claimed), FailKind::Ambiguous))
    };
    world.clock.advance(1);
    server.gateway(claims.into_iter().zip(replies).map(failure).collect()).await;
    server.endpoint.flush(false).await.unwrap();

    let list = outages(&server).await;
    let [it] = &list.outages[..] else { panic!("{list:?}") };
    assert_eq!((it.from_s * SECOND_US, it.upstream_errors), (world.clock.now().0, 12));
    assert_eq!(it.stuck, 12);
}

#[tokio::test]
async fn an_outage_leads_to_its_slow_attempts_but_not_to_a_lost_key_that_is_retried_meanwhile() {
    let world = World::start().await;
    world.claim("lost", OnAmbiguous::Hold).await;
    world.clock.advance(600 * SECOND_US);
    world.hold("older").await;
    world.clock.advance(600 * SECOND_US);

    let mut slow = Vec::new();
    for nth in 0..12 {
        slow.push(world.claim(&format!("order-{nth}"), OnAmbiguous::Hold).await);
    }
    world.clock.advance(20 * SECOND_US);
    world.gateway(vec![FilterEvent::Claim(claim("lost", OnAmbiguous::Hold, 2))]).await;
    let failures = slow.iter().map(|ticket| FilterEvent::Fail(fail(ticket, FailKind::Ambiguous)));
    world.gateway(failures.collect()).await;
    world.endpoint.flush(false).await.unwrap();

    let query = outages(&world).await.outages[0].keys_query().unwrap();
    let period =
        format!("from_us={}&until_us={}", query.from_us.unwrap().0, query.until_us.unwrap().0);
    assert_eq!(world.get(&format!("/keys?{period}")).await["total"], 12);
}

#[tokio::test]
async fn an_outage_leads_to_slow_attempts_that_wait_for_a_retry_but_not_past_an_older_stuck_key() {
    let world = World::start().await;
    let mut slow = vec![world.claim("slowest", OnAmbiguous::Reexecute).await];
    world.clock.advance(SECOND_US);
    world.hold("other-incident").await;
    world.clock.advance(600 * SECOND_US);

    for nth in 0..12 {
        slow.push(world.claim(&format!("order-{nth}"), OnAmbiguous::Reexecute).await);
    }
    world.clock.advance(20 * SECOND_US);
    let failures = slow.iter().map(|ticket| FilterEvent::Fail(fail(ticket, FailKind::Ambiguous)));
    world.gateway(failures.collect()).await;
    world.endpoint.flush(false).await.unwrap();

    let query = outages(&world).await.outages[0].keys_query().unwrap();
    let period =
        format!("from_us={}&until_us={}", query.from_us.unwrap().0, query.until_us.unwrap().0);
    assert_eq!(world.get(&format!("/keys?{period}")).await["total"], 12);
    let summary = outages(&world).await.outages[0].summary.join(" ");
    assert!(summary.contains("leaves out 1 key"), "{summary}");
}

/// Holds `number` new keys, as a failing service does.
async fn fail_requests(world: &World, name: &str, number: usize) {
    for nth in 0..number {
        let claim = claim(&format!("{name}-{nth}"), OnAmbiguous::Hold, 1);
        let reply = world.gateway(vec![FilterEvent::Claim(claim.clone())]).await.remove(0);
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        let failure = fail(&claim.ticket(claimed), FailKind::Ambiguous);
        world.gateway(vec![FilterEvent::Fail(failure)]).await;
    }
    world.endpoint.flush(false).await.unwrap();
}

#[tokio::test]
async fn a_few_failures_before_a_success_are_no_part_of_the_next_outage() {
    let world = World::start().await;
    fail_requests(&world, "earlier", 2).await;
    world.clock.advance(120 * SECOND_US);

    let from_s = world.clock.now().0 / SECOND_US;
    second(&world, vec![("paid".to_owned(), 1)], false, &mut Log::default()).await;
    fail_requests(&world, "beside-the-success", 1).await;
    world.report_results("executed", 1).await;
    world.clock.advance(40 * SECOND_US);
    fail_requests(&world, "outage", 12).await;

    let outage = outages(&world).await.outages.remove(0);
    assert_eq!((outage.from_s, outage.stuck), (from_s, 13));
}

#[tokio::test]
async fn a_job_whose_requests_mostly_fail_every_two_minutes_has_an_outage() {
    let world = World::start().await;
    run(&world, 30, false).await;
    let from_s = world.clock.now().0 / SECOND_US;
    for round in 0..6 {
        second(&world, vec![(format!("paid-{round}"), 1)], false, &mut Log::default()).await;
        fail_requests(&world, &format!("failed-{round}"), 2).await;
        world.report_results("executed", 2).await;
        world.clock.advance(119 * SECOND_US);
    }
    world.endpoint.flush(false).await.unwrap();

    let outage = outages(&world).await.outages.remove(0);
    assert_eq!((outage.from_s, outage.upstream_errors), (from_s, 12));
}

#[tokio::test]
async fn an_outage_whose_keys_have_failed_again_since_names_no_link() {
    let (world, mut log) = (World::start().await, Log::default());
    run(&world, 30, false).await;
    let orders = (0..12).map(|nth| (format!("order-{nth}"), 1)).collect();
    let mut orders = second(&world, orders, true, &mut log).await;
    world.clock.advance(9 * SECOND_US);
    run(&world, 130, false).await;
    let late = orders.split_off(9);
    second(&world, orders, false, &mut log).await;
    // The budget has room again.
    world.clock.advance(20 * SECOND_US);
    second(&world, late, true, &mut log).await;

    let outage = outages(&world).await.outages.remove(0);
    let summary = outage.summary.join(" ");
    assert_eq!((outage.waiting, outage.keys_query()), (3, None), "{summary}");
    assert!(summary.contains("Look under Keys") && !summary.contains("link"), "{summary}");
}

#[tokio::test]
async fn an_older_key_that_is_released_during_an_outage_is_not_one_of_its_keys() {
    let world = World::start().await;
    world.hold("a").await;
    world.clock.advance(3_600 * SECOND_US);
    fail_requests(&world, "outage", 12).await;
    assert_eq!(change(&world, "release", json!({})).await, "released");

    let outage = outages(&world).await.outages.remove(0);
    assert_eq!((outage.stuck, outage.waiting, outage.clients[0].keys), (12, 0, 12));
}

#[tokio::test]
async fn a_raised_budget_lets_more_retries_run_on_all_servers_until_it_ends() {
    let (world, mut log) = (World::start().await, Log::default());
    let orders = (0..300).map(|nth| (format!("order-{nth}"), 1)).collect();
    let orders = second(&world, orders, true, &mut log).await;
    let orders = second(&world, orders, false, &mut log).await;
    assert_eq!(log.retries, 10);
    let raise = |rule| json!({ "rule": rule, "per_s": 9, "minutes": 1, "reason": "it is back" });
    let other = world.restarted().await;
    other.post("/budgets/raise", &raise("paymnets")).await.check(422, "unprocessable");
    assert_eq!(other.post("/budgets/raise", &raise("payments")).await.status, 200);
    let orders = second(&world, orders, false, &mut log).await;
    let orders = second(&world, orders, false, &mut log).await;
    assert_eq!(log.retries, 100);
    assert_eq!(world.get("/budgets").await["budgets"][0]["quota"], 100);
    assert_eq!(world.audit().await[1].label.as_deref(), Some("payments: +9/s for 1 min"));
    world.clock.advance(60 * SECOND_US);
    second(&world, orders, false, &mut log).await;
    assert_eq!(log.retries, 110);
}
