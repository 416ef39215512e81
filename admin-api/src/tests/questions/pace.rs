//! How often a service is asked.

use std::time::Duration;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use latchkey_core::questions::pause as pause_of;
use latchkey_core::record::OnAmbiguous;

use tokio::time::timeout;

use super::{
    Service, another_server, answer_to, ask, begin_asking, finish_asking, hold, hold_claim,
    is_held, pass, questions, says, start,
};
use crate::questions::history::QUESTION;
use crate::tests::world::{SECOND_US, World, claim, upstream_key};

async fn hold_many(world: &World, count: usize) {
    for number in 0..count {
        hold(world, &format!("key-{number}")).await;
    }
}

#[tokio::test]
async fn pauses_grow_and_survive_restarts() {
    let (world, _, service) = start(says("still_working")).await;
    hold(&world, "a").await;
    for count in 1..=7_u32 {
        for _ in 0..2 {
            ask(&mut another_server(&world, service.settings(false)).await.asker().unwrap()).await;
        }
        assert_eq!(service.count(), count as usize);
        let history = questions(&world, "a").await;
        assert_eq!((history.answers.len(), history.answers[0].count), (1, count));
        let pause = history.next_at_us.unwrap().since(history.answers[0].at_us);
        assert!((pause_of(count) * 3 / 4..=pause_of(count)).contains(&pause), "{count}: {pause:?}");
        pass(&world, pause_of(count).as_secs()).await;
    }
}

#[tokio::test]
async fn two_servers_ask_once() {
    let (world, mut first, service) = start(says("still_working")).await;
    hold_many(&world, 20).await;
    let mut second = another_server(&world, service.settings(false)).await.asker().unwrap();
    first.find_keys().await.unwrap();
    second.find_keys().await.unwrap();
    first.start_questions();
    second.start_questions();
    tokio::join!(finish_asking(&mut first), finish_asking(&mut second));
    assert_eq!(service.count(), 20);
}

#[tokio::test]
async fn another_server_asks_if_the_first_dies_during_a_question() {
    let (world, mut first, service) = start(says("done")).await;
    hold(&world, "a").await;
    service.hangs.send_replace(true);
    begin_asking(&mut first).await;
    service.wait_for_questions(1).await;
    drop(first);
    service.hangs.send_replace(false);

    let mut second = world.plane.asker().unwrap();
    ask(&mut second).await;
    assert_eq!(service.count(), 1);
    pass(&world, QUESTION.as_secs()).await;
    ask(&mut second).await;
    assert!(!is_held(&world, "a").await);
}

#[tokio::test]
async fn every_key_gets_its_first_question_before_any_gets_its_second() {
    let service = Service::start(says("still_working")).await;
    let mut settings = service.settings(false);
    settings.webhooks.ask_rate = 5;
    let world = World::start_with(settings).await;
    let mut asker = world.plane.asker().unwrap();
    hold_many(&world, 20).await;
    for second in 1..=4 {
        ask(&mut asker).await;
        ask(&mut asker).await;
        assert_eq!(service.count(), 5 * second);
        pass(&world, 1).await;
    }
    for number in 0..20 {
        assert_eq!(questions(&world, &format!("key-{number}")).await.answers[0].count, 1);
    }
}

#[tokio::test]
async fn a_failing_service_gets_probes_and_3000_keys_are_decided_soon_after_its_return() {
    let (world, mut asker, service) = start(says("done")).await;
    service.respond(|_| StatusCode::SERVICE_UNAVAILABLE.into_response());
    hold_many(&world, 3_000).await;
    ask(&mut asker).await;
    for _ in 0..3 {
        let before = service.count();
        pass(&world, 1).await;
        ask(&mut asker).await;
        assert_eq!(service.count() - before, 2);
    }

    service.answer(says("done"));
    for _ in 0..60 {
        let before = service.count();
        pass(&world, 1).await;
        ask(&mut asker).await;
        assert_eq!(service.count() - before, 50);
    }
    assert_eq!(world.get("/keys").await["total"], 0);
}

#[tokio::test]
async fn keys_that_always_fail_do_not_hold_up_a_new_key() {
    let (world, mut asker, service) = start(says("done")).await;
    service.respond(|question| {
        let is_new = question["data"]["key"] == upstream_key("new");
        if is_new {
            answer_to(question, &says("done")).into_response()
        } else {
            StatusCode::NOT_FOUND.into_response()
        }
    });
    hold_many(&world, 20).await;
    ask(&mut asker).await;
    pass(&world, 5).await;
    hold(&world, "new").await;
    ask(&mut asker).await;
    assert!(!is_held(&world, "new").await);
}

#[tokio::test]
async fn a_slow_address_has_few_questions_at_once_and_holds_up_no_other() {
    let (slow, fast) = (Service::start(says("done")).await, Service::start(says("done")).await);
    slow.hangs.send_replace(true);
    let mut settings = slow.settings(false);
    settings.webhooks.asked.add(&format!("refunds={}", fast.url), false).unwrap();
    let world = World::start_with(settings).await;
    let mut asker = world.plane.asker().unwrap();
    hold_many(&world, 40).await;
    begin_asking(&mut asker).await;
    slow.wait_for_questions(32).await;

    let mut refund = claim("refund", OnAmbiguous::Ask, 1);
    "refunds".clone_into(&mut refund.subject.rule);
    hold_claim(&world, refund).await;
    begin_asking(&mut asker).await;
    asker.finish_question().await;
    assert!(!is_held(&world, "refund").await);
    assert_eq!(slow.count(), 32);

    slow.hangs.send_replace(false);
    finish_asking(&mut asker).await;
    assert_eq!(slow.count(), 40);
}

#[tokio::test]
async fn a_running_asker_sends_the_keys_that_waited_for_the_rate_limit() {
    let service = Service::start(says("still_working")).await;
    let mut settings = service.settings(false);
    settings.webhooks.ask_rate = 1;
    let world = World::start_with(settings).await;
    let mut asker = world.plane.asker().unwrap();
    hold_many(&world, 3).await;
    asker.find_keys().await.unwrap();
    let watch_the_service = async {
        while timeout(Duration::from_millis(50), service.wait_for_questions(3)).await.is_err() {
            pass(&world, 1).await;
        }
    };
    tokio::select! {
        () = asker.keep_asking() => panic!("the asker has stopped"),
        () = watch_the_service => {}
    }
    let questions = service.questions.borrow();
    assert!(questions.windows(2).all(|pair| pair[0]["timestamp"] != pair[1]["timestamp"]));
}

#[tokio::test]
async fn a_question_counts_against_the_rate_until_a_second_after_its_end() {
    let service = Service::start(says("done")).await;
    let mut settings = service.settings(false);
    settings.webhooks.ask_rate = 2;
    let world = World::start_with(settings).await;
    let mut asker = world.plane.asker().unwrap();
    hold_many(&world, 4).await;
    // The store is slow, so the first two questions reach the service two seconds after their start.
    begin_asking(&mut asker).await;
    world.clock.advance(2 * SECOND_US);
    world.driver.ping().await.unwrap();
    finish_asking(&mut asker).await;
    assert_eq!(service.count(), 2);

    pass(&world, 1).await;
    ask(&mut asker).await;
    assert_eq!(service.count(), 4);
}
