//! Statistics, budgets and events.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use futures_util::StreamExt as _;
use latchkey_api::budgets::BudgetList;
use latchkey_api::live_updates::Event as State;
use latchkey_api::statistics::Statistics;
use latchkey_core::budget::{Budget, Limits};
use latchkey_core::operation::{Event, FilterEvent, Operation, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::StoreTime;
use latchkey_state::statistics::Statistic;
use tower::ServiceExt as _;

use crate::tests::world::{World, claim, fail, identity};

async fn statistics(world: &World, query: &str) -> Statistics {
    serde_json::from_value(world.get(&format!("/statistics{query}")).await).unwrap()
}

#[tokio::test]
async fn statistics_show_request_outcomes_and_open_keys() {
    let world = World::start().await;
    let now_s = world.clock.now().0 / 1_000_000;
    let counted = world.endpoint.statistics();
    for (at_s, client, what, n) in [
        (now_s, "acme", Statistic::FirstExecutions, 6),
        (now_s, "acme", Statistic::Conflicts, 2),
        (now_s, "other", Statistic::Replays, 2),
        (now_s - 120, "acme", Statistic::FirstExecutions, 10),
        (now_s - 1_800, "acme", Statistic::FirstExecutions, 100),
        (now_s, "acme", Statistic::ClaimTime(2), 9),
    ] {
        counted.add(at_s, ["prod", "payments", client], what, n);
    }
    counted.flush(&world.driver).await.unwrap();
    world.hold("held").await;
    world.claim("running", OnAmbiguous::Hold).await;
    let result = statistics(&world, "").await;
    assert_eq!((result.width_s, result.to_s - result.from_s), (10, 900));
    assert_eq!(result.wholes.len(), 1);
    let whole = &result.wholes[0];
    assert_eq!((whole.sums.first_executions, whole.requests), (16, 20));
    assert_eq!((whole.conflict_rate, whole.replay_rate), (0.1, 0.1));
    assert_eq!((whole.claim_p50_ms, whole.claim_p99_ms), (Some(5), Some(5)));
    assert_eq!((result.open.held, result.open.in_progress, result.open.stuck), (1, 1, 1));
    assert_eq!((result.ever.holds, result.open.more), (1, false));
    assert_eq!(statistics(&world, "?by=client").await.wholes.len(), 2);
    let whole_alone = statistics(&world, "?spans=false").await;
    assert!(whole_alone.spans.is_empty() && !result.spans.is_empty());
    assert_eq!(whole_alone.wholes, result.wholes);
    let new = statistics(&world, &format!("?spans_from_s={}", now_s - 60)).await;
    assert_eq!((new.spans.len(), result.spans.len()), (1, 2));
    assert_eq!(new.wholes, result.wholes, "the numbers of the whole time stay complete");
    assert_eq!(statistics(&world, "?client=other").await.wholes[0].sums.replays, 2);
    assert!(statistics(&world, "?rule=none").await.wholes.is_empty());
    let day = statistics(&world, "?minutes=1440").await;
    assert_eq!((day.width_s, day.wholes[0].sums.first_executions), (60, 116));
    for minutes in ["0", "43201", "-1", "x"] {
        let request = world.request("GET", &format!("/statistics?minutes={minutes}"), None);
        world.send(request).await.check(400, "bad-request");
    }
}

#[tokio::test]
async fn budgets_show_what_is_spent_and_left() {
    let world = World::start().await;
    let limits = Limits { ratio_permille: 500, min_per_s: 0, window_s: 10 };
    let budget = Budget { rule: Some(limits), client: None };
    let apply = async |name: &str, execution: u8| {
        let claim = latchkey_core::operation::Claim {
            budget,
            ..claim(name, OnAmbiguous::Reexecute, execution)
        };
        let event = FilterEvent::Claim(claim.clone());
        let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
        let operation = Operation { identity: identity(name), event };
        let mut applied = world.endpoint.budgets().apply(vec![operation]).await.unwrap();
        (claim, applied.results.remove(0).unwrap())
    };
    for name in ["a", "b", "c", "d"] {
        let (claim, reply) = apply(name, 1).await;
        let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
        let ticket = claim.ticket(claimed);
        let failed = fail(&ticket, latchkey_core::operation::FailKind::NotDone);
        world.filter(name, FilterEvent::Fail(failed)).await;
    }
    world.endpoint.budgets().flush().await.unwrap();
    world.clock.advance(5_000_000);
    let (_, again) = apply("a", 2).await;
    assert!(matches!(again, Reply::Claimed(_)), "{again:?}");
    let list: BudgetList = serde_json::from_value(world.get("/budgets").await).unwrap();
    assert_eq!(list.budgets.len(), 1);
    let it = &list.budgets[0];
    assert_eq!((it.rule.as_str(), &it.client, it.ratio), ("payments", &None, 0.5));
    assert_eq!((it.first_executions, it.quota, it.spent, it.left), (4, 2, 1, 1));
    // The first attempts leave the window before their retry does.
    world.clock.advance(7_000_000);
    let later = world.get("/budgets").await["budgets"][0].take();
    let numbers = ["first_executions", "quota", "spent", "left"].map(|name| later[name].as_u64());
    assert_eq!(numbers, [0, 1, 1, 0].map(Some));
}

#[tokio::test]
async fn a_budget_has_its_allowed_and_rejected_retries_of_the_same_minute() {
    let world = World::start().await;
    let limits = Limits { ratio_permille: 500, min_per_s: 0, window_s: 10 };
    let budget = Budget { rule: Some(limits), client: Some(limits) };
    let mut claim = claim("a", OnAmbiguous::Hold, 1);
    claim.budget = budget;
    claim.subject.client = "acme".to_owned();
    let event = Event::Filter { void_after: StoreTime(u64::MAX), event: FilterEvent::Claim(claim) };
    let operation = Operation { identity: identity("a"), event };
    world.endpoint.budgets().apply(vec![operation]).await.unwrap();
    world.endpoint.budgets().flush().await.unwrap();

    // All of these have left the budgets' own window of ten seconds.
    let now_s = world.clock.now().0 / 1_000_000;
    let counted = world.endpoint.statistics();
    for (age_s, client, what, retries) in [
        (30, "acme", Statistic::ReExecutions, 10),
        (30, "acme", Statistic::OverBudget, 8),
        (30, "acme", Statistic::OverRuleBudget, 3),
        (30, "other", Statistic::ReExecutions, 2),
        (120, "acme", Statistic::ReExecutions, 100),
        (120, "acme", Statistic::OverBudget, 100),
    ] {
        counted.add(now_s - age_s, ["prod", "payments", client], what, retries);
    }
    counted.flush(&world.driver).await.unwrap();

    let list: BudgetList = serde_json::from_value(world.get("/budgets").await).unwrap();
    let retries = list.budgets.iter().map(|budget| {
        (
            budget.client.as_deref(),
            budget.spent,
            budget.allowed_in_a_minute,
            budget.shed_in_a_minute,
        )
    });
    assert_eq!(Vec::from_iter(retries), [(None, 0, 12, 3), (Some("acme"), 0, 10, 5)]);
}

/// The events of one listener, as they come.
struct Listener(axum::body::BodyDataStream);

impl Listener {
    async fn start(world: &World, last: Option<&str>) -> Self {
        let mut request = world.request("GET", "/events", None);
        if let Some(last) = last {
            request.headers_mut().insert("last-event-id", last.parse().unwrap());
        }
        let response = world.plane.router().oneshot(request as Request<Body>).await.unwrap();
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        Self(response.into_body().into_data_stream())
    }

    /// The next event's id and data.
    async fn next(&mut self) -> Option<(String, State)> {
        let frame = self.0.next().await?.unwrap();
        let text = String::from_utf8(frame.to_vec()).unwrap();
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let data = serde_json::from_str(field("data: ")?).unwrap();
        Some((field("id: ")?.to_owned(), data))
    }
}

#[tokio::test]
async fn listeners_get_changes_and_resume_after_reconnecting() {
    let world = World::start().await;
    let mut listener = Listener::start(&world, None).await;
    let (first, state) = listener.next().await.unwrap();
    assert_eq!((state.open.held, state.audit, state.store), (0, 0, true));
    world.hold("a").await;
    let (second, state) = listener.next().await.unwrap();
    assert_eq!(state.open.held, 1);
    assert!(second.parse::<u64>().unwrap() > first.parse::<u64>().unwrap());
    drop(listener);
    // A listener that has the last event gets nothing new.
    let mut again = Listener::start(&world, Some(&second)).await;
    let silence = tokio::time::timeout(Duration::from_millis(1_500), again.next()).await;
    assert!(silence.is_err(), "told {silence:?}");
    let mut other = Listener::start(&world, Some(&first)).await;
    assert_eq!(other.next().await.unwrap().1.open.held, 1);
}

#[tokio::test]
async fn slow_readers_get_the_latest_state_and_others_do_not_wait_for_them() {
    let world = World::start().await;
    let mut slow = Listener::start(&world, None).await;
    let mut quick = Listener::start(&world, None).await;
    assert_eq!(quick.next().await.unwrap().1.open.held, 0);
    for held in 1..=2 {
        world.hold(&format!("key-{held}")).await;
        assert_eq!(quick.next().await.unwrap().1.open.held, held);
    }
    assert_eq!(slow.next().await.unwrap().1.open.held, 2);
}
