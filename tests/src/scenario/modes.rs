//! The execution modes of a rule.

use latchkey_harness::sizes::size;
use serde_json::json;

use super::act::{Act, Narrator};
use crate::scripted::Scripted;
use crate::stage::{EXECUTE_TIMEOUT_MS, Options, Setup, Stage, StoreKind};

/// How the rules `payments` and `orders` execute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Detached, through the internal listener.
    Detached,
    /// Detached, straight to the route's cluster.
    Direct,
    /// Through Envoy's router, while the client waits.
    Attached,
}

/// How a rule executes, and the store.
pub type Variant = (Mode, StoreKind);

/// Every mode, and both kinds of stores. The filter does not know the store, so pairs would show nothing more.
pub const EVERY_MODE: [Variant; 3] = [
    (Mode::Detached, StoreKind::Redis),
    (Mode::Direct, StoreKind::Sqlite),
    (Mode::Attached, StoreKind::Sqlite),
];

/// For a test of what all modes share, such as finding the key or classifying a status. It runs in the default mode,
/// and in every mode only at full size.
#[must_use]
pub fn any_mode() -> &'static [Variant] {
    size(&[(Mode::Direct, StoreKind::Sqlite)], &EVERY_MODE)
}

/// Runs one step for each of `variants`. Each has a scripted upstream, and a stage that `change` sets up.
///
/// # Panics
/// With the logs, when the step fails or there is no stage.
pub async fn play_scripted(
    variants: &[Variant],
    change: impl Fn(&mut Setup) -> anyhow::Result<()>,
    step: impl AsyncFn(&mut Act<'_>, &Scripted, Mode) -> anyhow::Result<()>,
) {
    for &(mode, store) in variants {
        println!("--- {mode:?}, {store:?}");
        let scripted = match Scripted::start().await {
            Ok(scripted) => scripted,
            Err(error) => panic!("there is no upstream: {error:#}"),
        };
        let change = |setup: &mut Setup| {
            mode.set(setup);
            scripted.stand_behind(setup)?;
            change(setup)
        };
        let step =
            async |stage: &mut Stage| step(&mut Act::new(stage, &Narrator), &scripted, mode).await;
        Stage::prove_with(Options::on(store), change, step).await;
    }
}

// === impl Mode ===

impl Mode {
    /// Sets this mode for the rules of `setup`.
    pub fn set(self, setup: &mut Setup) {
        let execute = match self {
            Self::Detached => return,
            Self::Direct => json!({ "direct": true, "timeout_ms": EXECUTE_TIMEOUT_MS }),
            Self::Attached => json!({ "mode": "attached" }),
        };
        for book in ["payments", "orders"] {
            setup.rule(book)["execute"] = execute.clone();
        }
    }
}
