//! The server as a process: its messages, its errors, and how it ends.

mod background;
mod full;
mod http2;
mod metrics;
mod output;
mod parts;
mod strangers;
mod tls;
mod tokens;
mod unfinished;

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Event, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::record::{ExecutionId, OnAmbiguous, Subject, Terms};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{BatchReply, BatchRequest};
use latchkey_core::wire::{self, Message as _, decode_result, encode_operation};
use latchkey_harness::latchkey::Home;
use latchkey_harness::latchkey::http::{Answer, answer, batch_head, connect};
use latchkey_harness::wait::eventually;
use rustix::process::Signal;

const TOKEN: &str = "0123456789abcdef";

/// A batch in which `execution` claims the test's key.
fn claim(execution: u8) -> Vec<u8> {
    let claim = Claim {
        execution: ExecutionId([execution; 16]),
        candidates: vec![Candidate {
            fingerprint: Fingerprint { version: 1, secret: "a".into(), digest: [1; 32] },
            recipe: 0,
            upstream_key: "derived".into(),
            parts: PartDigests::default(),
        }],
        terms: Terms {
            on_ambiguous: OnAmbiguous::Hold,
            attempts_max: 3,
            lease: Duration::from_hours(1),
            ttl: Duration::from_hours(1),
            held_ttl: Duration::from_hours(1),
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        },
        subject: subject(),
        gateway: "edge-1".into(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: Vec::new(),
        is_brief: false,
        previous: Vec::new(),
    };
    batch(FilterEvent::Claim(claim))
}

fn subject() -> Subject {
    Subject {
        namespace: "test".into(),
        rule: "payments".into(),
        client: "private-client".into(),
        key: "private-key".into(),
        ..Subject::default()
    }
}

/// A batch with an event for the test's key.
fn batch(event: FilterEvent) -> Vec<u8> {
    let event = Event::Filter { void_after: StoreTime(1 << 53), event };
    let operation = Operation { identity: Identity::of(&subject()), event };
    let operations = vec![encode_operation(operation).unwrap()];
    BatchRequest { gateway: None, operations }.encode_to_vec()
}

/// The only result in a reply.
fn result(answer: &Answer) -> wire::OperationResult {
    assert_eq!(answer.status, 200, "{answer:?}");
    let mut reply = BatchReply::decode(&answer.body[..]).unwrap();
    decode_result(reply.results.remove(0)).unwrap()
}

#[test]
fn what_was_acknowledged_survives_the_server_being_killed() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let claimed = result(&server.batch(&[], &claim(1)));
    assert!(matches!(claimed, wire::OperationResult::Reply(Reply::Claimed(_))), "{claimed:?}");
    server.kill();
    let server = home.serve(&[], &[]);
    let refused = result(&server.batch(&[], &claim(2)));
    let in_progress = matches!(
        refused,
        wire::OperationResult::Reply(Reply::NotClaimed(Verdict::InProgress { .. }))
    );
    assert!(in_progress, "{refused:?}");
}

#[cfg(target_os = "linux")]
#[test]
fn the_server_takes_no_huge_pages() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    assert!(status.contains("THP_enabled:\t0"), "{status}");
}

#[test]
fn only_the_owner_can_read_the_files() {
    let home = Home::default();
    let directory = home.path("data/of/latchkey");
    let _server = home.serve(&["--data-dir", directory.to_str().unwrap()], &[]);
    let mode = |path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(directory.clone()), 0o700);
    for file in std::fs::read_dir(&directory).unwrap() {
        let path = file.unwrap().path();
        assert_eq!(mode(path.clone()), 0o600, "{}", path.display());
    }
}

