//! `latchkey keys release --dry-run`: shows what a release would ask you to confirm, and prints a
//! command that releases these keys and no others.

use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::stuck_groups::stuck_groups;
use latchkey_api::keys::{KeyQuery, KeySummary};

use super::change::{Wanted, describe, digest, plan, select};
use super::find::{Selection, Which};
use super::groups;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::previewed;
use crate::output::{print, print_aside, print_json};

pub(super) fn dry_run(
    which: &Which,
    change: &ChangeArguments,
    wanted: &Wanted,
) -> Result<(), Failure> {
    let client = Client::new(&change.server)?;
    let Selection { keys, now, more } = select(&client, which, wanted.action)?;

    if change.server.json {
        let preview =
            serde_json::json!({ "keys": keys, "stuck_groups": stuck_groups(&keys), "more": more });
        print_json(&preview.to_string());
    } else if keys.is_empty() {
        print("No matching keys.\n");
    } else {
        print(&describe(&client, &keys, now)?);
        print(&plan(&keys, wanted.action, wanted.force));
    }
    print_aside("Nothing was changed.\n");

    let is_by_filters = which.keys.is_empty();
    if is_by_filters && !keys.is_empty() {
        print_commands(&which.filters.query(), &keys, change, wanted);
    } else if !keys.is_empty() {
        let command = previewed::command(&[("--previewed", digest(keys.iter()))]);
        print_aside(&format!("To release them:\n  {command}\n"));
    }
    Ok(())
}

/// Prints commands for the period of the `keys`, so that later requests do not stop them. A release
/// by period leaves out keys with an earlier unknown attempt, so those get a command of their own.
fn print_commands(
    query: &KeyQuery,
    keys: &[KeySummary],
    change: &ChangeArguments,
    wanted: &Wanted,
) {
    let force = if wanted.force { " --force" } else { "" };
    let has_stopped = wanted.despite.contains(&DoubtKind::StillWorking);
    let despite = if has_stopped { " --despite still-working" } else { "" };
    print_aside("To release them:\n");

    for earlier_unknown in [false, true] {
        let keys = keys.iter().filter(|key| key.earlier_unknown == earlier_unknown);
        let attempts = keys.clone().map(|key| key.attempt_at_us);
        let Some(from) = attempts.clone().min() else { continue };

        let of_period = KeyQuery {
            from_us: Some(from),
            until_us: attempts.max(),
            earlier_unknown: if earlier_unknown { Some(true) } else { query.earlier_unknown },
            ..query.clone()
        };
        let command = groups::release_command(&of_period, &change.server);
        print_aside(&format!("  {command}{force}{despite} --previewed {}\n", digest(keys)));
    }
}
