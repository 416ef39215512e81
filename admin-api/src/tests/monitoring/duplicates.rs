//! The record of requests that may have run twice, and the files for auditors.

use latchkey_api::access::Role;
use latchkey_api::audit::{Action, AuditEntry};
use latchkey_api::duplicates::DuplicateEntry;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_core::operation::{
    Event, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Seen,
};
use latchkey_core::record::{OnAmbiguous, Strangers};
use latchkey_core::time::StoreTime;
use latchkey_state::faulty::Fault;
use latchkey_state::{Collection, Kept, Name};
use serde_json::{Value, json};

use crate::tests::auth::namespaces::only;
use crate::tests::keys::failures;
use crate::tests::world::{SECOND_US, World, claim, fail, identity, outcome, upstream_key};
use crate::{Actor, audit_entry};

/// Each world begins on this day, at 08:00 UTC.
const FIRST_DAY: &str = "2027-01-15";
const DAY_US: u64 = 86_400 * SECOND_US;

async fn retry(world: &World, name: &str, on_ambiguous: OnAmbiguous) {
    let reply = world.filter(name, FilterEvent::Claim(claim(name, on_ambiguous, 2))).await;
    assert!(matches!(reply, Reply::Claimed(_)), "{reply:?}");
}

pub(crate) async fn run_twice(world: &World, name: &str) {
    let first = world.claim(name, OnAmbiguous::Reexecute).await;
    world.filter(name, FilterEvent::Fail(fail(&first, FailKind::Ambiguous))).await;
    retry(world, name, OnAmbiguous::Reexecute).await;
}

async fn release(world: &World, name: &str) {
    let record = world.driver.get(identity(name)).await.unwrap().unwrap();
    let seen = Seen { fence: record.fence, revision: record.revision };
    let event = Event::Operator {
        seen,
        event: OperatorEvent::Release { force: false, accepts_other_keys: false },
    };
    world.driver.apply(vec![Operation { identity: identity(name), event }]).await.unwrap();
}

async fn entries(world: &World, query: &str) -> Vec<Value> {
    world.get(&format!("/duplicates{query}")).await["entries"].as_array().unwrap().clone()
}

/// The causes in the list of requests that may have run twice.
pub(crate) async fn causes(world: &World) -> Vec<String> {
    let entries = entries(world, "").await;
    entries.iter().map(|entry| entry["cause"].as_str().unwrap().to_owned()).collect()
}

/// The values of a column of a CSV file.
async fn column(world: &World, path: &str, name: &str) -> Vec<String> {
    let response = world.send(world.request("GET", path, None)).await;
    assert_eq!(response.status, 200, "{}", response.text);
    let text = response.text.strip_prefix('\u{feff}').unwrap();
    let mut reader = csv::Reader::from_reader(text.as_bytes());
    let place = reader.headers().unwrap().iter().position(|head| head == name).unwrap();
    let values: Vec<_> = reader.records().map(|line| line.unwrap()[place].to_owned()).collect();
    assert_eq!(text.lines().count(), values.len() + 1, "a record has several lines");
    values
}

#[tokio::test]
async fn six_hundred_requests_that_ran_twice_forty_days_ago_are_in_the_file_after_a_restart() {
    let world = World::start().await;
    for number in 0..600 {
        run_twice(&world, &format!("order-{number}")).await;
    }
    world.clock.advance(40 * DAY_US);
    let world = world.restarted().await;

    let path = format!("/duplicates/csv?from={FIRST_DAY}&to={FIRST_DAY}");
    let mut labels = column(&world, &path, "Label").await;
    let mut expected: Vec<_> = (0..600).map(|number| format!("label-of-order-{number}")).collect();
    labels.sort();
    expected.sort();
    assert_eq!(labels, expected);
    for other_days in ["to=2027-01-14", "from=2027-01-16"] {
        assert!(column(&world, &format!("/duplicates/csv?{other_days}"), "Label").await.is_empty());
    }

    let mut page = world.get("/duplicates").await;
    let mut listed = page["entries"].as_array().unwrap().len();
    while let Some(next) = page["next"].as_str().map(str::to_owned) {
        page = world.get(&format!("/duplicates?before={next}")).await;
        listed += page["entries"].as_array().unwrap().len();
    }
    assert_eq!(listed, 600);
}

#[tokio::test]
async fn an_entry_names_its_request_and_a_repeated_claim_adds_none() {
    let world = World::start().await;
    run_twice(&world, "a").await;
    world.clock.advance(SECOND_US);
    retry(&world, "a", OnAmbiguous::Reexecute).await;
    let entries = entries(&world, "").await;
    let [entry] = &entries[..] else { panic!("{entries:?}") };
    assert_eq!(entry["cause"], "unknown_outcome");
    assert_eq!(entry["label"], "label-of-a");
    assert_eq!(entry["client"], "acme");
    assert_eq!(entry["rule"], "payments");
    assert_eq!(entry["upstream_key"], upstream_key("a"));
}

