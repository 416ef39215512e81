//! The arguments of `latchkey keys settle`, which decides keys with unknown outcomes from a payment
//! provider's export.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use latchkey_api::keys::HeaderLine;

use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::response::header_line;

/// The end of its help.
pub(crate) const HELP: &str = "\
Example:
  latchkey keys settle provider.csv --key 'order-{order}' --paid captured --unpaid 'not found' \\
    --exported-at 2026-03-01T14:30:00+01:00 \\
    --body '{\"id\": \"{payment id}\", \"amount\": {amount}}' --output result.csv

In a template, {order} is the line's cell in the column `order`. {order:06} is a whole number with
6 or more digits: 7012 and 7,012 become 007012. In a JSON body, cells in quotes are escaped. Others must
be numbers: 12,50 becomes 12.50.

Only keys that are held, lost or out of attempts change, and only if they are still as in the preview.
The lines about one key are its history: a paid line wins over failed ones, and refunds decide nothing.
A release needs a time: the line's own, or --exported-at. A key with a doubt does not change.
If the file has the upstream key, use --upstream-key. It names exactly one request.

The server does the work, so you can close the terminal. It keeps up to 20 files for 7 days.
It stores only the columns that your options name. With FILE, --output gets the other
columns from your file. With --continue, they are empty.

Exit codes:
  0  done
  1  nothing to change, stopped, an order was paid twice, or some lines failed: see --output
  2  wrong usage, or the server rejected the file (4xx)
  3  the server or its store is unavailable (5xx); nothing was changed
  4  the result is unknown: see --list";

/// The arguments of `keys settle`.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("task").required(true).args(["file", "list", "stop", "resume", "delete"])))]
#[command(group(ArgGroup::new("name").args(["label", "key", "upstream_key"])))]
pub struct SettleArguments {
    /// CSV, xlsx, xls or ods, up to 8 MiB and 100,000 lines
    pub file: Option<PathBuf>,

    /// Find each line's key by its label, for example '{order}' [default: a guess, but not with --yes]
    #[arg(long, value_name = "TEMPLATE")]
    pub label: Option<String>,

    /// Match lines by the key that the client sent, for example 'order-{order}'
    #[arg(long, value_name = "TEMPLATE")]
    pub key: Option<String>,

    /// Match lines by the Idempotency-Key that the service got
    #[arg(long, value_name = "TEMPLATE")]
    pub upstream_key: Option<String>,

    /// Find the name as a word in the text, for example D7 in 'Order D7'
    #[arg(long, requires = "name")]
    pub contains: bool,

    /// Only keys of this client, for example acme or '{merchant}'
    #[arg(long, value_name = "TEMPLATE")]
    pub client: Option<String>,

    /// Only keys of this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,

    /// The column with the result [default: a guess]
    #[arg(long, value_name = "NAME")]
    pub column: Option<String>,

    /// Resolve the keys of lines with this value; can be repeated
    #[arg(long, value_name = "VALUE")]
    pub paid: Vec<String>,

    /// The file lists only finished work: resolve the key of every line
    #[arg(long, conflicts_with_all = ["column", "paid", "unpaid", "ignore"])]
    pub all_paid: bool,

    /// Release the keys of lines with this value; can be repeated
    #[arg(long, value_name = "VALUE")]
    pub unpaid: Vec<String>,

    /// Ignore the lines with this value, for example Received; can be repeated
    #[arg(long, value_name = "VALUE")]
    pub ignore: Vec<String>,

    /// Only lines with this value in a second column, for example 'Type=sale'; can be repeated
    #[arg(long, value_name = "COLUMN=VALUE", value_parser = condition)]
    pub only: Vec<Condition>,

    /// The file's cut-off time, up to which it lists every payment: now, or a time such as
    /// 2026-03-01T14:30:00+01:00
    #[arg(long, value_name = "TIME")]
    pub exported_at: Option<String>,

    /// The column with each line's time. With '', lines have no time [default: a guess]
    #[arg(long, value_name = "NAME")]
    pub time_column: Option<String>,

    /// Time zone for timestamps that have none, for example UTC or Europe/Berlin
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    pub time_zone: Option<String>,

    /// The sheet to read [default: the visible sheet with the most lines]
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,

    /// The encoding of a CSV file without a byte order mark, for example windows-1252 [default: utf-8]
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,

    /// The status for paid keys, 200 to 599 [default: 201]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(200..=599))]
    pub status: Option<u16>,

    /// The body for paid keys, JSON unless --header names another type. Without it, retries get 409
    #[arg(long, value_name = "TEMPLATE")]
    pub body: Option<String>,

    /// Read that template from a file
    #[arg(long, value_name = "FILE", conflicts_with = "body")]
    pub body_file: Option<PathBuf>,

    /// A header line for paid keys, for example 'location: /payments/{id}'
    #[arg(long = "header", value_name = "LINE", value_parser = header_line)]
    pub headers: Vec<HeaderLine>,

    /// Only show the preview
    #[arg(long, conflicts_with_all = ["list", "stop", "resume", "delete"])]
    pub dry_run: bool,

    /// Change nothing unless the keys are those for which --dry-run has printed this digest
    #[arg(long, value_name = "DIGEST", conflicts_with_all = ["dry_run", "list", "stop", "resume", "delete"])]
    pub previewed: Option<String>,

    /// Write the input lines and their results to this CSV file. With --dry-run, the preview's table
    #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "stop", "delete"])]
    pub output: Option<PathBuf>,

    /// Let the server keep this column too, for results that you fetch later; can be repeated
    #[arg(long = "keep-column", value_name = "NAME")]
    pub keep_columns: Vec<String>,

    /// List the settlements
    #[arg(long)]
    pub list: bool,

    /// Stop this settlement
    #[arg(long, value_name = "ID", value_parser = id)]
    pub stop: Option<String>,

    /// Continue this settlement if it is stopped, and wait for its result
    #[arg(long = "continue", value_name = "ID", value_parser = id)]
    pub resume: Option<String>,

    /// Delete this settlement and its stored lines, unless it is running. Its keys stay as they are
    #[arg(long, value_name = "ID", value_parser = id)]
    pub delete: Option<String>,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

/// A value of `--only`.
#[derive(Clone, Debug)]
pub struct Condition {
    /// The column's name.
    pub column: String,
    /// What its cell must be.
    pub value: String,
}

fn condition(text: &str) -> Result<Condition, &'static str> {
    let (column, value) =
        text.split_once('=').ok_or("write a column and a value, as in Type=sale")?;
    Ok(Condition { column: column.trim().to_owned(), value: value.to_owned() })
}

fn id(text: &str) -> Result<String, &'static str> {
    let is_valid = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_valid.then(|| text.to_owned()).ok_or("use an id from `latchkey keys settle --list`")
}