#[test]
fn accepted_requests_are_answered_before_shutdown() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let body = claim(1);
    let mut stream = server.connect();
    stream.write_all(batch_head(&["expect: 100-continue"], body.len()).as_bytes()).unwrap();
    // The server asks for the body: the request is accepted.
    let mut go_on = [0; 25];
    std::io::Read::read_exact(&mut stream, &mut go_on).unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    server.signal(Signal::TERM);
    eventually("no more connections are taken", || connect(server.address).err());
    stream.write_all(&body).unwrap();
    let claimed = result(&answer(stream));
    assert!(matches!(claimed, wire::OperationResult::Reply(Reply::Claimed(_))), "{claimed:?}");
    let ended = server.ended();
    assert!(ended.status.success(), "{ended:?}");
}

#[test]
fn idle_connections_do_not_delay_shutdown() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let _idle = server.connect();
    let mut kept_alive = server.connect();
    kept_alive.write_all(b"GET /healthz HTTP/1.1\r\nhost: latchkey\r\n\r\n").unwrap();
    let mut first = [0; 15];
    std::io::Read::read_exact(&mut kept_alive, &mut first).unwrap();
    assert_eq!(&first, b"HTTP/1.1 200 OK");
    server.signal(Signal::INT);
    let ended = server.ended();
    assert!(ended.status.success(), "{ended:?}");
    assert!(!ended.log.contains("not answered"), "{}", ended.log);
}

#[test]
fn a_second_signal_ends_the_drain() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let mut stream = server.connect();
    stream.write_all(batch_head(&["expect: 100-continue"], 100).as_bytes()).unwrap();
    std::io::Read::read_exact(&mut stream, &mut [0; 25]).unwrap();
    server.signal(Signal::TERM);
    eventually("it drains", || server.log().contains("stopping").then_some(()));
    server.signal(Signal::TERM);
    let ended = server.ended();
    assert!(ended.log.contains("not answered"), "{}", ended.log);
    assert!(ended.status.success(), "{ended:?}");
}

#[test]
fn off_loopback_nothing_is_served_without_a_token() {
    let ended = Home::default().fail(&["--listen", "0.0.0.0:0"], &[]);
    assert_eq!(ended.status.code(), Some(2));
    assert!(ended.log.contains("there is no token"), "{}", ended.log);
}

#[test]
fn unknown_fields_are_errors() {
    let home = Home::default();
    let file = home.path("latchkey.toml");
    std::fs::write(&file, "lisen = '127.0.0.1:0'").unwrap();
    let ended = home.fail(&["--config", file.to_str().unwrap()], &[]);
    assert_eq!(ended.status.code(), Some(2));
    assert!(ended.log.contains("latchkey.toml:1: unknown field `lisen`"), "{}", ended.log);
}

#[test]
fn an_address_in_use_is_reported_at_once() {
    let home = Home::default();
    let first = home.serve(&[], &[]);
    let second = Home::default();
    let taken = first.address.to_string();
    let ended =
        second.fail(&["--listen", &taken, "--metrics-listen", "off", "--admin-listen", "off"], &[]);
    assert_eq!(ended.status.code(), Some(1));
    assert!(ended.log.contains(&format!("listen: cannot listen on {taken}")), "{}", ended.log);
    assert!(ended.log.contains("Another process uses it"), "{}", ended.log);
    assert!(!second.path(".local").exists(), "it has not touched the store");

    let taken = first.metrics.to_string();
    let ended = second.fail(&["--listen", "127.0.0.1:0", "--metrics-listen", &taken], &[]);
    assert!(ended.log.contains("set metrics_listen to another address, or off"), "{}", ended.log);
}

#[test]
fn an_invalid_store_file_is_rejected() {
    let home = Home::default();
    let file = home.path("notes.txt");
    std::fs::write(&file, "not a database, but longer than a header of one".repeat(100)).unwrap();
    let store = format!("sqlite:{}", file.display());
    let ended = home.fail(&["--store", &store], &[]);
    assert_eq!(ended.status.code(), Some(1));
    assert!(ended.log.contains("notes.txt is not a SQLite file"), "{}", ended.log);
}

