//! `keys list` and `keys show`.

use latchkey_api::keys::KeyState;
use latchkey_api::keys::list::{KeyPage, KeyQuery};

use super::failure::Failure;
use super::http::{ApiResponse, Client};
use super::key_table::table;
use super::{deprecated, find, print, print_json, show, text};
use crate::cli::keys::{ListArguments, ShowArguments};

/// Keys per page, unless you say otherwise.
const LIMIT: usize = 50;

/// `keys list`.
pub(super) fn list(arguments: &ListArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.watched.server)?;
    let filters = find::query(&arguments.filters);
    let query = KeyQuery {
        stuck: arguments.stuck.then_some(true),
        needs_approval: arguments.needs_approval.then_some(true),
        sort: arguments.sort,
        reverse: arguments.reverse.then_some(true),
        page: arguments.page,
        limit: arguments.limit,
        age_min_s: arguments.deprecated.age_min_s.or(filters.age_min_s),
        attempt_min: arguments.deprecated.attempt_min,
        cursor: arguments.deprecated.cursor.clone(),
        ..filters
    };
    let ApiResponse { text, body: page } =
        if arguments.all { find::all(&client, query)? } else { client.get("/keys", &query)? };
    if arguments.watched.server.json {
        print_json(&text);
    } else {
        table(&page.keys, page.now_us, arguments.wide).print("");
    }
    if page.keys.iter().any(|key| key.expiry_warning(page.now_us).is_some()) {
        crate::say_aside(
            "Once a stuck key has expired, its next retry runs again. Decide it, or use `latchkey keys keep`.\n",
        );
    }
    if arguments.filters.state == Some(KeyState::Completed) {
        crate::say_aside("Completed keys are not listed. Find one with `latchkey keys show`.\n");
    } else if arguments.deprecated.cursor.is_none() {
        let (number, limit) = (arguments.page.unwrap_or(1), arguments.limit.unwrap_or(LIMIT));
        crate::say_aside(&more(&page, number, limit));
    } else if let Some(next) = &page.next {
        crate::say_aside(&format!("More: --cursor {}\n", text::shown(next)));
    }
    Ok(())
}

/// `keys show`.
pub(super) fn show(arguments: &ShowArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.server)?;
    let identity = deprecated::identity(&arguments.deprecated, arguments.client.as_deref())?;
    let name = identity.or_else(|| arguments.key.clone()).unwrap_or_default();
    let response = find::detail(&client, &name, arguments.client.as_deref())?;
    if arguments.server.json {
        print_json(&response.text);
    } else {
        print(&show::all(&response.body));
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
