//! Arguments and help that several commands share.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use latchkey_api::Named;

use super::since;

/// The server, the token and the output format.
#[derive(Args, Clone, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct ServerArguments {
    /// The admin API, with the base path if it has one
    /// [default: `http://127.0.0.1:7072`, or else that of a running `latchkey up`]
    #[arg(long, value_name = "URL", env = "LATCHKEY_SERVER")]
    pub server: Option<String>,

    /// PEM file with additional CA certificates to trust
    #[arg(long, value_name = "FILE", env = "LATCHKEY_CA_FILE")]
    pub ca_file: Option<PathBuf>,

    /// Read your own token, `lk_…`, from this file instead of LATCHKEY_ADMIN_TOKEN
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,

    /// Print the API's JSON response
    #[arg(long)]
    pub json: bool,
}

/// The same for commands that can repeat.
#[derive(Args, Clone, Debug)]
pub struct Watched {
    /// Refresh every two seconds, until you press Ctrl-C
    #[arg(long, short)]
    pub watch: bool,

    /// The server to call, the token for it, and `--json`.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The end of the help of commands that call the server.
pub(crate) const SERVER_HELP: &str = "\
Set the token in LATCHKEY_ADMIN_TOKEN or --token-file. `latchkey token create` creates one. Set the
server in --server or LATCHKEY_SERVER.

Exit codes:
  0  done, or already done
  1  not done: live, changed, refused, not_found, needs_approval, or you did not confirm
  2  wrong usage, or the server rejected the request (4xx)
  3  the server or its store is unavailable (5xx); nothing was changed
  4  a change was sent, and its result is unknown

More, with examples: docs/access.md.";

/// A value of the API by its name, written with `-` or `_`.
pub(crate) fn named<T: Named + Copy + Send + Sync + 'static>() -> impl TypedValueParser<Value = T> {
    named_hiding(|_| false)
}

/// The same, but the help leaves out some values.
pub(crate) fn named_hiding<T: Named + Copy + Send + Sync + 'static>(
    is_hidden: fn(T) -> bool,
) -> impl TypedValueParser<Value = T> {
    let name = |value: T| {
        let name = value.name();
        PossibleValue::new(name.replace('_', "-")).alias(name).hide(is_hidden(value))
    };
    PossibleValuesParser::new(T::all().map(name)).try_map(|given| {
        let given = given.replace('-', "_");
        T::all().find(|value| value.name() == given).ok_or("unknown value")
    })
}

/// The arguments of `conflicts` and `outages`.
#[derive(Args, Debug)]
pub struct WindowArguments {
    /// Time range in minutes, 1 to 1440
    #[arg(long, value_name = "N", default_value_t = 1440,
        value_parser = clap::value_parser!(u64).range(1..=1440))]
    pub minutes: u64,

    /// Instead of --minutes: a start time or age within the last day, such as 2026-05-04T14:00:00Z or 2h
    #[arg(long, value_name = "TIME", conflicts_with = "minutes", value_parser = since::minutes)]
    pub since: Option<u64>,

    /// The server to call, and `--watch`.
    #[command(flatten)]
    pub watched: Watched,
}

/// What every change takes.
#[derive(Args, Clone, Debug)]
pub struct ChangeArguments {
    /// Reason for the audit log. Required outside a terminal
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,

    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,

    /// The server to call, the token for it, and `--json`.
    #[command(flatten)]
    pub server: ServerArguments,
}

impl ChangeArguments {
    /// Whether the change goes ahead without a question, so that nobody reads its preview first.
    pub(crate) const fn asks_nothing(&self) -> bool {
        self.yes && self.reason.is_some()
    }
}
