//! `latchkey drain`: lets an Envoy finish its work before you stop it.

use clap::Args;

use super::shared::failure::Failure;
use crate::drain::{Drain, EnvoyAdmin, HiddenGauges, Outcome, is_forbidden};
use crate::output::{print, print_aside};

pub(crate) const HELP: &str = "\
A drain cannot be undone: Envoy takes connections again only after a restart.

Exit codes:
  0  drained
  1  work was left at the timeout
  2  wrong usage
  3  Envoy's admin endpoint is unavailable

Examples:
  latchkey drain --envoy http://127.0.0.1:9901 --stop";

const NO_SERVER: &str = "This gateway reaches no server. Start one with the address, token and TLS \
    settings that the gateway has now, and run this command again.";

const ALLOW_PATHS: &str = "If Envoy's file has `admin.allow_paths`, `latchkey check` names the \
    entries that it lacks.";

/// The arguments of `drain`.
#[derive(Args, Debug)]
pub struct DrainArguments {
    /// Envoy's admin endpoint
    #[arg(long, value_name = "URL")]
    envoy: String,
    /// When to give up on unfinished work. Allow 70 s more than your rules' timeout and their time for late answers
    #[arg(long, value_name = "DURATION", default_value = "400s")]
    timeout: humantime::Duration,
    /// Stop Envoy as soon as it is drained, so that no idle connection brings another request
    #[arg(long)]
    stop: bool,
}

pub(crate) async fn run(arguments: &DrainArguments) -> Result<(), Failure> {
    let (drain, outcome) = drain(arguments).await.map_err(|error| {
        let advice = if is_forbidden(&error) {
            format!("{ALLOW_PATHS} Envoy reads them only when it starts. For this restart")
        } else if error.is::<HiddenGauges>() {
            "Let `stats_matcher` keep `wasmcustom.` and `http.`. For this restart".to_owned()
        } else {
            "Pass the address under `admin` in Envoy's file. If it has none".to_owned()
        };
        Failure::Unreachable(format!(
            "{error:#}. {advice}, stop the traffic to Envoy yourself, and wait until your slowest \
             request has ended (docs/upgrading.md#the-drain)."
        ))
    })?;

    match outcome {
        Outcome::Drained { .. } if arguments.stop => {
            drain.stop_envoy().await.map_err(|error| {
                let advice = if is_forbidden(&error) {
                    format!("Stop it yourself, and then start Envoy. {ALLOW_PATHS}")
                } else {
                    "Check that its process has ended, and then start Envoy.".to_owned()
                };
                Failure::Unreachable(format!("{error:#}. {advice}"))
            })?;
            print("Drained and stopped. Start Envoy now, unless its supervisor does that.\n")
        }
        Outcome::Drained { has_connections: false } => {
            print("Drained. Stop or restart Envoy now.\n")
        }
        Outcome::Drained { has_connections: true } => print(
            "Idle connections can still bring a request, which a restart would cut off. Unless this \
             command line stops Envoy at once, run the drain again with --stop.\n",
        ),
        Outcome::TimedOut { unfinished, reaches_no_server } => {
            let next_step = if reaches_no_server { NO_SERVER } else { "Run this command again." };
            return Err(Failure::NotDone(format!(
                "Not drained after {}. A stop would lose {unfinished}. {next_step} If you stop \
                 Envoy anyway, keys can get stuck, and retries of observed requests can run again.",
                arguments.timeout
            )));
        }
    }
    Ok(())
}

async fn drain(arguments: &DrainArguments) -> anyhow::Result<(Drain, Outcome)> {
    let admin = EnvoyAdmin::new(&arguments.envoy);
    let drain = Drain::new(admin, *arguments.timeout, show_progress).await?;

    print_aside("Failing Envoy's health check. Its clients get up to a minute to leave.\n");
    drain.leave_rotation().await?;

    print_aside("Closing Envoy's listeners.\n");
    let outcome = drain.finish().await?;
    Ok((drain, outcome))
}

fn show_progress(work: &str) {
    print_aside(&format!("Waiting for {work}.\n"));
}
