//! Every step of the scenario, on Redis. `smoke.rs` plays the steps on SQLite.
//!
//! Here the gateway calls the server only over HTTP, so that both transports play every step.

use latchkey_tests::scenario::{self, Act, Narrator};
use latchkey_tests::scenario_steps;
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};

async fn play(step: impl AsyncFnOnce(&mut Act<'_>) -> anyhow::Result<()>) {
    let change = |setup: &mut Setup| {
        setup.filter["state"]["stream"] = false.into();
        Ok(())
    };
    let act = async |stage: &mut Stage| step(&mut Act::new(stage, &Narrator)).await;
    Stage::prove_with(Options::on(StoreKind::Redis), change, act).await;
}

macro_rules! on_redis {
    ($($step:ident),* $(,)?) => {
        mod on_redis {
            $(
                #[tokio::test(flavor = "multi_thread")]
                async fn $step() {
                    super::play(super::scenario::$step).await;
                }
            )*
        }
    };
}
scenario_steps!(on_redis);
