//! Orders of a rule with `once_per`, and what a release says without one.

use crate::WHY;
use crate::world::World;

#[test]
fn an_order_is_shown_decided_and_reopened_by_what_an_operator_knows() {
    let world = World::start();
    let change = |arguments: &[&str]| world.run(&[&["keys"], arguments, &WHY].concat());
    let declined = world.try_order("card-a", 1, 402);
    let stuck = world.try_order("card-b", 2, 409);
    let shown = world.run(&["keys", "show", "card-a"]).ok().out;
    let row = |key: &str| shown.lines().rfind(|line| line.contains(key)).unwrap().to_owned();
    assert!(shown.contains("This order may have been paid"), "{shown}");
    assert!(row(&declined).contains("Declined") && row(&stuck).ends_with(" current"), "{shown}");

    for name in ["card-a", &declined] {
        assert!(change(&["release", name]).code(1).err.contains("earlier try"));
    }
    change(&["resolve", "card-b", "--status", "202"]).ok();
    assert!(world.run(&["keys", "show", "1001"]).ok().out.contains("order_paid"));
    assert!(change(&["reopen", &stuck]).ok().out.starts_with("reopened"));
    assert!(change(&["reopen", &stuck]).ok().out.starts_with("already_reopened"));
    assert!(change(&["reopen", "card-b"]).ok().out.starts_with("already_reopened"));

    world.hold("no-label");
    assert!(change(&["release", "no-label"]).ok().err.contains("the key has no label"));
}

#[test]
fn a_payment_is_reopened_by_any_name_that_means_only_its_try() {
    let world = World::start();
    let reopen = |name: &str| world.run(&[&["keys", "reopen", name][..], &WHY].concat());
    world.try_order("card-a", 1, 402);
    for (execution, key, name) in
        [(2, "card-b", "1001"), (3, "card-c", "card-c"), (4, "card-d", "request-of-card-d")]
    {
        world.try_order(key, execution, 202);
        if name != "1001" {
            // Its operator may mean a try that is reopened already.
            assert!(reopen("1001").code(1).err.contains("exactly one try"));
        }
        assert!(reopen(name).ok().out.starts_with("reopened"), "{name}");
    }
}

#[test]
fn an_orders_number_does_not_reopen_the_success_that_followed_a_failure() {
    for paying_key in ["card-b", "1001"] {
        let world = World::start();
        world.try_order("card-a", 1, 402);
        world.try_order(paying_key, 2, 201);
        world.run(&[&["keys", "reopen", "1001"][..], &WHY].concat()).code(1);
        assert_eq!(world.json(&["keys", "show", "1001"])["headline"], "succeeded");
    }
}

#[test]
fn show_and_list_have_the_headline() {
    let world = World::start();
    let headline = |name: &str| {
        let shown = world.run(&["keys", "show", name]).ok().out;
        shown.lines().find_map(|line| line.strip_prefix("headline")).unwrap().trim().to_owned()
    };
    world.try_order("card-a", 1, 402);
    assert!(headline("1001").starts_with("Declined: This order is not paid"));
    world.try_order("card-b", 2, 202);
    assert!(
        headline("1001")
            .starts_with("Pending: This order may be paid by now, and your provider knows")
    );
    world.hold("order-17");
    assert!(headline("order-17").starts_with("Unknown"));
}

#[test]
fn a_key_begins_with_its_headline_the_cause_and_the_next_step() {
    let world = World::start();
    world.hold("order-17");
    let shown = world.run(&["keys", "show", "order-17"]).ok().out;
    for (row, name) in shown.lines().zip(["headline", "why", "next step"]) {
        assert!(row.starts_with(name), "{shown}");
    }
}

#[test]
fn tables_have_the_headline_at_a_terminal_and_in_a_pipe() {
    let world = World::start();
    world.try_order("card-a", 1, 402);
    world.try_order("card-b", 2, 201);
    world.hold("order-17");
    for (command, first_column, last_column, headline) in [
        (&["keys", "list"][..], "IDENTITY", "NEXT STEP", "Unknown"),
        (&["keys", "show", "1001"], "TRY", "NOTE", "Declined"),
    ] {
        for shown in [world.shown_at_terminal(command), world.run(command).ok().out] {
            let mut rows = shown.lines().skip_while(|line| !line.starts_with(first_column));
            let head = rows.next().unwrap();
            assert!(head.trim_end().ends_with(last_column), "{shown}");

            let column = head.find("HEADLINE").unwrap();
            let from_column = |row: &str| row.chars().skip(column).collect::<String>();
            assert!(rows.any(|row| from_column(row).starts_with(headline)), "{shown}");
        }
    }
}

#[test]
fn the_store_commands_count_an_order_as_one_key_however_many_tries_it_has() {
    let world = World::start();
    let empty = world.run(&["store", "backup", world.home.path("empty.sqlite").to_str().unwrap()]);
    assert!(empty.ok().err.contains("has no keys"));
    world.try_order("card-a", 1, 402);
    world.try_order("card-b", 2, 201);
    let backup = world.home.path("backup.sqlite");
    let saved = world.json(&["store", "backup", backup.to_str().unwrap()]);
    assert_eq!((&saved["keys"], &world.json(&["store", "check"])["keys"]), (&1.into(), &1.into()));
    let kinds = &world.json(&["store", "size"])["kinds"];
    assert_eq!(kinds["keys"]["entries"], 1);
    assert!(kinds["key_aliases"]["entries"].as_u64() >= Some(2), "{kinds}");
}

#[test]
fn a_success_is_reopened_by_its_number_key_or_request_only_despite_the_doubt() {
    let world = World::start();
    world.try_order("card-a", 1, 201);
    let reopen = |more: &[&str]| world.run(&[&["keys", "reopen"], more, &WHY].concat());
    for name in ["1001", "card-a", "request-of-card-a"] {
        assert!(reopen(&[name]).code(1).err.contains("--despite order_paid"), "{name}");
    }
    assert!(reopen(&["1001", "--despite", "order_paid"]).ok().out.starts_with("reopened"));
}
