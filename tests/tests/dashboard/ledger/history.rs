//! Traffic of the last weeks. No test can wait for that, so it goes straight into the store's
//! statistics, as a server writes them.

use latchkey_state::StoreUrl;
use latchkey_state::statistics::{RequestResult, Statistic, Statistics};

use super::book::{CLIENTS, Got, Key, Line, RULES};
use crate::traffic::SUCCEEDED;

/// One age inside each of the longer windows, and outside of the window before.
const AGES_S: [u64; 4] = [30 * 60, 5 * 3_600, 3 * 86_400, 20 * 86_400];

const FOUND_RUNNING: [Statistic; 3] = [
    Statistic::Conflicts,
    Statistic::FoundRunning,
    Statistic::Result(RequestResult::RequestInProgress),
];

/// Writes a payment and an impatient retry for each age, and returns their lines. The keys have no names.
pub(super) async fn write(url: &str) -> anyhow::Result<Vec<Line>> {
    let url: StoreUrl = url.parse().map_err(anyhow::Error::msg)?;
    let driver = latchkey_state::open(&url.patient()).await?;
    let now_s = driver.moment().now.0 / 1_000_000;

    let statistics = Statistics::default();
    let mut lines = Vec::new();
    for (index, age_s) in AGES_S.into_iter().enumerate() {
        let (rule, client) = (RULES[index % RULES.len()], CLIENTS[index / 2]);
        let at_s = now_s - age_s;
        for (got, counted) in [(Got::Paid, &SUCCEEDED[..]), (Got::StillRunning, &FOUND_RUNNING)] {
            for what in counted {
                statistics.add(at_s, ["demo", rule, client], *what, 1);
            }
            lines.push(Line { key: Key { name: String::new(), rule, client }, got, at_s });
        }
    }
    statistics.flush(&driver).await?;
    statistics.flush_hours(&driver, true).await?;
    Ok(lines)
}
