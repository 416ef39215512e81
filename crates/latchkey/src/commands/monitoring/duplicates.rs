//! `latchkey duplicates`: lists or exports the requests that may have run twice, or marks them as
//! checked.

use clap::{Args, Subcommand};
use latchkey_api::duplicates::{
    CheckDuplicates, CheckedDuplicates, DuplicateEntry, DuplicatePage, DuplicateQuery,
};
use latchkey_api::text::count;

use crate::commands::shared::arguments::{SERVER_HELP, ServerArguments};
use crate::commands::shared::csv::{DayArguments, print_csv};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::commands::shared::terminal;
use crate::output::{print_aside, print_json};
use crate::text;

/// The arguments of `duplicates`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct DuplicatesArguments {
    /// What to do instead of listing.
    #[command(subcommand)]
    pub command: Option<DuplicatesCommand>,

    /// Only the retries that ran after a release, which are a separate list
    #[arg(long)]
    pub after_release: bool,

    /// Only entries that nobody has checked
    #[arg(long)]
    pub unchecked: bool,

    /// Only entries with this label, client, rule or upstream key
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,

    /// The range of days to read.
    #[command(flatten)]
    pub days: DayArguments,

    /// Only entries that are older than this one: the next page
    #[arg(long, value_name = "ID")]
    pub before: Option<String>,

    /// Print all entries as CSV. The retries that ran after a release come last
    #[arg(long, conflicts_with_all = ["before", "json"])]
    pub csv: bool,

    /// The server to call, the token for it, and `--json`.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The commands for requests that may have run twice.
#[derive(Debug, Subcommand)]
pub enum DuplicatesCommand {
    /// Mark entries as checked. They stay in the list, with your note
    #[command(after_long_help = SERVER_HELP)]
    Check {
        /// The ids of up to 200 entries
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,

        /// What you have found, for the entries and the audit log
        #[arg(long, visible_alias = "reason", value_name = "TEXT")]
        note: String,

        /// The server to call, the token for it, and `--json`.
        #[command(flatten)]
        server: ServerArguments,
    },
}

pub(crate) fn run(arguments: &DuplicatesArguments) -> Result<(), Failure> {
    if let Some(DuplicatesCommand::Check { ids, note, server }) = &arguments.command {
        return check(ids, note, server);
    }

    let client = Client::new(&arguments.server)?;
    let query = DuplicateQuery {
        after_release: arguments.after_release.then_some(true),
        checked: arguments.unchecked.then_some(false),
        search: arguments.search.clone(),
        from: arguments.days.first(),
        to: arguments.days.to.clone(),
        before: arguments.before.clone(),
    };
    if arguments.csv {
        return print_csv(&client, "/duplicates/csv", &query);
    }

    let page = first_page_with_entries(&client, query)?;
    if arguments.server.json {
        print_json(&serde_json::to_string(&page).unwrap_or_default());
    } else {
        table(&page.entries).print("No entries.\n");
        print_aside(&String::from_iter(page.entries.iter().filter_map(requests)));
    }

    if page.unreadable > 0 {
        let number = count(page.unreadable);
        print_aside(&format!("Left out as damaged, or written by a newer version: {number}.\n"));
    }
    if let Some(next) = &page.next {
        let next = text::shown(next);
        print_aside(&format!("This list is cut. More: --before {next}. --csv has all entries.\n"));
    }
    Ok(())
}

/// A line with the ids of an entry's requests, for an operator who cannot find them by a key or an
/// order. `None` for other entries.
fn requests(entry: &DuplicateEntry) -> Option<String> {
    let [id, request] = [&entry.id, &entry.request_id].map(|id| text::shown(id));
    let is_nameless = entry.label.is_empty() && entry.upstream_key.is_empty();
    Some(match &entry.earlier_request_id {
        Some(earlier) => format!(
            "{id}: request {} at {} has an unknown outcome. Request {request} at {} succeeded.\n",
            text::shown(earlier),
            text::time(entry.created_at_us),
            text::time(entry.at_us)
        ),
        None if entry.is_single_request() => {
            format!("{id}: request {request} has an unknown outcome.\n")
        }
        None if is_nameless && !entry.request_id.is_empty() => {
            format!("{id}: request {request}.\n")
        }
        None => return None,
    })
}

/// The server reads a limited number of entries for each page, so a page can be empty.
fn first_page_with_entries(
    client: &Client,
    mut query: DuplicateQuery,
) -> Result<DuplicatePage, Failure> {
    let mut unreadable = 0;
    loop {
        let page = client.get::<DuplicatePage>("/duplicates", &query)?.body;
        unreadable += page.unreadable;
        if page.next.is_none() || !page.entries.is_empty() {
            return Ok(DuplicatePage { unreadable, ..page });
        }
        query.before = page.next;
    }
}

fn check(ids: &[String], note: &str, server: &ServerArguments) -> Result<(), Failure> {
    let client = Client::new(server)?;
    let request = CheckDuplicates { ids: ids.to_vec(), reason: terminal::valid_reason(note)? };
    let result: CheckedDuplicates = client.post("/duplicates/check", &request)?;
    if server.json {
        print_json(&serde_json::to_string(&result).unwrap_or_default());
    }
    print_aside(&format!("Marked as checked: {}.\n", result.checked.len()));
    if !result.checked_before.is_empty() {
        let earlier = table(&result.checked_before).lines();
        print_aside(&format!("These entries were checked before, and keep their note:\n{earlier}"));
    }
    Ok(())
}

fn table(entries: &[DuplicateEntry]) -> Table {
    let mut table = Table::new(&[
        "ID",
        "WHEN",
        "LABEL",
        "CLIENT",
        "RULE",
        "UPSTREAM KEY",
        "CAUSE",
        "CHECKED BY",
        "NOTE",
    ]);

    for entry in entries.iter().cloned() {
        let cause = entry.cause_label();
        let (actor, note) = entry.check.map(|check| (check.actor, check.note)).unwrap_or_default();
        table.add([
            entry.id,
            text::time(entry.at_us),
            entry.label,
            entry.client,
            entry.rule,
            entry.upstream_key,
            cause.to_owned(),
            actor,
            note,
        ]);
    }
    table
}
