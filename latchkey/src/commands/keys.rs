//! `keys list` and `keys show`.

use latchkey_api::keys::{Cause, KeySummary};
use latchkey_api::list::{KeyPage, KeyQuery};

use super::failure::Failure;
use super::http::{ApiResponse, Client};
use super::table::Table;
use super::{deprecated, find, print, print_json, show, text};
use crate::cli::keys::{ListArguments, ShowArguments};

/// Digits of an identity in lists: enough to recognise it.
const IDENTITY_DIGITS: usize = 12;

/// Keys per page, unless you say otherwise.
const LIMIT: usize = 50;

/// The longest name in lists, in characters.
const NAME_MAX: usize = 32;

/// `keys list`.
pub(super) fn list(arguments: &ListArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.server)?;
    let filters = find::query(&arguments.filters);
    let query = KeyQuery {
        stuck: arguments.stuck.then_some(true),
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
    if arguments.server.json {
        print_json(&text);
    } else {
        table(&page.keys, page.now_us, arguments.wide).print("");
    }
    if arguments.deprecated.cursor.is_none() {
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

/// What else there is.
fn more(page: &KeyPage, number: usize, limit: usize) -> String {
    let open = if page.more { " The server looks at the first 10,000 open keys." } else { "" };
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

/// Keys, a line each.
pub(super) fn table(keys: &[KeySummary], now_us: u64, wide: bool) -> Table {
    let mut head = vec!["IDENTITY", "KEY", "STATE", "CAUSE", "AGE", "ATTEMPTS", "RULE", "CLIENT"];
    head.push("GATEWAY");
    if wide {
        head.extend(["NAMESPACE", "REQUEST", "REQUEST ID", "UPSTREAM KEY", "CHANGED"]);
    }
    let name = |text: &str| if wide { text.to_owned() } else { text::cut(text, NAME_MAX) };
    let mut table = Table::new(&head);
    for key in keys {
        let identity = if wide { key.identity.clone() } else { short(&key.identity) };
        let cause = match (key.cause, key.last_status) {
            (Some(Cause::ErrorStatus), Some(status)) => format!("Status {status}"),
            (cause, _) => cause.map_or("", Cause::label).to_owned(),
        };
        let mut cells = vec![
            identity,
            name(&key.key),
            key.state.label().to_owned(),
            cause,
            text::age(key.created_at_us, now_us),
            format!("{}/{}", key.sent, key.attempts_max),
            name(&key.rule),
            name(&key.client),
            name(&key.gateway),
        ];
        if wide {
            let changed = text::age(key.changed_at_us, now_us);
            let (request, id) = (key.request.clone(), key.request_id.clone());
            cells.extend([key.namespace.clone(), request, id, key.upstream_key.clone(), changed]);
        }
        table.add(cells);
    }
    table
}

/// The first digits of an identity.
pub(super) fn short(identity: &str) -> String {
    identity.chars().take(IDENTITY_DIGITS).collect()
}
