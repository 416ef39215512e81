//! Compares the two stores of a copy, before the command empties or closes one of them. A
//! store's *stamp* has its id and the time of its last write.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use latchkey_admin_api::setup::is_same_store;
use latchkey_core::data_loss::{Keys, MoveSide};
use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::decode_record;
use latchkey_state::open::drive;
use latchkey_state::{Collection, Entry, StoreUrl, Swapped, Write};

use super::is_key;
use super::opened::Opened;
use super::restore::{record, removed_since};
use crate::commands::shared::failure::Failure;
use crate::config::prepared::find_settings;
use crate::config::{Prepared, process_variables, resolve_prepared};

/// Fails if two addresses lead to one store. A copy has its original's stamp, so only a write can
/// tell them apart.
pub(super) async fn ensure_separate(from: &Opened, to: &Opened) -> Result<(), Failure> {
    // Write in both directions. A replica may show its primary's write too late for this check, but
    // the write to the replica then fails.
    if is_same_file(from, to) || sees_writes(to, from).await? || sees_writes(from, to).await? {
        return Err(Failure::NotDone(format!(
            "{} and {} are the same store, so there is nothing to copy or close. Nothing was changed.",
            from.url, to.url
        )));
    }
    Ok(())
}

/// Whether both are one SQLite file. A test write would not show that for hard links, because each
/// link has its own write-ahead log.
fn is_same_file(one: &Opened, other: &Opened) -> bool {
    let metadata = [one, other].map(|opened| opened.url.file()?.metadata().ok());
    let [Some(one), Some(other)] = metadata else { return false };
    one.dev() == other.dev() && one.ino() == other.ino()
}

/// Makes a test write to `writer`, and returns whether `reader` shows it.
async fn sees_writes(reader: &Opened, writer: &Opened) -> Result<bool, Failure> {
    let reading = reader.name_in_error(drive(reader.store.clone())).await?;
    let writing = writer.name_in_error(drive(writer.store.clone())).await?;
    writer.name_in_error(is_same_store(&writing, &reading)).await
}

/// Describes `own` as one side of a move: which of its keys and audit entries `other` lacks.
pub(super) async fn side(own: &Opened, other: &Opened) -> Result<MoveSide, Failure> {
    let found = own.find().await?;
    let written_at = found.stamp.as_ref().map_or(StoreTime(0), |stamp| stamp.written_at());

    // Keys that operators have deleted in `other` since the last write to `own` do not count as
    // missing there. A restore would not bring them back either.
    let driver = other.name_in_error(drive(other.store.clone())).await?;
    let removals = other.name_in_error(removed_since(&driver, written_at)).await?;
    let deleted: BTreeSet<_> = removals.into_iter().filter_map(|removal| removal.subject).collect();

    // `Keys` is ordered from best to worst. After `SomeOnlyHere`, no page can change the result.
    let mut keys = Keys::None;
    own.read("Comparing", async |mut page| {
        page.retain(is_key);
        if !page.is_empty() && keys != Keys::SomeOnlyHere {
            keys = keys.max(look_up(&page, other, &deleted).await?);
        }
        Ok(())
    })
    .await?;

    Ok(MoveSide {
        found,
        keys,
        has_own_audit_entry: has_own_audit_entry(own, other).await?,
        is_prepared: prepared_stores()?.iter().any(|prepared| prepared.is_at(&own.url)),
    })
}

/// Whether `copy` has all that `original` has, but has since released, resolved or deleted a key
/// that `original` protects. False if `original` has moved, or cannot be opened.
pub(crate) async fn copy_has_decided_keys(
    original: &StoreUrl,
    copy: &StoreUrl,
) -> Result<bool, Failure> {
    let Ok(original) = Opened::to_read(original.clone().existing()).await else { return Ok(false) };
    let Ok(in_original) = original.find().await else { return Ok(false) };
    let copy = Opened::at(copy.clone().existing()).await?;
    let in_copy = copy.find().await?;

    // A decision needs a server, which changes the stamp. That saves reading a fresh copy.
    if in_copy.stamp == in_original.stamp || !in_copy.includes(&in_original) {
        return Ok(false);
    }
    Ok(side(&original, &copy).await?.keys == Keys::SomeDecidedInOther)
}

/// The stores that `init` has prepared for this machine's servers.
pub(super) fn prepared_stores() -> Result<Vec<Prepared>, Failure> {
    let variables = process_variables();
    let named = variables.get("LATCHKEY_CONFIG").map(PathBuf::from);

    let mut stores = Vec::new();
    for settings in find_settings(&variables).into_iter().chain(named) {
        stores.extend(resolve_prepared(&settings, &variables)?);
    }
    Ok(stores)
}

/// Whether `other` lacks the latest entry of the audit log of `own`.
async fn has_own_audit_entry(own: &Opened, other: &Opened) -> Result<bool, Failure> {
    let latest = own.name_in_error(own.store.list(Collection::Audit, None, 1)).await?;
    let Some((name, _)) = latest.first() else { return Ok(false) };

    // A read that knows no version gets an existing entry as `Changed(Some(_))`.
    let mut answers = other.store.swap(Collection::Audit, vec![Write::read(*name, None)]).await;
    let answer = other.name_in_error(async { answers.remove(0) }).await?;
    Ok(!matches!(answer.result, Swapped::Changed(Some(_))))
}

/// The worst result of looking up the keys `entries` in `other`. `deleted` has the identities of
/// the keys that operators have deleted there, in hex.
async fn look_up(
    entries: &[Entry],
    other: &Opened,
    deleted: &BTreeSet<String>,
) -> Result<Keys, Failure> {
    // A read that knows no version gets an existing record as `Changed(Some(_))`.
    let reads = entries.iter().map(|entry| Write::read(entry.name, None)).collect();
    let answers = other.store.swap(Collection::Records, reads).await;

    let mut keys = Keys::None;
    for (entry, answer) in entries.iter().zip(answers) {
        let answer = other.name_in_error(async { answer }).await?;
        let is_clock_in_doubt = false;
        if record(entry).is_some_and(|own| own.has_expired(answer.now, is_clock_in_doubt)) {
            continue;
        }

        // *Decided* means that `other` has released, resolved or deleted a key that is still
        // protected here.
        let of_this_key = if deleted.contains(&Identity(entry.name.0).to_hex()) {
            Keys::SomeDecidedInOther
        } else if let Swapped::Changed(Some(theirs)) = answer.result {
            compare_records(&entry.value.bytes, &theirs.bytes)
        } else {
            Keys::SomeOnlyHere
        };
        keys = keys.max(of_this_key);
    }
    Ok(keys)
}

fn compare_records(own: &[u8], theirs: &[u8]) -> Keys {
    if own == theirs {
        return Keys::AllInOther;
    }
    match (decode_record(own), decode_record(theirs)) {
        (Ok(own), Ok(theirs)) => Keys::compare(&own, &theirs),
        // Nothing shows that the other store knows as much, so assume the worst.
        (Err(_), _) | (_, Err(_)) => Keys::SomeOnlyHere,
    }
}
