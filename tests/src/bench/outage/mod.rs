//! An upstream is down for a while, and many clients retry through a real gateway.
//!
//! It runs four times: with clients that retry at once, and with clients that wait for `Retry-After`
//! and a random time (full jitter). Each runs without a retry budget, and with the default one.
//! The upstream counts what it gets, second by second. Payments under one key may be executed as often
//! as a client tries, so only the budget limits retries.

mod clients;
mod picture;
mod report;
mod service;
mod timeline;

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep_until};

use crate::scripted;
use crate::stage::{Options, Setup, Stage, StoreKind};
use clients::{Clients, TRIES_MAX};
pub use report::Outage;
use service::{Health, Overloadable};
use timeline::Timeline;

/// The default budget of a rule.
const RATIO: f64 = 0.1;
const MIN_PER_S: u32 = 1;
const WINDOW_S: u32 = 10;

/// Its rule runs a request again after a 503.
const BOOK: &str = "orders";

/// How clients retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Manner {
    /// At once.
    AtOnce,
    /// After what `Retry-After` says, and full jitter.
    Spread,
}

/// One of the four runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Case {
    manner: Manner,
    budget: bool,
}

/// The durations in s, and the number of clients.
#[derive(Clone, Copy, Debug)]
pub struct OutagePlan {
    /// Clients, each of which begins a payment every 2 s.
    pub clients: u32,
    /// The time before the outage.
    pub before_s: u32,
    /// How long the upstream is down.
    pub down_s: u32,
    /// The time after the outage.
    pub after_s: u32,
}

// === impl Case ===

impl Case {
    const ALL: [Self; 4] = [
        Self { manner: Manner::AtOnce, budget: false },
        Self { manner: Manner::AtOnce, budget: true },
        Self { manner: Manner::Spread, budget: false },
        Self { manner: Manner::Spread, budget: true },
    ];

    const fn clients(self) -> &'static str {
        match self.manner {
            Manner::AtOnce => "at once",
            Manner::Spread => "spread",
        }
    }

    const fn budget(self) -> &'static str {
        if self.budget { "on" } else { "off" }
    }

    fn set(self, setup: &mut Setup) {
        let budget = self
            .budget
            .then(|| json!({ "ratio": RATIO, "min_per_s": MIN_PER_S, "window_s": WINDOW_S }));
        setup.rule(BOOK)["retry"] =
            json!({ "attempts_max": TRIES_MAX, "budget": budget, "client_budget": null });
    }
}

// === impl OutagePlan ===

impl OutagePlan {
    const fn whole_s(&self) -> u32 {
        self.before_s + self.down_s + self.after_s
    }

    const fn up_s(&self) -> u32 {
        self.before_s + self.down_s
    }
}

/// Runs all four cases.
///
/// # Errors
/// When a stage does not start, or a response is invalid.
pub async fn outage(plan: OutagePlan) -> anyhow::Result<Outage> {
    let mut played = Vec::new();
    for case in Case::ALL {
        let (clients, budget) = (case.clients(), case.budget());
        eprintln!("clients that retry {clients}, budget {budget}: {} s", plan.whole_s());
        played.push((case, play(plan, case).await?));
    }
    Ok(Outage::new(plan, played))
}

async fn play(plan: OutagePlan, case: Case) -> anyhow::Result<Timeline> {
    let timeline = Timeline::new(plan.whole_s());
    let upstream = Overloadable::start(timeline.clone()).await?;
    let stage = Stage::start_with(Options::on(StoreKind::Sqlite), |setup| {
        case.set(setup);
        scripted::lead_to(upstream.address(), setup)
    })
    .await?;
    timeline.begin();
    let begun = Instant::now();
    let seconds = |seconds: u32| begun + Duration::from_secs(seconds.into());
    let end = seconds(plan.whole_s());
    let clients = Clients::start(plan.clients, case.manner, stage.gateway(), end, &timeline);
    sleep_until(seconds(plan.before_s)).await;
    upstream.set(Health::Down);
    sleep_until(seconds(plan.up_s())).await;
    upstream.set(Health::Up);
    clients.end().await?;
    Ok(timeline)
}
