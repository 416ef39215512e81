//! The command line.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::builder::ArgPredicate::IsPresent;
use clap::{Args, Parser, Subcommand};
use latchkey_check::{Endpoint, IMAGE, Platform, STATE_SERVICE, Target};

use crate::config::Flags;

pub mod deprecated;
pub mod keys;
pub mod operator;
pub mod settle;
pub mod shared;
pub mod store;
pub mod token;
pub mod up;

use operator::OperatorCommand;

/// Makes unsafe HTTP requests safe to retry, at the gateway.
#[derive(Debug, Parser)]
#[command(name = "latchkey", version = crate::VERSION, propagate_version = true)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a gateway in front of a service on this machine
    ///
    /// Runs the server on SQLite, and Envoy with the filter, until you press Ctrl-C. It guards each POST
    /// and PATCH that has an Idempotency-Key. Keys and the secret are kept for the next start.
    #[command(after_long_help = up::EXAMPLES)]
    Up(up::UpArguments),

    /// Serve the state that filters share
    ///
    /// By default, the server keeps the state in a SQLite file in your data directory, and listens
    /// on 127.0.0.1:7070. The first line of standard output ends with the endpoint's URL, unless you
    /// pass --only admin. Logs go to standard error. If JSON logs and the output go to one place,
    /// such as a terminal or a container's log, the output is JSON too: see --output-format.
    #[command(after_long_help = AFTER_SERVE)]
    Serve(Box<ServeArguments>),

    /// Check a configuration of the filter, and the Envoy around it
    ///
    /// FILTER is the JSON configuration that Envoy passes to the filter. --envoy also checks Envoy's
    /// configuration. Without FILTER, the command uses the filter's configuration in that file.
    #[command(after_long_help = AFTER_CHECK)]
    Check(CheckArguments),

    /// Print an Envoy configuration with the filter
    ///
    /// It contains authentication, the filter and the clusters, and an internal listener if a rule
    /// needs one. With --for, these are manifests for Envoy Gateway or Istio. Findings of `latchkey
    /// check` go to standard error.
    ///
    /// If you redirect the output to a file, the command writes the filter and the secret next to it.
    #[command(after_long_help = AFTER_ENVOY_CONFIG)]
    EnvoyConfig(EnvoyConfigArguments),

    /// Print completions for your shell
    ///
    /// For bash, add this line to ~/.bashrc: source <(latchkey completion bash)
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },

    /// Commands for operators.
    #[command(flatten)]
    Operator(OperatorCommand),
}

const AFTER_SERVE: &str = "\
You can also set each option in the environment (LATCHKEY_METRICS_LISTEN) or in the TOML file
(metrics_listen). Options override the environment, and the environment overrides the file.

Filters need a token if the server listens on more than loopback. Set LATCHKEY_TOKEN, or write the
token to a file and pass --token-file. There is no option for the token itself, because other users
can read the options of a process.

Examples:
  latchkey serve
  latchkey serve --store redis://127.0.0.1:6379
  LATCHKEY_TOKEN=\"$(openssl rand -hex 32)\" latchkey serve --listen 0.0.0.0:7070";

const AFTER_CHECK: &str = "\
Exit codes:
  0  no errors; there may be warnings and notes
  1  at least one error, or with --strict at least one warning
  2  a file is unreadable or invalid; standard error has the reason

docs/check.md explains each finding.

Examples:
  latchkey check filter.json
  latchkey check filter.json --envoy envoy.yaml
  latchkey check --envoy envoy.yaml --json
  latchkey check --envoy http://127.0.0.1:9901
  latchkey check new.json --against old.json
  latchkey check new.json --against http://127.0.0.1:9901
  latchkey check --envoy envoy.yaml --round-trip-ms 90 --mbit-per-s 100
  istioctl proxy-config all POD -o json | latchkey check --envoy -";

const AFTER_ENVOY_CONFIG: &str = "\
Exit codes are those of `latchkey check`. Exit code 1 still prints the configuration.

Clients' API keys come from LATCHKEY_API_KEYS, as CLIENT:KEY,CLIENT:KEY. Without it, a gateway on loopback
takes the public keys of the manual, and any other gets a random key in latchkey.env.

