//! `latchkey up`: the server and Envoy in front of a service on this machine.

mod addresses;
mod arguments;
mod child;
mod envoy;
mod example;
mod gateway;
mod questions;
mod rules;
mod sample;
mod server;

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::config::{default_data_dir, has_own_store, process_variables};
use crate::output::print;
use crate::running_up::RunningUp;
pub(crate) use arguments::UpArguments;
use gateway::Gateway;

/// Runs the gateway until a signal stops it.
pub(crate) async fn run(arguments: &UpArguments) -> Result<()> {
    // First, so that a mistake in a flag writes and downloads nothing.
    let rules = rules::chosen(arguments)?;
    let upstream_tls = gateway::upstream_tls(arguments)?;
    let (folder, _lock) = folder(arguments)?;
    let rules = rules::with_old_keys(rules, &folder);
    let program = envoy::find(arguments.envoy.as_deref(), &folder)?;
    let gateway = Gateway::prepare(arguments, rules, upstream_tls, folder).await?;

    let mut stop_signals = StopSignals::listen()?;
    let start = async {
        let (server, dashboard) = server::start(arguments, &gateway).await?;
        let envoy = envoy::start(&program, &gateway).await?;
        // The registration lets other commands find this `up`. Without it they need flags, which
        // the printed text then shows.
        let registration = described(&gateway).register().ok();
        let token = token_command(&gateway, registration.is_some());
        print(&invitation(arguments, &gateway, &dashboard, &token));
        anyhow::Ok((server, envoy, registration))
    };
    let (mut server, mut envoy, registration) = tokio::select! {
        started = start => started?,
        () = stop_signals.next() => return Ok(()),
    };

    // Run until the server or Envoy fails, or a signal arrives.
    let ended = tokio::select! {
        error = server.ended() => Err(error),
        error = envoy.ended() => Err(error),
        () = stop_signals.next() => Ok(()),
    };
    // After a signal, let running requests finish. A second signal ends that wait.
    if ended.is_ok() {
        tokio::select! {
            () = envoy::drain(gateway.envoy_admin) => {}
            () = stop_signals.next() => {}
        }
    }

    drop(registration);
    envoy.stop().await;
    server.stop().await;
    child::log("up", "stopped");
    ended
}

/// Ctrl-C and `SIGTERM`.
struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    fn listen() -> Result<Self> {
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        Ok(Self { interrupt, terminate })
    }

    /// Waits for the next of either signal.
    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// The data directory, and its lock. Two services in one directory would get each other's
/// responses.
fn folder(arguments: &UpArguments) -> Result<(PathBuf, File)> {
    let default = || Some(default_data_dir(&process_variables())?.join("up"));
    let folder =
        arguments.data_dir.clone().or_else(default).context("HOME is not set. Pass --data-dir")?;
    let name = folder.display();

    let made = DirBuilder::new().recursive(true).mode(0o700).create(&folder);
    let lock = made.and_then(|()| File::create(folder.join("up.lock"))).map_err(|error| {
        anyhow::anyhow!("cannot write to {name}: {error}. Pass another --data-dir")
    })?;
    ensure!(
        lock.try_lock().is_ok(),
        "another `latchkey up` uses {name}. Stop it, or pass another --data-dir"
    );

    Ok((folder.canonicalize()?, lock))
}

fn described(gateway: &Gateway) -> RunningUp {
    let mut secret_names: Vec<_> = gateway.variables.iter().map(|(name, _)| name.clone()).collect();
    // The last variable is the filter's token.
    secret_names.pop();
    let admin = addresses::reachable(gateway.dashboard);
    RunningUp { data_dir: gateway.folder.clone(), admin, secret_names }
}