#[tokio::test]
async fn a_repeated_claim_writes_the_entry_that_a_crashed_server_did_not_write() {
    let world = World::start().await;
    run_twice(&world, "a").await;
    world.driver.bookkeeping().duplicates.trim(StoreTime(u64::MAX)).await.unwrap();
    assert!(causes(&world).await.is_empty());
    let world = world.restarted().await;
    retry(&world, "a", OnAmbiguous::Reexecute).await;
    assert_eq!(causes(&world).await, ["unknown_outcome"]);
}

#[tokio::test]
async fn a_later_claim_writes_the_entry_of_a_claim_whose_reply_was_lost_and_no_second_one() {
    let world = World::start().await;
    for (name, is_entry_lost) in [("lost", true), ("written", false)] {
        let first = world.claim(name, OnAmbiguous::Reexecute).await;
        world.filter(name, FilterEvent::Fail(fail(&first, FailKind::Ambiguous))).await;
        for execution in [2, 3] {
            world.clock.advance(SECOND_US);
            world.driver.ping().await.unwrap();
            let retry = claim(name, OnAmbiguous::Reexecute, execution);
            let reply = world.filter(name, FilterEvent::Claim(retry.clone())).await;
            let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
            if is_entry_lost && execution == 2 {
                world.driver.bookkeeping().duplicates.trim(StoreTime(u64::MAX)).await.unwrap();
            }
            let failure = fail(&retry.ticket(claimed), FailKind::NeverSent);
            world.filter(name, FilterEvent::Fail(failure)).await;
        }
        assert_eq!(entries(&world, &format!("?search=label-of-{name}")).await.len(), 1, "{name}");
    }
}

async fn forge_twice(world: &World, name: &str) {
    let strangers = Some(Strangers { keys_max: 20, is_certain: true, are_events: true });
    for execution in [1, 2] {
        let mut forged = claim(name, OnAmbiguous::Reexecute, execution);
        forged.terms.strangers = strangers;
        let reply = world.filter(name, FilterEvent::Claim(forged.clone())).await;
        let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
        let failure = fail(&forged.ticket(claimed), FailKind::Ambiguous);
        world.filter(name, FilterEvent::Fail(failure)).await;
    }
}

#[tokio::test]
async fn strangers_get_few_entries_a_day_and_the_list_says_so() {
    let world = World::start().await;
    for number in 0..10 {
        forge_twice(&world, &format!("forged-{number}")).await;
    }
    let mut listed = causes(&world).await;
    listed.sort();
    assert_eq!(listed, ["daily_limit", "unknown_outcome", "unknown_outcome"]);

    run_twice(&world, "payment").await;
    assert_eq!(entries(&world, "?search=label-of-payment").await.len(), 1);

    world.clock.advance(DAY_US + SECOND_US);
    world.driver.ping().await.unwrap();
    forge_twice(&world, "tomorrow").await;
    assert_eq!(entries(&world, "?search=label-of-tomorrow").await[0]["cause"], "unknown_outcome");
}

#[tokio::test]
async fn a_retry_after_a_lost_gateway_has_its_own_cause() {
    let world = World::start().await;
    world.claim("a", OnAmbiguous::Reexecute).await;
    for _ in 0..60 {
        world.clock.advance(SECOND_US / 2);
        world.driver.ping().await.unwrap();
    }
    retry(&world, "a", OnAmbiguous::Reexecute).await;
    assert_eq!(causes(&world).await, ["gateway_lost"]);
}

#[tokio::test]
async fn a_retry_after_a_release_is_listed_apart_until_the_first_attempt_succeeds() {
    let world = World::start().await;
    let first = world.hold("a").await;
    release(&world, "a").await;
    assert!(entries(&world, "?after_release=true").await.is_empty(), "nothing has run yet");
    retry(&world, "a", OnAmbiguous::Hold).await;
    assert_eq!(entries(&world, "?after_release=true").await[0]["cause"], "release");
    assert!(causes(&world).await.is_empty());

    world.filter("a", FilterEvent::Complete { ticket: first, outcome: outcome("a") }).await;
    assert_eq!(causes(&world).await, ["late_response"]);
    let lists = column(&world, "/duplicates/csv", "List").await;
    assert_eq!(lists, ["May have run twice", "Ran after a release"]);
}

