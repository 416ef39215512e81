//! Statistics of a simulated day, written to the store the way a server writes them.

use std::net::SocketAddr;
use std::ops::Range;

use fastrand::Rng;
use latchkey_state::StoreUrl;
use latchkey_state::statistics::{RequestResult, Statistic, Statistics};

const SEED: u64 = 7;
const DAY_MINUTES: u64 = 1_440;

/// Rule, client, and new keys per minute in the busiest hour.
const SOURCES: [(&str, &str, f64); 5] = [
    ("payments", "acme", 210.0),
    ("payments", "globex", 90.0),
    ("orders", "acme", 60.0),
    ("orders", "globex", 110.0),
    ("refunds", "acme", 25.0),
];

/// The load at each full hour (UTC), in percent of the busiest one.
const LOAD: [u8; 24] = [
    30, 21, 16, 14, 15, 21, 34, 52, 69, 80, 86, 90, 93, 88, 83, 82, 86, 93, 100, 98, 88, 74, 57, 42,
];

/// When the service of `payments` was slow and clients retried, in minutes before now.
const INCIDENT: Range<u64> = 1_010..1_070;

/// What counts for a request that succeeds.
pub(super) const SUCCEEDED: [Statistic; 4] = [
    Statistic::FirstExecutions,
    Statistic::Completions,
    Statistic::Result(RequestResult::Executed),
    Statistic::Succeeded,
];

/// What counts for a request that does not reach the service.
pub(super) const NOT_SENT: [Statistic; 4] = [
    Statistic::FirstExecutions,
    Statistic::Failures,
    Statistic::NotSent,
    Statistic::Result(RequestResult::UpstreamUnavailable),
];

/// Fills the last 24 hours in the Redis at `address`.
pub(super) async fn fill_day(address: SocketAddr) -> anyhow::Result<()> {
    let url: StoreUrl = format!("redis://{address}").parse().map_err(anyhow::Error::msg)?;
    let driver = latchkey_state::open(&url.patient()).await?;
    let now_s = driver.moment().now.0 / 1_000_000;
    let (statistics, mut random) = (Statistics::default(), Rng::with_seed(SEED));
    let mut drift = 0.0;
    for age in (0..DAY_MINUTES).rev() {
        let at_s = now_s - age * 60;
        // Noise that lasts for minutes, so the bars of a chart do not average it out.
        drift = 0.9 * drift + 0.06 * (random.f64() - 0.5);
        for (rule, client, peak) in SOURCES {
            let keys = peak * load(at_s) * (1.0 + drift);
            let severity = if rule == "payments" { severity(age) } else { 0.0 };
            for (what, share) in shares(load(at_s), severity) {
                let count = keys * share * (0.8 + 0.4 * random.f64()) + random.f64();
                statistics.add(at_s, ["demo", rule, client], what, count as u64);
                if what.as_result() == Some(RequestResult::Executed) {
                    let (declined, failed) =
                        ((count * 0.04) as u64, (count * 0.2 * severity) as u64);
                    for (headline, count) in [
                        (Statistic::Declined, declined),
                        (Statistic::NotDone, failed),
                        (Statistic::Succeeded, count as u64 - declined - failed),
                    ] {
                        statistics.add(at_s, ["demo", rule, client], headline, count);
                    }
                }
                if let Some(result) = what.as_result() {
                    statistics.add(
                        at_s,
                        ["demo", rule, client],
                        Statistic::Result(result),
                        count as u64,
                    );
                }
            }
        }
        statistics.flush(&driver).await?;
    }
    Ok(())
}

/// Gives each of `rules` an outage that ended half an hour ago.
pub(super) async fn fill_past_outages(address: SocketAddr, rules: &[&str]) -> anyhow::Result<()> {
    for &rule in rules {
        fill(address, [rule, "acme"], 30 * 60, &NOT_SENT, 100).await?;
        fill(address, [rule, "acme"], 29 * 60, &SUCCEEDED, 1).await?;
    }
    Ok(())
}

/// Adds `requests` of a rule and client that came `ago_s` ago. Each counts under all of `counted`.
pub(super) async fn fill(
    address: SocketAddr,
    [rule, client]: [&str; 2],
    ago_s: u64,
    counted: &[Statistic],
    requests: u64,
) -> anyhow::Result<()> {
    let url: StoreUrl = format!("redis://{address}").parse().map_err(anyhow::Error::msg)?;
    let driver = latchkey_state::open(&url.patient()).await?;
    let at_s = driver.moment().now.0 / 1_000_000 - ago_s;
    let statistics = Statistics::default();
    for what in counted {
        statistics.add(at_s, ["demo", rule, client], *what, requests);
    }
    Ok(statistics.flush(&driver).await?)
}

/// The load at `at_s`, from 0 to 1.
fn load(at_s: u64) -> f64 {
    let [from, to] = [0, 1].map(|next| f64::from(LOAD[((at_s / 3_600 + next) % 24) as usize]));
    (from + (to - from) * (at_s % 3_600) as f64 / 3_600.0) / 100.0
}

/// How bad the incident was `age` minutes ago, from 0 to 1.
fn severity(age: u64) -> f64 {
    let inside = age.saturating_sub(INCIDENT.start).min(INCIDENT.end.saturating_sub(age));
    2.0 * inside as f64 / (INCIDENT.end - INCIDENT.start) as f64
}

/// What a server counts for each new key, on average.
fn shares(load: f64, severity: f64) -> [(Statistic, f64); 9] {
    [
        (Statistic::FirstExecutions, 1.0),
        (Statistic::Replays, 0.04 + 0.25 * severity),
        (Statistic::ReExecutions, 0.002 + 0.2 * severity),
        (Statistic::Conflicts, 0.008 + 0.008 * load + 0.25 * severity),
        (Statistic::Mismatches, 0.000_05),
        (Statistic::ClaimTime(0), 0.85),
        (Statistic::ClaimTime(1), 0.19 + 0.6 * severity),
        (Statistic::ClaimTime(2), 0.03 * load * load),
        (Statistic::ClaimTime(3), 0.1 * severity),
    ]
}
