//! The tables.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use super::picture::draw;
use super::{Case, Deployment, Plan, Proxy, Sample, Size};
use crate::stage::StoreKind;

/// What was measured, as medians over the rounds.
pub struct Report {
    plan: Plan,
    rows: Vec<Row>,
}

/// One kind of load.
pub(super) struct Row {
    pub(super) size: Size,
    deployment: Deployment,
    case: Case,
    requests_per_s: f64,
    p50: Duration,
    p99: Duration,
    /// CPU time per request, by process.
    pub(super) cpu: Vec<(&'static str, Duration)>,
    /// Calls to the state endpoint for one request: the smaller, the larger the batches.
    state_calls: f64,
    /// Next to Envoy alone: requests per second, Envoy's CPU time, and that of all processes.
    to_bare: [f64; 3],
    /// Next to the same request through the base on the same store: p50, and all CPU time.
    to_base: [Ratio; 2],
    /// The p50, next to that of the same request through the peer.
    to_peer: Ratio,
}

/// The median of the rounds' ratios, and the range in which it lies with a confidence of 95 %.
struct Ratio {
    median: f64,
    range: (f64, f64),
}

/// The processes whose time is counted, in the order of the table's columns.
pub(super) const PROCESSES: [&str; 3] = ["envoy", "server", "store"];

// === impl Report ===

impl Report {
    pub(super) fn new(plan: Plan, samples: &[Sample]) -> Self {
        let first_round = samples.iter().filter(|it| it.round == 1);
        let mut rows: Vec<_> = first_round.map(|it| Row::new(it, samples)).collect();
        rows.sort_by_key(|it| it.case.proxy);
        Self { plan, rows }
    }

    /// A picture of what each request costs, as SVG.
    #[must_use]
    pub fn picture(&self) -> String {
        draw(&self.plan.sizes, &self.rows)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { rounds, duration, sizes, workers, .. } = &self.plan;
        writeln!(f, "Envoy workers: {workers}; medians of {rounds} rounds of {duration:?}")?;
        for size in sizes {
            writeln!(
                f,
                "\n**{size}**\n\n| through | request | per s | p50 ms | p99 ms | Envoy µs | server µs \
                 | store µs | state calls | per s ÷ bare | Envoy ÷ bare | all ÷ bare | p50 ÷ base | all ÷ base \
                 | p50 ÷ peer |\n\
                 |---|---|{}",
                "---:|".repeat(13)
            )?;
            for row in self.rows.iter().filter(|row| row.size == *size) {
                row.fmt(f)?;
            }
        }
        writeln!(
            f,
            "\nCPU time in µs and state calls are per request. Bare is Envoy alone. The base is the other build if there is exactly one, or else this one with its defaults.\n\
             The brackets after a ratio show how much it varies: its median lies there with a confidence of 95 %."
        )
    }
}

// === impl Sample ===

impl Sample {
    fn per_request(&self, value: f64) -> f64 {
        value / self.measured.requests() as f64
    }

    fn p50_s(&self) -> f64 {
        self.measured.quantile(0.5).as_secs_f64()
    }

    fn envoy_s(&self) -> f64 {
        self.cpu_s("envoy").unwrap_or(f64::NAN)
    }

    fn all_s(&self) -> f64 {
        PROCESSES.iter().filter_map(|process| self.cpu_s(process)).sum()
    }

    /// CPU time per request, in s.
    fn cpu_s(&self, process: &str) -> Option<f64> {
        let (_, used) = self.cpu.iter().find(|(name, _)| *name == process)?;
        Some(self.per_request(used.as_secs_f64()))
    }

    fn is_like(&self, other: &Self) -> bool {
        (self.size, self.deployment, self.case) == (other.size, other.deployment, other.case)
    }
}

// === impl Row ===

impl Row {
    /// The row of all samples that are like `one`.
    fn new(one: &Sample, samples: &[Sample]) -> Self {
        let alike: Vec<_> = samples.iter().filter(|it| it.is_like(one)).collect();
        let of =
            |value: &dyn Fn(&Sample) -> f64| median(alike.iter().map(|it| value(it)).collect());
        let time = |share: f64| {
            Duration::from_secs_f64(of(&|it| it.measured.quantile(share).as_secs_f64()))
        };
        let ratio = |is_base: &dyn Fn(&Sample) -> bool, value: fn(&Sample) -> f64| {
            let in_round = |own: &&Sample| {
                let mut round =
                    samples.iter().filter(|it| (it.round, it.size) == (own.round, own.size));
                round.find(|it| is_base(it)).map(|base| value(own) / value(base))
            };
            Ratio::of(alike.iter().filter_map(in_round).collect())
        };
        let to_bare = |value| ratio(&|it| it.case.proxy == Proxy::Bare, value).median;
        let other_builds: BTreeSet<_> =
            samples.iter().filter_map(|it| it.deployment.build).collect();
        let build = other_builds.first().copied().filter(|_| other_builds.len() == 1);
        let labels = one.deployment.labels && build.is_some();
        let base = (
            Deployment {
                build,
                tls: false,
                http: false,
                labels,
                once_per: false,
                ..one.deployment
            },
            Case { proxy: Proxy::Direct, ..one.case },
        );
        let to_base = |value| ratio(&|it| (it.deployment, it.case) == base, value);
        let cpu = PROCESSES.into_iter().filter_map(|process| {
            one.cpu_s(process)?;
            let used = of(&|it| it.cpu_s(process).unwrap_or(f64::NAN));
            Some((process, Duration::from_secs_f64(used)))
        });
        Self {
            size: one.size,
            deployment: one.deployment,
            case: one.case,
            requests_per_s: of(&|it| it.measured.throughput()),
            p50: time(0.5),
            p99: time(0.99),
            cpu: cpu.collect(),
            state_calls: of(&|it| it.per_request(it.state_calls as f64)),
            to_bare: [
                to_bare(|it| it.measured.throughput()),
                to_bare(Sample::envoy_s),
                to_bare(Sample::all_s),
            ],
            to_base: [to_base(Sample::p50_s), to_base(Sample::all_s)],
            to_peer: ratio(&|it| it.case == Case { proxy: Proxy::Peer, ..one.case }, Sample::p50_s),
        }
    }

