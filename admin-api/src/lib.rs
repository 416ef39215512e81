//! The `latchkey` binary.
//!
//! [`cli`] is the command line and [`config`] the server's configuration. [`serve`] is the server:
//! the state endpoint for filters, health, metrics, and the [`admin`] API. [`client`] has the
//! commands that call this API.

#![forbid(unsafe_code)]
// They panic if the output is closed or the disk is full. Use `say` and `say_aside`.
#![deny(clippy::print_stderr, clippy::print_stdout)]

use std::io::Write as _;
use std::process::ExitCode;

use clap::Parser as _;
use latchkey_check::{
    Link, Manifests, Output, Values, check_files_against, envoy_config, manifests,
};

pub mod admin;
pub mod cli;
pub mod client;
pub mod config;
#[cfg(test)]
mod faulty;
pub mod logs;
mod loss;
mod namespaces;
pub mod serve;
pub mod store;

use cli::{CheckArguments, Cli, Command, EnvoyConfigArguments};

/// The version, with the commit if the build names one: `0.2.0+0123456789ab`.
const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// Runs this process's command.
#[must_use]
pub fn main() -> ExitCode {
    match Cli::parse().command {
        Command::Serve(arguments) => serve::main(&arguments),
        Command::Check(arguments) => {
            let CheckArguments { filter, envoy, against, strict, json, .. } = arguments;
            let round_trip_ms = arguments.round_trip_ms.unwrap_or(0);
            let link = Link { round_trip_ms, mbit_per_s: arguments.mbit_per_s };
            let [filter, envoy, old] = [&filter, &envoy, &against].map(Option::as_deref);
            print(&check_files_against(filter, envoy, old, link, strict, json))
        }
        Command::EnvoyConfig(arguments) => {
            let EnvoyConfigArguments { listen, upstream, state, state_tls, filter, .. } = arguments;
            let config = arguments.config.as_deref();
            print(&match arguments.platform {
                Some(platform) => {
                    let EnvoyConfigArguments { target, xds_listener, xds_routes, .. } = arguments;
                    let values = Manifests {
                        platform,
                        target,
                        xds_listener,
                        xds_routes,
                        state,
                        state_tls,
                        filter,
                    };
                    manifests(&values, config)
                }
                None => {
                    envoy_config(&Values { listen, upstream, state, state_tls, filter }, config)
                }
            })
        }
        Command::Operator(command) => client::main(&command),
    }
}

fn print(output: &Output) -> ExitCode {
    say(&output.stdout);
    say_aside(&output.stderr);
    ExitCode::from(output.code)
}

/// Prints to standard output, which may be closed.
fn say(text: &str) {
    let mut stdout = std::io::stdout().lock();
    let _closed = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
}

/// Prints to standard error, which may be closed.
fn say_aside(text: &str) {
    let _closed = std::io::stderr().write_all(text.as_bytes());
}

/// Prints an error to standard error.
fn say_error(error: &dyn std::error::Error) {
    let _closed = writeln!(std::io::stderr(), "latchkey: {error}");
}
