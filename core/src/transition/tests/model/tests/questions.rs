//! Worlds whose rule asks the service.

use super::super::safeguards::ServerSafeguard;
use super::*;

/// Two executions that overlap as they like.
const ASKING: Config = Config { executions: HOLD_2, asks: true, ..EXACT };

/// A client that retries only after its last request has ended.
const ASKING_IN_TURN: Config = Config { in_turn: true, ..ASKING };

#[test]
fn nothing_takes_effect_twice_with_answers_that_are_late_repeated_or_lost() {
    holds(ASKING);
    holds(Config { executions: HOLD_3, ..ASKING_IN_TURN });
}

#[test]
fn nothing_takes_effect_twice_if_a_request_commits_after_its_timeout() {
    holds(Config { timeouts: 1, deaths: 1, ..ASKING_IN_TURN });
}

#[test]
fn nothing_takes_effect_twice_among_faults() {
    holds(Config { outages: 1, ..ASKING_IN_TURN });
    holds(Config { copies: 1, ..ASKING_IN_TURN });
}

/// The service finds no payment, the server releases the key, and then both attempts commit.
#[test]
fn releasing_on_not_found_pays_twice() {
    needs(ServerSafeguard::OnlyNotDoneReleases, ASKING, Violation::TookEffectTwice);
}

/// "Not done" for attempt 1 arrives again while attempt 2 is held, and lets attempt 3 run.
#[test]
fn an_answer_for_an_earlier_fence_pays_twice() {
    let config = Config { executions: HOLD_3, ..ASKING_IN_TURN };
    needs(ServerSafeguard::AnswersCountForTheirFence, config, Violation::TookEffectTwice);
}

#[test]
fn attempts_stay_within_the_limit_between_two_closes() {
    holds(Config { attempts_max: 1, ..ASKING });
}

/// The service also rejects an attempt that it has closed.
#[test]
fn a_paid_key_is_never_declined_among_questions() {
    holds(Config { decline: Some(422), ..ASKING });
}

#[test]
fn an_operator_decides_while_a_question_is_under_way() {
    holds(Config { acts: 1, decline: Some(402), ..ASKING_IN_TURN });
}

#[test]
#[ignore = "takes long: run `cargo test -p latchkey-core -- --ignored`"]
fn a_larger_world_with_a_timeout() {
    holds(Config { timeouts: 1, ..ASKING });
}
