//! With all safeguards, the model checker finds no violation. Other tests remove one safeguard, and expect a
//! violation.

mod declines;
mod every_safeguard;
mod gateways;
mod limits;
mod questions;
mod servers;
mod stores;
mod transitions;

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::search::search;
use super::{AnySafeguard, Config, FOLLOWER, Plan, Violation};

/// The base scenario: no faults, no clock skew, and replies come within a tick.
const EXACT: Config = Config {
    executions: REEXECUTE_2,
    attempts_max: 3,
    lease: 2,
    timeout: 0,
    behind: 0,
    ahead: 0,
    late: 0,
    restarts: false,
    copies: 0,
    outages: 0,
    timeouts: 0,
    deaths: 0,
    acts: 0,
    retentions: 0,
    losses: 0,
    claims_again: false,
    asks: false,
    decline: None,
    in_turn: false,
    without: None,
};

/// A scenario in which servers have clock skew, and may have just started. Leases are longer than the skew.
const OFF: Config = Config { lease: 3, behind: 1, ahead: 1, restarts: true, ..EXACT };

/// Clock skew for the largest scenarios, only if `LATCHKEY_FULL_SIZE` is set. Smaller ones cover skew in every run.
fn off_at_full_size() -> Config {
    if std::env::var_os("LATCHKEY_FULL_SIZE").is_some() { OFF } else { EXACT }
}

const fn plan(gateway: u8, hold: bool) -> Plan {
    Plan { gateway, hold, request: 0 }
}

const REEXECUTE_2: &[Plan] = &[plan(0, false), plan(1, false)];
const REEXECUTE_3: &[Plan] = &[plan(0, false), plan(1, false), plan(0, false)];
const HOLD_2: &[Plan] = &[plan(0, true), plan(1, true)];
const HOLD_3: &[Plan] = &[plan(0, true), plan(1, true), plan(0, true)];
const MIXED_2: &[Plan] = &[plan(0, true), plan(1, false)];
const MIXED_3: &[Plan] = &[plan(0, false), plan(1, false), plan(0, true)];
const REQUESTS_2: &[Plan] = &[plan(0, false), Plan { request: 1, ..plan(1, false) }];
const REQUESTS_3: &[Plan] = &[plan(0, false), Plan { request: 1, ..plan(1, true) }, plan(1, false)];

/// Asserts that no reachable state of the scenario violates an invariant.
#[track_caller]
fn holds(config: Config) {
    // Search each scenario only once, since many tests share one. If it has a violation, the first of them fails.
    static SEARCHED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if !SEARCHED.lock().unwrap().insert(format!("{config:?}")) {
        return;
    }
    let found = search(&config, &Violation::ALL);
    println!("{}", found.summary());
    if let Some((violation, run)) = found.violation {
        panic!("{violation:?} in {config:?}\n  {}", run.join("\n  "));
    }
}

/// Asserts that the model checker finds the violation `expected` without `safeguard`, and no violation with it.
#[track_caller]
fn needs(safeguard: impl Into<AnySafeguard>, config: Config, expected: Violation) {
    let safeguard = safeguard.into();
    finds(Config { without: Some(safeguard), ..config }, expected);
    holds(config);
}

#[track_caller]
fn finds(config: Config, expected: Violation) {
    let found = search(&config, &[expected]);
    println!("{}", found.summary());
    let Some((_, run)) = found.violation else { panic!("no {expected:?} in {config:?}") };
    println!("{expected:?} without {:?}\n  {}", config.without, run.join("\n  "));
}
