//! The tables.

use std::fmt;

use super::super::report::median;
use super::{Latencies, Loaded, Round, TIMES};
use crate::stage::StoreKind;

/// What was measured.
pub struct StoreReport {
    open: u64,
    latencies: Vec<Latencies>,
    loaded: Vec<(StoreKind, Vec<Round>)>,
}

impl StoreReport {
    pub(super) fn new(
        open: u64,
        latencies: Vec<Latencies>,
        loaded: Vec<(StoreKind, Vec<Round>)>,
    ) -> Self {
        Self { open, latencies, loaded }
    }
}

impl fmt::Display for StoreReport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "{} open keys, the admin API asked {TIMES} times for each, new connections\n\n\
             | store | completed keys | asked for | p50 ms | p99 ms |\n|---|---:|---|---:|---:|",
            self.open
        )?;
        for Latencies { store, size, what, times } in &self.latencies {
            let ms = |share: f64| {
                let at = ((times.len().saturating_sub(1)) as f64 * share).round();
                times.get(at as usize).copied().unwrap_or_default().as_secs_f64() * 1e3
            };
            writeln!(
                formatter,
                "| {store:?} | {size} | {what} | {:.1} | {:.1} |",
                ms(0.5),
                ms(0.99)
            )?;
        }
        writeln!(
            formatter,
            "\nA claim and its completion, with and without statistics; medians of rounds by turns\n\n\
             | store | rounds | keys/s without | with | CPU µs without | with | statistics' share | its quartiles |\n\
             |---|---:|---:|---:|---:|---:|---:|---:|"
        )?;
        for (store, rounds) in &self.loaded {
            let of = |value: fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<_>>();
            let mut shares = of(Round::share);
            shares.sort_by(f64::total_cmp);
            let quartile =
                |nth: usize| shares.get(shares.len() * nth / 4).copied().unwrap_or(f64::NAN);
            writeln!(
                formatter,
                "| {store:?} | {} | {:.0} | {:.0} | {:.1} | {:.1} | {:.1} % | {:.1} to {:.1} % |",
                rounds.len(),
                median(of(|it| it.without.keys_per_s())),
                median(of(|it| it.with.keys_per_s())),
                median(of(|it| it.without.cpu_us())),
                median(of(|it| it.with.cpu_us())),
                median(shares.clone()) * 100.0,
                quartile(1) * 100.0,
                quartile(3) * 100.0,
            )?;
        }
        Ok(())
    }
}

// === impl Round ===

impl Round {
    /// The share of CPU time that statistics use.
    fn share(&self) -> f64 {
        1.0 - self.without.cpu_us() / self.with.cpu_us()
    }
}

// === impl Loaded ===

impl Loaded {
    fn keys_per_s(&self) -> f64 {
        self.keys as f64 / self.elapsed.as_secs_f64()
    }

    /// The CPU time of the server and its store for one key, in µs.
    fn cpu_us(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e6 / self.keys.max(1) as f64
    }
}
