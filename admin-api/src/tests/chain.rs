//! What a verification of the audit log finds, after an administrator of the store has been at it.

use std::time::Duration;

use latchkey_api::audit::Action;
use latchkey_state::driver::Text;
use latchkey_state::{Collection, Kept, Name};

use super::world::{SECOND_US, World};
use crate::{Actor, AuditLog, FlawKind, GatewaySecrets, Integrity, Verified, audit_entry};

const DAY_US: u64 = 86_400 * SECOND_US;
const RETENTION: Duration = Duration::from_secs(400 * 86_400);

async fn append(world: &World, log: &AuditLog, address: &str) {
    let entry = audit_entry(&world.driver, &Actor::without_token("anna", address), Action::Release);
    log.append(&[entry]).await.unwrap();
    next_day(world).await;
}

/// Appends as versions without a chain do. Returns the entry's number.
async fn append_as_older_server(world: &World) -> u64 {
    let entry =
        audit_entry(&world.driver, &Actor::without_token("otto", "127.0.0.1"), Action::Release);
    let numbers = world.driver.append(vec![serde_json::to_string(&entry).unwrap()]).await.unwrap();
    next_day(world).await;
    numbers[0]
}

async fn next_day(world: &World) {
    world.clock.advance(DAY_US);
    world.driver.ping().await.unwrap();
}

/// The result, and the first and last number of each range that no chain covers.
async fn coverage(world: &World, known: Option<&str>) -> (Integrity, Vec<(u64, u64)>) {
    let verified = verify(world, known).await;
    (verified.result, verified.uncovered.iter().map(|it| (it.first, it.last)).collect())
}

/// Five entries, one a day.
async fn world() -> World {
    let world = World::start().await;
    for _ in 0..5 {
        append(&world, &world.plane.0.log, "127.0.0.1").await;
    }
    world
}

async fn verify(world: &World, known: Option<&str>) -> Verified {
    world.plane.0.log.verify(RETENTION, known, drop).await.unwrap()
}

async fn flaws(world: &World) -> Vec<FlawKind> {
    verify(world, None).await.flaws.into_iter().map(|it| it.kind).collect()
}

/// Changes or deletes the entry at `place`, from the latest.
async fn tamper(
    world: &World,
    collection: Collection,
    place: usize,
    edit: fn(&str) -> Option<String>,
) {
    let (name, _): (Name, _) = world.driver.texts(collection, None, 9).await.unwrap().remove(place);
    let change = |text: Option<&str>, _| {
        (Some(edit(text.unwrap()).map_or(Text::Delete, |it| Text::Put(it, Kept::Listed))), ())
    };
    world.driver.update(collection, name, change).await.unwrap();
}

async fn delete_with_link(world: &World, place: usize) {
    tamper(world, Collection::Audit, place, |_| None).await;
    tamper(world, Collection::Chain, place, |_| None).await;
}

#[tokio::test]
async fn a_missing_changed_or_added_entry_is_found_at_any_place() {
    assert_eq!(verify(&world().await, None).await.entries, 5);
    for place in 0..5 {
        let (deleted, changed, unlinked) = (world().await, world().await, world().await);
        tamper(&deleted, Collection::Audit, place, |_| None).await;
        assert_eq!(flaws(&deleted).await, [FlawKind::Missing]);
        tamper(&changed, Collection::Audit, place, |it| Some(it.replace("anna", "otto"))).await;
        assert_eq!(flaws(&changed).await, [FlawKind::Changed]);

        let known = verify(&unlinked, None).await.link;
        delete_with_link(&unlinked, place).await;
        assert_eq!(flaws(&unlinked).await, if place == 0 { &[][..] } else { &[FlawKind::Broken] });
        assert_eq!(verify(&unlinked, known.as_deref()).await.failures, 1);
    }
    let added = world().await;
    added.driver.append(vec!["{}".to_owned()]).await.unwrap();
    assert_eq!(flaws(&added).await, [], "its link may still come");
    assert!(verify(&added, None).await.awaits_links);
    added.clock.advance(DAY_US);
    added.driver.ping().await.unwrap();
    assert_eq!(flaws(&added).await, [FlawKind::Unchained]);
}

