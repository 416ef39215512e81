//! The commands for operators: a client of the admin API.
//!
//! Results go to standard output and messages to standard error. With `--json` standard output has
//! the API's own JSON. Control characters in what clients wrote are escaped.
//!
//! A change is made in the open: the key is shown, with what will happen to it, and it is changed
//! only if it is still as it was shown. The exit codes are in [`Failure`] and in `docs/cli.md`.

use std::process::ExitCode;

mod address;
mod certificates;
mod change;
mod deprecated;
mod failure;
mod find;
mod http;
mod key_table;
mod keys;
mod look;
mod maintain;
mod show;
mod stats;
mod store;
mod table;
mod terminal;
mod tokens;

pub use failure::{EXIT_NOT_DONE, EXIT_UNKNOWN, EXIT_UNREACHABLE, EXIT_USAGE, Failure};

use crate::cli::keys::KeysCommand;
use crate::cli::operator::OperatorCommand;
use crate::text;

/// Runs the subcommand.
#[must_use]
pub fn main(command: &OperatorCommand) -> ExitCode {
    match run(command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            crate::say_error(&failure);
            ExitCode::from(failure.exit_code())
        }
    }
}

fn run(command: &OperatorCommand) -> Result<(), Failure> {
    match command {
        OperatorCommand::Keys(KeysCommand::List(arguments)) => keys::list(arguments),
        OperatorCommand::Keys(KeysCommand::Show(arguments)) => keys::show(arguments),
        OperatorCommand::Keys(KeysCommand::Release(arguments)) => change::release(arguments),
        OperatorCommand::Keys(KeysCommand::Resolve(arguments)) => change::resolve(arguments),
        OperatorCommand::Keys(KeysCommand::Delete(arguments)) => change::delete(arguments),
        OperatorCommand::Stats(arguments) => stats::stats(arguments),
        OperatorCommand::Budgets(server) => stats::budgets(server),
        OperatorCommand::Gateways(server) => look::gateways(server),
        OperatorCommand::Audit(arguments) => look::audit(arguments),
        OperatorCommand::Me(server) => look::me(server),
        OperatorCommand::Token(command) => store::block_on(tokens::run(command)),
        OperatorCommand::Store(command) => store::block_on(maintain::run(command)),
    }
}

/// Prints the result for people.
fn print(text: &str) {
    crate::say(text);
}

/// Prints the result for programs: one JSON text and a newline.
fn print_json(json: &str) {
    crate::say(&format!("{}\n", text::shown_json(json.trim_end())));
}
