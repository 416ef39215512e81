//! Ending proposals and links to reports, and tokens that have ended.

use latchkey_harness::wait::eventually;

use crate::world::{World, home};

#[test]
fn a_script_withdraws_declines_and_approves_a_proposal_by_its_id() {
    let world = World::start();
    world.hold_after("order-1", 500);
    world.retry_under("order-1", |it| it.second_person = true);
    let ben = world.home.token("ben", "operator");
    let line = |command| ["keys", command, "order-1", "--reason", "checked", "--yes"];
    let propose = || {
        world.run(&line("release")).code(1);
        world.json(&["keys", "show", "order-1"])["proposal"]["id"].as_str().unwrap().to_owned()
    };
    let as_ben = |command, id: &str| {
        world.run_as(&ben, &[&line(command)[..], &["--proposal", id]].concat(), "")
    };
    let id = propose();
    assert!(as_ben("withdraw", &id).code(2).err.contains("Decline it instead"));
    let waiting = || world.run(&["keys", "list", "--needs-approval"]).ok().out;
    assert!(waiting().contains("PROPOSED BY") && waiting().contains("order-1"));
    assert!(waiting().contains("Needs approval"), "{}", waiting());
    world.run(&line("withdraw")).ok();
    assert!(!waiting().contains("order-1"));
    assert!(as_ben("approve", &id).code(1).err.contains("No change"));

    let id = propose();
    assert!(as_ben("decline", "0").code(1).err.contains("A different proposal"));
    as_ben("decline", &id).ok();
    let log = world.run(&["audit"]).ok().out;
    assert!(log.contains("withdraw_proposal") && log.contains("ben, declining anna"), "{log}");
    as_ben("approve", &propose()).ok();
}

#[test]
fn a_preview_from_before_a_proposal_does_not_approve_it() {
    for selection in [&["--rule", "payments"][..], &["order-1", "order-2"]] {
        let world = World::start();
        for key in ["order-1", "order-2"] {
            world.hold_after(key, 500);
            world.retry_under(key, |it| it.second_person = true);
        }
        let ben = world.home.token("ben", "operator");
        let release = [&["keys", "release", "--reason", "checked"], selection].concat();
        let as_ben = |more: &[&str]| world.run_as(&ben, &[&release, more].concat(), "");
        let preview = || {
            let said = as_ben(&["--dry-run"]).ok().err;
            said.trim().rsplit_once("--previewed ").unwrap().1.to_owned()
        };

        let before_proposal = preview();
        world.run(&[&release[..], &["--yes"]].concat()).code(1);
        let refused = as_ben(&["--yes", "--previewed", &before_proposal]).code(1);
        assert!(refused.err.contains("changed since the preview"), "{}", refused.err);

        let approved = as_ben(&["--yes", "--previewed", &preview()]).ok();
        assert_eq!(approved.out.matches("released").count(), 2, "{}", approved.out);
    }
}

#[test]
fn the_preview_of_a_selection_says_which_proposals_it_approves_and_replaces() {
    let world = World::start();
    for key in ["paid", "unpaid", "undecided"] {
        world.hold_after(key, 500);
        world.retry_under(key, |it| it.second_person = true);
    }
    world
        .run(&["keys", "resolve", "paid", "--status", "201", "--reason", "found", "--yes"])
        .code(1);
    world.run(&["keys", "release", "unpaid", "--reason", "not found", "--yes"]).code(1);

    let ben = world.home.token("ben", "operator");
    let release = ["keys", "release", "--rule", "payments", "--dry-run"];
    let preview = world.run_as(&ben, &release, "").ok().out;
    for note in [
        "(1): anna has proposed to record the status 201. Your change replaces that proposal.",
        "(1): anna has proposed to let the next retry run. The same change by another operator",
        "(1): Your change is only a proposal",
    ] {
        assert!(preview.contains(note), "{note}: {preview}");
    }
}

#[test]
fn a_link_to_a_report_is_listed_and_revoked_by_its_id_or_by_itself() {
    let world = World::start();
    let share = ["report", "acme", "--namespace", "prod", "--link", "--reason", "ticket 1"];
    let (link, other) = (world.run(&share).ok().out, world.json(&share));
    assert_eq!(world.run(&["report-link", "list"]).ok().out.matches("ticket 1").count(), 2);
    let revoke = |which| world.run(&["report-link", "revoke", which, "--reason", "wrong address"]);
    revoke(link.trim()).ok();
    revoke(other["id"].as_str().unwrap()).ok();
    revoke("../tokens").code(2);
    assert!(!world.run(&["report-link", "list"]).ok().out.contains("ticket 1"));
}

#[test]
fn an_expired_token_is_not_called_revoked() {
    let world = World::start();
    let line = ["token", "create", "--name", "job", "--role", "viewer", "--expires", "1s"];
    let token = world.home.run(&line, &[]).ok().out;
    let refused = eventually("the token expires", || {
        Some(world.run_as(token.trim(), &["me"], "")).filter(|said| said.code != 0)
    });
    assert!(
        refused.err.contains("expired on 20") && !refused.err.contains("revoked"),
        "{refused:?}"
    );
    assert!(world.home.run(&["token", "list"], &[]).ok().out.contains("Expired on 20"));
}

#[test]
fn the_list_marks_a_token_of_an_old_secret_until_a_server_has_signed_it_again() {
    let home = home();
    home.token("anna", "operator");
    let only_new = [("LATCHKEY_SECRET", "the-new-secret-of-the-fleet")];
    let both = [("LATCHKEY_SECRET", "the-new-secret-of-the-fleet of-sixteen-bytes")];
    let is_marked = || home.run(&["token", "list"], &only_new).ok().out.contains("unknown secret");
    assert!(is_marked());
    assert!(home.run(&["token", "list"], &both).ok().out.contains("older secret"));
    let _server = home.serve(&["--metrics-listen", "off"], &both);
    eventually("the token is signed again", || (!is_marked()).then_some(()));
}
