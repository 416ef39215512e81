//! The program `latchkey`, with the filter and the dashboard in it.
//!
//! [`cli`] lists the commands, and `commands` has one module for each of them. [`serve`] is the server: the
//! state endpoint for filters, health, metrics, the admin API and the background tasks. [`config`] is the
//! server's configuration. `up` runs the server and Envoy on one machine.

#![forbid(unsafe_code)]
// They panic if the output is closed or the disk is full. Use the module `output`.
#![deny(clippy::print_stderr, clippy::print_stdout)]

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};

mod api_keys;
pub mod cli;
mod commands;
pub mod config;
mod data_loss;
mod embedded;
mod environment;
pub mod help;
pub mod logs;
pub mod manual;
mod order_arguments;
mod output;
mod running_up;
pub mod serve;
pub mod store;
mod text;
mod up;

/// Runs this process's command.
#[must_use]
pub fn main() -> ExitCode {
    if let Some(code) = latchkey_admin_api::run_as_file_reader() {
        return code;
    }
    let mut command_line = help::with_groups(cli::Cli::command());
    let matches = command_line.get_matches_mut();
    match cli::Cli::from_arg_matches(&matches) {
        Ok(cli) => cli.command.run(),
        Err(error) => error.format(&mut command_line).exit(),
    }
}
