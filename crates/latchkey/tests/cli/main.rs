//! The commands for operators, against a server with a SQLite store.

mod many_names;
mod newer_server;
mod night;
mod orders;
mod questions;
mod refusals;
mod rights;
mod settle;
mod tokens;
mod uploads;
mod workbooks;
mod world;

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use latchkey_harness::wait::eventually;
use world::{CLIENT, World, identity};

const WHY: [&str; 3] = ["--reason", "the service says that it was never charged", "--yes"];

#[test]
fn open_keys_are_listed_with_control_characters_escaped() {
    let world = World::start();
    world.hold("order-0000-0001");
    world.claim("order-0000-0002");
    let listed = world.run(&["keys", "list", "--state", "held"]).ok();
    let row = listed.out.lines().nth(1).unwrap();
    assert!(row.starts_with(&identity("order-0000-0001")[..12]), "{row}");
    for told in ["Needs decision", "Status 500", "1/3", "payments", "\\u{1b}[2J", "order-0000-0001"]
    {
        assert!(row.contains(told), "{told}: {row}");
    }
    assert!(!listed.out.contains('\u{1b}') && listed.out.lines().count() == 2, "{}", listed.out);
    assert!(listed.err.ends_with("\n1 key.\n"), "{}", listed.err);
    let wide = world.run(&["keys", "list", "--wide"]).ok().out;
    assert!(wide.contains(&identity("order-0000-0001")), "{wide}");

    let of_client = world.json(&["keys", "list", "--client", CLIENT, "--stuck"]);
    assert_eq!(of_client["keys"][0]["identity"], identity("order-0000-0001"));
    assert_eq!(of_client["keys"].as_array().unwrap().len(), 1);
    let none = world.run(&["keys", "list", "--rule", "another"]).ok();
    assert!(none.out.is_empty() && none.err.contains("No matching keys"), "{none:?}");
}

#[test]
fn lists_name_their_next_page() {
    let world = World::start();
    (0..5).for_each(|nth| world.hold(&format!("order-{nth}")));
    let first = world.run(&["keys", "list", "--limit", "2"]).ok();
    assert_eq!(first.out.lines().count(), 3);
    assert!(first.err.contains("2 of 5 keys. More: --page 2"), "{first:?}");
    let second = world.run(&["keys", "list", "--limit", "2", "--page", "2"]).ok();
    assert!(!second.out.contains(first.out.lines().nth(1).unwrap()), "{second:?}");
    assert_eq!(world.run(&["keys", "list", "--all"]).ok().out.lines().count(), 6);
    let all = world.json(&["keys", "list", "--all"]);
    assert_eq!(all["keys"].as_array().unwrap().len(), 5);
    assert_eq!(all["total"], 5);
}

#[test]
fn a_key_is_shown_by_any_of_its_names() {
    let world = World::start();
    world.hold("order-17");
    let shown = world.run(&["keys", "show", &identity("order-17")]).ok().out;
    for told in [&identity("order-17"), "order-17", "Unknown: ", "Timeline", "Status 500."] {
        assert!(shown.contains(told), "{told}: {shown}");
    }
    for name in ["order-17", "ORDER-1", &identity("order-17")[..12], "request-of-order-17"] {
        let by_name = world.run(&["keys", "show", name]).ok();
        assert!(by_name.out.contains(&identity("order-17")), "{name}: {by_name:?}");
    }
    let from_input = ["keys", "show", "--json", "-"];
    let from_input = world.run_as(&world.operator, &from_input, "order-17\n").ok();
    assert_eq!(from_input.json()["key"], "order-17");
    world.hold("order-170");
    let several = world.run(&["keys", "show", "order"]).code(2);
    assert!(
        several.err.contains("2 keys match") && several.err.contains("order-170"),
        "{several:?}"
    );
    // A part of a name is enough to look, but not to change a key.
    let release = [&["keys", "release", "der-170"][..], &WHY].concat();
    assert!(world.run(&release).code(2).err.contains("whole name"));
    let both = [&["keys", "release", "order-170", "--rule", "payments"][..], &WHY].concat();
    assert!(world.run(&both).code(2).err.contains("--client"));
    world.complete("order-18");
    let completed = world.run(&["keys", "show", &identity("order-18")]).ok().out;
    assert!(completed.contains("status 201. The response is encrypted"), "{completed}");
    assert!(completed.contains("not stored any more"), "{completed}");

    let absent = world.run(&["keys", "show", "--json", &identity("another")]).code(1);
    assert!(absent.err.contains("Key not found"), "{absent:?}");
    assert_eq!(absent.json()["code"], "not-found");
}

