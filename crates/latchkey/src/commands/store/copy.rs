//! `latchkey store copy`: copies all data into an empty store. An incomplete copy is never used.
//! The last step writes the source's *stamp*: its id, and the time of its last write.
//!
//! A *move* (`--move`) then *closes* the source: it marks it with the new address, so that servers
//! and commands refuse it.

use latchkey_api::text::many;
use latchkey_core::data_loss::{Keys, MovePlan, StoreStamp, plan_move};
use latchkey_state::transfer::{Filling, is_served, mark_as_moved, put, whole_stamp};
use latchkey_state::{Entry, StoreUrl};
use serde_json::json;

use super::compare::{ensure_separate, side};
use super::move_back::is_successor;
use super::opened::Opened;
use super::{count_keys, report};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::announce;
use crate::config::parse_store;
use crate::output::print_aside;

#[derive(Clone, Copy)]
pub(super) struct CopyOptions {
    /// Whether the source is closed afterwards.
    pub(super) moves: bool,
    /// The operator confirms the decisions about keys that only the surviving store has.
    pub(super) keep_decisions: bool,
}

/// Copies the store at the URL `from` into `to`. Fails if a server uses the source before or during
/// the copy.
pub(super) async fn copy(
    from: &str,
    to: &str,
    options: CopyOptions,
    json: bool,
) -> Result<(), Failure> {
    let from = parse_url("FROM", from)?;
    let to = parse_url("TO", to)?;
    announce(&from);
    announce(&to);

    // Open a SQLite source read-only first, for a clear error if the file is no store.
    from.file().map(Opened::file).transpose()?;
    let from = Opened::at(from.existing()).await?;
    if from.name_in_error(is_served(&*from.store)).await? {
        return Err(still_served(&from));
    }
    let is_thorough = false;
    from.verify(is_thorough).await?;

    // The stored stamp shows later whether a server has written meanwhile. A store of an older
    // version has none, so `stamp` makes one for the copy.
    let stamp_before = from.name_in_error(whole_stamp(&*from.store)).await?;
    let stamp = from.stamp().await?;

    let to = Opened::at(to).await?;
    let filling = prepare_target(&from, &stamp, &to, options).await?;
    let needs_copy = filling.is_some();
    let keys = if needs_copy { fill(&from, &to).await? } else { total_keys(&to).await? };

    if from.name_in_error(whole_stamp(&*from.store)).await? != stamp_before {
        return Err(still_served(&from));
    }
    if let Some(filling) = filling {
        to.name_in_error(filling.finish(&stamp)).await?;
    }

    if options.moves {
        from.name_in_error(mark_as_moved(&*from.store, &stamp, to.url.address())).await?;
        print_aside(&format!("From now on, servers and commands refuse {}.\n", from.url));
    } else {
        print_aside(
            "The old store stays usable, and this copy will lack its next keys. `--move` closes the old store.\n",
        );
    }

    let count = many(keys as u64, "key");
    let result = if needs_copy {
        format!("Copied {count} with tokens, audit log and statistics to {}", to.url)
    } else {
        format!("{} has the whole copy already, with {count}", to.url)
    };
    let text = format!("{result}. Start all servers with this store.\n");
    report(json, &json!({ "keys": keys }), &text);
    Ok(())
}

