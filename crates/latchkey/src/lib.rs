//! The program `latchkey`, with the filter and the dashboard in it.
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job |
//! |---|---|
//! | `embedded`, [`manual`], `environment`, `output`, `text` | The embedded filter and dashboard, the packaged manual, the file `latchkey.env`, printing, and texts for people. |
//! | [`config`] | The server's settings. |
//! | [`store`], [`logs`], `api_keys`, `data_loss`, `drain`, `explanations`, `running_up`, `order_arguments`, `upstream` | What the server and several commands share. |
//! | [`serve`] | The server: the state endpoint for filters, health, metrics, the admin API and the background tasks. |
//! | `up` | Runs the server and Envoy on one machine. |
//! | `commands` | One module for each command, with its arguments and output. |
//! | [`cli`], [`help`] | List the commands, and group them for `--help`. |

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
mod drain;
mod embedded;
mod environment;
mod explanations;
#[cfg(test)]
#[path = "../../../tests/src/manual/generated.rs"]
mod generated;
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
mod upstream;

/// Runs this process's command.
pub fn main() -> ExitCode {
    // A server starts this program again, with limits on memory and time, to read an uploaded file.
    if let Some(code) = latchkey_settlements::run_as_file_reader() {
        return code;
    }
    let mut command_line = help::with_groups(cli::Cli::command());
    let matches = command_line.get_matches_mut();
    match cli::Cli::from_arg_matches(&matches) {
        Ok(cli) => cli.command.run(),
        Err(error) => error.format(&mut command_line).exit(),
    }
}
