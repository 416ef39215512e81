//! The overview, the status, its gauge and notifications give one answer to "must I act?".

use std::collections::BTreeSet;
use std::time::Duration;

use latchkey_api::Named as _;
use latchkey_api::overview::status::{FindingKind, Status};
use latchkey_core::budget::{Budget, Limits};
use latchkey_core::data_loss::{Cause, Loss};
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent, Reply, Timing};
use latchkey_core::record::{FinalKind, OnAmbiguous, Sealed};
use serde_json::json;

use super::receiver::Receiver;
use crate::tests::keys::approvals;
use crate::tests::world::{SECOND_US, World, claim, defaults, fail, outcome};
use crate::{AdminPlane, WebhookUrl};

use FindingKind::{
    DataLoss, Errors, Gateways, MissingAddress, Outage, Proposals, SpentBudgets, StoredErrors,
    StuckKeys, SuspectedDuplicates, UnansweredQuestions,
};
use latchkey_core::time::StoreTime;

#[derive(Clone, Copy, Debug)]
enum Situation {
    Payments,
    Declines,
    KeyBeingAskedAbout,
    KeyWithLateAnswerPending,
    HeldKey,
    KeyThatRunsTooLong,
    Proposal,
    SecondRun,
    SuccessAfterRecordedFailure,
    LostData,
    ServiceDown,
    AddressThatRejects,
    RuleWithoutAddress,
    MaintenancePage,
    RetriesOverBudget,
    EarlyRetries,
    ConstantKey,
    NoGateway,
}

/// Runs `claim` if it may, and ends it with `end`, or else with this `status`.
async fn pay(world: &World, claim: Claim, status: u16, end: Option<FailKind>) {
    let replies = world.gateway(vec![FilterEvent::Claim(claim.clone())]).await;
    let Some(Reply::Claimed(claimed)) = replies.into_iter().next() else { return };
    let (outcome, ticket) = (
        Sealed { status, kind: FinalKind::of(status, None), ..outcome(&claim.subject.key) },
        claim.ticket(claimed),
    );
    let report = match end {
        Some(kind) => FilterEvent::Fail(fail(&ticket, kind)),
        None => FilterEvent::Complete { ticket, outcome },
    };
    world.gateway(vec![report]).await;
}

async fn pay_many(world: &World, status: u16, end: Option<FailKind>) {
    for number in 0..25 {
        pay(world, claim(&format!("key-{number}"), OnAmbiguous::Hold, 1), status, end).await;
    }
}

async fn pass(world: &World, seconds: u64) {
    world.clock.advance(seconds * SECOND_US);
    world.driver.ping().await.unwrap();
}

impl Situation {
    async fn arrange(self, world: &World) {
        let unknown = Some(FailKind::Ambiguous);
        match self {
            Self::NoGateway => {}
            Self::Payments => pay_many(world, 201, None).await,
            Self::Declines => pay_many(world, 402, None).await,
            Self::MaintenancePage => pay_many(world, 405, None).await,
            Self::ServiceDown => pay_many(world, 0, Some(FailKind::NotDone)).await,
            Self::HeldKey => drop(world.hold("a").await),
            Self::KeyBeingAskedAbout => {
                pay(world, claim("a", OnAmbiguous::Ask, 1), 0, unknown).await
            }
            Self::RuleWithoutAddress => {
                let mut refund = claim("a", OnAmbiguous::Ask, 1);
                "refunds".clone_into(&mut refund.subject.rule);
                pay(world, refund, 0, unknown).await;
            }
            Self::SecondRun => {
                pay(world, claim("a", OnAmbiguous::Reexecute, 1), 0, unknown).await;
                pay(world, claim("a", OnAmbiguous::Reexecute, 2), 201, None).await;
            }
            Self::Proposal => {
                approvals::hold(world, "a").await;
                approvals::change(world, "release", json!({})).await;
            }
            Self::EarlyRetries => {
                for execution in 1..=25 {
                    world
                        .gateway(vec![FilterEvent::Claim(claim("a", OnAmbiguous::Hold, execution))])
                        .await;
                }
                let ticket = world.claim("a", OnAmbiguous::Hold).await;
                world.filter("a", FilterEvent::Complete { ticket, outcome: outcome("a") }).await;
            }
            Self::ConstantKey => {
                for number in 1..=25 {
                    let mut claim = claim("a", OnAmbiguous::Hold, number);
                    claim.candidates[0].fingerprint.digest = [number; 32];
                    pay(world, claim, 201, None).await;
                }
                world.report_results("idempotency-key-reused", 24).await;
            }
            Self::KeyWithLateAnswerPending => time_out(world).await,
            Self::KeyThatRunsTooLong => run_for_ten_minutes(world).await,
            Self::SuccessAfterRecordedFailure => contradict_operator(world).await,
            Self::LostData => lose_data(world).await,
            Self::AddressThatRejects => ask_in_vain(world).await,
            Self::RetriesOverBudget => spend_budget(world).await,
        }
    }
}

