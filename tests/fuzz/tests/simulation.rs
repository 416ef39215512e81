//! Two gateways under faults. Time is simulated, so a seed always gives the same run.
//!
//! `LATCHKEY_SEEDS=10000 cargo test --release -p latchkey-fuzz --test simulation` searches longer.

use std::panic::catch_unwind;

use latchkey_core::record::OnAmbiguous::{self, Hold, Reexecute};
use latchkey_fuzz::filter::{Scenario, Summary, simulate};

const SEEDS: u64 = 48;

/// Each run checks all invariants.
fn run(scenario: Scenario, policy: OnAmbiguous) -> Vec<Summary> {
    let seeds = std::env::var("LATCHKEY_SEEDS").map_or(SEEDS, |it| it.parse().expect("a number"));
    let run = |seed| {
        catch_unwind(|| simulate(seed, scenario, policy))
            .unwrap_or_else(|_| panic!("seed {seed} fails under {policy:?}. The reason is above"))
    };
    let runs: Vec<_> = (0..seeds).map(run).collect();
    assert!(runs.iter().any(|it| it.successes > 0), "no payment went through");
    runs
}

#[test]
fn without_faults_each_key_executes_once_and_every_client_gets_its_answer() {
    for policy in [Hold, Reexecute] {
        for (seed, it) in run(Scenario::default(), policy).iter().enumerate() {
            assert!(it.successes > 0, "seed {seed}");
            assert_eq!((it.duplicates, it.suspected), (0, 0), "seed {seed}");
        }
    }
}

#[test]
fn under_hold_a_hostile_network_never_makes_a_key_execute_twice() {
    run(Scenario { network: 35, ..Scenario::default() }, Hold);
}

#[test]
fn under_reexecute_every_second_execution_is_counted() {
    let runs = run(Scenario { network: 35, upstream: 20, ..Scenario::default() }, Reexecute);
    assert!(runs.iter().any(|it| it.duplicates > 0), "no key ran twice");
}

#[test]
fn a_store_that_goes_away_and_comes_back_loses_no_success() {
    for policy in [Hold, Reexecute] {
        run(Scenario { outages: true, ..Scenario::default() }, policy);
    }
}

#[test]
fn an_upstream_that_fails_in_every_way_causes_no_hidden_duplicate() {
    for policy in [Hold, Reexecute] {
        run(Scenario { upstream: 60, ..Scenario::default() }, policy);
    }
}

#[test]
fn everything_at_once_with_gateways_that_die() {
    for policy in [Hold, Reexecute] {
        run(Scenario { network: 20, upstream: 40, outages: true, crashes: true }, policy);
    }
}