#[tokio::test]
async fn a_chain_that_was_rewritten_without_the_secret_is_found() {
    let world = world().await;
    let unsigned = AuditLog::new(world.driver.clone(), GatewaySecrets::None);
    append(&world, &unsigned, crate::COMMAND_ADDRESS).await;
    assert_eq!(flaws(&world).await, []);
    append(&world, &unsigned, "127.0.0.1").await;
    let verified = verify(&world, None).await;
    assert_eq!((verified.failures, verified.flaws[0].kind), (1, FlawKind::Unsigned));
    assert_eq!(verify(&world, verified.link.as_deref()).await.failures, 0, "you have accepted it");
}

#[tokio::test]
async fn entries_that_expire_are_not_missing() {
    let world = world().await;
    world.clock.advance(393 * DAY_US);
    for left in [5, 5, 5, 4, 3, 2, 1, 0, 0] {
        world.driver.ping().await.unwrap();
        world
            .driver
            .drop_log_before(world.driver.moment().now.0 - 400 * DAY_US + 1, 100)
            .await
            .unwrap();
        world.clock.advance(2);
        world.driver.ping().await.unwrap();
        let verified = verify(&world, None).await;
        assert!(verified.flaws.is_empty() && verified.entries <= left, "{verified:?}");
        world.clock.advance(DAY_US);
    }
    assert_eq!(world.driver.links(None, 9).await.unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_that_write_at_once_make_one_chain() {
    let world = World::start().await;
    let mut writing = tokio::task::JoinSet::new();
    for _ in 0..3 {
        let server = world.restarted().await;
        for _ in 0..10 {
            let entry = audit_entry(&server.driver, &Actor::without_token("a", ""), Action::SignIn);
            let plane = server.plane.clone();
            writing
                .spawn(async move { plane.0.log.append(&[entry.clone(), entry]).await.unwrap() });
        }
    }
    writing.join_all().await;
    let verified = verify(&world, None).await;
    assert_eq!((verified.entries, verified.failures), (60, 0), "{verified:?}");
}

#[tokio::test]
async fn entries_of_older_servers_are_named_as_not_covered_before_and_during_a_rollout() {
    let world = World::start().await;
    let before = (append_as_older_server(&world).await, append_as_older_server(&world).await);
    assert_eq!(coverage(&world, None).await, (Integrity::NotCovered, vec![before]));

    append(&world, &world.plane.0.log, "127.0.0.1").await;
    assert_eq!(coverage(&world, None).await, (Integrity::Intact, vec![before]));

    let during = append_as_older_server(&world).await;
    append(&world, &world.plane.0.log, "127.0.0.1").await;
    let both = vec![(during, during), before];
    assert_eq!(coverage(&world, None).await, (Integrity::NotCovered, both.clone()));
    let latest = verify(&world, None).await.link;
    assert_eq!(coverage(&world, latest.as_deref()).await, (Integrity::Intact, both));

    tamper(&world, Collection::Audit, 0, |it| Some(it.replace("anna", "otto"))).await;
    assert_eq!(verify(&world, None).await.result, Integrity::NotIntact);
}

#[tokio::test]
async fn a_log_without_its_latest_links_or_without_all_is_not_intact_also_after_a_new_entry() {
    for deleted in 1..=5 {
        let world = world().await;
        for _ in 0..deleted {
            tamper(&world, Collection::Chain, 0, |_| None).await;
        }
        assert_eq!(flaws(&world).await, vec![FlawKind::Unlinked; deleted]);
        append(&world, &world.plane.0.log, "127.0.0.1").await;
        assert_eq!(verify(&world, None).await.result, Integrity::NotIntact);
    }
}

#[tokio::test]
async fn a_log_that_was_made_to_look_like_an_older_one_does_not_pass() {
    let world = world().await;
    let known = verify(&world, None).await.link;
    for place in 0..5 {
        tamper(&world, Collection::Chain, 0, |_| None).await;
        tamper(&world, Collection::Audit, place, |it| Some(it.replace(r#","linked":true"#, "")))
            .await;
    }
    assert_eq!(verify(&world, None).await.result, Integrity::NotCovered);
    assert_eq!(verify(&world, known.as_deref()).await.result, Integrity::NotIntact);
}
