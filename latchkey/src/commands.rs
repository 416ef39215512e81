//! The commands for operators: a client of the admin API.
//!
//! Results go to standard output and messages to standard error. With `--json` standard output has
//! the API's own JSON. Control characters in what clients wrote are escaped.
//!
//! A change is made in the open: the key is shown, with what will happen to it, and it is changed
//! only if it is still as it was shown. The exit codes are in [`Failure`] and in `docs/cli.md`.

use std::process::ExitCode;

mod address;
mod budgets;
mod certificates;
mod change;
mod conflicts;
mod deprecated;
mod failure;
mod find;
mod http;
mod keep;
mod key_table;
mod keys;
mod look;
mod maintain;
mod outages;
mod proposals;
mod reports;
mod sessions;
mod settle;
mod show;
mod stats;
mod store;
mod table;
mod terminal;
mod tokens;
mod verify;
mod watch;

pub use failure::{
    EXIT_NOT_COVERED, EXIT_NOT_DONE, EXIT_UNKNOWN, EXIT_UNREACHABLE, EXIT_USAGE, Failure,
};

use crate::cli::keys::KeysCommand;
use crate::cli::operator::{AuditCommand, OperatorCommand};
use crate::text;
use watch::watch;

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
        OperatorCommand::Keys(KeysCommand::List(it)) => watch(&it.watched, || keys::list(it)),
        OperatorCommand::Keys(KeysCommand::Show(arguments)) => keys::show(arguments),
        OperatorCommand::Keys(KeysCommand::Release(arguments)) => change::release(arguments),
        OperatorCommand::Keys(KeysCommand::Resolve(arguments)) => change::resolve(arguments),
        OperatorCommand::Keys(KeysCommand::Keep(arguments)) => keep::run(arguments),
        OperatorCommand::Keys(KeysCommand::Delete(arguments)) => change::delete(arguments),
        OperatorCommand::Keys(KeysCommand::Approve(arguments)) => change::approve(arguments),
        OperatorCommand::Keys(KeysCommand::Decline(arguments)) => proposals::decline(arguments),
        OperatorCommand::Keys(KeysCommand::Withdraw(arguments)) => proposals::withdraw(arguments),
        OperatorCommand::Keys(KeysCommand::Settle(arguments)) => settle::run(arguments),
        OperatorCommand::Stats(arguments) => watch(&arguments.watched, || stats::stats(arguments)),
        OperatorCommand::Conflicts(it) => watch(&it.watched, || conflicts::list(it)),
        OperatorCommand::Outages(it) => watch(&it.watched, || outages::list(it)),
        OperatorCommand::Report(arguments) => reports::report(arguments),
        OperatorCommand::ReportLink(command) => reports::links(command),
        OperatorCommand::Budgets(it) => watch(&it.watched, || budgets::run(it)),
        OperatorCommand::Gateways(it) => watch(it, || look::gateways(&it.server)),
        OperatorCommand::Audit(arguments) => match &arguments.command {
            Some(AuditCommand::Verify(it)) => store::block_on(verify::run(it)),
            Some(AuditCommand::Accept(it)) => store::block_on(verify::accept(it)),
            None => look::audit(arguments),
        },
        OperatorCommand::Session(command) => sessions::run(command),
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
