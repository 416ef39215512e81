//! Creating, listing and revoking tokens.

use std::io::Write as _;

use latchkey_harness::latchkey::http::{answer, connect};
use latchkey_harness::wait::eventually;

use crate::world::{World, home};

#[test]
fn a_token_is_printed_only_once() {
    let home = home();
    let line = ["token", "create", "--name", "anna", "--role", "operator", "--bodies"];
    let made = home.run(&line, &[]).ok();
    let token = made.out.trim_end();
    assert!(token.starts_with("lk_") && !token.contains(char::is_whitespace), "{made:?}");
    assert!(made.err.contains("anna (operator, can see bodies)"), "{made:?}");
    assert!(made.err.contains("creates a new store"), "{made:?}");
    let again = home.run(&line, &[]).ok();
    assert!(!again.err.contains("creates a new store"), "{again:?}");
    let listed = home.run(&["token", "list"], &[]).ok();
    assert!(listed.out.contains("anna") && !listed.out.contains(token), "{listed:?}");
    let json = home.run(&["token", "list", "--json"], &[]).ok();
    assert!(!json.out.contains(token), "{json:?}");
    assert_eq!(json.json()["tokens"][0]["role"], "operator");

    let line = ["token", "create", "--name", "ci", "--role", "viewer", "--json"];
    let made = home.run(&line, &[]).ok().json();
    assert!(made["token"].as_str().unwrap().starts_with("lk_"), "{made}");
    assert_eq!(made["name"], "ci");
}

#[test]
fn a_revoked_token_is_rejected_and_audited() {
    let world = World::start();
    let other = world.home.token("vic", "viewer");
    world.run_as(&other, &["me"], "").ok();
    let listed = world.home.run(&["token", "list", "--json"], &[]).ok().json();
    let tokens = listed["tokens"].as_array().unwrap();
    let vic = tokens.iter().find(|token| token["name"] == "vic").unwrap();
    let id = vic["id"].as_str().unwrap();
    let revoked = world.home.run(&["token", "revoke", id], &[]).ok();
    assert!(revoked.err.contains("vic"), "{revoked:?}");
    world.home.run(&["token", "revoke", id], &[]).code(1);
    let refused = eventually("the token is refused", || {
        Some(world.run_as(&other, &["me"], "")).filter(|said| said.code != 0)
    });
    assert!(refused.code(2).err.contains("401 unauthenticated"));

    let log = world.json(&["audit", "--actor", "command line"]);
    let actions: Vec<_> =
        log["entries"].as_array().unwrap().iter().map(|it| &it["action"]).collect();
    assert_eq!(actions, ["revoke_token", "create_token", "create_token"]);
    let entry = &log["entries"][0];
    assert_eq!(entry["subject"], id);
    assert_eq!(entry["address"], "local");
    assert_eq!(entry["phase"], "outcome");
    let table = world.run(&["audit", "--action", "revoke_token"]).ok().out;
    assert!(table.contains("vic (viewer)") && table.contains("done"), "{table}");
}

#[test]
fn token_commands_use_the_servers_store() {
    let home = home();
    let directory = home.path("elsewhere");
    let directory = directory.to_str().unwrap();
    let file = home.path("latchkey.toml");
    std::fs::write(&file, format!("data_dir = {directory:?}")).unwrap();
    let config = file.to_str().unwrap();
    let create = ["token", "create", "--name", "anna", "--role", "viewer"];
    home.run(&[&create[..], &["--config", config]].concat(), &[]).ok();
    let of_all = [
        home.run(&["token", "list", "--config", config], &[]),
        home.run(&["token", "list"], &[("LATCHKEY_CONFIG", config)]),
        home.run(&["token", "list", "--data-dir", directory], &[]),
        home.run(&["token", "list"], &[("LATCHKEY_DATA_DIR", directory)]),
        home.run(&["token", "list", "--store", &format!("sqlite:{directory}/state.sqlite")], &[]),
    ];
    for listed in of_all {
        assert!(listed.ok().out.contains("anna"));
    }
    let nowhere = home.run(&["token", "list"], &[]).code(3);
    assert!(nowhere.err.contains("No store at "), "{nowhere:?}");
    let redis = [("LATCHKEY_STORE", "redis://ada:hunter2@127.0.0.1:1/")];
    let away = home.run(&["token", "list"], &redis).code(3);
    assert!(!away.err.contains("hunter2"), "{away:?}");
    let wrong = home.run(&["token", "list", "--store", "postgres:x"], &[]).code(2);
    assert!(wrong.err.contains("store (from --store)"), "{wrong:?}");
}

#[test]
fn a_second_operator_approves_what_the_first_has_proposed() {
    let world = World::start();
    world.hold_after("order-1", 500);
    world.retry_under("order-1", |it| it.second_person = true);
    let ben = world.home.token("ben", "operator");
    let line = |command| ["keys", command, "order-1", "--reason", "not charged", "--yes"];
    let as_ben =
        |id: &str| world.run_as(&ben, &[&line("approve")[..], &["--proposal", id]].concat(), "");
    let id = || {
        let shown = world.run(&["keys", "show", "order-1"]).ok().out;
        shown.lines().find_map(|it| it.strip_prefix("Proposal id: ")).unwrap().to_owned()
    };
    assert!(as_ben("0").code(1).err.contains("No change"));
    world.run(&[&line("resolve")[..], &["--status", "201"]].concat()).code(1);
    let replaced = id();
    assert!(world.run(&line("release")).code(1).out.contains("has replaced it"));
    assert!(world.run(&line("release")).code(1).out.contains("your own proposal"));
    assert!(world.run_as(&ben, &line("approve"), "").code(2).err.contains("--proposal"));
    assert!(as_ben(&replaced).code(1).err.contains("A different proposal"));
    let approved = as_ben(&id()).ok();
    assert!(approved.err.contains("anna wants to let the next retry run"), "{approved:?}");
    assert!(world.run(&["audit"]).ok().out.contains("ben, approving anna"));
}

#[test]
fn a_token_of_another_namespace_finds_no_key() {
    let world = World::start();
    world.hold("order-1");
    let line = ["token", "create", "--name", "carla", "--role", "operator", "--namespace", "cards"];
    let carla = world.home.run(&line, &[]).ok().out;
    world.run_as(carla.trim(), &["keys", "show", "order-1"], "").code(1);
    assert!(world.home.run(&["token", "list"], &[]).ok().out.contains("cards"));
}

#[test]
fn the_sessions_of_a_user_are_listed_and_ended() {
    let world = World::start();
    let body = format!(r#"{{"token": "{}"}}"#, world.home.token("vic", "viewer"));
    for _ in 0..2 {
        let mut stream = connect(world.server.admin).unwrap();
        let head = "POST /api/v1/session HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-type: application/json";
        write!(stream, "{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        assert_eq!(answer(stream).status, 200);
    }
    assert_eq!(world.run(&["session", "list"]).ok().out.matches("vic").count(), 2);
    let end = ["session", "end", "vic", "--reason", "has left"];
    world.run(&end).ok();
    world.run(&end).code(1);
}
