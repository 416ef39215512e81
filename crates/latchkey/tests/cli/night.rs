//! Outages, rejections and reports.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use latchkey_harness::latchkey::http::{answer, connect};
use latchkey_harness::wait::eventually;

use crate::world::{CLIENT, World};

#[test]
fn an_outage_its_rejections_and_the_clients_report_are_shown() {
    let world = World::start();
    (0..12).for_each(|nth| world.hold(&format!("order-{nth}")));
    (0..3).for_each(|_| world.retry("order-1"));
    world.complete("paid");
    world.retry("paid");
    world.report_results(&[
        ("executed", "unknown", 12),
        ("idempotency-outcome-unknown", "stopped", 3),
        ("executed", "succeeded", 1),
        ("replayed", "succeeded", 1),
    ]);
    eventually("all is counted", || {
        world.run(&["stats"]).ok().out.contains("1 retry in the last hour got its").then_some(())
    });
    let outages = eventually("the keys are read", || {
        Some(world.run(&["outages"]).ok().out).filter(|out| out.contains("12 keys need a decision"))
    });
    assert!(
        outages.contains("Your service failed 12 requests") && !outages.contains('\u{1b}'),
        "{outages}"
    );
    assert_eq!(world.json(&["conflicts"])["clients"][0]["held"], 3);
    assert!(world.run(&["keys", "show", "order-1"]).ok().out.contains("3, the last at"));
    let report = world.run(&["report", CLIENT, "--language", "java"]).ok().out;
    assert!(
        report.contains("Unknown result: 3 requests") && !report.contains('\u{1b}'),
        "{report}"
    );
    let link = world.run(&["report", CLIENT, "--link", "--reason", "ticket 1"]).ok().out;
    let (path, mut stream) = (
        link.trim().strip_prefix(&world.server.url()).unwrap(),
        connect(world.server.admin).unwrap(),
    );
    write!(stream, "GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    let page = answer(stream);
    assert!(page.text().contains("Unknown result"), "{page:?}");
}

#[test]
fn a_key_that_expires_soon_has_a_warning_until_it_is_kept() {
    let world = World::start();
    world.hold("order-1");
    let list = world.run(&["keys", "list"]).ok();
    assert!(
        list.out.contains("expires in") && list.err.contains("latchkey keys keep"),
        "{}",
        list.out
    );
    let kept =
        world.run(&["keys", "keep", "order-1", "--days", "45", "--reason", "asked", "--yes"]);
    assert!(kept.ok().out.starts_with("kept: The key stays until 20"));
    assert!(!world.run(&["keys", "list"]).ok().out.contains("expires in"));
    assert!(world.run(&["audit"]).ok().out.contains("keep --days 45"));
}

#[test]
fn watch_shows_new_keys_and_ends_when_its_output_is_closed() {
    let world = World::start();
    world.hold("first");
    let mut command = Command::new(env!("CARGO_BIN_EXE_latchkey"));
    command.args(["keys", "list", "--watch", "--server", &world.server.url()]);
    let mut child = command
        .env("LATCHKEY_ADMIN_TOKEN", &world.operator)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines =
        BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok).take(60);
    assert!(lines.any(|line| line.contains("first")));
    world.hold("second");
    assert!(lines.any(|line| line.contains("second")));
    drop(lines);
    assert!(child.wait().unwrap().success());
}

#[test]
fn bash_completes_commands() {
    let script = crate::world::home().run(&["completion", "bash"], &[]).ok().out;
    let ask =
        "COMP_WORDS=(latchkey keys se); COMP_CWORD=2; _latchkey latchkey se keys; echo $COMPREPLY";
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("ask"), script + ask).unwrap();
    assert_eq!(
        Command::new("bash").arg(folder.path().join("ask")).output().unwrap().stdout,
        b"settle\n"
    );
}