#[test]
fn a_previews_command_changes_nothing_once_its_filters_select_another_key() {
    let world = World::start();
    // The server estimates the store's clock, so claims within a millisecond can get their times in any order.
    let mut tickets = ["a", "b", "c"].map(|key| world.claim(key));
    tickets.sort_by_key(|ticket| ticket.fence);
    let [first, slow, last] = tickets;
    world.end_unknown(&first, 500);
    world.end_unknown(&last, 500);

    let preview = || world.run(&["keys", "release", "--status", "500", "--dry-run"]).ok().err;
    let run_printed = |preview: &str| {
        let printed = preview.lines().find_map(|line| line.strip_prefix("  latchkey ")).unwrap();
        let mut command: Vec<_> = printed.split(' ').collect();
        command.extend(["--reason", "bad deploy", "--yes"]);
        world.run(&command)
    };
    let of_two = preview();
    world.end_unknown(&slow, 500);
    let refused = run_printed(&of_two);
    assert!(refused.err.contains("have changed since the preview"), "{}", refused.err);

    let of_three = preview();
    world.hold("later");
    let released = run_printed(&of_three).ok().out;
    assert_eq!(released.matches("released").count(), 3, "{released}");
}

#[test]
fn a_key_that_has_its_result_still_says_why_retries_were_rejected() {
    let world = World::start();
    let ticket = world.claim("double-click");
    world.retry("double-click");
    world.finish("double-click", ticket, 201);
    world.finish("own-error", world.claim("own-error"), 409);
    world.hold("resolved");
    world.retry("resolved");
    world.run(&[&["keys", "resolve", "resolved", "--status", "201"][..], &WHY].concat()).ok();
    world.complete("replayed");
    world.retry("replayed");

    let show = |key| world.run(&["keys", "show", &identity(key)]).ok().out;
    for (key, why) in [("double-click", "had not finished yet"), ("resolved", "had no result")] {
        eventually(why, || show(key).find(why));
    }
    assert!(show("own-error").contains("itself answered 409"));
    assert!(!show("replayed").contains("were rejected"));
}

#[test]
fn only_a_person_waits_for_an_id_that_the_store_does_not_have_yet() {
    let world = World::start();
    let show = ["keys", "show", "request-of-late"];
    assert!(!world.run(&show).code(1).err.contains("Waiting"));
    let as_json = world.shown_at_terminal(&[&show[..], &["--json"]].concat());
    for shown in [as_json, world.shown_through_pipe(&show)] {
        assert!(shown.contains("not found") && !shown.contains("Waiting"), "{shown}");
    }

    let mut command = world.at_terminal(&show);
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("Waiting")));
    world.hold("late");
    let shown: String = lines.collect();
    child.wait().unwrap();
    assert!(shown.contains(&identity("late")), "{shown}");
}

#[test]
fn keys_that_are_left_on_standard_input_are_an_error_and_nothing_changes() {
    let world = World::start();
    world.hold("order-1");
    world.hold("order-2");
    let release = |names: &[&str], input: &str| {
        world.run_as(&world.operator, &[&["keys", "release"][..], names, &WHY].concat(), input)
    };
    for input in ["order-1\norder-2\norder-3\n", "order-1\r\n\r\norder-2"] {
        let shown = world.run_as(&world.operator, &["keys", "show", "-"], input);
        for output in [release(&["-"], input), shown] {
            assert!(output.code(2).err.contains("each `-` reads one key"), "{input:?}");
        }
    }
    let count_held = || world.json(&["keys", "list", "--state", "held"])["total"].clone();
    assert_eq!(count_held(), 2);
    release(&["-", "-"], "order-1\norder-2\n\n").ok();
    assert_eq!(count_held(), 0);
}

