//! What people are told, and how often.

use std::time::Duration;

use latchkey_core::data_loss::{Cause, Loss};
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent, Reply};
use latchkey_core::questions::{AskedRules, PATIENCE};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::tables::Table;
use latchkey_state::{Collection, Kept, Name};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::receiver::{Receiver, SECRET};
use crate::tests::keys::approvals;
use crate::tests::world::{SECOND_US, World, claim, defaults, fail, identity};
use crate::{AdminPlane, AdminSettings, NotifyError, WebhookSecrets, WebhookSettings, WebhookUrl};

const MINUTE_US: u64 = 60 * SECOND_US;

struct Fleet {
    world: World,
    receiver: Receiver,
    settings: AdminSettings,
}

impl Fleet {
    async fn start() -> Self {
        Self::asking_about(AskedRules::default()).await
    }

    async fn asking_about(asked: AskedRules) -> Self {
        let receiver = Receiver::start().await;
        let webhooks = WebhookSettings {
            secrets: WebhookSecrets::parse(SECRET).unwrap(),
            asked,
            notify_url: Some(WebhookUrl::parse(&receiver.url).unwrap()),
            dashboard_url: Some("http://127.0.0.1/ops".to_owned()),
            ..WebhookSettings::default()
        };
        let settings = AdminSettings { webhooks, ..defaults() };
        Self { world: World::start_with(settings.clone()).await, receiver, settings }
    }

    /// One run on a new server, which knows only what the store has.
    async fn run(&self) -> Result<(), NotifyError> {
        let World { driver, endpoint, .. } = self.world.restarted().await;
        AdminPlane::new(driver, endpoint, self.settings.clone()).notifier().unwrap().run().await
    }

    /// The messages of this kind that a run sends after `pause_us`.
    async fn messages_after(&self, pause_us: u64, kind: &str) -> Vec<Value> {
        self.world.clock.advance(pause_us);
        self.world.driver.ping().await.unwrap();
        self.run().await.unwrap();
        let messages = self.receiver.take().into_iter().map(|call| call.json());
        messages.filter(|message| message["type"] == format!("latchkey.{kind}")).collect()
    }

    /// Runs `claim`, whose outcome then is unknown. A stuck key stays for 30 days.
    async fn end_unknown(&self, mut claim: Claim) {
        claim.terms.held_ttl = Duration::from_hours(720);
        let name = claim.subject.key.clone();
        let reply = self.world.filter(&name, FilterEvent::Claim(claim.clone())).await;
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        let failure = fail(&claim.ticket(claimed), FailKind::Ambiguous);
        self.world.filter(&name, FilterEvent::Fail(failure)).await;
    }

    async fn hold(&self, name: &str) {
        self.end_unknown(claim(name, OnAmbiguous::Hold, 1)).await;
    }
}

#[tokio::test]
async fn a_held_key_is_announced_once_with_links() {
    let fleet = Fleet::start().await;
    fleet.world.complete("done").await;
    fleet.run().await.unwrap();
    assert!(fleet.receiver.take().is_empty());

    fleet.hold("a").await;
    fleet.run().await.unwrap();
    let calls = fleet.receiver.take();
    assert_eq!(calls.len(), 1);
    assert!(calls[0].header("webhook-signature").starts_with("v1,"));
    let (message, identity) = (calls[0].json(), identity("a").to_hex());
    let text = format!(
        "Latchkey: 1 key needs a decision.\n\
         • `label-of-a`, rule `payments`, client `acme`, <http://127.0.0.1/ops/keys/{identity}|open>\n\
         <http://127.0.0.1/ops/in-flight|Open the dashboard>"
    );
    assert_eq!(message["text"], text);
    assert_eq!(message["data"]["keys"][0]["identity"], identity);
    assert!(fleet.messages_after(10 * MINUTE_US, "stuck_keys").await.is_empty());
}

