//! The main job through real Envoy, on SQLite. It is the last step of `cargo xtask test`.

use latchkey_tests::scenario::{
    self, OUTCOME_UNKNOWN, check_problem, check_replay, check_status, pay, play,
};
use latchkey_tests::stage::{LEASE_MS, Setup};
use latchkey_tests::tools::{Tools, output, program};
use latchkey_tests::wait::until;
use latchkey_tests::{scenario_steps, second_tab};

/// These steps wait for the end of a lease, so they keep the short one.
const STEPS_ABOUT_LEASES: [&str; 3] = [
    "a_gateway_that_dies_leaves_its_key_held",
    "a_gateway_that_dies_is_replaced_if_the_rule_says_so",
    "the_server_is_away_for_longer_than_a_lease",
];

/// A busy machine must not look like an outage, so the gateway gets the longest timeout that its lease allows.
fn set_timeouts(setup: &mut Setup, step: &str) -> anyhow::Result<()> {
    if STEPS_ABOUT_LEASES.contains(&step) {
        setup.filter["state"]["timeout_ms"] = (LEASE_MS / 6).into();
        return Ok(());
    }
    setup.be_patient()
}

macro_rules! tests {
    ($($step:ident),* $(,)?) => {
        $(
            #[tokio::test(flavor = "multi_thread")]
            async fn $step() {
                play(|setup| set_timeouts(setup, stringify!($step)), scenario::$step).await;
            }
        )*
    };
}
scenario_steps!(tests);

#[tokio::test(flavor = "multi_thread")]
async fn a_second_tab_does_not_pay_the_order_again() {
    let with_orders = |setup: &mut Setup| {
        second_tab::add_rule(setup);
        setup.be_patient()
    };
    play(with_orders, async |act| second_tab::pay_in_two_tabs(act.stage).await.map(drop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_key_runs_again_once_an_operator_has_released_it() {
    play(Setup::be_patient, async |act| {
        let token = act.stage.token("operator")?;
        let (file, server) = (Tools::find()?.latchkey, format!("http://{}", act.stage.admin()));
        let latchkey = |arguments: &str| {
            let mut command = program(&file);
            command.env("LATCHKEY_SERVER", &server).env("LATCHKEY_ADMIN_TOKEN", &token);
            output(command.args(arguments.split(' ')))
        };
        let payment = pay("/payments/flaky?status=500", "order-17");
        let failed = act.send(&payment).await?;
        check_status(&failed, 500)?;
        check_problem(&act.retry(&payment, &failed).await?, 409, OUTCOME_UNKNOWN)?;
        act.executed("order-17", 1).await?;

        let is_listed =
            async || Ok(latchkey("keys list --stuck")?.contains("order-17").then_some(()));
        until("the key is listed as stuck", is_listed).await?;
        latchkey("keys release order-17 --reason unpaid --yes")?;
        let paid = act.send(&payment).await?;
        check_status(&paid, 201)?;
        check_replay(&paid, &act.retry(&payment, &paid).await?)?;
        act.executed("order-17", 2).await.map(drop)
    })
    .await;
}
