//! Clients retry payments through a real gateway while its parts fail.
//!
//! Each step is one function. The demo runs all of them on one stage and prints what it sees; the
//! end-to-end tests run each on a stage of its own, on every store.

mod act;
mod crashes;
mod keys;
mod modes;
mod numbers;
mod retries;
mod upstreams;

use crate::stage::{Options, Setup, Stage, StoreKind};
pub use act::{
    Act, IN_PROGRESS, Later, Narrator, OUTCOME_UNKNOWN, check_nothing_in_flight, check_problem,
    check_replay, check_status, is_in_progress, pay, pay_without_key,
};
pub use crashes::*;
pub use keys::*;
pub use modes::{EVERY_MODE, Mode, Variant, any_mode, play_scripted};
pub use numbers::{check_number, check_unguarded, number_responses};
pub use retries::*;
pub use upstreams::*;

/// Runs one step on SQLite, behind one gateway that `change` sets up.
///
/// # Panics
/// With the logs, when the step fails or there is no stage.
pub async fn play(
    change: impl Fn(&mut Setup) -> anyhow::Result<()>,
    step: impl AsyncFnOnce(&mut Act<'_>) -> anyhow::Result<()>,
) {
    let options = Options::on(StoreKind::Sqlite);
    Stage::prove_with(options, change, async |stage| step(&mut Act::new(stage, &Narrator)).await)
        .await;
}

/// Calls a macro with the names of all steps, in the order in which the demo shows them.
#[macro_export]
macro_rules! scenario_steps {
    ($with:ident) => {
        $with! {
            five_parallel_retries_execute_once,
            another_body_or_path_is_rejected,
            an_invalid_key_is_rejected,
            each_client_has_its_own_keys,
            a_503_is_executed_again,
            a_refused_connection_is_executed_again,
            a_lost_response_is_held,
            a_lost_response_is_executed_again_if_the_rule_says_so,
            a_client_that_hangs_up_gets_its_response_later,
            a_gateway_that_dies_leaves_its_key_held,
            a_gateway_that_dies_is_replaced_if_the_rule_says_so,
            the_server_dies_and_returns_while_a_payment_runs,
            the_server_is_away_for_longer_than_a_lease,
            the_store_restarts_while_a_payment_runs,
        }
    };
}
