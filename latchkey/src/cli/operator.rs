//! The arguments of the commands for operators.

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use latchkey_api::Named;
use latchkey_api::audit::Action;
use latchkey_api::statistics::By;

use super::keys::KeysCommand;
use super::store::StoreCommand;
use super::token::TokenCommand;

/// The server, the token and the output format.
#[derive(Args, Clone, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct ServerArguments {
    /// The admin API, with the base path if it has one
    #[arg(
        long,
        value_name = "URL",
        env = "LATCHKEY_SERVER",
        default_value = "http://127.0.0.1:7072"
    )]
    pub server: String,

    /// Also trust certificates of this authority, PEM
    #[arg(long, value_name = "FILE", env = "LATCHKEY_CA_FILE")]
    pub ca_file: Option<PathBuf>,

    /// Read the token from this file instead of LATCHKEY_ADMIN_TOKEN
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,

    /// Print the JSON of the API
    #[arg(long)]
    pub json: bool,
}

/// The arguments of `stats`.
#[derive(Args, Debug)]
pub struct StatsArguments {
    /// Time range in minutes, 1 to 1440
    #[arg(long, value_name = "N", default_value_t = 15,
        value_parser = clap::value_parser!(u64).range(1..=1440))]
    pub minutes: u64,

    /// Group by
    #[arg(long, value_name = "WHAT", default_value = "rule", value_parser = named::<By>())]
    pub by: By,

    /// Only this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,

    /// Only this client
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// The server.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The arguments of `audit`.
#[derive(Args, Debug)]
pub struct AuditArguments {
    /// Only entries of this actor: a token's name
    #[arg(long, value_name = "NAME")]
    pub actor: Option<String>,

    /// Only this action
    #[arg(long, value_name = "ACTION", value_parser = named::<Action>())]
    pub action: Option<Action>,

    /// Only entries about this key (its identity) or token (its id)
    #[arg(long, value_name = "SUBJECT")]
    pub subject: Option<String>,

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

    /// The server.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The commands for operators.
#[derive(Debug, Subcommand)]
pub enum OperatorCommand {
    /// List, show, release, resolve and delete keys
    #[command(subcommand, after_long_help = AFTER)]
    Keys(KeysCommand),

    /// Show request outcomes and open keys
    #[command(after_long_help = AFTER)]
    Stats(StatsArguments),

    /// Show how much of the retry budgets is used
    #[command(after_long_help = AFTER)]
    Budgets(ServerArguments),

    /// List the gateways seen since the server started
    #[command(after_long_help = AFTER)]
    Gateways(ServerArguments),

    /// Show the audit log, newest first
    #[command(after_long_help = AFTER)]
    Audit(Box<AuditArguments>),

    /// Show the current user and role
    #[command(after_long_help = AFTER)]
    Me(ServerArguments),

    /// Create, list and revoke tokens, directly in the store
    #[command(subcommand, after_long_help = super::token::AFTER)]
    Token(TokenCommand),

    /// Copy, back up, restore and check the store
    #[command(subcommand, after_long_help = super::store::AFTER)]
    Store(StoreCommand),
}

/// The end of the help of commands that call the server.
pub(super) const AFTER: &str = "\
Set the token in LATCHKEY_ADMIN_TOKEN or --token-file. `latchkey token create` creates one. Set the
server in --server or LATCHKEY_SERVER.

Exit codes:
  0  done, now or before
  1  not done: live, changed, refused, not_found, or you did not confirm
  2  wrong usage, or the server rejected the request (4xx)
  3  the server or its store is unavailable (5xx); nothing was changed
  4  a change was sent, and its result is unknown

More, with examples: docs/cli.md.";

/// A value of the API by its name, written with `-` or `_`.
pub(super) fn named<T: Named + Copy + Send + Sync + 'static>() -> impl TypedValueParser<Value = T> {
    let name = |value: T| {
        let name = value.name();
        PossibleValue::new(name.replace('_', "-")).alias(name)
    };
    PossibleValuesParser::new(T::all().map(name)).try_map(|given| {
        let given = given.replace('-', "_");
        T::all().find(|value| value.name() == given).ok_or("unknown value")
    })
}