/// Empties `to` for the copy, and returns the `Filling` that keeps it unusable until `finish`.
/// Returns `None` if a move finds everything there already.
async fn prepare_target<'a>(
    from: &Opened,
    stamp: &StoreStamp,
    to: &'a Opened,
    options: CopyOptions,
) -> Result<Option<Filling<'a>>, Failure> {
    // `to` may be a second address of the source. No server writes there, so the two would then
    // show the same stamp.
    let source = from.find().await?;
    if to.find().await.is_ok_and(|target| target.has_data && target.stamp == source.stamp) {
        ensure_separate(from, to).await?;
    }

    // If `to` has moved away earlier, only the store that has its keys today may fill it again.
    let moves_back = options.moves && is_successor(from, stamp, to).await?;
    let filling =
        to.name_in_error(Filling::begin_from(&*to.store, moves_back.then_some(&source))).await?;
    if filling.is_some() {
        return Ok(filling);
    }
    if !options.moves {
        return Err(not_empty(to));
    }

    // `to` is not empty. A move goes on only if one of the two stores has all that the other has.
    ensure_separate(from, to).await?;
    let source = side(from, to).await?;
    let target = side(to, from).await?;
    let plan = plan_move(&source, &target).ok_or_else(|| not_empty(to))?;
    if plan.needs_confirmation(&source, &target) && !options.keep_decisions {
        let (kept, dropped) = plan.kept_and_dropped(from, to);
        let (kept_side, _) = plan.kept_and_dropped(&source, &target);
        return Err(unconfirmed_decisions(kept, dropped, kept_side.keys));
    }

    match plan {
        MovePlan::CloseSource => Ok(None),
        MovePlan::RefillTarget => {
            let filling = to.name_in_error(Filling::replace(&*to.store, &target.found)).await?;
            let filling = filling.ok_or_else(|| still_served(to))?;
            print_aside(&format!("{} was an old copy, and is filled again.\n", to.url));
            Ok(Some(filling))
        }
    }
}

/// The refusal if the store that would be `kept` has decided keys that the `dropped` one protects.
fn unconfirmed_decisions(kept: &Opened, dropped: &Opened, kept_keys: Keys) -> Failure {
    let (kept, dropped) = (&kept.url, &dropped.url);
    let advice = if kept_keys == Keys::SomeOnlyHere {
        format!(
            "If all decisions were real, add --keep-decisions. If any was practice, keep {dropped}. \
             {kept} also has keys of its own. If those are only tests, discard it. If clients have \
             used it, add its `latchkey store backup` to {dropped} with `latchkey store restore \
             --merge`, and then move it there. The merge leaves out decisions about keys that \
             {dropped} protects."
        )
    } else {
        format!(
            "If that was only practice, keep {dropped}, or move it into an empty store. If all \
             decisions were real, add --keep-decisions."
        )
    };

    Failure::NotDone(format!(
        "{kept} has released, resolved or deleted keys that {dropped} protects. Nothing was \
         changed. `latchkey audit` lists these decisions, if its server uses {kept}.\n{advice}"
    ))
}

fn still_served(store: &Opened) -> Failure {
    Failure::NotDone(format!(
        "A server uses {}, so the copy would lack its next keys. Stop all servers, and run the \
         command again.",
        store.url
    ))
}

fn not_empty(target: &Opened) -> Failure {
    Failure::NotDone(format!(
        "{} has a server, keys or tokens. Nothing was changed. Name an empty store, unless this \
         one has served real requests. In that case, add to it with `latchkey store backup` and \
         `latchkey store restore --merge`. After a merge, close the old store with `latchkey store \
         copy --move`.",
        target.url
    ))
}

async fn total_keys(store: &Opened) -> Result<usize, Failure> {
    let mut keys = 0;
    let count = async |page: Vec<Entry>| {
        keys += count_keys(&page);
        Ok(())
    };
    store.read("Reading", count).await?;
    Ok(keys)
}

/// Copies all entries, and returns how many keys there are among them.
async fn fill(from: &Opened, to: &Opened) -> Result<usize, Failure> {
    // `true` replaces whatever `to` has under an entry's name.
    let write = async |page| to.name_in_error(put(&*to.store, page, |_, _| true)).await;
    let keys = from.copy_entries(to.store.filling_bytes(), write).await?;
    to.take_counts(from).await?;
    Ok(keys)
}

fn parse_url(name: &str, text: &str) -> Result<StoreUrl, Failure> {
    let url = parse_store(text).map_err(|why| Failure::Usage(format!("{name}: {why}")))?;
    if url.has_password() {
        let why =
            "the URL contains a password, and other users can read arguments. Use ?password_file=";
        return Err(Failure::Usage(format!("{name}: {why}")));
    }
    Ok(url)
}
