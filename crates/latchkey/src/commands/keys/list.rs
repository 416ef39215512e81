//! `latchkey keys list`: lists the keys that have no final result yet, with filters and pages.

use clap::Args;
use latchkey_api::keys::list::KeyPage;
use latchkey_api::keys::{KeyQuery, KeyState, SortBy};

use super::filters::{Filters, StatusFilter};
use super::key_table::table;
use super::{find, groups};
use crate::commands::shared::arguments::{Watched, named};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::{ApiResponse, Client};
use crate::output::{print_aside, print_json};

/// Keys per page, unless you say otherwise.
const LIMIT: usize = 50;

/// The arguments of `keys list`.
#[derive(Args, Debug)]
pub struct ListArguments {
    /// Which keys to list.
    #[command(flatten)]
    pub filters: Filters,

    /// The filter for the status of the last attempt.
    #[command(flatten)]
    pub status: StatusFilter,

    /// Only keys that need you: lost, exhausted, held, or running for too long
    #[arg(long)]
    pub stuck: bool,

    /// Only keys with a change that waits for a second operator, also running and completed ones
    #[arg(long)]
    pub needs_approval: bool,

    /// Only keys that wait for the service's answer to a question. They are never stuck
    #[arg(long, conflicts_with = "stuck")]
    pub asking: bool,

    /// Sort by this column
    #[arg(long, value_name = "COLUMN", value_parser = named::<SortBy>())]
    pub sort: Option<SortBy>,

    /// Reverse the order
    #[arg(long)]
    pub reverse: bool,

    /// Page number, starting at 1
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

    /// The server, and the form of the output.
    #[command(flatten)]
    pub watched: Watched,
}

pub(super) fn run(arguments: &ListArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.watched.server)?;
    let filters = arguments.filters.with_status(&arguments.status).query();
    let query = KeyQuery {
        stuck: arguments.stuck.then_some(true),
        needs_approval: arguments.needs_approval.then_some(true),
        asking: arguments.asking.then_some(true),
        sort: arguments.sort,
        reverse: arguments.reverse.then_some(true),
        page: arguments.page,
        limit: arguments.limit,
        ..filters
    };

    let ApiResponse { text, body: page } = if arguments.all {
        find::all(&client, query.clone())?
    } else {
        client.get("/keys", &query)?
    };
    if arguments.watched.server.json {
        print_json(&text);
    } else {
        table(&page.keys, page.now_us, arguments.wide).print("");
    }

    if page.keys.iter().any(|key| key.expiry_warning(page.now_us).is_some()) {
        print_aside(
            "Once a stuck key has expired, its next retry runs again. Decide it, or use \
             `latchkey keys keep`.\n",
        );
    }
    if arguments.filters.state == Some(KeyState::Completed) {
        print_aside("Completed keys are not listed. Find one with `latchkey keys show`.\n");
    } else {
        let number = arguments.page.unwrap_or(1);
        let limit = arguments.limit.unwrap_or(LIMIT);
        print_aside(&more(&page, number, limit));
    }

    if let Some(sentence) = page.left_out_by_path.sentence() {
        print_aside(&format!("{sentence}\n"));
    }

    if arguments.stuck && page.total > 1 && !arguments.watched.server.json {
        print_aside(&groups::of_list(&page, &query, &arguments.watched.server));
    }
    Ok(())
}

/// How many keys match, and how to get the next page.
fn more(page: &KeyPage, number: usize, limit: usize) -> String {
    let open = if page.more { " The store has more open keys. Stuck ones come first." } else { "" };
    match (page.total, page.keys.len()) {
        (0, _) => "No matching keys.\n".to_owned(),
        (1, 1) => "1 key.\n".to_owned(),
        (total, shown) if total == shown => format!("{total} keys.{open}\n"),
        (total, shown) if number * limit >= total => format!("{shown} of {total} keys.{open}\n"),
        (total, shown) => {
            let next = number + 1;
            format!("{shown} of {total} keys.{open} More: --page {next} or --all\n")
        }
    }
}
