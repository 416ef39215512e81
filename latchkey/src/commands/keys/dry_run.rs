//! `latchkey keys release --dry-run`: shows what a release would ask you to confirm, and prints a
//! command that releases these keys and no others.

use std::collections::BTreeSet;

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::list::KeyQuery;
use latchkey_api::keys::stuck_groups::stuck_groups;
use latchkey_core::hex;
use sha2::{Digest as _, Sha256};

use super::change::{Wanted, describe, plan, select};
use super::find::{Selection, Which};
use super::groups;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::output::{print, print_aside, print_json};

/// Enough to notice a change, and short enough to copy.
const DIGEST_BYTES: usize = 6;

pub(super) fn dry_run(
    which: &Which,
    change: &ChangeArguments,
    wanted: &Wanted,
) -> Result<(), Failure> {
    let client = Client::new(&change.server)?;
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

    let is_by_filters = which.keys.is_empty();
    if is_by_filters && !keys.is_empty() {
        print_commands(&which.filters.query(), &keys, change, wanted);
    } else if keys.len() > 1 {
        let digest = digest(keys.iter());
        print_aside(&format!("To release them, replace --dry-run with --previewed {digest}\n"));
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
        let attempts_us = keys.clone().map(|key| key.attempt_at_us);
        let Some(from_us) = attempts_us.clone().min() else { continue };

        let of_period = KeyQuery {
            from_us: Some(from_us),
            until_us: attempts_us.max(),
            earlier_unknown: if earlier_unknown { Some(true) } else { query.earlier_unknown },
            ..query.clone()
        };
        let command = groups::release_command(&of_period, &change.server);
        print_aside(&format!("  {command}{force}{despite} --previewed {}\n", digest(keys)));
    }
}

/// Fails unless `keys` are those of the preview that has printed the digest `previewed`.
///
/// The same filters can select other keys later: a slow request gets stuck, a late answer changes
/// a key's status, or a key becomes old enough.
pub(super) fn ensure_previewed(keys: &[KeySummary], previewed: &str) -> Result<(), Failure> {
    if digest(keys.iter()) == previewed {
        return Ok(());
    }

    let why = "The keys that match have changed since the preview. Nothing was changed. Replace \
               --previewed and its value with --dry-run, and check the keys again.";
    Err(Failure::NotDone(why.to_owned()))
}

/// A short digest of the keys and their versions, in any order.
fn digest<'a>(keys: impl Iterator<Item = &'a KeySummary>) -> String {
    let versions: BTreeSet<_> =
        keys.map(|key| format!("{} {} {}\n", key.identity, key.fence, key.revision)).collect();
    let digest = Sha256::digest(String::from_iter(versions));
    hex::encode(&digest[..DIGEST_BYTES])
}
