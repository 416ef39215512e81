//! Unreadable records are rejected and reported. They are not executed or changed.

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Event, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Seen,
};
use latchkey_core::wire::Message as _;
use latchkey_core::wire::record_v1::{Record, record};
use latchkey_state::{
    Change, Collection, Kept, Name, Store as _, StoreError, Swapped, Value, Write,
};

use crate::support::{LEASE, World, claim, claiming, fail, identity, in_time, response};

/// How a record can be damaged.
#[derive(Clone, Copy, Debug)]
enum Damage {
    /// The value is not a record at all.
    Garbage,
    /// The record is in progress, and has no lease.
    NoLease,
    /// A newer version of Latchkey wrote the record.
    Newer,
}

async fn present(world: &World, identity: Identity) -> Value {
    let check = Write::check(Name(identity.0), None);
    let answer = world.store.swap(Collection::Records, vec![check]).await.remove(0).unwrap();
    let Swapped::Changed(Some(value)) = answer.result else { panic!("no record") };
    value
}

/// Damages a record behind the driver's back.
async fn damage(world: &World, identity: Identity, damage: Damage) {
    let before = present(world, identity).await;
    let mut bytes = before.bytes;
    match damage {
        Damage::Garbage => bytes.truncate(9),
        Damage::Newer => bytes[0] = 100,
        Damage::NoLease => {
            let mut record = Record::decode(&bytes[1..]).unwrap();
            let Some(record::State::InProgress(state)) = &mut record.state else { panic!() };
            state.lease_until_us = 0;
            bytes.truncate(1);
            record.encode(&mut bytes).unwrap();
        }
    }
    let change = Change::Put(Value::new(bytes), Kept::Listed);
    let write = Write { change, ..Write::check(Name(identity.0), Some(before.version)) };
    world.store.swap(Collection::Records, vec![write]).await.remove(0).unwrap();
}

/// Damages key 1, and checks that every operation on it fails.
async fn refuses_everything(kind: Damage) {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    let seen = world.seen(1).await;
    world.win(2, 1).await;
    world.pass(LEASE).await;
    damage(&world, identity(1), kind).await;
    let before = present(&world, identity(1)).await;

    let resolve = OperatorEvent::Resolve { outcome: response(1), force: true };
    let complete = FilterEvent::Complete { ticket: ticket.clone(), outcome: response(1) };
    let operator = |seen: Seen, event| Event::Operator { seen, event };
    for event in [
        in_time(FilterEvent::Claim(claim(1))),
        in_time(FilterEvent::Claim(claim(2))),
        in_time(FilterEvent::Renew(ticket.clone())),
        in_time(complete),
        in_time(FilterEvent::Fail(fail(&ticket, FailKind::NotDone))),
        operator(seen, OperatorEvent::Release { force: true, accepts_other_keys: false }),
        operator(seen, resolve),
        operator(seen, OperatorEvent::Forget),
    ] {
        let result = world.attempt(1, event.clone()).await;
        assert!(matches!(result, Err(StoreError::Unreadable(_))), "{event:?}: {result:?}");
    }
    let got = world.driver().get(identity(1)).await;
    assert!(matches!(got, Err(StoreError::Unreadable(_))), "{got:?}");
    let listed: Vec<Identity> = world.listed(1).await.into_iter().map(|(it, _)| it).collect();
    assert_eq!(listed, [identity(2)], "others are listed, beyond it too");
    assert_eq!(present(&world, identity(1)).await, before, "nothing was changed");
    assert_eq!(world.counts().await, latchkey_core::record::counter::Counts::default());
}

#[tokio::test]
async fn a_corrupt_record_is_rejected_and_left_alone() {
    refuses_everything(Damage::Garbage).await;
}

#[tokio::test]
async fn a_record_without_a_lease_is_not_taken_over() {
    refuses_everything(Damage::NoLease).await;
}

#[tokio::test]
async fn a_record_of_a_newer_version_is_rejected_and_left_alone() {
    refuses_everything(Damage::Newer).await;
}

#[tokio::test]
async fn an_unreadable_record_does_not_fail_the_other_keys_of_its_batch() {
    let world = World::start().await;
    world.win(2, 1).await;
    damage(&world, identity(2), Damage::Garbage).await;
    let batch: Vec<Operation> = (1..=3).map(|key| claiming(identity(key), claim(1))).collect();
    let results = world.driver().apply(batch).await.unwrap().results;
    assert!(matches!(results[0], Ok(Reply::Claimed(_))), "{results:?}");
    assert!(matches!(results[1], Err(StoreError::Unreadable(_))), "{results:?}");
    assert!(matches!(results[2], Ok(Reply::Claimed(_))), "{results:?}");
    assert!(world.record(1).await.is_some() && world.record(3).await.is_some());
}