#[test]
fn the_audit_log_and_the_results_of_a_change_name_their_columns() {
    let world = World::start();
    let head = |arguments: &[&str]| {
        let table = world.run(arguments).ok().out;
        table.lines().next().unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let audit = "NUMBER WHEN WHO FROM ACTION SUBJECT OUTCOME REASON";
    assert_eq!(head(&["audit"]), format!("{audit} LABEL"));
    assert_eq!(head(&["audit", "--wide"]), format!("{audit} INTENT REQUEST LABEL"));
    world.hold("order-1");
    world.hold("order-2");
    let release = [&["keys", "release", "--state", "held"][..], &WHY].concat();
    assert_eq!(head(&release), "IDENTITY OUTCOME DETAIL NAME");
}

#[test]
fn a_held_key_is_released_and_the_audit_log_says_who_did_it_and_why() {
    let world = World::start();
    world.hold("order-17");
    let subject = identity("order-17");
    let release = [&["keys", "release", &subject][..], &WHY].concat();
    let released = world.run(&release).ok();
    assert!(released.out.starts_with("released: The next retry is sent"), "{released:?}");
    assert!(
        released.err.contains("make sure that the service has not processed the request"),
        "{released:?}"
    );
    assert!(!released.err.contains(&subject), "the key's old state is shown: {released:?}");
    assert!(world.run(&release).ok().out.starts_with("already_released: "));

    let log = world.run(&["audit", "--action", "release", "--wide"]).ok().out;
    for told in ["anna", "127.0.0.1", &subject, "(intent)", "released", WHY[1]] {
        assert!(log.contains(told), "{told}: {log}");
    }
    let log = world.json(&["audit", "--actor", "anna", "--subject", &subject, "--limit", "1"]);
    assert_eq!(log["entries"][0]["outcome"], "already_released");
    assert!(log["next"].is_u64());
    let export = world.run(&["audit", "--export"]).ok().out;
    // The token, and an intent and an outcome of each release.
    assert_eq!(export.lines().count(), 5, "{export}");
    for line in export.lines() {
        serde_json::from_str::<serde_json::Value>(line).unwrap();
    }
}

#[test]
fn releasing_a_running_key_needs_force() {
    let world = World::start();
    world.claim("order-17");
    let by_name = [&["keys", "release", "order-17"][..], &WHY].concat();
    let live = world.run(&by_name).code(1);
    assert!(live.out.starts_with("live: "), "{live:?}");
    assert!(live.err.contains("Nothing will be changed"), "{live:?}");
    let forced = world.run(&[&by_name[..], &["--force", "--json"]].concat()).ok();
    assert!(forced.err.contains("may run twice"), "{forced:?}");
    assert_eq!(forced.json()["results"][0]["outcome"], "released");
}

#[test]
fn several_keys_are_released_each_on_its_own() {
    let world = World::start();
    world.hold("order-1");
    world.claim("order-2");
    world.hold("order-3");
    let release =
        [&["keys", "release", "order-1", "order-2", "order-3", "order-1"][..], &WHY].concat();
    let told = world.run(&release).code(1);
    let outcomes: Vec<_> =
        told.out.lines().skip(1).map(|line| line.split_whitespace().nth(1).unwrap()).collect();
    assert_eq!(outcomes, ["released", "live", "released"], "{told:?}");
    assert!(told.err.contains("Needs decision (2): "), "{told:?}");
    assert!(told.err.contains("1 of 3 keys were not changed"), "{told:?}");
    let absent = [&["keys", "release", "order-1", "another"][..], &WHY].concat();
    assert!(world.run(&absent).code(1).err.contains("Key not found: another"));
}

#[test]
fn stuck_keys_are_released_by_filter() {
    let world = World::start();
    (0..205).for_each(|nth| world.hold(&format!("order-{nth}")));
    world.claim("running");
    let of = |filter: [&'static str; 2]| {
        let line = [&["keys", "release", "--json"][..], &filter, &WHY].concat();
        world.run(&line)
    };
    assert!(of(["--cause", "gateway-lost"]).code(1).err.contains("No matching keys"));
    assert!(of(["--older-than", "1h"]).code(1).err.contains("No matching keys"));
    let told = of(["--cause", "error-status"]).ok();
    assert!(
        told.err.contains("200 of 205 keys") && told.err.contains("205 of 205 keys"),
        "{told:?}"
    );
    let results = told.json()["results"].as_array().unwrap().clone();
    assert!(results.len() == 205 && results.iter().all(|it| it["outcome"] == "released"));
    world.hold("order-a");
    world.hold("order-b");
    let resolve = ["keys", "resolve", "--rule", "payments", "--status", "204"];
    let resolved = world.run(&[&resolve[..], &WHY].concat()).ok();
    assert_eq!(resolved.out.matches("resolved").count(), 2, "{resolved:?}");
}

#[test]
fn a_resolve_warns_about_a_body_without_a_content_type() {
    let world = World::start();
    world.hold("order-17");
    let body = world.home.path("body.json");
    std::fs::write(&body, "{}").unwrap();
    let resolve =
        ["keys", "resolve", "order-17", "--status", "201", "--body-file", body.to_str().unwrap()];
    let resolved = world.run(&[&resolve[..], &WHY].concat()).ok();
    assert!(resolved.err.contains("no content type"), "{resolved:?}");
}

#[test]
fn an_operator_resolves_and_deletes_a_key() {
    let world = World::start();
    world.hold("order-17");
    let body = world.home.path("body.json");
    std::fs::write(&body, "{\"id\": 17}").unwrap();
    let identity = identity("order-17");
    let mut resolve = vec!["keys", "resolve", &identity, "--status", "201"];
    resolve.extend(["--body-file", body.to_str().unwrap()]);
    resolve.extend(["--header", "Content-Type: application/json"]);
    resolve.extend(WHY);
    let resolved = world.run(&resolve).ok();
    assert!(!resolved.err.contains("no content type"), "{resolved:?}");
    assert!(resolved.out.starts_with("resolved: "), "{resolved:?}");
    assert!(resolved.err.contains("status 201 with your body of 10 bytes"), "{resolved:?}");
    let shown = world.json(&["keys", "show", &identity]);
    assert_eq!(shown["response"]["status"], 201);
    assert_eq!(shown["key"], "", "it is only kept until there is a response");
    assert!(world.run(&resolve).code(1).out.starts_with("already_completed: "));

    let forget = [&["keys", "delete", &identity][..], &WHY].concat();
    eventually("the key can be deleted", || {
        // The server limits changes per second.
        std::thread::sleep(std::time::Duration::from_millis(500));
        let told = world.run(&forget);
        let is_deleted = told.out.starts_with("deleted: ");
        assert!(is_deleted || told.code(1).out.starts_with("too_soon: "));
        is_deleted.then_some(())
    });
    world.run(&forget).code(1);
    let shown = world.run(&["audit"]).ok().out;
    assert!(shown.contains(" deleted ") && !shown.contains("forg"), "{shown}");
    world.hold("order-18");
    let held = [&["keys", "delete", "order-18"][..], &WHY].concat();
    assert!(world.run(&held).code(1).out.starts_with("refused: "));
}

#[test]
fn me_and_gateways_print_text_and_json() {
    let world = World::start();
    let me = world.run(&["me"]).ok().out;
    assert!(me.contains("anna") && me.contains("operator"), "{me}");
    assert_eq!(world.json(&["me"])["role"], "operator");
    let none = world.run(&["gateways"]).ok();
    assert!(none.out.is_empty() && none.err.contains("No gateways since"), "{none:?}");
    assert!(world.json(&["gateways"])["workers"].is_array());
}

#[test]
fn stats_shows_request_outcomes() {
    let world = World::start();
    world.hold("order-17");
    world.report_results(&[("executed", "unknown", 1), ("executed", "succeeded", 1)]);
    world.complete("order-18");
    // Sums reach the store once a second, and the completion is counted last.
    let whole = eventually("the store has the completion", || {
        let told = world.json(&["stats", "--minutes", "5"]);
        let mut all = told["wholes"].as_array().into_iter().flatten();
        all.find(|whole| whole["rule"] == "payments" && whole["completions"] == 1).cloned()
    });
    assert_eq!(whole["first_executions"], 2, "{whole}");
    let told = eventually("the store has the gateway's results", || {
        Some(world.run(&["stats", "--by", "client"]).ok().out).filter(|it| it.contains("payments"))
    });
    for wanted in ["\\u{1b}[2J", "Needs decision              1"] {
        assert!(told.contains(wanted), "{wanted}: {told}");
    }
    assert!(told.starts_with("The last 15 minutes\n"), "{told}");
    assert!(told.contains(" SUCCEEDED ") && told.contains("\nKeys now\n"), "{told}");
    assert!(told.contains("\nsuspected duplicates, ever  0\n"), "{told}");
    let none = world.run(&["stats", "--rule", "another"]).ok();
    assert!(none.err.contains("No requests in the last 15 minutes"), "{none:?}");
    world.run(&["stats", "--minutes", "0"]).code(2);
    world.run(&["stats", "--by", "weather"]).code(2);
}

#[test]
fn each_range_of_time_can_begin_with_since() {
    let world = World::start();
    for command in [&["stats", "--rule", "another"][..], &["outages"]] {
        let none = world.run(&[command, &["--since", "2h"]].concat()).ok();
        assert!(none.err.contains("in the last 120 minutes"), "{none:?}");
    }
    for (command, limit) in
        [("stats", "30 days"), ("conflicts", "24 hours"), ("outages", "24 hours")]
    {
        let told = world.run(&[command, "--since", "2020-01-01T00:00:00Z"]).code(2);
        assert!(told.err.contains(&format!("within the last {limit}")), "{told:?}");
    }
    assert!(world.run(&["audit", "--since", "1h"]).ok().out.contains("token"));
    assert!(!world.run(&["audit", "--since", "2100-01-01T00:00:00Z"]).ok().out.contains("token"));
}

#[test]
fn budgets_prints_text_and_json() {
    let world = World::start();
    let none = world.run(&["budgets"]).ok();
    assert!(none.out.is_empty() && none.err.contains("No retry budget activity"), "{none:?}");
    assert!(world.json(&["budgets"])["budgets"].is_array());
}
