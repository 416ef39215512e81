//! The invariants that must hold at the end of every run.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::key::identity::Identity;
use latchkey_core::key::{self, KeySyntax};
use latchkey_core::record::State;
use latchkey_recordings::at_once;

use super::world::World;

pub(super) fn check(world: &World) {
    let (mut keys, mut fences, mut duplicates) = (BTreeSet::new(), BTreeSet::new(), 0);
    for execution in world.gateways.iter().flat_map(|it| it.envoy.executions.take().into_values()) {
        fences.insert(execution.fence);
        duplicates += u64::from(execution.executed && !keys.insert(execution.key));
    }
    let suspected =
        at_once(world.server.driver.counts()).expect("memory does not fail").suspected_duplicates;
    assert!(duplicates == 0 || !world.settings.holds, "executed twice under hold");
    assert!(duplicates <= suspected, "{duplicates} duplicates, but only {suspected} are counted");

    let mut bodies = BTreeMap::<_, BTreeSet<_>>::new();
    for success in world.gateways.iter().flat_map(|it| &it.successes) {
        let bodies = bodies.entry(success.key.as_str()).or_default();
        // If a key ran twice, a response that is marked as unstored can differ.
        if duplicates == 0 || !success.is_unstored {
            bodies.insert(&success.body);
        }
        assert!(bodies.len() <= 1, "clients got different outcomes for one key");
    }
    // A crash loses claims and outcomes that only the gateway knew.
    if !world.gateways.iter().any(|it| it.has_crashed) {
        assert!(bodies.keys().all(|key| is_completed(world, key)), "a success was never stored");
        check_open_records(world, &fences);
    }
}

fn is_completed(world: &World, key: &str) -> bool {
    let key = key::parse(&[key.as_bytes()], KeySyntax::Lenient, 255).ok().flatten();
    let identity = Identity::new("fuzz", "acme", &key.expect("only valid keys are executed"));
    let record = at_once(world.server.driver.get(identity)).expect("memory does not fail");
    record.is_some_and(|it| matches!(it.state, State::Completed { .. }))
}

fn check_open_records(world: &World, sent: &BTreeSet<u64>) {
    for (_, record) in at_once(world.server.driver.open(None, 100)).expect("memory does not fail").0
    {
        match record.state {
            State::InProgress { .. } => panic!("a claim has no execution: {record:?}"),
            State::Held { .. } => {
                assert!(sent.contains(&record.fence.0), "held, but never sent: {record:?}")
            }
            State::Retryable { .. } | State::Completed { .. } => {}
        }
    }
}
