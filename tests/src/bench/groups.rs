//! What the groups of very many stuck keys add to the time of their list.

use std::time::{Duration, Instant};

use anyhow::ensure;
use hyper::Method;

use super::Filler;
use crate::client::Request;
use crate::stage::{StateStage, StoreKind};

const ROUNDS: usize = 5;

/// How much is measured.
#[derive(Clone, Debug, clap::Args)]
pub struct GroupsPlan {
    /// Keys that need a decision.
    #[arg(long, default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..=50_000))]
    stuck: u64,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "redis,postgres,sqlite")]
    store: Vec<StoreKind>,
}

/// Gives `print` the rows of a table. Returns whether the list with its groups took at most twice
/// as long as a list that reads the same keys, and has none to sort or to group.
///
/// # Errors
/// When a server does not start, or the groups lack a key.
pub async fn groups(plan: &GroupsPlan, print: impl Fn(String)) -> anyhow::Result<bool> {
    print("| store | only reading | list with groups |".to_owned());
    print("|---|---:|---:|".to_owned());

    let mut is_quick = true;
    for &kind in &plan.store {
        let stage = StateStage::start(kind, &[&[]]).await?;
        let server = &stage.servers()[0];
        eprintln!("{kind:?}: filling");
        Filler::new(server.service.address()).leave_stuck(plan.stuck).await?;

        let bearer = format!("Bearer {}", stage.token("operator")?);
        let fastest = async |path: &str, expected_keys: u64| {
            let request = Request::new(Method::GET, path)
                .header("authorization", &bearer)
                .header("host", server.admin.to_string());

            let mut fastest = Duration::MAX;
            for _ in 0..ROUNDS {
                let began = Instant::now();
                let page = request.send(server.admin).await?.json();
                fastest = fastest.min(began.elapsed());

                let groups = page["stuck_groups"].as_array().into_iter().flatten();
                let keys: u64 = groups.filter_map(|group| group["keys"].as_u64()).sum();
                ensure!(
                    page["scanned"] == plan.stuck && keys == expected_keys,
                    "{path}: {keys} keys"
                );
            }
            Ok(fastest)
        };

        let reading = fastest("/api/v1/keys?asking=true", 0).await?;
        let grouping = fastest("/api/v1/keys?stuck=true", plan.stuck).await?;
        is_quick &= grouping <= 2 * reading;
        print(format!("| {kind:?} | {} ms | {} ms |", reading.as_millis(), grouping.as_millis()));
    }
    Ok(is_quick)
}
