//! One row of the table: how it is measured, judged and printed.

use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures_util::future::LocalBoxFuture;

use super::WidePlan;
use super::site::Sites;

pub(super) const TABLE_HEAD: &str = "\
    | row | input | its job | small, ms | ratio | large, ms | ratio | mark |\n\
    |---|---|---|---:|---:|---:|---:|---|";

/// The small and the large input, as multiples of the small one.
const SCALES: [usize; 2] = [1, 10];

/// How many times its job a row may cost.
const RATIO_MAX: f64 = 3.0;

/// By how much the ratio may grow with the input. Less than this can be noise.
const GROWTH_MAX: f64 = 1.5;

/// The fewest rounds whose median leaves out a cold or disturbed one.
const ROUNDS_MIN: usize = 3;

/// A row that has cost this much can be trusted after fewer rounds.
const LONG: Duration = Duration::from_secs(2);

type Cost<'a> = LocalBoxFuture<'a, anyhow::Result<Duration>>;

/// Does something once at a scale, checks the result, and returns its cost. A sum does both parts.
#[derive(Clone)]
pub(super) struct Work(Rc<AtScale>);

type AtScale = dyn Fn(&mut Sites, usize) -> Cost<'_>;

/// A baseline, with its name in the table.
#[derive(Clone)]
pub(super) struct Job(pub(super) &'static str, pub(super) Work);

/// A feature and its job.
pub(super) struct Row {
    /// Its parts have slashes between them, and the first one is its group.
    pub(super) name: String,
    input: &'static str,
    work: Work,
    job: Job,
}

/// The medians for the small and the large input.
pub(super) struct Measured {
    ms: [f64; 2],
    ratios: [f64; 2],
}

// === impl Work ===

impl Work {
    pub(super) fn new(
        work: impl AsyncFn(&mut Sites, usize) -> anyhow::Result<Duration> + 'static,
    ) -> Self {
        let work = Rc::new(work);
        Self(Rc::new(move |sites, scale| {
            let work = Rc::clone(&work);
            Box::pin(async move { work(sites, scale).await })
        }))
    }

    async fn cost(&self, sites: &mut Sites, scale: usize) -> anyhow::Result<Duration> {
        self.0(sites, scale).await
    }

    /// For work that is done several times, but needs to be measured only once.
    pub(super) fn times(self, count: u32) -> Self {
        Self::new(async move |sites, scale| Ok(self.cost(sites, scale).await? * count))
    }
}

impl std::ops::Add for Work {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self::new(async move |sites, scale| {
            Ok(self.cost(sites, scale).await? + other.cost(sites, scale).await?)
        })
    }
}

// === impl Row ===

impl Row {
    pub(super) fn new(name: &str, input: &'static str, work: Work, job: Job) -> Self {
        Self { name: name.to_owned(), input, work, job }
    }

    pub(super) fn group(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }

    pub(super) fn has(&self, parts: &str) -> bool {
        format!("/{}/", self.name).contains(&format!("/{parts}/"))
    }

    pub(super) async fn measure(
        &self,
        sites: &mut Sites,
        plan: &WidePlan,
    ) -> anyhow::Result<Measured> {
        let (mut ms, mut ratios) = ([vec![], vec![]], [vec![], vec![]]);
        let (started, mut spent) = (Instant::now(), Duration::ZERO);
        for round in 1..=usize::from(plan.rounds) {
            for (size, scale) in SCALES.into_iter().enumerate() {
                let (work, job) = self.both_sides(sites, scale, round % 2 == 0).await?;
                ensure!(!work.is_zero() && !job.is_zero(), "the system reports no CPU time");
                ms[size].push(work.as_secs_f64() * 1e3);
                ratios[size].push(work.div_duration_f64(job));
                spent += work + job;
            }

            let is_trusted = round >= ROUNDS_MIN || spent >= LONG;
            if is_trusted && started.elapsed().as_secs() >= plan.seconds {
                break;
            }
        }
        Ok(Measured { ms: ms.map(median), ratios: ratios.map(median) })
    }

    /// The costs of the work and of its job. Whichever comes second can profit from warm caches.
    async fn both_sides(
        &self,
        sites: &mut Sites,
        scale: usize,
        job_first: bool,
    ) -> anyhow::Result<(Duration, Duration)> {
        let Job(job_name, job) = &self.job;
        if job_first {
            let job = job.cost(sites, scale).await.context(*job_name)?;
            return Ok((self.work.cost(sites, scale).await?, job));
        }
        let work = self.work.cost(sites, scale).await?;
        Ok((work, job.cost(sites, scale).await.context(*job_name)?))
    }

    pub(super) fn line(&self, measured: &Measured) -> String {
        let ([small_ms, large_ms], [small, large]) = (measured.ms.map(rounded), measured.ratios);
        let marks = measured.marks().join(", ");
        self.line_with(&format!("{small_ms} | {small:.1} | {large_ms} | {large:.1} | {marks}"))
    }

    pub(super) fn failed_line(&self) -> String {
        self.line_with("| | | | **failed**")
    }

    fn line_with(&self, results: &str) -> String {
        format!("| `{}` | {} | {} | {results} |", self.name, self.input, self.job.0)
    }
}

// === impl Measured ===

impl Measured {
    pub(super) fn marks(&self) -> Vec<&'static str> {
        let [small, large] = self.ratios;
        let mut marks = Vec::new();
        if small.max(large) > RATIO_MAX {
            marks.push("**over**");
        }
        if self.outgrows_its_job() {
            marks.push("**grows**");
        }
        marks
    }

    /// A ratio also rises if a fixed cost hides less of a harmless one, such as two passes over a body
    /// instead of one. So the added input must be too dear, or the cost more than linear.
    fn outgrows_its_job(&self) -> bool {
        let ([small_ms, large_ms], [small, large]) = (self.ms, self.ratios);
        let ratio_rises = large > GROWTH_MAX * small.max(1.0);
        let added_job_ms = large_ms / large - small_ms / small;
        let added_input_is_dear = large_ms - small_ms > RATIO_MAX * added_job_ms;
        let is_superlinear = large_ms / small_ms > SCALES[1] as f64;
        ratio_rises && (added_input_is_dear || is_superlinear)
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2])
}

fn rounded(ms: f64) -> String {
    let decimals = usize::from(ms < 10.0) + usize::from(ms < 1.0);
    format!("{ms:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::Measured;

    #[test]
    fn a_row_is_marked_if_it_costs_or_grows_more_than_its_job() {
        let marks = |ms: [f64; 2], job_ms: [f64; 2]| {
            Measured { ms, ratios: [ms[0] / job_ms[0], ms[1] / job_ms[1]] }.marks()
        };
        assert!(marks([3.0, 30.0], [1.0, 10.0]).is_empty());
        // Two or three times the job for each byte, next to the same fixed cost.
        assert!(marks([6.0, 24.0], [5.0, 14.0]).is_empty());
        assert!(marks([8.0, 34.0], [6.0, 15.0]).is_empty());
        assert_eq!(marks([4.0, 40.0], [1.0, 10.0]), ["**over**"]);
        assert_eq!(marks([1.1, 2.0], [1.0, 1.0]), ["**grows**"]);
        assert_eq!(marks([1.0, 25.0], [1.0, 10.0]), ["**grows**"]);
        assert_eq!(marks([2.0, 200.0], [1.0, 10.0]), ["**over**", "**grows**"]);
    }
}
