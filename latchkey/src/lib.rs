//! The program `latchkey`, with the filter and the dashboard in it.
//!
//! [`cli`] is the command line and [`config`] the server's configuration. [`serve`] is the server: the
//! state endpoint for filters, health, metrics and the admin API. [`commands`] are for operators.
//! `up` runs the server and Envoy on one machine.

#![forbid(unsafe_code)]
// They panic if the output is closed or the disk is full. Use `say` and `say_aside`.
#![deny(clippy::print_stderr, clippy::print_stdout)]

use std::io::Write as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{CommandFactory as _, Parser as _};
use latchkey_admin_api::VERSION;
use latchkey_check::{Network, Output, check_files_against};

mod api_keys;
pub mod cli;
pub mod commands;
pub mod config;
mod embedded;
mod environment;
mod envoy_config;
pub mod logs;
mod loss;
pub mod serve;
pub mod store;
mod text;
mod up;

use cli::{CheckArguments, Cli, Command};

/// Runs this process's command.
#[must_use]
pub fn main() -> ExitCode {
    if let Some(code) = latchkey_admin_api::run_as_file_reader() {
        return code;
    }
    match Cli::parse().command {
        Command::Serve(arguments) => serve::main(&arguments),
        Command::Check(arguments) => {
            let CheckArguments { filter, envoy, against, strict, json, .. } = arguments;
            let round_trip_ms = arguments.round_trip_ms.unwrap_or(0);
            let network = Network { round_trip_ms, mbit_per_s: arguments.mbit_per_s };
            let [filter, envoy, old] = [&filter, &envoy, &against].map(Option::as_deref);
            print(&check_files_against(filter, envoy, old, network, strict, json))
        }
        Command::EnvoyConfig(arguments) => print(&envoy_config::run(arguments)),
        Command::Up(arguments) => up::main(&arguments),
        Command::Completion { shell } => {
            // It panics if it cannot write.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "latchkey", &mut script);
            say(&String::from_utf8_lossy(&script));
            ExitCode::SUCCESS
        }
        Command::Operator(command) => commands::main(&command),
    }
}

fn print(output: &Output) -> ExitCode {
    say(&output.stdout);
    say_aside(&output.stderr);
    ExitCode::from(output.code)
}

static OUTPUT_IS_CLOSED: AtomicBool = AtomicBool::new(false);

/// Prints to standard output, which may be closed.
fn say(text: &str) {
    let mut stdout = std::io::stdout().lock();
    if stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()).is_err() {
        OUTPUT_IS_CLOSED.store(true, Ordering::Relaxed);
    }
}

/// Prints to standard error, which may be closed.
fn say_aside(text: &str) {
    let _closed = std::io::stderr().write_all(text.as_bytes());
}

/// Prints an error to standard error.
fn say_error(error: &dyn std::error::Error) {
    let _closed = writeln!(std::io::stderr(), "latchkey: {error}");
}
