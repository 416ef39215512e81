//! Prints groups of stuck keys: under a list, with the flags that select each group, and before a
//! change.

use latchkey_api::keys::list::KeyPage;
use latchkey_api::keys::stuck_groups::{EARLIER_UNKNOWN, StuckGroup, stuck_groups};
use latchkey_api::keys::{KeyQuery, KeySummary};
use latchkey_api::text::quoted;
use latchkey_core::time::StoreTime;

use crate::commands::shared::arguments::ServerArguments;
use crate::text;

/// The groups of a list, each with the command that previews its release. `query` is the list's.
pub(super) fn of_list(page: &KeyPage, query: &KeyQuery, server: &ServerArguments) -> String {
    if page.stuck_groups.is_empty() {
        return String::new();
    }

    // `release` lacks these filters, so its command would select more keys than the group has.
    let can_release_by_filters =
        query.needs_approval.is_none() && query.asking.is_none() && query.attempt_min.is_none();

    let mut output = "\nGroups of stuck keys:\n".to_owned();
    for group in &page.stuck_groups {
        output += &describe(group, page.now_us);
        if can_release_by_filters {
            output += &format!("  {} --dry-run\n", release_command(&group.query(query), server));
        }
    }

    if let Some(missing) = page.missing_from_groups() {
        output += &format!("{missing}\n");
    }
    output
}

/// The command that releases the stuck keys that match `query`, on the same `server`.
pub(super) fn release_command(query: &KeyQuery, server: &ServerArguments) -> String {
    let mut command = format!("latchkey keys release{}", query.filter_flags(text::exact_time));
    if let Some(url) = &server.server {
        command += &format!(" --server {}", quoted(url));
    }
    for (flag, file) in [("--ca-file", &server.ca_file), ("--token-file", &server.token_file)] {
        if let Some(file) = file {
            command += &format!(" {flag} {}", quoted(&file.to_string_lossy()));
        }
    }
    text::shown(&command).to_string()
}

/// All groups among the `keys` of a change.
pub(super) fn of_selection(keys: &[KeySummary], now: StoreTime) -> String {
    let groups = stuck_groups(keys);
    let heading = match groups.len() {
        0 => return String::new(),
        1 => "\nThe stuck keys are one group:\n".to_owned(),
        number => format!("\nThe stuck keys are {number} groups. Check each of them:\n"),
    };

    let described: String = groups.iter().map(|group| describe(group, now)).collect();
    heading + &described
}

fn describe(group: &StuckGroup, now: StoreTime) -> String {
    let mut output = format!("{}\n", text::shown(&group.title(text::time)));
    if group.earlier_unknown {
        output += &format!("  {EARLIER_UNKNOWN}\n");
    }
    if let Some(waiting) = group.waiting(now) {
        output += &format!("  {waiting}\n");
    }
    output
}