#[tokio::test]
async fn a_checked_entry_keeps_its_first_note_and_is_one_line_of_the_audit_file() {
    let world = World::start().await;
    run_twice(&world, "a").await;
    run_twice(&world, "b").await;
    let id = entries(&world, "?search=label-of-a").await[0]["id"].clone();
    let note = "=1+1, \"refunded\"";
    for (reason, list) in [(note, "checked"), ("another note", "checked_before")] {
        let result =
            world.post("/duplicates/check", &json!({ "ids": [id, id], "reason": reason })).await;
        assert_eq!(result.json()[list][0]["check"]["note"], note, "{}", result.text);
    }
    let unchecked = entries(&world, "?checked=false").await;
    assert_eq!((unchecked.len(), &unchecked[0]["label"]), (1, &json!("label-of-b")));

    let as_text = [format!("'{note}")];
    assert_eq!(column(&world, "/duplicates/csv?checked=true", "Note").await, as_text);
    assert_eq!(column(&world, "/audit/csv", "Reason").await, as_text);
    assert_eq!(column(&world, "/audit/csv", "Client").await, ["acme"]);
    assert_eq!(world.audit().await.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_audit_log_shows_which_of_two_checks_at_once_has_counted() {
    let mut anna = World::start().await;
    run_twice(&anna, "a").await;
    let ids = [entries(&anna, "").await[0]["id"].take()];
    // Both read the entry before either marks it.
    failures::fail(&mut anna, Fault::IsSlow, 1, usize::MAX).await;
    let check = async |reason| {
        anna.post("/duplicates/check", &json!({ "ids": ids, "reason": reason })).await
    };
    tokio::join!(check("refunded"), check("no second charge"));
    let note = entries(&anna, "").await[0]["check"]["note"].take();
    let mut outcomes = anna.audit().await;
    outcomes.retain(|entry| entry.intent.is_some());
    assert_eq!(outcomes.len(), 2);
    for entry in outcomes {
        let wanted = (note != entry.reason).then_some(OperationOutcome::Changed);
        assert_eq!(entry.outcome, wanted.map(Into::into), "{}", entry.reason);
    }
}

#[tokio::test]
async fn an_operator_of_another_namespace_neither_sees_nor_checks_an_entry() {
    let world = World::start().await;
    run_twice(&world, "a").await;
    let request = json!({ "ids": [entries(&world, "").await[0]["id"]], "reason": "a test" });
    let outsider = world.for_user("otto", only("cards", Role::Operator)).await;
    assert!(causes(&outsider).await.is_empty());
    assert!(column(&outsider, "/duplicates/csv", "Label").await.is_empty());
    outsider.post("/duplicates/check", &request).await.check(404, "not-found");
}

#[tokio::test]
async fn an_unreadable_entry_is_reported_and_not_hidden() {
    let world = World::start().await;
    let mut name = [0; 32];
    name[1..9].copy_from_slice(&(!world.clock.now().0).to_be_bytes());
    let side_data = world.driver.side_data();
    side_data.add(Collection::Duplicates, Name(name), "{".to_owned(), Kept::Listed).await.unwrap();
    assert_eq!(world.get("/duplicates").await["unreadable"], 1);
    assert_eq!(column(&world, "/duplicates/csv", "List").await, ["Unreadable"]);
}

#[tokio::test]
async fn the_audit_file_has_the_decisions_of_its_days_also_those_without_an_outcome() {
    let world = World::start().await;
    world.hold("a").await;
    let request = json!({ "seen": world.seen("a").await, "reason": "paid", "status": 201 });
    world.post(&format!("/keys/{}/resolve", identity("a").to_hex()), &request).await;
    world.clock.advance(DAY_US);
    world.driver.ping().await.unwrap();
    let intent = AuditEntry {
        label: Some("two\nlines\u{202e}".to_owned()),
        ..audit_entry(&world.driver, &Actor::without_token("bo", "127.0.0.1"), Action::Release)
    };
    let log = world.driver.side_data().audit_entries();
    log.append(vec![serde_json::to_string(&intent).unwrap()]).await.unwrap();

    assert_eq!(column(&world, "/audit/csv", "Result").await, ["unknown", "resolved"]);
    assert_eq!(column(&world, "/audit/csv?to=2027-01-15", "Rule").await, ["payments"]);
    let labels = column(&world, "/audit/csv?from=2027-01-16", "Label").await;
    assert_eq!(labels, [r"two\u{a}lines\u{202e}"]);
    for (days, count) in [("to=2027-01-15", 2), ("from=2027-01-16", 1), ("to=2027-01-14", 0)] {
        let page = world.get(&format!("/audit?{days}")).await;
        assert_eq!(page["entries"].as_array().unwrap().len(), count, "{days}");
    }
}

#[tokio::test]
async fn invalid_days_are_rejected() {
    let world = World::start().await;
    for path in ["/duplicates", "/duplicates/csv", "/audit", "/audit/csv", "/audit/export"] {
        for days in ["from=2027-02-30", "to=15.01.2027", "from=", "from=2027-01-16&to=2027-01-15"] {
            let response = world.send(world.request("GET", &format!("{path}?{days}"), None)).await;
            response.check(400, "bad-request");
        }
    }
}

#[tokio::test]
async fn the_list_and_the_file_name_a_shared_label_as_the_cause() {
    let world = World::start().await;
    for name in ["first", "second"] {
        let mut claim = claim(name, OnAmbiguous::Hold, 1);
        "Printer is broken".clone_into(&mut claim.subject.label);
        let reply = world.filter(name, FilterEvent::Claim(claim.clone())).await;
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        let ticket = claim.ticket(claimed);
        world.filter(name, FilterEvent::Complete { ticket, outcome: outcome(name) }).await;
        world.driver.bookkeeping().flush().await.unwrap();
    }

    let entry: DuplicateEntry =
        serde_json::from_value(entries(&world, "").await.remove(0)).unwrap();
    assert_eq!(entry.cause_label(), "Another key has the same label or order");
    let causes = column(&world, "/duplicates/csv", "Cause").await;
    assert_eq!(causes, [entry.cause_label()]);
}
