//! The arguments of `latchkey keys`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::list::SortBy;
use latchkey_api::keys::retention::{KEEP_DAYS_DEFAULT, KEEP_DAYS_MAX};
use latchkey_api::keys::{Cause, HeaderLine, KeyState};

use super::deprecated::{KeyFlags, ListFlags};
use super::settle::SettleArguments;
use super::shared::{AFTER, ServerArguments, Watched, named};

/// What can be done with keys.
#[derive(Debug, Subcommand)]
pub enum KeysCommand {
    /// List the keys without a final result, stuck ones first
    #[command(after_long_help = AFTER)]
    List(Box<ListArguments>),

    /// Show everything about a key
    #[command(after_long_help = AFTER)]
    Show(ShowArguments),

    /// Let the next retry run
    ///
    /// Name keys, or select stuck ones with --rule, --cause and other filters. With --force also if a
    /// request is still running: the upstream may then process both.
    #[command(after_long_help = AFTER)]
    Release(Box<ReleaseArguments>),

    /// Record the result of a stuck key; all retries receive it
    ///
    /// Name keys, or select stuck ones with --rule, --cause and other filters. With --body-file or
    /// --header retries get that response. Without them they get 409 and the status.
    #[command(after_long_help = AFTER)]
    Resolve(Box<ResolveArguments>),

    /// Settle stuck keys from your provider's file
    ///
    /// Resolves the keys of paid lines, and releases those of unpaid ones. You say which values mean
    /// what, and see a preview first.
    #[command(after_long_help = super::settle::AFTER)]
    Settle(Box<SettleArguments>),

    /// Keep stuck keys from expiring while you find out what happened
    ///
    /// Name keys, or select stuck ones with --rule, --cause and other filters. Once a key has expired, its
    /// next retry runs as a new request.
    #[command(after_long_help = AFTER)]
    Keep(Box<KeepArguments>),

    /// Delete a finished key or event; the next request with it runs as a new one
    #[command(name = "delete", alias = "forget", after_long_help = AFTER)]
    Delete(DeleteArguments),

    /// Make the change that another operator has proposed for a key
    ///
    /// Rules with `second_person` need this. To approve many keys, repeat the other operator's command.
    #[command(after_long_help = AFTER)]
    Approve(ApproveArguments),

    /// Decline the change that another operator has proposed for a key
    #[command(after_long_help = AFTER)]
    Decline(EndProposalArguments),

    /// Withdraw the change that you have proposed for a key
    #[command(after_long_help = AFTER)]
    Withdraw(EndProposalArguments),
}

/// Which keys, by what they have in common.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct Filters {
    /// Only keys in this state
    #[arg(long, value_name = "STATE", value_parser = named::<KeyState>())]
    pub state: Option<KeyState>,

    /// Only keys whose last attempt ended for this reason
    #[arg(long, value_name = "CAUSE", value_parser = named::<Cause>())]
    pub cause: Option<Cause>,

    /// Only keys of this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,

    /// Only keys of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Only keys whose latest request ran on this gateway
    #[arg(long, value_name = "NAME")]
    pub gateway: Option<String>,

    /// Only keys older than this, for example 90s, 10m, 2h or 1d
    #[arg(long, value_name = "TIME")]
    pub older_than: Option<humantime::Duration>,
}

/// The arguments of `keys list`.
#[derive(Args, Debug)]
pub struct ListArguments {
    /// Which.
    #[command(flatten)]
    pub filters: Filters,

    /// Only keys that need you: lost, exhausted, held, or running for too long
    #[arg(long)]
    pub stuck: bool,

    /// Only stuck keys with a change that waits for a second operator
    #[arg(long)]
    pub needs_approval: bool,

    /// Sort by this column
    #[arg(long, value_name = "COLUMN", value_parser = named::<SortBy>())]
    pub sort: Option<SortBy>,

    /// Reverse the order
    #[arg(long)]
    pub reverse: bool,

    /// The page, from 1
    #[arg(long, value_name = "N", conflicts_with = "all")]
    pub page: Option<usize>,

    /// Keys per page, 1 to 10000 [default: 50]
    #[arg(long, value_name = "N", conflicts_with = "all")]
    pub limit: Option<usize>,

    /// All pages, up to 10000 keys
    #[arg(long)]
    pub all: bool,

    /// Print full identities and names, and more columns
    #[arg(long)]
    pub wide: bool,

    /// Flags of 0.1.0.
    #[command(flatten)]
    pub deprecated: ListFlags,

    /// Where.
    #[command(flatten)]
    pub watched: Watched,
}