#[tokio::test]
async fn only_a_key_that_is_held_after_a_503_gets_advice_on_not_done() {
    for status in [Some(503), Some(500), None] {
        let fleet = Fleet::start().await;
        let claim = claim("a", OnAmbiguous::Hold, 1);
        let reply = fleet.world.filter("a", FilterEvent::Claim(claim.clone())).await;
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        let failure = Fail { status, ..fail(&claim.ticket(claimed), FailKind::Ambiguous) };
        fleet.world.filter("a", FilterEvent::Fail(failure)).await;
        let message = fleet.messages_after(0, "stuck_keys").await.remove(0);
        let findings = message["data"]["status"]["findings"].as_array().unwrap();
        let finding = findings.iter().find(|finding| finding["kind"] == "stuck_keys").unwrap();
        for text in [&message["text"], &finding["remedy"]] {
            let has_advice = text.as_str().unwrap().contains(r#""not_done": [503]"#);
            assert_eq!(has_advice, status == Some(503), "{text}");
        }
    }
}

#[tokio::test]
async fn a_fleet_sends_one_message_a_minute_and_the_next_has_the_rest() {
    let fleet = Fleet::start().await;
    fleet.hold("first").await;
    let (one, two, three) = tokio::join!(fleet.run(), fleet.run(), fleet.run());
    one.and(two).and(three).unwrap();
    assert_eq!(fleet.receiver.take().len(), 1);

    for number in 0..7 {
        fleet.hold(&format!("key-{number}")).await;
    }
    assert!(fleet.messages_after(58 * SECOND_US, "stuck_keys").await.is_empty());
    let message = fleet.messages_after(3 * SECOND_US, "stuck_keys").await.remove(0);
    assert_eq!((&message["data"]["new"], &message["data"]["total"]), (&json!(7), &json!(8)));
    assert_eq!(message["data"]["keys"].as_array().unwrap().len(), 5);
}

#[tokio::test]
async fn a_failed_call_is_repeated_after_a_minute_with_the_same_id() {
    let fleet = Fleet::start().await;
    fleet.hold("a").await;
    fleet.receiver.respond(500, b"/hunter2 is broken".to_vec());
    for _ in 0..2 {
        let error = fleet.run().await.unwrap_err().to_string();
        assert!(error.contains("status 500") && !error.contains("hunter2"), "{error}");
    }
    fleet.receiver.respond(204, Vec::new());
    for _ in 0..2 {
        fleet.world.clock.advance(2 * MINUTE_US);
        fleet.run().await.unwrap();
    }
    let calls = fleet.receiver.take();
    assert_eq!(calls.len(), 2);
    assert_eq!(calls[0].header("webhook-id"), calls[1].header("webhook-id"));
}

#[tokio::test]
async fn a_key_is_announced_only_when_asking_has_ended() {
    let mut asked = AskedRules::default();
    // This test runs no task that asks.
    asked.add("payments=http://127.0.0.1/", false).unwrap();
    let fleet = Fleet::asking_about(asked).await;
    fleet.end_unknown(claim("a", OnAmbiguous::Ask, 1)).await;
    assert!(fleet.messages_after(MINUTE_US, "stuck_keys").await.is_empty());
    assert_eq!(fleet.messages_after(micros(PATIENCE), "stuck_keys").await.len(), 1);
}

#[tokio::test]
async fn a_key_of_a_rule_without_an_address_is_announced_at_once() {
    let fleet = Fleet::start().await;
    fleet.end_unknown(claim("a", OnAmbiguous::Ask, 1)).await;
    assert_eq!(fleet.messages_after(0, "stuck_keys").await.len(), 1);
}

#[tokio::test]
async fn a_key_that_is_out_of_attempts_is_announced() {
    let fleet = Fleet::start().await;
    let mut only_attempt = claim("a", OnAmbiguous::Reexecute, 1);
    only_attempt.terms.attempts_max = 1;
    fleet.end_unknown(only_attempt).await;
    fleet.end_unknown(claim("waits", OnAmbiguous::Reexecute, 1)).await;
    assert_eq!(fleet.messages_after(0, "stuck_keys").await[0]["data"]["total"], 1);
}

#[tokio::test]
async fn an_expiry_is_announced_a_week_and_a_day_before() {
    let fleet = Fleet::start().await;
    fleet.hold("a").await;
    for (hours, messages) in [(22 * 24, 0), (2 * 24, 1), (24, 0), (4 * 24 + 12, 1), (1, 0)] {
        let sent = fleet.messages_after(hours * 60 * MINUTE_US, "expiring_keys").await;
        assert_eq!(sent.len(), messages, "after {hours} more hours");
    }
}

#[tokio::test]
async fn a_proposal_is_announced_with_its_author() {
    let fleet = Fleet::start().await;
    approvals::hold(&fleet.world, "a").await;
    assert!(fleet.messages_after(0, "proposals").await.is_empty());
    assert_eq!(approvals::change(&fleet.world, "release", json!({})).await, "needs_approval");
    let message = fleet.messages_after(0, "proposals").await.remove(0);
    assert_eq!(message["data"]["keys"][0]["proposed_by"], "anna");
    assert!(fleet.messages_after(2 * MINUTE_US, "proposals").await.is_empty());
}

#[tokio::test]
async fn only_new_suspected_duplicates_are_announced() {
    let fleet = Fleet::start().await;
    for (name, total) in [("a", 1), ("b", 2)] {
        fleet.end_unknown(claim(name, OnAmbiguous::Reexecute, 1)).await;
        assert!(fleet.messages_after(2 * MINUTE_US, "suspected_duplicates").await.is_empty());
        fleet.end_unknown(claim(name, OnAmbiguous::Reexecute, 2)).await;
        let data = fleet.messages_after(0, "suspected_duplicates").await[0]["data"].take();
        assert_eq!((&data["new"], &data["total"]), (&json!(1), &json!(total)));
    }
}

#[tokio::test]
async fn a_stored_count_of_all_past_duplicates_hides_no_new_one() {
    let fleet = Fleet::start().await;
    let rows = Table::<Value>::new(fleet.world.driver.side_data(), Collection::Notifications);
    let name = Name(Sha256::digest("latchkey.suspected_duplicates").into());
    let old_row = json!({ "covered": { "digests": [], "unnamed": 40 } });
    rows.put(name, &old_row, Kept::Listed).await.unwrap();
    for execution in [1, 2] {
        fleet.end_unknown(claim("a", OnAmbiguous::Reexecute, execution)).await;
    }
    assert_eq!(fleet.messages_after(0, "suspected_duplicates").await[0]["data"]["new"], 1);
}

#[tokio::test]
async fn lost_data_is_announced_once() {
    let fleet = Fleet::start().await;
    let driver = &fleet.world.driver;
    let now_us = driver.moment().now.0;
    let lost = driver.change_stamps(|stamp, _| {
        stamp.loss = Some(Loss::new(
            stamp.id,
            Cause::Older,
            StoreTime(now_us - MINUTE_US),
            StoreTime(now_us),
        ));
    });
    lost.await.unwrap();
    let message = fleet.messages_after(0, "data_loss").await.remove(0);
    assert_eq!(message["data"]["loss"]["until"], "2027-01-15T08:00:00Z");
    assert!(fleet.messages_after(2 * MINUTE_US, "data_loss").await.is_empty());
}

#[tokio::test]
async fn a_label_cannot_alert_a_channel_and_the_clients_key_stays_private() {
    let fleet = Fleet::start().await;
    let mut claim = claim("private-key", OnAmbiguous::Hold, 1);
    claim.subject.label = "`<!channel> &\nmore".to_owned();
    fleet.end_unknown(claim).await;
    let message = fleet.messages_after(0, "stuck_keys").await.remove(0);
    assert!(
        message["text"].as_str().unwrap().contains("• `'&lt;!channel&gt; &amp; more`,"),
        "{message}"
    );
    assert!(!message.to_string().contains("private-key"), "{message}");
}

#[tokio::test]
async fn a_label_is_neither_a_link_nor_shown_backwards() {
    let fleet = Fleet::start().await;
    let mut claim = claim("a", OnAmbiguous::Hold, 1);
    claim.subject.label = "http://127.0.0.2/\u{202e}fdp".to_owned();
    fleet.end_unknown(claim).await;
    let text = fleet.messages_after(0, "stuck_keys").await[0]["text"].to_string();
    assert!(text.contains("http[:]//127.0.0.2/") && !text.contains('\u{202e}'), "{text}");
}
