//! `latchkey up`: the server and Envoy in front of a service on this machine.

mod addresses;
mod arguments;
mod child;
mod envoy;
mod gateway;
mod sample;
mod server;

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use tokio::signal::unix::{SignalKind, signal};

use crate::config::{default_data_dir, process_variables};
use crate::output::print;
pub(crate) use arguments::UpArguments;
use gateway::Gateway;

/// Runs the gateway until a signal stops it.
pub(crate) async fn run(arguments: &UpArguments) -> Result<()> {
    let (folder, _lock) = folder(arguments)?;
    let program = envoy::find(arguments.envoy.as_deref(), &folder)?;
    let gateway = Gateway::prepare(arguments, folder).await?;
    let (mut interrupt, mut terminate) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let mut signalled =
        async || tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} };
    let start = async {
        let (server, dashboard) = server::start(arguments, &gateway).await?;
        let envoy = envoy::start(&program, &gateway).await?;
        print(&invitation(arguments, &gateway, &dashboard));
        anyhow::Ok((server, envoy))
    };
    let (mut server, mut envoy) = tokio::select! {
        started = start => started?,
        () = signalled() => return Ok(()),
    };
    let ended = tokio::select! {
        error = server.ended() => Err(error),
        error = envoy.ended() => Err(error),
        () = signalled() => Ok(()),
    };
    if ended.is_ok() {
        tokio::select! { () = envoy::drain(gateway.envoy_admin) => {}, () = signalled() => {} }
    }
    envoy.stop().await;
    server.stop().await;
    child::log("up", "stopped");
    ended
}

/// The data directory, and its lock. Two services in one directory would get each other's responses.
fn folder(arguments: &UpArguments) -> Result<(PathBuf, File)> {
    let default = || Some(default_data_dir(&process_variables())?.join("up"));
    let folder =
        arguments.data_dir.clone().or_else(default).context("HOME is not set. Pass --data-dir")?;
    let made = DirBuilder::new().recursive(true).mode(0o700).create(&folder);
    let (lock, name) = (made.and_then(|()| File::create(folder.join("up.lock"))), folder.display());
    let lock = lock.map_err(|error| {
        anyhow::anyhow!("cannot write to {name}: {error}. Pass another --data-dir")
    })?;
    let locked = lock.try_lock().ok();
    locked.with_context(|| {
        format!("another `latchkey up` uses {name}. Stop it, or pass another --data-dir")
    })?;
    Ok((folder.canonicalize()?, lock))
}

fn invitation(arguments: &UpArguments, gateway: &Gateway, dashboard: &str) -> String {
    let address = addresses::reachable(gateway.listen);
    let (service, hint) = match arguments.upstream {
        Some(_) => (
            gateway.upstream.to_string(),
            "Use a path and a body that your service knows, and that a rule matches.".to_owned(),
        ),
        None => (
            "a sample payment service".to_owned(),
            format!("Or press Pay twice at http://{address}/"),
        ),
    };
    let api_key =
        gateway.api_key.iter().map(|key| format!(" -H 'x-api-key: {key}'")).collect::<String>();
    let folder = gateway.folder.display().to_string();
    let quoted = folder.replace('\'', r"'\''");
    // Keys are kept, so each start needs its own.
    let key = format!("order-{}", getrandom::u32().unwrap_or_default());
    format!(
        "
Latchkey is ready at http://{address}, in front of {service}.

Send this twice. The second response is a replay.
  curl -i http://{address}/payments -H 'idempotency-key: {key}'{api_key} \\
    -H 'content-type: application/json' -d '{{\"amount\":1200,\"currency\":\"EUR\",\"reference\":\"{key}\"}}'

{hint}

Dashboard  {dashboard}
           After a 500 or a timeout, a key waits there for your decision, and retries get 409.
Data       {folder}
Own rules  Copy example-rules.json from there, and pass it with --config.
Token      (cd '{quoted}' && set -a && . ./latchkey.env && latchkey token create --data-dir . --name me --role operator)
           `latchkey keys` needs one. From then on, you also sign in with it.

Ctrl-C stops everything.

"
    )
}
