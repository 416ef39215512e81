//! Tests claims while a deployment changes its key namespace, so each key has an old and a new storage name.

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Detour, Event, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::record::Subject;
use latchkey_core::time::SECOND;
use latchkey_state::Driver;

use crate::support::{World, claim};

/// Claims the test key as the Envoy filter does. `namespaces` has the current namespace, then the former ones.
async fn ask(driver: &Driver, execution: u8, namespaces: &[&str]) -> Reply {
    let name = |it: &&str| Subject { namespace: (*it).to_owned(), ..claim(execution).subject };
    let mut names: Vec<_> = namespaces.iter().map(name).collect();
    loop {
        let claim =
            Claim { subject: names[0].clone(), previous: names[1..].to_vec(), ..claim(execution) };
        let event = Event::Filter {
            void_after: driver.moment().now.plus(SECOND),
            event: FilterEvent::Claim(claim),
        };
        let applied =
            driver.apply(vec![Operation { identity: Identity::of(&names[0]), event }]).await;
        let reply = applied.unwrap().results.remove(0).unwrap();
        let Reply::ClaimAgain(Detour::Name(at)) = reply else { return reply };
        names.swap(0, at + 1);
    }
}

#[tokio::test]
async fn exactly_one_of_two_gateways_gets_the_claim_during_a_change_of_namespace() {
    for other in [&["old"][..], &["new"], &["old", "new"], &["new", "old"]].repeat(20) {
        let world = World::start().await;
        let (a, b) = (world.driver(), world.another().await);
        let replies =
            <[Reply; 2]>::from(tokio::join!(ask(&a, 1, &["new", "old"]), ask(&b, 2, other)));
        assert_eq!(
            replies.iter().filter(|it| matches!(it, Reply::Claimed(_))).count(),
            1,
            "{replies:?}"
        );
        assert_eq!(world.listed(10).await.len(), 1, "operators see one key");
    }
}

#[tokio::test]
async fn a_key_cannot_run_in_its_old_namespace_until_its_pointer_to_the_new_one_expires() {
    let world = World::start().await;
    ask(&world.driver(), 1, &["new", "old"]).await;
    assert_eq!(ask(&world.driver(), 2, &["old"]).await, Reply::NotClaimed(Verdict::RuleChanged));
    world.outage(3 * 3_600 * SECOND);
    assert!(matches!(ask(&*world.another().await, 3, &["old"]).await, Reply::Claimed(_)));
}
