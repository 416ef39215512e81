//! `keys settle`, and what else changes many keys.

use std::io::Write as _;

use latchkey_harness::latchkey::http;

use super::WHY;
use super::world::{World, identity};

#[test]
fn the_command_of_a_preview_settles_nothing_once_another_key_has_got_stuck() {
    let world = World::start();
    world.hold_after("order-1", 500);
    let file = world.home.path("export.csv");
    std::fs::write(&file, "order;status\n1;paid\n2;failed\n").unwrap();
    let mut settle = vec!["keys", "settle", file.to_str().unwrap(), "--key", "order-{order}"];
    settle.extend(["--paid", "paid", "--unpaid", "failed", "--exported-at", "now", "--dry-run"]);
    let printed = || {
        let preview = world.run(&settle).ok().err;
        preview.lines().find_map(|line| line.strip_prefix("  latchkey ")).unwrap().replace('\'', "")
    };
    let confirm = |printed: &str| world.run(&printed.split(' ').chain(WHY).collect::<Vec<_>>());

    let of_one = printed();
    world.hold_after("order-2", 500);
    let refused = confirm(&of_one).code(1).err;
    for part in ["1 not paid: release.", "have changed since the preview"] {
        assert!(refused.contains(part), "{part}: {refused}");
    }
    assert_eq!(world.json(&["keys", "list", "--state", "held"])["total"], 2);
    assert_eq!(confirm(&printed()).ok().out, "Done: 1 resolved. 1 released.\n");
}

