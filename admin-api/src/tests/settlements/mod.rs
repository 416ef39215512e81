//! Settling stuck keys from a file.

use std::time::Duration;

use latchkey_api::audit::{Action, Phase};
use latchkey_core::operation::{FailKind, FilterEvent, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_settlements::encode_file;
use serde_json::{Value, json};

use super::world::{Response, World, claim, fail, identity};

mod cases;
mod encodings;
mod files;
mod formats;
mod histories;
mod orders;
mod requests;
mod rights;
mod running;
mod selections;
mod table;

/// Valid bodies for the contract, by path.
pub(super) fn body(path: &str) -> Option<Value> {
    let file = encode_file(b"order,status\n17,paid\n");
    match path {
        "/settlements/preview" => Some(json!({ "file": file })),
        "/settlements" => Some(
            json!({ "name": "a.csv", "file": file, "choices": {}, "seen": "", "reason": "a test" }),
        ),
        "/settlements/selection" => {
            let seen = json!({ "fence": 1, "revision": 1 });
            let keys = json!([{ "identity": identity("order-17").to_hex(), "seen": seen }]);
            Some(json!({ "keys": keys, "reason": "a test", "change": { "release": {} } }))
        }
        _ => None,
    }
}

/// Holds the key `name`, which has a label.
pub(super) async fn hold(world: &World, name: &str, label: &str) {
    let mut claim = claim(name, OnAmbiguous::Hold, 1);
    label.clone_into(&mut claim.subject.label);
    let Reply::Claimed(claimed) = world.filter(name, FilterEvent::Claim(claim.clone())).await
    else {
        panic!("{name} was not claimed")
    };
    world.filter(name, FilterEvent::Fail(fail(&claim.ticket(claimed), FailKind::Ambiguous))).await;
}

/// A world in which `order-N` is held for each of `numbers`.
async fn held(numbers: impl IntoIterator<Item = u32>) -> World {
    let world = World::start().await;
    for number in numbers {
        world.hold(&format!("order-{number}")).await;
    }
    world
}

fn choices(body: &str) -> Value {
    let headers = json!([{ "name": "content-type", "value": "application/json" }]);
    json!({
        "paid": ["paid"], "unpaid": ["not found"], "exported_at": "now",
        "response": { "headers": headers, "body": body },
    })
}

async fn try_preview(world: &World, file: &[u8], choices: &Value) -> Response {
    world
        .post("/settlements/preview", &json!({ "file": encode_file(file), "choices": choices }))
        .await
}

async fn preview(world: &World, file: &str, choices: &Value) -> Value {
    let response = try_preview(world, file.as_bytes(), choices).await;
    assert_eq!(response.status, 200, "{}", response.text);
    response.json()
}

fn start_of(file: &str, preview: &Value) -> Value {
    let (file, choices, seen) =
        (encode_file(file.as_bytes()), &preview["choices"], &preview["seen"]);
    json!({ "name": "a.csv", "file": file, "choices": choices, "seen": seen, "reason": "the export" })
}

/// Starts a settlement, and returns its path.
async fn start(world: &World, file: &str, preview: &Value) -> String {
    let response = world.post("/settlements", &start_of(file, preview)).await;
    assert_eq!(response.status, 200, "{}", response.text);
    format!("/settlements/{}", response.json()["id"].as_str().unwrap())
}

impl crate::AdminPlane {
    /// Repeats the worker's step, as a server's background task does. Never returns.
    async fn run_settlements(self) {
        let Some(mut worker) = self.settlement_worker() else {
            return std::future::pending().await;
        };
        loop {
            let _tried_again = worker.run_next_part().await;
            let _is_due =
                tokio::time::timeout(std::time::Duration::from_secs(2), worker.wait_for_work())
                    .await;
        }
    }
}

/// Lets the server work until the latest settlement is as wanted.
async fn work_until(world: &World, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let worker = tokio::spawn(world.plane.clone().run_settlements());
    for _ in 0..2_000 {
        let latest = world.get("/settlements").await["settlements"][0].clone();
        if is_wanted(&latest) {
            worker.abort();
            return latest;
        }
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
    panic!("it does not get there: {}", world.get("/settlements").await);
}

async fn finish(world: &World) -> Value {
    work_until(world, |it| it["state"] != "running").await
}

async fn result(world: &World, path: &str) -> String {
    world.send(world.request("GET", &format!("{path}/result"), None)).await.text
}

async fn state(world: &World, name: &str) -> Value {
    world.get(&format!("/keys/{}", identity(name).to_hex())).await["state"].take()
}

#[tokio::test(start_paused = true)]
async fn paid_lines_are_resolved_and_unpaid_ones_released_and_the_file_gets_their_results() {
    let world = held(1..=4).await;
    world.claim("order-5", OnAmbiguous::Hold).await;
    let file = "order;status;amount;note\n1;Paid;12,50;=1+1\n2;NOT_FOUND;;\n3;pending;;\n5;paid;1;\n6;paid;1;\n";
    let mut choices = choices(r#"{"amount": {amount}}"#);
    choices["keep_columns"] = json!(["note"]);
    let preview = preview(&world, file, &choices).await;
    let summary = [
        "1 paid: record 201 with this response.",
        "1 not paid: release.",
        "1 without your decision: no change.",
        "2 are not stuck.",
        "1 stuck key is not in the file.",
    ];
    assert_eq!(preview["summary"], json!(summary));
    assert!(world.audit().await.is_empty());
    let path = start(&world, file, &preview).await;
    let done = finish(&world).await;
    assert_eq!((&done["done"], &done["failed"]), (&json!(2), &json!(0)), "{done}");
    for (number, wanted) in (1..).zip(["completed", "retryable", "held", "held", "in_progress"]) {
        assert_eq!(state(&world, &format!("order-{number}")).await, wanted);
    }
    let result = result(&world, &path).await;
    let starts = [
        "\u{feff}order;status;amount;note;latchkey_result;latchkey_detail",
        "1;Paid;\"12,50\";'=1+1;resolved;",
        "2;NOT_FOUND;;;released;",
        "3;pending;;;undecided;",
        "5;paid;1;;not_stuck;The key's state is: Running.",
        "6;paid;1;;not_stuck;",
        ";;;;not_in_file;label-of-order-4 is stuck.",
    ];
    assert_eq!(result.lines().count(), starts.len());
    assert!(result.lines().zip(starts).all(|(line, start)| line.starts_with(start)), "{result}");
    let entries = world.audit().await;
    let outcomes: Vec<_> =
        entries.iter().filter(|it| it.phase == Phase::Outcome).map(|it| it.action).collect();
    assert_eq!(
        (entries.len(), outcomes),
        (6, vec![Action::Settle.into(), Action::Resolve.into(), Action::Release.into()])
    );
    assert!(entries.iter().all(|it| it.actor == "anna" && it.reason == "the export"));
    let opened = format!("/keys/{}/response", identity("order-1").to_hex());
    let opened = world.post(&opened, &json!({ "key": "order-1" })).await;
    assert!(opened.text.contains("12.5"), "{}", opened.text);
}

#[tokio::test]
async fn nothing_changes_by_a_guess_alone() {
    let world = held(1..=3).await;
    let file = "order,status\n1,paid\n2,failed\n3,paid\n";
    let guessed = preview(&world, file, &json!({})).await;
    assert_eq!(guessed["choices"]["template"], "label-of-order-{order}");
    assert_eq!(guessed["values"], json!([["paid", 2], ["failed", 1]]));
    assert_eq!(guessed["changes"], 0);
    world.post("/settlements", &start_of(file, &guessed)).await.check(422, "unprocessable");
    // Changes that no preview has shown.
    let unseen = json!({ "choices": choices("{}"), "seen": "" });
    world.post("/settlements", &start_of(file, &unseen)).await.check(422, "unprocessable");

    let two_ways =
        preview(&world, "row,order,status\n1,3,paid\n2,1,paid\n3,2,paid\n", &choices("{}")).await;
    assert_eq!((&two_ways["choices"]["template"], &two_ways["changes"]), (&json!(""), &json!(0)));
}

#[tokio::test]
async fn the_summary_counts_what_each_line_of_a_history_does() {
    let world = World::start().await;
    for (name, label) in [("a", "1"), ("b", "1"), ("c", "2"), ("d", "3"), ("e", "4"), ("f", "5")] {
        hold(&world, name, label).await;
    }
    let file = "order,status,id\n1,paid,x\n2,paid,x\n2,not found,x\n3,not found,x\n3,pending,x\n\
                4,paid,x\n4,paid,y\n5,paid,x\n5,paid,x\n";
    let preview = preview(&world, file, &choices(r#"{"id": "{id}"}"#)).await;
    let summary = [
        "1 paid: record 201 with this response.",
        "1 without your decision: no change.",
        "1 repeats an earlier line.",
        "1 matches several keys: no change.",
        "1 contradicts another line: no change.",
        "1 needs a closer look: no change.",
        "1 decides nothing.",
        "2 show an order that was paid more than once: no change.",
    ];
    assert_eq!(preview["summary"], json!(summary));
    assert_eq!(preview["missing"], json!(["meaning"]));
}

#[tokio::test(start_paused = true)]
async fn keys_that_change_after_the_preview_are_skipped() {
    let world = held(1..=3).await;
    let file = "order,status\n1,paid\n2,paid\n3,paid\n4,paid\n";
    let preview = preview(&world, file, &choices("{}")).await;
    let hold_again = async |name: &str| {
        let release = json!({ "seen": world.seen(name).await, "reason": "quicker" });
        world.post(&format!("/keys/{}/release", identity(name).to_hex()), &release).await;
        let again = claim(name, OnAmbiguous::Hold, 2);
        let Reply::Claimed(claimed) = world.filter(name, FilterEvent::Claim(again.clone())).await
        else {
            panic!()
        };
        world
            .filter(name, FilterEvent::Fail(fail(&again.ticket(claimed), FailKind::Ambiguous)))
            .await;
    };
    hold_again("order-1").await;
    world.hold("order-4").await;
    start(&world, file, &preview).await;
    hold_again("order-2").await;
    assert_eq!(
        finish(&world).await["summary"],
        "1 resolved. 3 changed since the preview: skipped."
    );
    for name in ["order-1", "order-2", "order-4"] {
        assert_eq!(state(&world, name).await, "held");
    }
}

#[tokio::test]
async fn a_preview_sees_more_keys_than_a_list_reads() {
    const KEYS: u32 = 30_500;
    let world = held(0..KEYS).await;
    let lines: Vec<_> = (0..KEYS).map(|number| format!("{number},not found\n")).collect();
    let choices = json!({ "by": "key", "template": "order-{order}", "column": "status", "unpaid": ["not found"], "exported_at": "now" });
    let preview = preview(&world, &format!("order,status\n{}", lines.concat()), &choices).await;
    assert_eq!(preview["summary"], json!(["30,500 not paid: release."]));
}

#[tokio::test]
async fn a_file_does_not_release_a_key_that_ran_again_or_whose_order_has_another_key() {
    let world = World::start().await;
    for order in ["1", "2", "3", "4"] {
        hold(&world, &format!("key-{order}"), order).await;
    }
    let mut choices = choices(r#"{"id": "{order}"}"#);
    choices["exported_at"] = json!("2027-01-15T08:00:00Z");
    world.clock.advance(1_000);
    for name in ["key-1", "key-4"] {
        let release = json!({ "seen": world.seen(name).await, "reason": "an older file" });
        world.post(&format!("/keys/{}/release", identity(name).to_hex()), &release).await;
    }
    let mut again = [claim("key-1", OnAmbiguous::Hold, 2), claim("new-key", OnAmbiguous::Hold, 1)];
    "2".clone_into(&mut again[1].subject.label);
    let replies = world.gateway(again.clone().map(FilterEvent::Claim).to_vec()).await;
    let [Reply::Claimed(first), Reply::Claimed(second)] = &replies[..] else {
        panic!("{replies:?}")
    };
    let lost = fail(&again[0].ticket(first.clone()), FailKind::Ambiguous);
    let (ticket, outcome) = (again[1].ticket(second.clone()), super::world::outcome("new-key"));
    world.gateway(vec![FilterEvent::Fail(lost), FilterEvent::Complete { ticket, outcome }]).await;
    let file = "order,status\n1,not found\n2,not found\n3,not found\n4,paid\n";
    let preview = preview(&world, file, &choices).await;
    assert_eq!(preview["changes"], 1, "{preview}");
    for note in [
        "Line 2: The line or its file is from",
        "Line 3: The label 2 has succeeded with another key",
        "Line 5: This is paid",
    ] {
        assert!(preview["notes"].to_string().contains(note), "{preview}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_needs_a_second_operator_if_the_rule_says_so() {
    let anna = World::start().await;
    let ben = super::keys::approvals::hold(&anna, "order-1").await;
    let file = "order;status\n1;paid\n";
    for (user, wanted) in [(&anna, "held"), (&anna, "held"), (&ben, "completed")] {
        anna.clock.advance(1);
        let path = start(user, file, &preview(user, file, &choices("{}")).await).await;
        finish(user).await;
        assert_eq!(state(user, "order-1").await, wanted);
        assert_eq!(result(user, &path).await.contains("needs_approval"), wanted == "held");
    }
}

#[tokio::test(start_paused = true)]
async fn a_preview_says_whether_a_line_proposes_replaces_or_approves() {
    let anna = World::start().await;
    let ben = super::keys::approvals::hold(&anna, "order-1").await;
    let file = "order;status\n1;paid\n";
    for (user, body, says, wanted) in [
        (&anna, "1", "1 key will not change until a second operator approves.", "held"),
        (&anna, "1", "A second operator must approve.", "held"),
        (&ben, "2", "Replaces a different proposal of anna.", "held"),
        (&anna, "2", "Approves the proposal of ben.", "completed"),
    ] {
        anna.clock.advance(1);
        let shown = preview(user, file, &choices(body)).await;
        assert!(shown.to_string().contains(says), "{shown}");
        assert_eq!(shown["rows"][0]["is_proposal"] == true, wanted == "held", "{shown}");
        assert_eq!(shown["actions"][0]["proposals"] == 1, wanted == "held", "{shown}");

        start(user, file, &shown).await;
        finish(user).await;
        assert_eq!(state(user, "order-1").await, wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_line_that_was_shown_as_a_proposal_approves_none() {
    let anna = World::start().await;
    let ben = super::keys::approvals::hold(&anna, "order-1").await;
    let file = "order;status\n1;paid\n";
    let shown_to_anna = preview(&anna, file, &choices("{}")).await;
    let shown_to_ben = preview(&ben, file, &choices("{}")).await;

    // Ben starts before Anna's settlement has stored her proposal, and again after that.
    start(&anna, file, &shown_to_anna).await;
    anna.clock.advance(1);
    let path = start(&ben, file, &shown_to_ben).await;
    finish(&ben).await;
    assert!(result(&ben, &path).await.contains("proposal has changed"));
    ben.post("/settlements", &start_of(file, &shown_to_ben)).await.check(422, "unprocessable");
    assert_eq!(state(&anna, "order-1").await, "held");
}

#[tokio::test(start_paused = true)]
async fn a_file_settles_only_the_namespaces_of_its_operator() {
    let (world, file) = (held([1]).await, "order;status\n1;paid\n");
    let rights = crate::Rights::everywhere(latchkey_api::access::Role::Operator, false);
    let carla = world
        .for_user("carla", crate::Rights { namespaces: vec!["cards".to_owned()], ..rights })
        .await;
    let seen = preview(&world, file, &choices("{}")).await;
    carla.post("/settlements", &start_of(file, &seen)).await.check(422, "unprocessable");
    let path = start(&world, file, &seen).await;
    assert_eq!(carla.get("/settlements").await["settlements"], json!([]));
    assert!(result(&carla, &path).await.contains("not-found"));
}
