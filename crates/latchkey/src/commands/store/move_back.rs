//! Decides whether `store copy --move` may open a moved store again. Servers that still name that
//! store would start on it, so only the store with the latest keys may move back.
//!
//! Say that A has moved to B. A's *stamp*, the entry with its id and the time of its last write,
//! then has a *mark* with B's address. To move back, `from` is B, and `to` is A.

use latchkey_core::data_loss::{SeenStamp, StoreStamp};
use latchkey_state::transfer::find;

use super::compare::prepared_stores;
use super::opened::Opened;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::former_store::Former;
use crate::config::Prepared;
use crate::output::print_aside;
use crate::store::stamp_file;

/// Whether `to` has moved, and its keys are in `from` today. `stamp` is that of `from`.
/// Fails if `from` is a backup or an old copy.
pub(super) async fn is_successor(
    from: &Opened,
    stamp: &StoreStamp,
    to: &Opened,
) -> Result<bool, Failure> {
    let stamp_of_to = find(&*to.store).await.ok().and_then(|found| found.stamp);
    let Some(moved_to) = stamp_of_to.and_then(|stamp| stamp.moved_to) else { return Ok(false) };

    let saved = saved_stamps(stamp.id)?;
    if moved_to != from.url.address() {
        // B may have moved on to `from`, or `from` may be a new address of B. Follow the marks from
        // A, and check that `from` has all that is at their end.
        let moves_followed = 0;
        let is_live = match Former::at(&to.url, &from.url, None, moves_followed).await {
            Former::Included => true,
            // With nothing at the marked address to compare, `from` could be any old copy. So a
            // server of this machine must have used it.
            Former::Gone(_) | Former::NoKeys => {
                saved.iter().any(|(prepared, _)| prepared.is_at(&from.url))
            }
            Former::HasKeys(_) | Former::Unreadable | Former::Moved(_) => false,
        };
        if !is_live {
            return Ok(false);
        }
    }

    if stamp.is_old_copy(saved.iter().map(|(_, seen)| seen)) {
        return Err(Failure::NotDone(format!(
            "{url} is a backup or an old copy, and may lack the latest keys. Nothing was changed. Move the live \
             store instead. If the live store is lost, first start a server on {url}. The server reports any lost keys.",
            url = from.url
        )));
    }

    if saved.is_empty() {
        print_aside(&format!(
            "Warning: this command has found no server's `last-write` file, so it cannot tell {} \
             from an old copy. Retries of the keys that an old copy lacks would run again. Before \
             requests resume, start a server that has used the live store, and check `latchkey \
             status`.\n",
            from.url
        ));
    }
    Ok(true)
}

/// The last stamps that this machine's servers have saved of the store with this `id`, at whichever
/// address.
fn saved_stamps(id: u64) -> Result<Vec<(Prepared, SeenStamp)>, Failure> {
    let mut saved = Vec::new();
    for prepared in prepared_stores()? {
        let expected = stamp_file::expected(Some(&prepared))
            .map_err(|why| Failure::NotDone(format!("{why}. Nothing was changed.")))?;
        if let Some(seen) = expected.and_then(|expected| expected.seen)
            && seen.store == id
        {
            saved.push((prepared, seen));
        }
    }
    Ok(saved)
}