/// The command that creates a token. It names the store only if `latchkey token` would not find it.
fn token_command(gateway: &Gateway, is_registered: bool) -> String {
    let create = "latchkey token create --name me --role operator";
    let is_alone = RunningUp::all().len() == 1 && !has_own_store(&process_variables());
    if is_registered && is_alone {
        return format!("export LATCHKEY_ADMIN_TOKEN=\"$({create})\"");
    }

    let folder = gateway.folder.display().to_string().replace('\'', r"'\''");
    format!(
        "export LATCHKEY_SERVER=http://{} LATCHKEY_ADMIN_TOKEN=\"$(cd '{folder}' && set -a && \
         . ./latchkey.env && {create} --data-dir .)\"",
        addresses::reachable(gateway.dashboard)
    )
}

/// The text that says that the gateway is ready, and what to try.
fn invitation(arguments: &UpArguments, gateway: &Gateway, dashboard: &str, token: &str) -> String {
    let address = addresses::reachable(gateway.listen);
    let service = match arguments.upstream {
        Some(_) => &gateway.upstream,
        None => "a sample payment service",
    };
    let hint = hint(arguments, gateway, dashboard);
    let folder = gateway.folder.display();

    let has_sessions = gateway.example.session.is_some();
    let task = if has_sessions {
        "Send this twice. If the requests overlap, only one runs, and both get its response."
    } else {
        "Send this twice. The second response is a replay."
    };
    let failure = if has_sessions { "a timeout" } else { "a 500 or a timeout" };
    let unknown_outcome = if has_sessions {
        "the session stays taken for up to five minutes"
    } else if arguments.ask.is_empty() {
        "a key waits there for your decision, and retries get 409"
    } else {
        "Latchkey asks your service. The key's page shows the answers"
    };

    // Keys are kept, so each start needs its own.
    let key = format!("payment-{}", getrandom::u32().unwrap_or_default());
    let curl = gateway.example.curl(&address.to_string(), &key, gateway.api_key.as_deref());
    format!(
        "
Latchkey is ready at http://{address}, in front of {service}.

{task}
  {curl}

{hint}

Dashboard  {dashboard}
           After {failure}, {unknown_outcome}.
Data       {folder}
Own rules  Copy example-rules.json from there, and pass it with --config.
Token      {token}
           `latchkey keys` needs one. From then on, you also sign in with it.

Ctrl-C stops everything.

"
    )
}

/// What else to try, after the first two requests.
fn hint(arguments: &UpArguments, gateway: &Gateway, dashboard: &str) -> String {
    let mut lines = Vec::new();
    if !arguments.path.is_empty() {
        lines.push(format!(
            "Only requests to exactly {} are guarded, and no path below.",
            arguments.path.join(" and ")
        ));
    }

    let example = &gateway.example;
    if example.session.is_some() {
        lines.push(
            "A request that comes later, and after any cooldown, runs again. Your service must \
             refuse that itself."
                .to_owned(),
        );
    }
    if !example.order.is_empty() {
        lines.push("Then change only the key. The order is not paid again.".to_owned());
        if arguments.config.is_none() && arguments.path.is_empty() {
            let line = "Each POST and PATCH without an order gets 400.";
            lines.push(line.to_owned());
        } else if arguments.path.len() > 1 {
            lines.push(
                "All paths share their orders. A refund needs its own rule, in --config."
                    .to_owned(),
            );
        }
    }

    // The sample's page sends its order only in this field.
    let page_has_order =
        example.order.iter().all(|part| part.path().is_some_and(|path| path == ["reference"]));
    if arguments.upstream.is_some() {
        lines.push(
            "Use a path and a body that your service knows, and that a rule matches.".to_owned(),
        );
    } else if page_has_order && example.session.is_none() && example.path == sample::PATH {
        // The page passes the one-time link on to the dashboard. A fragment reaches no server.
        let once = dashboard.split(['?', '\n']).find(|part| part.starts_with("once="));
        let fragment = once.map(|once| format!("#{once}")).unwrap_or_default();
        let address = addresses::reachable(gateway.listen);
        lines.push(format!("Or press Pay twice at http://{address}/{fragment}"));
    }
    lines.join("\n")
}
