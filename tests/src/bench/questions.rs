//! How soon thousands of held keys are decided after the service returns, and how often it is asked.

use std::time::{Duration, Instant};

use anyhow::ensure;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::client::Request;
use crate::questions::{count_held_keys, follow_the_guide, stage_with_broken_link};
use crate::scenario::{check_status, pay};
use crate::stage::{Stage, StoreKind};

/// All keys must be decided within this time.
const LIMIT: Duration = Duration::from_secs(120);

/// The benchmark stops waiting after this time.
const DEADLINE: Duration = Duration::from_secs(900);

/// Each look reads the open keys, so looking more often would slow the server down.
const LOOK: Duration = Duration::from_secs(1);

const CLIENTS: usize = 16;
const SECOND_US: u64 = 1_000_000;

/// How much is measured.
#[derive(Clone, Debug, clap::Args)]
pub struct QuestionsPlan {
    /// Held keys. The service has paid half of them.
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    keys: u16,
    /// The server's `--ask-rate`, in questions a second.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..))]
    rate: u16,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "redis,postgres,sqlite")]
    store: Vec<StoreKind>,
}

/// Gives `print` the rows of a table. Returns whether the keys were decided in time, and within the rate.
///
/// # Errors
/// When a part does not start, a key stays held, or an order is not paid exactly once.
pub async fn questions(plan: &QuestionsPlan, print: impl Fn(String)) -> anyhow::Result<bool> {
    print("| store | held keys | all decided after | questions | most in one second |".to_owned());
    print("|---|---:|---:|---:|---:|".to_owned());
    let (keys, rate) = (usize::from(plan.keys), usize::from(plan.rate));
    let mut is_good = true;
    for &kind in &plan.store {
        let flags = vec![format!("--ask-rate={rate}")];
        let (stage, link) = stage_with_broken_link(kind, flags, |_| ()).await?;
        let token = stage.token("operator")?;
        eprintln!("{kind:?}: holding {keys} keys");
        let send = async |number| payment(number).send(stage.gateway()).await.map(drop);
        stream::iter(0..keys).map(Ok).try_for_each_concurrent(CLIENTS, &send).await?;
        let held = count_held_keys(&stage, &token, keys).await?;
        ensure!(held == keys, "only {held} of {keys} keys are held");

        link.pass();
        let returned = Instant::now();
        while count_held_keys(&stage, &token, 1).await? > 0 {
            ensure!(returned.elapsed() < DEADLINE, "keys are still held after {DEADLINE:?}");
            tokio::time::sleep(LOOK).await;
        }
        let elapsed = returned.elapsed();

        let arrivals_us = stage.questions_us().await?;
        let highest_rate = most_in_one_second(&arrivals_us);
        check_paid_once(&stage, keys).await?;
        is_good &= elapsed <= LIMIT && highest_rate <= rate;
        let (seconds, questions) = (elapsed.as_secs(), arrivals_us.len());
        print(format!("| {kind:?} | {keys} | {seconds} s | {questions} | {highest_rate} |"));
    }
    Ok(is_good)
}

/// Its first attempt gets 500, with or without a charge.
fn payment(number: usize) -> Request {
    let paths = ["/transfers/answer?status=500", "/transfers/flaky?status=500"];
    pay(paths[number % 2], &format!("order-{number}"))
}

async fn check_paid_once(stage: &Stage, keys: usize) -> anyhow::Result<()> {
    let retry = async |number| {
        check_status(&follow_the_guide(&payment(number), stage.gateway()).await?, 201)
    };
    stream::iter(0..keys).map(Ok).try_for_each_concurrent(CLIENTS, &retry).await?;
    let charges = stage.all_executions().await?.iter().filter(|it| it.paid).count();
    ensure!(charges == keys, "{keys} orders have {charges} charges");
    Ok(())
}

/// `arrivals_us` is in rising order.
fn most_in_one_second(arrivals_us: &[u64]) -> usize {
    let mut most = 0;
    for (first, start_us) in arrivals_us.iter().enumerate() {
        let end = arrivals_us.partition_point(|arrival_us| *arrival_us < start_us + SECOND_US);
        most = most.max(end - first);
    }
    most
}

#[cfg(test)]
mod tests {
    use super::most_in_one_second;

    #[test]
    fn a_burst_counts_also_if_it_spans_two_whole_seconds() {
        assert_eq!(most_in_one_second(&[0, 1_900_000, 1_950_000, 2_100_000, 2_900_000]), 3);
        assert_eq!(most_in_one_second(&[]), 0);
    }
}
