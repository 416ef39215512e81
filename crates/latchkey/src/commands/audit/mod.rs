//! `latchkey audit`: the flags and subcommands for the log of who changed which key or token.

mod accept;
mod list;
mod verify;

use clap::{Args, Subcommand};
use latchkey_api::audit::Action;

use super::shared::arguments::{ServerArguments, named};
use super::shared::csv::DayArguments;
use super::shared::failure::Failure;
use super::shared::open_store;

/// The arguments of `audit`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct AuditArguments {
    /// What to do instead of listing.
    #[command(subcommand)]
    pub command: Option<AuditCommand>,

    /// Only entries of this actor: a token's name
    #[arg(long, value_name = "NAME")]
    pub actor: Option<String>,

    /// Only people's decisions, without the answers of services, expiries, sign-ins and reads
    #[arg(long)]
    pub people: bool,

    /// Only this action
    #[arg(long, value_name = "ACTION", value_parser = named::<Action>())]
    pub action: Option<Action>,

    /// Only entries about this key or token. For a key: its label, the client's key, the upstream key, or its identity. Of an identity or a token's id, the first 8 digits are enough
    #[arg(long, value_name = "SUBJECT")]
    pub subject: Option<String>,

    /// The range of days to read.
    #[command(flatten)]
    pub days: DayArguments,

    /// Only entries before this number: the next page
    #[arg(long, value_name = "NUMBER")]
    pub before: Option<u64>,

    /// Entries per page, 1 to 500 [default: 100; with --export all]
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,

    /// Print full identities, reasons and request ids
    #[arg(long)]
    pub wide: bool,

    /// Print the whole log as JSON lines
    #[arg(long, conflicts_with = "wide")]
    pub export: bool,

    /// Print all decisions as CSV, with one line for each
    #[arg(long, conflicts_with_all = ["wide", "export", "before", "limit", "json"])]
    pub csv: bool,

    /// The server to call, the token for it, and `--json`.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The commands for the audit log.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// Find entries that are missing, changed or added, directly in the store or in a backup
    #[command(after_long_help = verify::HELP)]
    Verify(verify::VerifyArguments),

    /// Sign what `audit verify` reports as not covered, after you have checked it
    #[command(after_long_help = accept::HELP)]
    Accept(accept::AcceptArguments),
}

pub(crate) fn run(arguments: &AuditArguments) -> Result<(), Failure> {
    match &arguments.command {
        Some(AuditCommand::Verify(arguments)) => open_store::block_on(verify::run(arguments)),
        Some(AuditCommand::Accept(arguments)) => open_store::block_on(accept::run(arguments)),
        None => list::run(arguments),
    }
}
