//! `latchkey check`. It checks files, a recorded purchase, or the running system.

mod production;
mod requests;

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;
use latchkey_envoy_files::{
    InputError, Network, Output, check_start, findings_in_files, json, report,
};

use crate::output::is_terminal;

pub(crate) const HELP: &str = "\
Exit codes:
  0  no errors; there may be warnings and notes
  1  at least one error, or with --strict at least one warning
  2  a file is unreadable or invalid; standard error has the reason

With --requests, the code is 1 if the rules fail the recording. With --production, it is 1 if an item
fails, or cannot be verified.

`latchkey explain NAME` explains each finding and item.

Examples:
  latchkey check rules.json
  latchkey check rules.json --envoy envoy.yaml --strict
  latchkey check --envoy envoy.yaml --json
  latchkey check --envoy http://127.0.0.1:9901
  latchkey check --start --envoy envoy.yaml
  latchkey check --production --envoy envoy.yaml --accept backup
  latchkey check --requests purchase.har
  latchkey check rules.json --requests purchase.har
  latchkey check new.json --against old.json
  latchkey check new.json --against http://127.0.0.1:9901
  latchkey check --envoy envoy.yaml --round-trip-ms 90 --mbit-per-s 100
  istioctl proxy-config all POD -o json | latchkey check --envoy -";

/// The arguments of `check`.
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("input").required(true).multiple(true))]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct CheckArguments {
    /// Your rules, as JSON. With --envoy, a warning says if Envoy's file is out of date
    #[arg(value_name = "FILTER", group = "input")]
    pub filter: Option<PathBuf>,

    /// Envoy's configuration: a file, `-` for standard input, or the address of a running Envoy's
    /// admin endpoint, as http://127.0.0.1:9901
    ///
    /// Files are YAML or JSON: a bootstrap, a file of resources, a ConfigMap with these, or Envoy's
    /// /config_dump.
    #[arg(long, value_name = "SOURCE", group = "input")]
    pub envoy: Option<PathBuf>,

    /// A file from which Envoy loads listeners, routes or clusters, such as lds.yaml. Repeat it for more
    #[arg(long, value_name = "FILE", requires = "envoy")]
    pub resources: Vec<PathBuf>,

    /// The configuration that you replace: the filter's JSON, or anything that --envoy takes
    ///
    /// Reports what the change does to stored keys, and how to keep them.
    #[arg(long, value_name = "OLD")]
    pub against: Option<PathBuf>,

    /// Show what the rules do to a purchase that your browser has recorded, in a HAR file of up to 256 MiB
    ///
    /// Nothing is sent, and no cookie, credential or card number is printed. Without rules, the command lists
    /// the recorded calls.
    #[arg(long, value_name = "FILE", group = "input", conflicts_with_all = ["against", "round_trip_ms"])]
    pub requests: Option<PathBuf>,
    /// Check the timeouts for this round trip from the gateway, through the server, to the store
    #[arg(long, value_name = "N")]
    pub round_trip_ms: Option<u32>,

    /// Bandwidth of the slowest link. Also checks that the largest response can be sent in time
    #[arg(long, value_name = "N", requires = "round_trip_ms")]
    pub mbit_per_s: Option<NonZeroU32>,

    /// Check only that the filter can start in this environment: its rules are valid, and their variables
    /// are set. Run this before Envoy starts
    #[arg(long, requires = "envoy", conflicts_with_all = ["filter", "against", "requests", "production", "json"])]
    pub start: bool,

    /// Exit with 1 if there are warnings
    #[arg(long)]
    pub strict: bool,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    production: production::ProductionArguments,
}

pub(crate) fn run(arguments: &CheckArguments) -> Output {
    let network = Network {
        round_trip_ms: arguments.round_trip_ms.unwrap_or(0),
        mbit_per_s: arguments.mbit_per_s,
    };
    let checked = match &arguments.requests {
        Some(recording) => requests::run(recording, arguments),
        None if arguments.start => can_start(arguments),
        None if arguments.production.production => production::run(arguments, network),
        None => check_files(arguments, network),
    };
    checked.unwrap_or_else(|error| Output::unusable(&error, arguments.json))
}

fn can_start(arguments: &CheckArguments) -> Result<Output, InputError> {
    if let Some(envoy) = &arguments.envoy {
        check_start(envoy, &arguments.resources, &|name| std::env::var(name).ok())?;
    }
    Ok(Output { stdout: "The filter can start.\n".to_owned(), stderr: String::new(), code: 0 })
}

fn check_files(arguments: &CheckArguments, network: Network) -> Result<Output, InputError> {
    let [filter, envoy, old] =
        [&arguments.filter, &arguments.envoy, &arguments.against].map(Option::as_deref);
    let findings = findings_in_files(filter, envoy, &arguments.resources, old, network)?;

    let stdout = if arguments.json { json(&findings) } else { report(&findings) };
    let code = findings.exit_code(arguments.strict);

    // A CI job may treat any text on standard error as a failure. So a check that passes shows the
    // hint only at a terminal, and only if it would fail with --strict.
    let is_strict = true;
    let shows_hint =
        !arguments.json && (code > 0 || (is_terminal() && findings.exit_code(is_strict) > 0));
    let stderr = match findings.all().first() {
        Some(worst) if shows_hint => format!("See `latchkey explain {}`.\n", worst.lint.id()),
        Some(_) | None => String::new(),
    };
    Ok(Output { stdout, stderr, code })
}