#[test]
fn the_server_waits_for_redis_to_start() {
    let home = Home::default();
    let server = home.start(&[], &[("LATCHKEY_STORE", &home.redis_url())]);
    eventually("it waits", || server.log().contains("waiting for the store").then_some(()));
    let _redis = home.start_redis();
    let server = server.serving();
    assert_eq!(server.get("/readyz").status, 200);
}

#[test]
fn batches_get_503_until_redis_is_back() {
    let home = Home::default();
    let mut redis = home.start_redis();
    let server = home.serve(&[], &[("LATCHKEY_STORE", &home.redis_url())]);
    let claimed = result(&server.batch(&[], &claim(1)));
    assert!(matches!(claimed, wire::OperationResult::Reply(Reply::Claimed(_))), "{claimed:?}");
    redis.kill();
    let not_ready = eventually("it is not ready", || {
        Some(server.get("/readyz")).filter(|answer| answer.status == 503)
    });
    assert!(not_ready.text().contains("the store is unavailable"), "{not_ready:?}");
    assert_eq!(server.batch(&[], &claim(1)).status, 503);
    assert_eq!(server.get("/healthz").status, 200, "restarting it would not help");
    let _redis = home.start_redis();
    eventually("it is ready", || (server.get("/readyz").status == 200).then_some(()));
    // This Redis keeps nothing over a restart, so the key is new to it.
    let claimed = result(&server.batch(&[], &claim(2)));
    assert!(matches!(claimed, wire::OperationResult::Reply(Reply::Claimed(_))), "{claimed:?}");
    let log = server.stop().log;
    assert_eq!(log.matches("the store does not answer").count(), 1, "{log}");
}

#[test]
fn an_unreachable_store_is_reported_without_its_password() {
    let home = Home::default();
    let store = [("LATCHKEY_STORE", "redis://ada:hunter2@127.0.0.1:1/")];
    let ended = home.fail(&["--store-wait-s", "1"], &store);
    assert_eq!(ended.status.code(), Some(1));
    assert!(ended.log.contains("waiting for the store"), "{}", ended.log);
    assert!(
        ended
            .log
            .contains("cannot open redis://127.0.0.1:1: Redis at 127.0.0.1:1: Connection refused"),
        "{}",
        ended.log
    );
    assert!(!ended.log.contains("hunter2"), "{}", ended.log);
}

#[test]
fn filters_need_the_token_and_probes_do_not() {
    let home = Home::default();
    let server = home.serve(&[], &[("LATCHKEY_TOKEN", TOKEN)]);
    let refused = server.batch(&[], &claim(1));
    assert_eq!(refused.status, 401);
    assert!(refused.head.contains("application/problem+json"), "{}", refused.head);
    let bearer = format!("authorization: Bearer {TOKEN}");
    let claimed = result(&server.batch(&[&bearer], &claim(1)));
    assert!(matches!(claimed, wire::OperationResult::Reply(Reply::Claimed(_))), "{claimed:?}");
    assert_eq!(server.get("/healthz").status, 200);
    assert_eq!(server.get("/readyz").status, 200);
}

#[test]
fn json_logs_are_valid_and_have_no_secrets() {
    let home = Home::default();
    let flags = ["--log-format", "json", "--log", "trace"];
    let server = home.serve(&flags, &[("LATCHKEY_TOKEN", TOKEN)]);
    let bearer = format!("authorization: Bearer {TOKEN}");
    assert_eq!(server.batch(&[&bearer], &claim(1)).status, 200);
    assert_eq!(server.batch(&[&bearer], b"private-body").status, 400);
    server.signal(Signal::TERM);
    let log = server.ended().log;
    assert!(log.lines().count() > 3, "{log}");
    for line in log.lines() {
        serde_json::from_str::<serde_json::Value>(line).unwrap();
    }
    for secret in [TOKEN, "private-client", "private-key", "private-body"] {
        assert!(!log.contains(secret), "{secret} in {log}");
    }
}
