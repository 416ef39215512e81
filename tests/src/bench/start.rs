//! How long payments wait while a server starts on a large SQLite file.

use std::time::{Duration, Instant};

use anyhow::Context as _;

use super::store::Filler;
use crate::stage::{Service, StateStage, StoreKind};

/// The longest time from a start after a clean stop to the first payment.
const START_MAX: Duration = Duration::from_secs(2);

/// What the server logs at the end of its background check.
const CHECKED: &str = "found no damage";

/// How long the benchmark pays while it waits for that line. A small file has no background check.
const CHECK_WAIT: Duration = Duration::from_secs(120);

/// How much is measured.
#[derive(Clone, Debug, clap::Args)]
pub struct StartPlan {
    /// Completed keys in the store.
    #[arg(long, default_value_t = 1_000_000)]
    pub keys: u64,
    /// How often the server is stopped and started.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub rounds: u32,
}

/// Restarts a server, gives `print` each row of a table, and returns whether every start was quick enough.
///
/// # Errors
/// When the server does not start, or a payment fails.
pub async fn start(plan: &StartPlan, print: impl Fn(&str)) -> anyhow::Result<bool> {
    let mut stage = StateStage::start(StoreKind::Sqlite, &[&[]]).await?;
    let server = &mut stage.servers_mut().first_mut().context("no server")?.service;
    let mut filler = Filler::new(server.address());
    eprintln!("filling up to {} keys", plan.keys);
    filler.complete(plan.keys).await?;
    print(&format!("SQLite, {} completed keys\n\n| what | ms |\n|---|---:|", plan.keys));
    let mut is_quick = true;
    for round in 1..=plan.rounds {
        server.end().await?;
        let started = Instant::now();
        server.start_again().await?;
        filler.complete(1).await?;
        let waited = started.elapsed();
        is_quick &= waited <= START_MAX;
        print(&format!("| first payment after clean stop {round} | {} |", waited.as_millis()));
    }
    pay_during_check(server, &mut filler, &print).await?;
    Ok(is_quick)
}

/// Measures payments, one after the other, until the background check ends.
async fn pay_during_check(
    server: &Service,
    filler: &mut Filler,
    print: &impl Fn(&str),
) -> anyhow::Result<()> {
    let started = Instant::now();
    let checks_before = server.log()?.matches(CHECKED).count();
    let mut times = Vec::new();
    let mut has_ended = false;
    while !has_ended && started.elapsed() < CHECK_WAIT {
        times.extend(filler.times(Instant::now() + Duration::from_secs(1)).await?);
        has_ended = server.log()?.matches(CHECKED).count() > checks_before;
    }
    times.sort_unstable();
    let p99 = times.get(times.len() * 99 / 100).context("no payment was made")?;
    print(&format!("| p99 of payments after the start | {} |", p99.as_millis()));
    if has_ended {
        print(&format!("| background check | {} |", started.elapsed().as_millis()));
    }
    Ok(())
}
