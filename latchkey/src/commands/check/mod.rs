//! `latchkey check`. The crate `latchkey-envoy-files` does the work.

mod requests;

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;
use latchkey_envoy_files::{Network, Output, check_files_against};

pub(crate) const HELP: &str = "\
Exit codes:
  0  no errors; there may be warnings and notes
  1  at least one error, or with --strict at least one warning
  2  a file is unreadable or invalid; standard error has the reason

Each finding names its place in the manual, such as docs/check.md#failure-policy-open. That path
works in the repository, and after the address of a packaged server's dashboard.

Examples:
  latchkey check filter.json
  latchkey check filter.json --envoy envoy.yaml
  latchkey check --envoy envoy.yaml --json
  latchkey check --envoy http://127.0.0.1:9901
  latchkey check --requests purchase.har
  latchkey check filter.json --requests purchase.har
  latchkey check new.json --against old.json
  latchkey check new.json --against http://127.0.0.1:9901
  latchkey check --envoy envoy.yaml --round-trip-ms 90 --mbit-per-s 100
  istioctl proxy-config all POD -o json | latchkey check --envoy -";

/// The arguments of `check`.
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("input").required(true).multiple(true))]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct CheckArguments {
    /// The filter's configuration, JSON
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
    /// the calls that could pay.
    #[arg(long, value_name = "FILE", group = "input", conflicts_with_all = ["against", "round_trip_ms"])]
    pub requests: Option<PathBuf>,
    /// Check the timeouts for this round trip from the gateway, through the server, to the store
    #[arg(long, value_name = "N")]
    pub round_trip_ms: Option<u32>,

    /// Bandwidth of the slowest link. Also checks that the largest response can be sent in time
    #[arg(long, value_name = "N", requires = "round_trip_ms")]
    pub mbit_per_s: Option<NonZeroU32>,

    /// Exit with 1 if there are warnings
    #[arg(long)]
    pub strict: bool,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

pub(crate) fn run(arguments: CheckArguments) -> Output {
    if let Some(recording) = &arguments.requests {
        return requests::run(recording, &arguments);
    }
    let CheckArguments { filter, envoy, resources, against, strict, json, .. } = arguments;
    let round_trip_ms = arguments.round_trip_ms.unwrap_or(0);
    let network = Network { round_trip_ms, mbit_per_s: arguments.mbit_per_s };
    let [filter, envoy, old] = [&filter, &envoy, &against].map(Option::as_deref);
    check_files_against(filter, envoy, &resources, old, network, strict, json)
}