async fn time_out(world: &World) {
    let ticket = world.claim("a", OnAmbiguous::Hold).await;
    let timing = Timing::TimedOut { listens: Duration::from_mins(5) };
    let timed_out = Fail { timing, status: None, ..fail(&ticket, FailKind::Ambiguous) };
    world.filter("a", FilterEvent::Fail(timed_out)).await;
}

async fn run_for_ten_minutes(world: &World) {
    let mut slow = claim("a", OnAmbiguous::Hold, 1);
    slow.terms.lease = Duration::from_hours(1);
    world.filter("a", FilterEvent::Claim(slow)).await;
    pass(world, 600).await;
}

async fn contradict_operator(world: &World) {
    let ticket = world.hold("a").await;
    assert_eq!(approvals::change(world, "resolve", json!({ "status": 402 })).await, "resolved");
    world.filter("a", FilterEvent::Complete { ticket, outcome: outcome("a") }).await;
}

async fn lose_data(world: &World) {
    let now_us = world.driver.moment().now.0;
    let lost = world.driver.change_stamps(|stamp, _| {
        stamp.loss = Some(Loss::new(
            stamp.id,
            Cause::Older,
            StoreTime(now_us - SECOND_US),
            StoreTime(now_us),
        ));
    });
    lost.await.unwrap();
}

async fn ask_in_vain(world: &World) {
    pay(world, claim("a", OnAmbiguous::Ask, 1), 0, Some(FailKind::Ambiguous)).await;
    let mut asker = world.plane.asker().unwrap();
    for _ in 0..5 {
        asker.find_keys().await.unwrap();
        asker.start_questions();
        asker.finish_question().await;
        pass(world, 20).await;
    }
}

async fn spend_budget(world: &World) {
    let limits = Limits { ratio_permille: 0, min_per_s: 1, window_s: 1 };
    for execution in 1..=5 {
        let budget = Budget { rule: Some(limits), client: None };
        let retry = Claim { budget, ..claim("a", OnAmbiguous::Hold, execution) };
        pay(world, retry, 0, Some(FailKind::NotDone)).await;
    }
    world.endpoint.budgets().flush().await.unwrap();
}