Examples:
  latchkey envoy-config > envoy.yaml
  latchkey envoy-config --upstream payments.internal:8080 --state latchkey.internal:7070
  latchkey envoy-config --config filter.json --filter /etc/envoy/latchkey_plugin.wasm
  latchkey envoy-config --for envoy-gateway --target default/eg/http --state-tls /run/tls
  latchkey envoy-config --for istio-gateway --target istio-ingress/ingress/80 --config filter.json
  latchkey envoy-config --for istio-sidecar --target payments/payments/8080";
/// The arguments of `envoy-config`.
#[derive(Args, Debug)]
pub struct EnvoyConfigArguments {
    /// Print manifests for envoy-gateway, istio-gateway or istio-sidecar
    #[arg(long = "for", value_name = "PLATFORM", conflicts_with_all = ["listen", "upstream"])]
    pub platform: Option<Platform>,

    /// With --for: the namespace, name and listener or port of what to guard
    #[arg(long, value_name = "NAMESPACE/NAME/PORT", requires = "platform")]
    pub target: Option<Target>,

    /// IP address and port for clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:10000")]
    pub listen: SocketAddr,

    /// Host and port of your service
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    pub upstream: Endpoint,

    /// Host and port of `latchkey serve`. With --for, its Service is the default
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7070")]
    #[arg(default_value_if("platform", IsPresent, STATE_SERVICE))]
    pub state: Endpoint,

    /// Use TLS for --state, with the certificates in this directory on Envoy's machine
    #[arg(long, value_name = "DIRECTORY")]
    pub state_tls: Option<String>,

    /// With --for envoy-gateway: Envoy's name for the listener if it is not --target, such as tcp-80
    #[arg(long, value_name = "NAME", requires = "platform")]
    pub xds_listener: Option<String>,

    /// With --for: Envoy's name for a gateway's routes if it is not the usual one, such as http-80
    #[arg(long, value_name = "NAME", requires = "platform")]
    pub xds_routes: Option<String>,

    /// Path of the filter on Envoy's machine. With --for, its image
    #[arg(long, value_name = "FILE", default_value = "latchkey_plugin.wasm")]
    #[arg(default_value_if("platform", IsPresent, IMAGE))]
    pub filter: String,

    /// Ask nobody for an API key. Every caller then reaches every route of your service
    #[arg(long, conflicts_with = "platform")]
    pub no_authentication: bool,

    /// Write the filter and the secret to this directory [default: that of the output's file]
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "platform")]
    pub files: Option<PathBuf>,

    /// The filter's configuration, JSON
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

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
    /// Files are YAML or JSON: a bootstrap, a file of resources, or Envoy's /config_dump.
    #[arg(long, value_name = "SOURCE", group = "input")]
    pub envoy: Option<PathBuf>,

    /// The configuration that you replace: the filter's JSON, or anything that --envoy takes
    ///
    /// Reports what the change does to stored keys, and how to keep them.
    #[arg(long, value_name = "OLD")]
    pub against: Option<PathBuf>,

    /// Check the timeouts for this round trip from the gateway, through the server, to the store
    #[arg(long, value_name = "N")]
    pub round_trip_ms: Option<u32>,

    /// Also check that the largest response passes the slowest link, which has this speed
    #[arg(long, value_name = "N", requires = "round_trip_ms")]
    pub mbit_per_s: Option<NonZeroU32>,

    /// Exit with 1 if there are warnings
    #[arg(long)]
    pub strict: bool,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// The arguments of `serve`.
#[derive(Args, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct ServeArguments {
    /// Read settings from this TOML file [env: LATCHKEY_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// All other settings.
    #[command(flatten)]
    pub flags: Flags,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn no_flag_takes_a_secret() {
        let refused = Cli::try_parse_from(["latchkey", "serve", "--token", "hunter2"]);
        assert!(refused.is_err());
        let refused = Cli::try_parse_from(["latchkey", "me", "--token", "hunter2"]);
        assert!(refused.is_err());
    }
}