#[test]
fn a_file_settles_keys_and_comes_back_with_their_results() {
    let world = World::start();
    (1..=4).for_each(|number| world.hold_after(&format!("order-{number}"), 500));
    let (file, output) = (world.home.path("provider.csv"), world.home.path("result.csv"));
    std::fs::write(
        &file,
        "Payments\n\norder;status;amount\n1;paid;12,50\n2;unknown;\n3;paid;a lot\n",
    )
    .unwrap();
    let mut settle =
        vec!["keys", "settle", file.to_str().unwrap(), "--paid", "paid", "--unpaid", "unknown"];
    settle.extend(["--body", r#"{"amount": {amount}}"#, "--output", output.to_str().unwrap()]);

    let undated = world.run(&[&settle[..], &["--dry-run"]].concat()).ok().out;
    assert!(undated.contains("To release keys, add --exported-at"), "{undated}");
    let future = world.run(&[&settle[..], &["--exported-at", "2999-01-01T00:00Z"]].concat());
    assert!(future.code(2).err.contains("in the future"));

    settle.extend(["--exported-at", "now"]);
    let preview = world.run(&[&settle[..], &["--dry-run"]].concat()).ok().out;
    let table = std::fs::read_to_string(&output).unwrap();
    let actions: Vec<_> = table.lines().map(|line| line.split(';').nth(7).unwrap()).collect();
    assert_eq!(actions, ["action", "Needs a closer look", "Release", "Resolve", "Not in the file"]);
    assert!(actions[1..].iter().all(|action| preview.contains(action)), "{preview}");
    for part in ["1 paid: record 201", "1 not paid: release.", "Line 6: ", r#"{"amount": 12.50}"#] {
        assert!(preview.contains(part), "{part}: {preview}");
    }
    settle.extend(WHY);
    let guessed = world.run(&settle).code(2);
    assert!(guessed.err.contains("Pass --key 'order-{order}'"), "{guessed:?}");
    settle.extend(["--key", "order-{order}"]);
    let viewer = world.home.token("vic", "viewer");
    assert!(world.run_as(&viewer, &settle, "").code(2).err.contains("403"));

    let done = world.run(&settle).code(1);
    assert_eq!(done.out, "Done: 1 resolved. 1 released. 1 is invalid: no change.\n");
    let result = std::fs::read_to_string(&output).unwrap();
    let results: Vec<_> = result.lines().map(|line| line.split(';').nth(3).unwrap()).collect();
    assert_eq!(results, ["latchkey_result", "resolved", "released", "invalid", "not_in_file"]);
    assert_eq!(world.json(&["keys", "show", &identity("order-1")])["response"]["status"], 201);

    std::fs::write(&file, "order;status;amount\n1;paid;12,50\n3;paid;7\n").unwrap();
    let id = world.json(&settle)["id"].as_str().unwrap().to_owned();
    assert!(world.run(&settle).code(1).err.contains("Nothing to change"));
    assert!(world.run(&["keys", "settle", "--list"]).ok().out.contains(&id));
    for flag in ["--stop", "--continue"] {
        assert!(
            world.run(&["keys", "settle", flag, &id]).ok().out.starts_with("Done: 1 resolved.")
        );
    }
}

#[test]
fn a_file_in_another_encoding_settles_once_the_encoding_is_named() {
    let world = World::start();
    world.hold("order-1");
    let (file, output) = (world.home.path("provider.csv"), world.home.path("result.csv"));
    std::fs::write(&file, b"order;status;payer\n1;best\xe4tigt;Ren\xe9\n").unwrap();
    let mut settle = vec!["keys", "settle", file.to_str().unwrap(), "--key", "order-{order}"];
    settle.extend(["--paid", "bestätigt", "--output", output.to_str().unwrap()]);
    settle.extend(WHY);

    let stopped = world.run(&settle).code(2);
    assert!(stopped.err.contains("Line 2 ") && stopped.err.contains("--encoding"), "{stopped:?}");
    let unknown = world.run(&[&settle[..], &["--encoding", "ansi"]].concat()).code(2);
    assert!(unknown.err.contains("Unknown encoding"), "{unknown:?}");

    let done = world.run(&[&settle[..], &["--encoding", "windows-1252"]].concat()).ok();
    assert!(done.err.contains("--column 'status' --encoding windows-1252"), "{done:?}");
    let result = std::fs::read_to_string(&output).unwrap();
    assert!(result.contains("1;bestätigt;René;resolved"), "{result}");
}

#[test]
fn two_payments_for_one_order_fail_the_command_even_if_other_keys_settle() {
    let world = World::start();
    (1..=2).for_each(|number| world.hold(&format!("order-{number}")));
    let file = world.home.path("provider.csv");
    std::fs::write(&file, "id,order,status\nch_1,1,paid\nch_2,1,paid\nch_3,2,paid\n").unwrap();
    let settle =
        ["keys", "settle", file.to_str().unwrap(), "--key", "order-{order}", "--paid", "paid"];
    let first = world.run(&[&settle[..], &WHY].concat()).code(1);
    assert!(
        first.out.contains("1 resolved. 2 show an order that was paid more than once"),
        "{first:?}"
    );
    let again = world.run(&[&settle[..], &WHY].concat()).code(1);
    assert!(again.err.contains("An order was paid more than once"), "{again:?}");
}

#[test]
fn resolving_keys_that_wait_for_a_retry_warns_and_names_them() {
    let world = World::start();
    let names = ["order-1", "order-2"];
    names.iter().for_each(|name| world.hold_after(name, 500));
    world.run(&[&["keys", "release"][..], &names, &WHY].concat()).ok();
    let resolved =
        world.run(&[&["keys", "resolve", "--status", "200"][..], &names, &WHY].concat()).ok();
    assert!(resolved.err.contains("may never have run"), "{resolved:?}");
    assert!(names.iter().all(|name| resolved.out.contains(name)), "{resolved:?}");
}

#[test]
fn audit_finds_an_entry_behind_thousands_of_others() {
    let world = World::start();
    world.hold("order-1");
    let seen = serde_json::json!({ "identity": identity("order-1"), "seen": { "fence": 1, "revision": 1 } });
    let body = serde_json::json!({ "keys": vec![seen; 200], "reason": "a test" });
    let (address, body) = (world.server.url().replace("http://", ""), body.to_string());
    let request = format!(
        "POST /api/v1/keys/release HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {}\r\n\
         connection: close\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        world.operator,
        body.len()
    );
    for _ in 0..13 {
        let mut stream = http::connect(address.parse().unwrap()).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        assert_eq!(http::answer(stream).status, 200);
    }
    let found = world.run(&["audit", "--action", "create_token"]).ok();
    assert_eq!(found.err, "1 entry.\n");
}

#[test]
fn a_list_of_finished_work_resolves_its_keys_and_leaves_the_others() {
    let world = World::start();
    (1..=3).for_each(|number| world.hold_after(&format!("order-{number}"), 500));
    let file = world.home.path("done.csv");
    let settle = ["keys", "settle", file.to_str().unwrap(), "--key", "{reference}", "--yes"];
    std::fs::write(&file, "reference,status\norder-1,paid\norder-3,failed\n").unwrap();
    assert!(world.run(&[&settle[..], &["--all-paid"]].concat()).code(2).err.contains("'status'"));

    std::fs::write(&file, "reference,amount\norder-1,5\norder-3,7\n").unwrap();
    assert!(world.run(&settle).code(1).err.contains("--all-paid"));
    world.run(&[&settle[..], &["--all-paid", "--reason", "our table"]].concat()).ok();
    let stuck = world.json(&["keys", "list", "--stuck"]);
    assert_eq!(stuck["keys"].as_array().unwrap().len(), 1);
    assert_eq!(stuck["keys"][0]["key"], "order-2");
}
