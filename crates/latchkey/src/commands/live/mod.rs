//! The commands that change the rules of a running Envoy: `apply`, `pause` and `resume`.

pub(crate) mod apply;
mod fleet;
mod gateway;
pub(crate) mod pause;

use std::path::PathBuf;

use clap::Args;

pub(crate) const HELP: &str = "\
Run this on Envoy's machine, after `latchkey envoy-config --into envoy.yaml --write` and one restart.
For a fleet, run it on each machine, or use --write-only and copy the folder `latchkey` to each.

Exit codes:
  0  Envoy runs the new rules, or --write-only has written them
  1  not done, or a switch to enforcing is still paused
  2  wrong usage, an invalid file, or rules that need `envoy-config --into`
  3  Envoy's admin endpoint or the server is unavailable
  4  Envoy has failed to take the new rules and the old ones, so it is unknown which run

Examples:
  latchkey apply rules.json
  latchkey apply rules.json --despite keys-forgotten
  latchkey pause /v1/payouts
  latchkey resume";

/// The Envoy whose rules change.
#[derive(Args, Debug)]
struct GatewayArguments {
    /// The file that Envoy has started with
    #[arg(long, value_name = "FILE", default_value = "envoy.yaml")]
    into: PathBuf,

    /// A file from which Envoy loads listeners or clusters, such as lds.yaml. Repeat it for more
    #[arg(long, value_name = "FILE")]
    resources: Vec<PathBuf>,

    /// Envoy's admin endpoint [default: the address in its file]
    #[arg(long, value_name = "URL")]
    envoy: Option<String>,

    /// No Envoy runs with these files, so only write them, to copy them to your gateways
    #[arg(long, conflicts_with = "envoy")]
    write_only: bool,
}
