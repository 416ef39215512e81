//! Commands that name several keys.

use latchkey_api::keys::list::FIND_MANY_MAX;

use crate::WHY;
use crate::world::{World, identity};

#[test]
fn more_names_than_one_call_takes_are_found_in_their_order_with_progress() {
    let world = World::start();
    let keys = ["order-3", "order-1", "order-4", "order-2"];
    for key in keys {
        world.hold(key);
    }

    let (whole, digits) = (identity("order-1").to_uppercase(), identity("order-2"));
    let mut names = vec!["order-3"; FIND_MANY_MAX - 1];
    names.extend([&whole, "-", &digits[..8], "request-of-order-1"]);
    let line = [&["keys", "release", "--json"][..], &names, &WHY].concat();
    let printed = world.run_as(&world.operator, &line, "order-4\n").ok();

    assert!(printed.err.contains("Found 200 of 203 names\n"), "{printed:?}");
    let results = printed.json()["results"].as_array().unwrap().clone();
    let released: Vec<_> = results.iter().map(|result| result["identity"].clone()).collect();
    assert_eq!(released, keys.map(identity));
}

#[test]
fn one_name_without_a_key_of_its_own_stops_the_whole_change() {
    let world = World::start();
    // The last key is also the request id of the second.
    for key in ["order-1", "order-2", "request-of-order-2"] {
        world.hold(key);
    }

    for (name, code, why) in [
        ("order-3", 1, "Key not found: order-3"),
        (&identity("order-3"), 1, "Key not found"),
        ("of-order", 2, "Use its whole name"),
        ("request-of-order-2", 2, "2 keys have this name"),
    ] {
        let line = [&["keys", "release", "order-1", name][..], &WHY].concat();
        let printed = world.run(&line).code(code);
        assert!(printed.err.contains(why), "{printed:?}");
    }
    assert_eq!(world.json(&["keys", "show", "order-1"])["state"], "held");
}
