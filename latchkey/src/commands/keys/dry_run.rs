//! `latchkey keys release --dry-run`: shows what a release would ask you to confirm, and prints a
//! command that releases these keys and no others.

use latchkey_api::keys::list::KeyQuery;
use latchkey_api::keys::stuck_groups::stuck_groups;
use latchkey_api::keys::{KeyState, KeySummary};
use latchkey_api::text::many;

use super::change::{Wanted, describe, plan, select};
use super::find::{self, Selection, Which};
use super::groups;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::output::{print, print_aside, print_json};

pub(super) fn dry_run(
    which: &Which,
    change: &ChangeArguments,
    wanted: &Wanted,
) -> Result<(), Failure> {
    let client = Client::new(&change.server)?;
    let is_by_filters = which.keys.is_empty() && which.deprecated.client_key.is_none();
    let query = which.filters.query();

    // Read these first, so that a key that gets stuck right now is in one of the two lists.
    let undecided = if is_by_filters { may_get_stuck(&client, &query)? } else { Vec::new() };
    let Selection { keys, now_us, more } = select(&client, which, wanted.action)?;

    if change.server.json {
        let preview =
            serde_json::json!({ "keys": keys, "stuck_groups": stuck_groups(&keys), "more": more });
        print_json(&preview.to_string());
    } else if keys.is_empty() {
        print("No matching keys.\n");
    } else {
        print(&describe(&client, &keys, now_us)?);
        print(&plan(&keys, wanted.action, wanted.force));
    }
    print_aside("Nothing was changed.\n");

    if is_by_filters && !keys.is_empty() {
        print_commands(&fixed_queries(&query, &keys), &undecided, change, wanted);
    }
    Ok(())
}

/// The keys that are not stuck, but may match `query` later: their request is running, or the
/// server is asking the service about it.
fn may_get_stuck(client: &Client, query: &KeyQuery) -> Result<Vec<KeySummary>, Failure> {
    let any_ending = KeyQuery { state: None, cause: None, status: None, ..query.clone() };
    let running = KeyQuery { state: Some(KeyState::InProgress), ..any_ending.clone() };
    let asked_about = KeyQuery { asking: Some(true), ..any_ending };

    let mut keys = find::all(client, running)?.body.keys;
    keys.extend(find::all(client, asked_about)?.body.keys);
    keys.retain(|key| !key.stuck);
    Ok(keys)
}

/// Narrows `query` to the period of its `keys`, so that it selects no request that begins later.
/// A release by period leaves out keys with an earlier unknown attempt, so they get a query of
/// their own.
fn fixed_queries(query: &KeyQuery, keys: &[KeySummary]) -> Vec<KeyQuery> {
    let mut queries = Vec::new();
    for earlier_unknown in [false, true] {
        let keys = keys.iter().filter(|key| key.earlier_unknown == earlier_unknown);
        let attempts_us = keys.map(|key| key.attempt_at_us);
        let Some(from_us) = attempts_us.clone().min() else { continue };

        queries.push(KeyQuery {
            from_us: Some(from_us),
            until_us: attempts_us.max(),
            earlier_unknown: if earlier_unknown { Some(true) } else { query.earlier_unknown },
            ..query.clone()
        });
    }
    queries
}

/// Prints a command for each of the `queries`, unless it could also select an `undecided` key.
fn print_commands(
    queries: &[KeyQuery],
    undecided: &[KeySummary],
    change: &ChangeArguments,
    wanted: &Wanted,
) {
    let is_in_a_period = |key: &&KeySummary| {
        let attempt_us = Some(key.attempt_at_us);
        queries.iter().any(|query| (query.from_us..=query.until_us).contains(&attempt_us))
    };
    let in_period = undecided.iter().filter(is_in_a_period).count();
    if in_period > 0 {
        print_aside(&format!(
            "The same period has {} without a result yet, which may get stuck too. Repeat this \
             preview later. Or run it without --dry-run and --yes, and confirm the keys that you \
             see.\n",
            many(in_period as u64, "other key")
        ));
        return;
    }

    let force = if wanted.force { " --force" } else { "" };
    print_aside("To release them:\n");
    for query in queries {
        print_aside(&format!("  {}{force}\n", groups::release_command(query, &change.server)));
    }
}
