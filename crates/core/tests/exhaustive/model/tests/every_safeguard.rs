//! Model checker scenarios with every safeguard enabled. No run may violate an invariant.

use super::*;

#[test]
fn invariants_hold_with_three_executions() {
    holds(Config { executions: HOLD_3, ..off_at_full_size() });
    holds(Config { executions: REEXECUTE_3, ..EXACT });
}

#[test]
fn invariants_hold_with_three_executions_of_different_rules_and_requests() {
    holds(Config { executions: MIXED_3, claims_again: true, ..EXACT });
    holds(Config { executions: REQUESTS_3, claims_again: true, ..EXACT });
}

#[test]
fn invariants_hold_under_faults_if_a_different_request_takes_over_a_key_without_an_effect() {
    let two = Config { executions: REQUESTS_2, ..EXACT };
    holds(Config { copies: 1, timeout: 1, ..two });
    holds(Config { acts: 1, deaths: 1, ..two });
    holds(Config { losses: 1, ..two });
}

#[test]
fn invariants_hold_if_a_client_follows_a_redirect_while_it_retries() {
    const PLANS: &[Plan] =
        &[plan(0, true), Plan { request: FOLLOWER, ..plan(1, true) }, plan(0, true)];
    holds(Config { executions: PLANS, ..EXACT });
    holds(Config { executions: &PLANS[..2], copies: 1, timeout: 1, ..EXACT });
}

#[test]
fn invariants_hold_if_messages_arrive_twice() {
    holds(Config { executions: HOLD_3, copies: 1, ..EXACT });
    holds(Config { executions: HOLD_2, timeout: 1, copies: 1, ..OFF });
    holds(Config { executions: REEXECUTE_2, copies: 1, ..off_at_full_size() });
}

#[test]
fn invariants_hold_during_a_store_outage() {
    holds(Config { executions: HOLD_3, outages: 1, restarts: true, ..EXACT });
    holds(Config { executions: HOLD_2, timeout: 1, outages: 1, ..OFF });
    holds(Config { executions: REEXECUTE_2, timeout: 1, outages: 1, ..OFF });
}

#[test]
fn invariants_hold_if_a_gateway_dies_or_a_record_expires() {
    holds(Config { executions: HOLD_3, deaths: 1, ..EXACT });
    holds(Config { executions: MIXED_2, timeout: 1, deaths: 1, retentions: 1, ..OFF });
}

#[test]
fn invariants_hold_if_the_store_loses_the_record() {
    holds(Config { executions: HOLD_2, timeout: 1, losses: 1, ..OFF });
    holds(Config { executions: REEXECUTE_2, losses: 1, ..OFF });
}

#[test]
fn invariants_hold_if_operators_act_on_stale_views() {
    holds(Config { executions: HOLD_2, acts: 1, ..OFF });
    holds(Config { executions: REEXECUTE_2, acts: 1, ..off_at_full_size() });
    holds(Config { executions: HOLD_2, acts: 1, outages: 1, ..EXACT });
}

#[test]
fn invariants_hold_with_late_answers_retries_faults_and_operators() {
    let late = Config { timeouts: 1, ..EXACT };
    holds(Config { executions: MIXED_2, timeouts: 2, ..EXACT });
    holds(Config { executions: HOLD_3, ..late });
    holds(Config { executions: REQUESTS_2, ..late });
    for executions in [HOLD_2, REEXECUTE_2] {
        holds(Config { executions, copies: 1, ..late });
        holds(Config { executions, acts: 1, ..late });
        holds(Config { executions, outages: 1, deaths: 1, ..late });
        holds(Config { executions, losses: 1, ..late });
    }
}

#[test]
fn invariants_hold_with_many_faults_at_once() {
    let faults = Config { copies: 1, outages: 1, deaths: 1, restarts: true, ..EXACT };
    holds(Config { executions: HOLD_2, ..faults });
    holds(Config { executions: REEXECUTE_2, ..faults });
}

#[test]
#[ignore = "takes minutes: run `cargo test -p latchkey-core -- --ignored`"]
fn invariants_hold_in_larger_scenarios_with_clock_skew_and_combined_faults() {
    let off = Config { restarts: false, ..OFF };
    holds(Config { executions: MIXED_3, ..off });
    holds(Config { executions: MIXED_2, acts: 1, outages: 1, ..OFF });
    holds(Config { executions: MIXED_2, acts: 1, copies: 1, ..off });
    holds(Config { executions: REEXECUTE_2, acts: 1, losses: 1, ..off });
    holds(Config { executions: HOLD_2, acts: 2, ..off });
    holds(Config { executions: HOLD_2, copies: 1, outages: 1, deaths: 1, ..off });
}
