//! A store loses its last moments, or all that a gateway has seen.

use latchkey_core::operation::{Claim, Reply, Verdict};
use latchkey_state::{Collection, Name};

use crate::support::{SECOND_US, World, claim, identity, response};

fn heeding(execution: u8) -> Claim {
    Claim { heeds_loss: true, ..claim(execution) }
}

#[tokio::test]
async fn an_outcome_that_is_newer_than_the_stamp_is_missed_too() {
    let world = World::start().await;
    let driver = world.driver();
    driver.watch().await.unwrap();
    world.outage(10);
    for key in [1, 2] {
        world.complete(key, &world.win(key, key).await, response(key)).await;
    }
    driver.delete(Collection::Records, Name(identity(2).0)).await.unwrap();
    world.outage(SECOND_US / 10);
    assert_eq!(world.claim_as(2, heeding(3)).await, Reply::Suspended);
    assert!(matches!(world.claim_as(1, heeding(4)).await, Reply::Refused(Verdict::Completed(_))));

    assert_eq!(driver.find_repeated().await, []);
    assert!(matches!(world.claim(2, 5).await, Reply::Claimed(_)));
    assert_eq!(driver.find_repeated().await[0].identity, identity(2));
    assert_eq!(driver.find_repeated().await, []);
    assert_eq!(driver.counts().await.unwrap().suspected_duplicates, 1);
}

#[tokio::test]
async fn what_a_gateway_saw_at_another_server_is_a_loss_only_if_the_store_lacks_it() {
    let (world, elsewhere) = (World::start().await, World::start().await);
    let (ours, other) = (world.driver(), world.another().await);
    ours.watch().await.unwrap();
    world.outage(SECOND_US);
    other.watch().await.unwrap();
    let seen = other.sighted(None, None);
    assert_eq!(ours.sighted(seen, None), None, "it has not looked yet");
    ours.watch().await.unwrap();
    assert_eq!((ours.sighted(seen, None), ours.last_loss()), (seen, None));

    elsewhere.driver().sighted(seen, Some("another namespace".to_owned()));
    assert!(matches!(elsewhere.claim_as(1, heeding(1)).await, Reply::Claimed(_)));
    elsewhere.driver().sighted(seen, None);
    assert_eq!(elsewhere.claim_as(2, heeding(2)).await, Reply::Suspended);
}
