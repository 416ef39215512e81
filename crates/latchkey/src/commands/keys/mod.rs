//! `latchkey keys`, with one module for each subcommand. `keys settle` is in [`settlements`].
//!
//! Before a change, the command reads the key, and says what will happen to it. The server changes
//! the key only if it is still as it was read.

mod approve;
mod ask;
mod change;
mod delete;
mod details;
mod dry_run;
mod end_proposal;
mod filters;
mod find;
mod groups;
mod keep;
mod key_table;
mod list;
pub(crate) mod lookup_test;
mod next_step;
mod release;
mod reopen;
mod rerun;
mod resolve;
mod show;
mod stored_errors;

use clap::Subcommand;

use super::settlements;
use super::shared::arguments::{SERVER_HELP, Watched};
use super::shared::failure::Failure;
use super::shared::watch::watch;

/// What can be done with keys.
#[derive(Debug, Subcommand)]
pub enum KeysCommand {
    /// List the keys without a final result, stuck ones first
    #[command(after_long_help = SERVER_HELP)]
    List(Box<list::ListArguments>),

    /// Show everything about a key
    #[command(after_long_help = SERVER_HELP)]
    Show(show::ShowArguments),

    /// Let the next retry run
    ///
    /// Name keys, or select stuck ones with --path, --status, --since and other filters. `keys list --stuck`
    /// prints the filters of each group. --force releases a key even if its request is still running: the
    /// service may then process both.
    #[command(after_long_help = SERVER_HELP)]
    Release(Box<release::ReleaseArguments>),

    /// Record the result of a stuck key; all retries receive it
    ///
    /// Name keys, or select stuck ones with --rule, --cause and other filters. With --body-file or
    /// --header retries get that response. Without them they get 409 and the status.
    #[command(after_long_help = SERVER_HELP)]
    Resolve(Box<resolve::ResolveArguments>),

    /// Settle stuck keys from your provider's file
    ///
    /// Resolves the keys of paid lines, and releases those of unpaid ones. You say which values mean
    /// what, and see a preview first.
    #[command(after_long_help = settlements::HELP)]
    Settle(Box<settlements::SettleArguments>),

    /// Ask the service again for the outcome of keys, now
    ///
    /// For rules with `on_ambiguous: ask` or a lookup, for example after you have repaired the service's endpoint. Name
    /// keys, or select them with --rule, --cause and other filters. `keys show` has the answers.
    #[command(after_long_help = SERVER_HELP)]
    Ask(Box<ask::AskArguments>),

    /// Keep stuck keys from expiring while you find out what happened
    ///
    /// Name keys, or select stuck ones with --rule, --cause and other filters. Once a key has expired, its
    /// next retry runs as a new request.
    #[command(after_long_help = SERVER_HELP)]
    Keep(Box<keep::KeepArguments>),

    /// Delete a finished key or event; the next request with it runs as a new one
    #[command(after_long_help = SERVER_HELP)]
    Delete(delete::DeleteArguments),

    /// Let an order be paid again, because its pending payment has failed
    ///
    /// For rules with `once_per`. The try that you name counts as declined. Other tries stay as
    /// they are.
    #[command(after_long_help = SERVER_HELP)]
    Reopen(reopen::ReopenArguments),

    /// List the errors and redirects that were stored or replayed in the last day
    #[command(after_long_help = SERVER_HELP)]
    Errors(Watched),

    /// Let the retries of stored errors run, for example after a bad deploy
    ///
    /// Deletes the keys that have stored this status under this rule, after a preview. Keys that may have had
    /// an effect stay. Fix the cause first.
    #[command(after_long_help = SERVER_HELP)]
    Rerun(Box<rerun::RerunArguments>),

    /// Approve and apply the change that another operator has proposed for a key
    ///
    /// Rules with `second_person` need this. To approve many keys, preview and confirm the other operator's selection.
    #[command(after_long_help = SERVER_HELP)]
    Approve(approve::ApproveArguments),

    /// Decline the change that another operator has proposed for a key
    #[command(after_long_help = SERVER_HELP)]
    Decline(end_proposal::EndProposalArguments),

    /// Withdraw the change that you have proposed for a key
    #[command(after_long_help = SERVER_HELP)]
    Withdraw(end_proposal::EndProposalArguments),
}

pub(crate) fn run(command: &KeysCommand) -> Result<(), Failure> {
    match command {
        KeysCommand::List(arguments) => watch(&arguments.watched, || list::run(arguments)),
        KeysCommand::Show(arguments) => show::run(arguments),
        KeysCommand::Release(arguments) => release::run(arguments),
        KeysCommand::Resolve(arguments) => resolve::run(arguments),
        KeysCommand::Settle(arguments) => settlements::run(arguments),
        KeysCommand::Ask(arguments) => ask::run(arguments),
        KeysCommand::Keep(arguments) => keep::run(arguments),
        KeysCommand::Delete(arguments) => delete::run(arguments),
        KeysCommand::Reopen(arguments) => reopen::run(arguments),
        KeysCommand::Errors(watched) => watch(watched, || stored_errors::list(watched)),
        KeysCommand::Rerun(arguments) => rerun::run(arguments),
        KeysCommand::Approve(arguments) => approve::run(arguments),
        KeysCommand::Decline(arguments) => end_proposal::decline(arguments),
        KeysCommand::Withdraw(arguments) => end_proposal::withdraw(arguments),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::cli::Cli;

    fn takes(line: &[&str]) -> bool {
        Cli::try_parse_from(["latchkey", "keys"].iter().chain(line)).is_ok()
    }

    #[test]
    fn causes_are_written_with_either_line() {
        for cause in ["gateway-lost", "gateway_lost"] {
            assert!(takes(&["release", "--cause", cause, "--older-than", "10m"]));
        }
        assert!(!takes(&["release", "--cause", "bad-luck"]));
    }

    #[test]
    fn headers_are_lines() {
        let with = |line| takes(&["resolve", "order-17", "--status", "201", "--header", line]);
        assert!(with("Location: /payments/1") && !with("nothing") && !with(": nameless"));
    }
}
