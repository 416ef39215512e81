//! `latchkey apply`: checks new rules, and gives them to a running Envoy.
//!
//! An observing gateway reports a request only after its response, so a retry that came during the
//! switch to enforcing would run again. The switch therefore takes two files. The first pauses the
//! rules, and the second follows when no gateway has an observed request left.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use latchkey_api::gateways::WORKER_SILENCE_MAX_S;
use latchkey_envoy_files::{
    Document, IntoError, Lint, NewRules, RulesFile, as_lines, brief, human,
};
use tokio::time::{Instant, sleep};

use super::GatewayArguments;
use super::fleet::{Fleet, NOT_SEEN, Obstacle};
use super::gateway::{Gateway, POLL_INTERVAL};
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::output::{print, print_aside};

/// How long the other gateways get to load the pause, and to say so. A worker that has just ended
/// counts as silent before then.
const FLEET_PATIENCE: Duration = Duration::from_secs(WORKER_SILENCE_MAX_S + 2);

const FLEET_POLL_INTERVAL: Duration = Duration::from_millis(250);

const STILL_PAUSED: &str = "The rules stay paused, and their new requests get 503. To end the \
                            pause without enforcing, apply the old rules.\n";

/// The arguments of `apply`.
#[derive(Args, Debug)]
#[command(mut_arg("json", |json| json.hide(true)))]
pub struct ApplyArguments {
    /// Your rules, as JSON
    #[arg(value_name = "FILE")]
    rules: PathBuf,

    /// Accept this finding, such as keys-forgotten. With enforced-now, do not ask the server about other
    /// gateways. Repeat it for more
    #[arg(long, value_name = "FINDING", value_parser = finding)]
    despite: Vec<Lint>,

    /// The silent gateways with this name have stopped, so a switch to enforcing need not wait for them.
    /// Repeat it for more
    #[arg(long, value_name = "NODE")]
    gone: Vec<String>,

    /// How long a switch to enforcing waits for observed requests
    #[arg(long, value_name = "DURATION", default_value = "90s")]
    timeout: humantime::Duration,

    #[command(flatten)]
    gateway: GatewayArguments,

    #[command(flatten)]
    server: ServerArguments,
}

fn finding(id: &str) -> Result<Lint, &'static str> {
    let known = Lint::ALL.iter().find(|lint| lint.id() == id);
    known.copied().ok_or("unknown finding. `latchkey explain` lists their names")
}

pub(crate) async fn run(arguments: &ApplyArguments) -> Result<(), Failure> {
    let rules = Document::read(&arguments.rules)?;
    let mut gateway = Gateway::open(&arguments.gateway).await?;
    gateway.ensure_restarted()?;

    let new = match gateway.installed.with_rules(&rules, &arguments.despite) {
        Ok(new) => new,
        Err(IntoError::Input(error)) => return Err(error.into()),
        Err(IntoError::Refused(findings)) => {
            print_aside(&human(&findings));
            let reason = "Nothing was changed. Follow the fix, or accept what a finding says with \
                          `--despite FINDING`.";
            return Err(Failure::NotDone(reason.to_owned()));
        }
    };
    let paused = with_paused_rules(&new.files, &new.switching)?;
    let fleet = ask_fleet(&gateway.files, &new, &paused, arguments)?;
    print_aside(&(brief(&new.findings) + &as_lines(&new.reasons)));

    let mut result = Ok(());
    if !new.switching.is_empty() {
        result = pause_until_enforceable(&mut gateway, paused, fleet, arguments).await;
    }
    if result.is_ok() {
        result = gateway.load(new.files).await;
    }

    if gateway.is_switching()? {
        print_aside(STILL_PAUSED);
    }
    result?;

    for path in gateway.paused_paths()? {
        print_aside(&format!("{path} is still paused. End that with `latchkey resume`.\n"));
    }
    for listener in gateway.installed.unguarded_listeners() {
        print_aside(&format!("The rules do not hold for {listener}, which has no Latchkey.\n"));
    }
    print(&gateway.summary());
    Ok(())
}