/// The kinds of findings that all of them show in `situation`.
async fn agreed_findings(situation: Situation) -> Vec<FindingKind> {
    let (chat, service) = (Receiver::start().await, Receiver::start().await);
    service.respond(401, Vec::new());
    let mut settings = defaults();
    settings.webhooks.notify_url = Some(WebhookUrl::parse(&chat.url).unwrap());
    settings.webhooks.asked.add(&format!("payments={}", service.url), false).unwrap();
    let mut world = World::start_with(settings.clone()).await;
    let misses_gateways = matches!(situation, Situation::NoGateway);
    if !misses_gateways {
        let plane = AdminPlane::new(world.driver.clone(), world.endpoint.clone(), settings);
        world =
            World { plane: plane.without_gateways(), routes: std::sync::Arc::default(), ..world };
    }
    situation.arrange(&world).await;
    world.endpoint.flush(true).await.unwrap();

    let notifier = world.plane.notifier().unwrap();
    notifier.run().await.unwrap();
    if misses_gateways {
        assert!(chat.take().is_empty(), "gateways get a minute to connect");
        pass(&world, 60).await;
    }
    notifier.run().await.unwrap();
    let json = world.get("/status").await;
    assert_eq!(world.get("/overview?minutes=1440").await["status"], json, "{situation:?}");
    let mut told = BTreeSet::new();
    for message in chat.take().into_iter().map(|call| call.json()) {
        assert_eq!(message["data"]["status"], json, "{situation:?}");
        for finding in message["data"]["findings"].as_array().unwrap() {
            assert!(message["text"].as_str().unwrap().contains(finding["text"].as_str().unwrap()));
        }
        told.insert(message["type"].as_str().unwrap().to_owned());
    }
    // A key that is stuck can also be about to expire.
    if told.contains("latchkey.stuck_keys") {
        told.remove("latchkey.expiring_keys");
    }
    let status: Status = serde_json::from_value(json).unwrap();
    let kinds: Vec<_> = status.findings.iter().map(|finding| finding.kind).collect();
    let types = kinds.iter().map(|kind| format!("latchkey.{}", kind.name())).collect();
    assert_eq!(told, types, "{situation:?}");
    assert_eq!(status.must_act, !kinds.is_empty());
    assert_eq!(world.plane.findings().await, Some(status.findings), "the gauge in {situation:?}");
    kinds
}

#[tokio::test]
async fn the_overview_the_status_the_gauge_and_notifications_agree_in_each_situation() {
    let situations: [(Situation, &[FindingKind]); 18] = [
        (Situation::Payments, &[]),
        (Situation::Declines, &[]),
        (Situation::KeyBeingAskedAbout, &[]),
        (Situation::KeyWithLateAnswerPending, &[]),
        (Situation::HeldKey, &[StuckKeys]),
        (Situation::KeyThatRunsTooLong, &[StuckKeys]),
        (Situation::Proposal, &[StuckKeys, Proposals]),
        (Situation::SecondRun, &[SuspectedDuplicates]),
        (Situation::SuccessAfterRecordedFailure, &[SuspectedDuplicates]),
        (Situation::LostData, &[DataLoss]),
        (Situation::ServiceDown, &[Outage]),
        (Situation::AddressThatRejects, &[UnansweredQuestions]),
        (Situation::RuleWithoutAddress, &[StuckKeys, MissingAddress]),
        (Situation::MaintenancePage, &[StoredErrors]),
        (Situation::RetriesOverBudget, &[SpentBudgets]),
        (Situation::EarlyRetries, &[]),
        (Situation::ConstantKey, &[Errors]),
        (Situation::NoGateway, &[Gateways]),
    ];
    for (situation, kinds) in situations {
        assert_eq!(agreed_findings(situation).await, kinds, "{situation:?}");
    }
}

#[tokio::test]
async fn a_finding_is_told_once_and_again_if_it_returns_after_five_minutes() {
    let chat = Receiver::start().await;
    let mut settings = defaults();
    settings.webhooks.notify_url = Some(WebhookUrl::parse(&chat.url).unwrap());
    let world = World::start_with(settings.clone()).await;
    let other = AdminPlane::new(world.driver.clone(), world.endpoint.clone(), settings);
    let (missing, calm) = (world.plane.notifier(), other.without_gateways().notifier());
    let (missing, calm) = (missing.unwrap(), calm.unwrap());
    for (notifiers, messages) in [(&[&missing, &calm][..], 1), (&[&calm], 0), (&[&missing], 1)] {
        for _ in 0..8 {
            for notifier in notifiers {
                notifier.run().await.unwrap();
            }
            pass(&world, 60).await;
        }
        assert_eq!(chat.take().len(), messages);
    }
}
