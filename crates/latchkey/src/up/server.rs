//! Starts `latchkey serve` as a child process of `latchkey up`, with the local gateway's addresses
//! and secrets.

use std::process::Stdio;

use anyhow::{Context as _, Result};

use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

use super::addresses::dashboard_url;

use super::arguments::UpArguments;
use super::child::{Child, command};
use super::gateway::Gateway;
use crate::config::WEBHOOK_SECRET_VARIABLE;
use crate::store::NEW_STORE_TARGET;

/// Returns the server when it is ready, and how to open its dashboard.
pub(super) async fn start(arguments: &UpArguments, gateway: &Gateway) -> Result<(Child, String)> {
    // A new store is no mistake here.
    let log_filter = format!("warn,{NEW_STORE_TARGET}=off");
    let mut command = command(&std::env::current_exe()?);
    command
        .args([
            "serve",
            "--metrics-listen",
            "off",
            "--log",
            &log_filter,
            "--store-must-exist=false",
            "--data-dir",
        ])
        .arg(&gateway.folder);
    command.args([
        "--listen",
        &gateway.state.to_string(),
        "--admin-listen",
        &gateway.dashboard.to_string(),
    ]);
    pass_webhook_settings(&mut command, arguments, gateway);

    // The last variable is the filter's token.
    let mut secrets: Vec<_> = gateway.variables.iter().map(|(_, value)| value.as_str()).collect();
    if let Some(token) = secrets.pop() {
        command.env("LATCHKEY_TOKEN", token);
    }
    command.env("LATCHKEY_SECRET", secrets.join(" ")).stdout(Stdio::piped());

    let mut server = Child::start("server", &mut command, shorten)?;
    // It prints all its addresses at once.
    let mut printed = Vec::with_capacity(4096);
    if server.stdout().context("no output")?.read_buf(&mut printed).await? == 0 {
        return Err(server.ended().await);
    }

    let printed = String::from_utf8_lossy(&printed);
    let sign_in_link = printed.split_whitespace().last().unwrap_or_default();
    let hint = if sign_in_link.contains("/login") {
        "The link signs in one browser, within 10 minutes. Each start prints a new one."
    } else {
        "Sign in with your token."
    };
    Ok((server, format!("{sign_in_link}\n           {hint}")))
}

/// Passes on the settings of questions and notifications, which the server checks.
fn pass_webhook_settings(command: &mut Command, arguments: &UpArguments, gateway: &Gateway) {
    command.args(arguments.ask.iter().map(|value| format!("--ask={value}")));
    command.args(arguments.ask_trial.iter().map(|value| format!("--ask-trial={value}")));
    command.args(arguments.ask_rate.map(|rate| format!("--ask-rate={rate}")));
    if let Some(url) = &arguments.notify_url {
        let dashboard = dashboard_url(gateway.dashboard);
        command.args([format!("--notify-url={url}"), format!("--dashboard-url={dashboard}")]);
    }
    if let Some(file) = &arguments.webhook_secret_file {
        command.arg("--webhook-secret-file").arg(file);
    } else if let Some(secret) = std::env::var_os(WEBHOOK_SECRET_VARIABLE) {
        command.env(WEBHOOK_SECRET_VARIABLE, secret);
    }
}

/// What `up` logs of a line of the server's log.
fn shorten(line: &str) -> &str {
    // `up` prints a time of its own.
    match line.split_once(' ') {
        Some((time, rest)) if humantime::parse_rfc3339(time).is_ok() => rest.trim_start(),
        Some(_) | None => line,
    }
}