/// The arguments of `keys show`.
#[derive(Args, Debug)]
pub struct ShowArguments {
    /// The client's key or a part of it, the first digits of an identity, the upstream's key, or a
    /// request id; - reads it from standard input
    #[arg(value_name = "KEY", required = true)]
    pub key: Option<String>,

    /// Flags of 0.1.0.
    #[command(flatten)]
    pub deprecated: KeyFlags,

    /// Only keys of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Where.
    #[command(flatten)]
    pub server: ServerArguments,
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

    /// Where.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The doubts that you override.
#[derive(Args, Clone, Debug, Default)]
pub struct Overrides {
    /// Change one key although a doubt of this kind speaks against it; the audit log records that
    #[arg(long, value_name = "DOUBT", value_delimiter = ',', value_parser = named::<DoubtKind>())]
    pub despite: Vec<DoubtKind>,
}

/// The keys of a change.
#[derive(Args, Clone, Debug)]
pub struct Which {
    /// Keys, each by a whole name: the client's key, 8 or more digits of an identity, the upstream's
    /// key, or a request id
    #[arg(id = "key", value_name = "KEY")]
    pub keys: Vec<String>,

    /// Flags of 0.1.0.
    #[command(flatten)]
    pub deprecated: KeyFlags,

    /// Or stuck keys that match.
    #[command(flatten)]
    pub filters: Filters,
}

/// The arguments of `keys release`.
#[derive(Args, Debug)]
pub struct ReleaseArguments {
    /// Which.
    #[command(flatten)]
    pub which: Which,

    /// Also if a request is running: the upstream may process both
    #[arg(long)]
    pub force: bool,

    /// Which doubts do not count.
    #[command(flatten)]
    pub overrides: Overrides,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

/// The arguments of `keys resolve`.
#[derive(Args, Debug)]
pub struct ResolveArguments {
    /// Which.
    #[command(flatten)]
    pub which: Which,

    /// The status that retries get, 200 to 599
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(200..=599))]
    pub status: u16,

    /// Replay a response with this file as its body, UTF-8
    #[arg(long, value_name = "FILE")]
    pub body_file: Option<PathBuf>,

    /// Replay a response with this header line: 'name: value'
    #[arg(long = "header", value_name = "LINE", value_parser = header)]
    pub headers: Vec<HeaderLine>,

    /// Also if a request is running: its own result is then rejected
    #[arg(long)]
    pub force: bool,

    /// Which doubts do not count.
    #[command(flatten)]
    pub overrides: Overrides,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

/// The arguments of `keys keep`.
#[derive(Args, Debug)]
pub struct KeepArguments {
    /// Which.
    #[command(flatten)]
    pub which: Which,

    /// Keep the keys for at least this many days from now, 1 to 90
    #[arg(long, value_name = "N", default_value_t = KEEP_DAYS_DEFAULT)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(KEEP_DAYS_MAX)))]
    pub days: u32,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

/// The arguments of `keys delete`.
#[derive(Args, Debug)]
pub struct DeleteArguments {
    /// The key, by one of its names as in `keys show`
    #[arg(value_name = "KEY", required = true)]
    pub key: Option<String>,

    /// Flags of 0.1.0.
    #[command(flatten)]
    pub deprecated: KeyFlags,

    /// Only a key of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Which doubts do not count.
    #[command(flatten)]
    pub overrides: Overrides,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

/// The arguments of `keys approve`.
#[derive(Args, Debug)]
pub struct ApproveArguments {
    /// The key, by one of its names as in `keys show`
    #[arg(value_name = "KEY")]
    pub key: String,

    /// Only a key of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Only this proposal, by its id in `keys show`. Required with --yes, because its author can replace it
    #[arg(long, value_name = "ID", required_if_eq("yes", "true"))]
    pub proposal: Option<String>,

    /// Which doubts do not count.
    #[command(flatten)]
    pub overrides: Overrides,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

/// The arguments of `keys decline` and `keys withdraw`.
#[derive(Args, Debug)]
pub struct EndProposalArguments {
    /// The key, by one of its names as in `keys show`
    #[arg(value_name = "KEY")]
    pub key: String,

    /// Only a key of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Only this proposal, by its id in `keys show`
    #[arg(long, value_name = "ID")]
    pub proposal: Option<String>,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn header(line: &str) -> Result<HeaderLine, String> {
    match line.split_once(':') {
        Some((name, value)) if !name.trim().is_empty() => Ok(HeaderLine {
            name: name.trim().to_ascii_lowercase(),
            value: value.trim().to_owned(),
        }),
        Some(_) | None => Err("write it as 'name: value'".to_owned()),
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
