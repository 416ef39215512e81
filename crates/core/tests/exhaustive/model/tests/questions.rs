//! Model checker scenarios whose rule asks the service whether a request with an unknown outcome took effect.

use super::super::safeguards::ServerSafeguard;
use super::*;

/// A scenario that asks the service about unknown outcomes, with two executions that may overlap in any way.
const ASKING: Config = Config { executions: HOLD_2, asks: true, ..EXACT };

/// Like `ASKING`, but the client retries only after its last request has ended.
const ASKING_IN_TURN: Config = Config { in_turn: true, ..ASKING };

#[test]
fn nothing_takes_effect_twice_if_the_services_answers_are_late_repeated_or_lost() {
    holds(ASKING);
    holds(Config { executions: HOLD_3, ..ASKING_IN_TURN });
}

#[test]
fn nothing_takes_effect_twice_if_a_request_commits_after_its_timeout() {
    holds(Config { timeouts: 1, deaths: 1, ..ASKING_IN_TURN });
}

#[test]
fn asking_the_service_lets_nothing_take_effect_twice_despite_outages_or_repeated_messages() {
    holds(Config { outages: 1, ..ASKING_IN_TURN });
    holds(Config { copies: 1, ..ASKING_IN_TURN });
}

/// The service finds no payment, the server releases the key, and then both attempts commit.
#[test]
fn releasing_a_key_when_the_service_answers_not_found_pays_twice() {
    needs(ServerSafeguard::OnlyNotDoneReleases, ASKING, Violation::TookEffectTwice);
}

/// The service's "not done" for attempt 1 arrives again while attempt 2's outcome is unknown, and lets attempt
/// 3 run.
#[test]
fn applying_the_services_no_effect_report_to_a_later_attempt_pays_twice() {
    let config = Config { executions: HOLD_3, ..ASKING_IN_TURN };
    needs(ServerSafeguard::AnswersCountForTheirFence, config, Violation::TookEffectTwice);
}

#[test]
fn the_attempt_limit_applies_between_two_reports_of_no_effect_from_the_service() {
    holds(Config { attempts_max: 1, ..ASKING });
}

/// The service also returns a 422 to an attempt for which it has already answered "not done".
#[test]
fn a_paid_key_is_never_declined_if_the_service_is_asked_about_unknown_outcomes() {
    holds(Config { decline: Some(422), ..ASKING });
}

#[test]
fn invariants_hold_if_an_operator_decides_a_key_while_the_service_is_asked_about_it() {
    holds(Config { acts: 1, decline: Some(402), ..ASKING_IN_TURN });
}

#[test]
#[ignore = "takes long: run `cargo test -p latchkey-core -- --ignored`"]
fn invariants_hold_if_the_service_is_asked_while_executions_overlap_and_one_times_out() {
    holds(Config { timeouts: 1, ..ASKING });
}
