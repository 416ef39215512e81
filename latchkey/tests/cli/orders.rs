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
    assert!(row(&declined).contains("declined") && row(&stuck).ends_with("current"), "{shown}");

    for name in ["card-a", &declined] {
        assert!(change(&["release", name]).code(1).err.contains("earlier try"));
    }
    change(&["resolve", "card-b", "--status", "202"]).ok();
    assert!(world.run(&["keys", "show", "1001"]).ok().out.contains("order_paid"));
    assert!(change(&["reopen", &stuck]).ok().out.starts_with("reopened"));
    assert!(change(&["reopen", &stuck]).ok().out.starts_with("already_reopened"));
    change(&["reopen", "card-b"]).code(1);

    world.hold("no-label");
    assert!(change(&["release", "no-label"]).ok().err.contains("the key has no label"));
}

#[test]
fn a_backup_counts_an_order_as_one_key_however_many_tries_it_has() {
    let world = World::start();
    let empty = world.run(&["store", "backup", world.home.path("empty.sqlite").to_str().unwrap()]);
    assert!(empty.ok().err.contains("has no keys"));
    world.try_order("card-a", 1, 402);
    world.try_order("card-b", 2, 201);
    let backup = world.home.path("backup.sqlite");
    let saved = world.json(&["store", "backup", backup.to_str().unwrap()]);
    assert_eq!((&saved["keys"], &world.json(&["store", "check"])["keys"]), (&1.into(), &1.into()));
}