fn with_paused_rules(files: &[RulesFile], rules: &[String]) -> Result<Vec<RulesFile>, Failure> {
    let paused = |file: &RulesFile| file.pausing(&file.config()?.paused.paths, rules);
    Ok(files.iter().map(paused).collect::<Result<_, _>>()?)
}

/// Fails if other gateways forbid the change, or if a pause could not end, as without a server.
/// Returns the fleet that a switch to enforcing has to wait for.
fn ask_fleet(
    old: &[RulesFile],
    new: &NewRules,
    paused: &[RulesFile],
    ApplyArguments { despite, gone, server, .. }: &ApplyArguments,
) -> Result<Option<Fleet>, Failure> {
    if !new.abandoned.is_empty() && !despite.contains(&Lint::KeysForgotten) {
        let fleet = Fleet::new(server, old.iter(), &new.abandoned);
        fleet.and_then(|fleet| fleet.ensure_none_enforces()).inspect_err(|_| {
            print_aside(
                "Nothing was changed. Before a paused rule observes again, a server must say that \
                 no gateway enforces it. To accept the risk, add `--despite keys-forgotten`.\n",
            );
        })?;
    }

    if new.switching.is_empty() || despite.contains(&Lint::EnforcedNow) {
        return Ok(None);
    }
    let fleet =
        Fleet::new(server, paused.iter().chain(&new.files), &new.switching).and_then(|fleet| {
            let fleet = fleet.without_gone(gone)?;
            fleet.obstacle()?;
            Ok(fleet)
        });
    if fleet.as_ref().is_err_and(|failure| !matches!(failure, Failure::NotDone(_))) {
        print_aside(
            "Nothing was changed. Before a rule enforces, a server must say that no other gateway \
             still observes. If there is no other, add `--despite enforced-now`.\n",
        );
    }
    fleet.map(Some)
}

/// Loads the `paused` files, and returns when their rules can enforce.
async fn pause_until_enforceable(
    gateway: &mut Gateway,
    paused: Vec<RulesFile>,
    fleet: Option<Fleet>,
    arguments: &ApplyArguments,
) -> Result<(), Failure> {
    let was_paused = gateway.has(&paused);
    gateway.load(paused).await?;
    if gateway.is_write_only() && !was_paused {
        print(&gateway.summary());
        let reason = "These files only pause the rules. As soon as each gateway has them, run this \
                      command again, for the files that enforce.";
        return Err(Failure::NotDone(reason.to_owned()));
    }

    print_aside("Paused until this command succeeds. Waiting for observed requests to end.\n");
    let deadline = Instant::now() + *arguments.timeout;
    wait_for_own_requests(gateway, deadline).await?;
    match fleet {
        Some(fleet) => wait_for_fleet(&fleet, deadline).await,
        None => Ok(()),
    }
}

async fn wait_for_own_requests(gateway: &Gateway, deadline: Instant) -> Result<(), Failure> {
    while gateway.finishes_observing().await? {
        if Instant::now() >= deadline {
            let reason = "Observed requests are still running, or Envoy reaches no server to report \
                          them. Run this command again.";
            return Err(Failure::NotDone(reason.to_owned()));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn wait_for_fleet(fleet: &Fleet, deadline: Instant) -> Result<(), Failure> {
    let patience = deadline.min(Instant::now() + FLEET_PATIENCE);
    while let Some(obstacle) = fleet.obstacle()? {
        let (limit, what) = match obstacle {
            Obstacle::Observing(nodes) => (
                patience,
                format!(
                    "These gateways still observe: {nodes}. Apply the rules there too, or give \
                     them these files"
                ),
            ),
            Obstacle::Finishing(nodes) => (
                deadline,
                format!("These gateways have not reported all observed requests: {nodes}. Wait"),
            ),
            Obstacle::NotSeen => (patience, NOT_SEEN.to_owned()),
        };
        if Instant::now() >= limit {
            let reason = format!("{what}, and then run this command again.");
            return Err(Failure::NotDone(reason));
        }
        sleep(FLEET_POLL_INTERVAL).await;
    }
    Ok(())
}