    /// What the requests went through.
    pub(super) fn through(&self) -> String {
        let store = match self.deployment.store {
            StoreKind::Sqlite => "SQLite",
            StoreKind::Redis => "Redis",
            StoreKind::Postgres => "Postgres",
        };
        let build = self
            .deployment
            .build
            .map(|folder| format!(", {}", folder.display()))
            .unwrap_or_default();
        let tls = if self.deployment.tls { ", TLS" } else { "" };
        let http = if self.deployment.http { ", HTTP" } else { "" };
        let labels = if self.deployment.labels { ", labels" } else { "" };
        let once_per = if self.deployment.once_per { ", once_per" } else { "" };
        match self.case.proxy {
            Proxy::Bare => "Envoy alone".to_owned(),
            Proxy::Direct => format!("Latchkey, {store}{build}{tls}{http}{labels}{once_per}"),
            Proxy::AtOnce => format!("Latchkey, {store}, at once"),
            Proxy::Asking => format!("Latchkey, {store}, asks who calls"),
            Proxy::Listener => format!("Latchkey, {store}, internal listener"),
            Proxy::Observed => format!("Latchkey, {store}, observe mode"),
            Proxy::Peer => format!("idempotent-proxy-server, {store}"),
        }
    }

    /// The request outcome.
    pub(super) const fn request(&self) -> &'static str {
        if self.case.replayed { "replayed" } else { "first" }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        let (through, request, per_s) = (self.through(), self.request(), self.requests_per_s);
        write!(f, "| {through} | {request} | {per_s:.0} |")?;
        write!(f, " {:.2} | {:.2} |", ms(self.p50), ms(self.p99))?;
        for process in PROCESSES {
            match self.cpu.iter().find(|(name, _)| *name == process) {
                Some((_, used)) => write!(f, " {:.0} |", used.as_secs_f64() * 1e6)?,
                None => write!(f, " |")?,
            }
        }
        write!(f, " {:.2} |", self.state_calls)?;
        for ratio in self.to_bare {
            write!(f, " {ratio:.2} |")?;
        }
        for Ratio { median, range: (low, high) } in self.to_base.iter().chain([&self.to_peer]) {
            if median.is_nan() {
                write!(f, " |")?;
            } else {
                write!(f, " {median:.2} ({low:.2}-{high:.2}) |")?;
            }
        }
        writeln!(f)
    }
}

// === impl Ratio ===

impl Ratio {
    /// The number of ratios below the true median is binomial, so it is within `0.98 √n` of `n / 2`.
    fn of(mut ratios: Vec<f64>) -> Self {
        ratios.sort_by(f64::total_cmp);
        let count = ratios.len() as f64;
        let left_out = ((count - 1.0) / 2.0 - 0.98 * count.sqrt()).max(0.0) as usize;
        let (low, high) = (ratios.get(left_out), ratios.iter().nth_back(left_out));
        let range = low.copied().zip(high.copied()).unwrap_or((f64::NAN, f64::NAN));
        Self { median: median(ratios), range }
    }
}

/// The median, or NaN if there are no values.
pub(super) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    match values.len() {
        0 => f64::NAN,
        length if length % 2 == 1 => values[middle],
        _ => f64::midpoint(values[middle - 1], values[middle]),
    }
}

#[cfg(test)]
mod tests {
    use super::{Ratio, median};

    #[test]
    fn the_range_of_a_median_is_that_of_the_sign_test() {
        let range = |count: u32| Ratio::of((1..=count).map(f64::from).collect()).range;
        assert_eq!([range(5), range(20), range(100)], [(1.0, 5.0), (6.0, 15.0), (40.0, 61.0)]);
    }

    #[test]
    fn the_median_is_in_the_middle() {
        assert_eq!(median(vec![9.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(vec![4.0, 1.0, 2.0, 9.0]), 3.0);
        assert!(median(Vec::new()).is_nan());
    }
}
