//! Commands that scripts for 0.1.0 run.

use latchkey_harness::wait::eventually;

use crate::WHY;
use crate::world::{CLIENT, World, identity};

fn named<'a>(command: &'a str, key: &'a str, rest: &[&'a str]) -> Vec<&'a str> {
    [&["keys", command, "--namespace", "prod", "--client", CLIENT, "--key", key], rest].concat()
}

#[test]
fn namespace_client_and_key_name_exactly_one_key() {
    let world = World::start();
    world.hold("-order-1");
    world.hold("-order-10");
    let shown = world.run_as(&world.operator, &named("show", "-", &["--json"]), "-order-1\n");
    assert_eq!(shown.ok().json()["identity"], identity("-order-1"));
    assert_eq!(world.json(&named("release", "-order-1", &WHY))["outcome"], "released");
    let forget = named("forget", "-order-1", &WHY);
    eventually("the key is old enough", || {
        // The server limits changes per second.
        std::thread::sleep(std::time::Duration::from_millis(500));
        let output = world.run(&forget);
        assert!(output.code == 0 || output.out.starts_with("too_soon: "), "{output:?}");
        (output.code == 0).then_some(())
    });
    world.run(&named("show", "-order-1", &[])).code(1);
    let rest = [&["--status", "201"][..], &WHY].concat();
    assert_eq!(world.json(&named("resolve", "-order-10", &rest))["outcome"], "resolved");
}

#[test]
fn an_incomplete_name_changes_nothing() {
    let world = World::start();
    world.hold("order-1");
    for command in ["release", "forget"] {
        for flags in [
            ["--client", CLIENT, "--key", "order-1"],
            ["--client", CLIENT, "--namespace", "prod"],
            ["--namespace", "prod", "--key", "order-1"],
        ] {
            world.run(&[&["keys", command][..], &flags, &WHY].concat()).code(2);
        }
        world.run(&named(command, "", &WHY)).code(2);
    }
    world.run(&[&["keys", "forget", "--client", CLIENT][..], &WHY].concat()).code(2);
    world.run(&named("show", "order-1", &["order-1"])).code(2);
    assert_eq!(world.json(&["keys", "show", "order-1"])["state"], "held");
}

#[test]
fn lists_are_filtered_by_seconds_and_attempts() {
    let world = World::start();
    world.hold("order-1");
    for (flag, total) in [
        ("--age-min-s=0", 1),
        ("--age-min-s=999", 0),
        ("--attempt-min=1", 1),
        ("--attempt-min=2", 0),
    ] {
        assert_eq!(world.json(&["keys", "list", flag])["total"], total, "{flag}");
    }
}

#[test]
fn a_cursor_misses_no_key_while_keys_leave_the_list() {
    let world = World::start();
    world.claim("running");
    (1..=3).for_each(|nth| world.hold(&format!("order-{nth}")));
    let first = world.json(&["keys", "list", "--limit", "2"]);
    assert_eq!(first["scanned"], 4);
    world
        .run(&[&["keys", "resolve", "order-1", "order-2", "--status", "201"][..], &WHY].concat())
        .ok();
    let cursor = first["next"].as_str().unwrap();
    let last = world.json(&["keys", "list", "--limit", "2", "--cursor", cursor]);
    assert_eq!([&last["keys"][0]["key"], &last["keys"][1]["key"]], ["order-3", "running"]);
    assert!(last["next"].is_null());
}
