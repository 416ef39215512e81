//! `latchkey store backup`: copies all data into a new SQLite file, which gets its name only when
//! it is complete. The file also gets the store's *stamp*: its id, and the time of its last write.

use std::path::Path;

use latchkey_admin_api::setup;
use latchkey_api::text::many;
use latchkey_core::data_loss::{Found, StoreStamp};
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::open::drive;
use latchkey_state::stores::sqlite::BackupFile;
use latchkey_state::transfer::stamp_entry;
use latchkey_state::{StoreError, Version};
use serde_json::json;

use super::opened::Opened;
use super::report;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::{Absent, Located, StoreArguments, locate};
use crate::data_loss;
use crate::output::print_aside;
use crate::text::time;

/// An unfinished backup is called `FILE.NUMBER.partial`. The number is random, so that two commands
/// never write into one file.
const PARTIAL: &str = "partial";

/// Copies the store into a new SQLite `file`, while servers may run. If the store has lost keys,
/// this writes the backup and then fails.
pub(super) async fn backup(file: &Path, arguments: &StoreArguments) -> Result<(), Failure> {
    let name = file.display();
    if file.exists() {
        return Err(Failure::NotDone(format!(
            "{name} exists. Name a new file, or remove it first."
        )));
    }
    if file == Path::new("-") || !file.with_file_name(".").is_dir() {
        return Err(Failure::Usage(format!("{name}: name a file in a folder that exists.")));
    }

    let Located { url, expected, .. } = locate(arguments, Absent::Tell)?;
    let from = Opened::at(url).await?;
    let is_thorough = false;
    from.verify(is_thorough).await?;
    let found = from.find().await?;
    let must_exist = false;
    from.name_in_error(async { crate::store::admit(&found, expected.as_ref(), must_exist) })
        .await?;

    // Read the stamp before the entries, so that the backup has everything until the stamp's time.
    let mut stamp = from.stamp().await?;
    // A server may start on this file one day. It cannot know which tokens were revoked until then,
    // so it must distrust all that exist now.
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    stamp.doubts_tokens_before_us = stamp.written_at().max(StoreTime(micros(now)));

    remove_partial_files(file);
    let partial = file.with_added_extension(format!("{:016x}.{PARTIAL}", Version::random().0));
    let written = write(&from, &stamp, &partial, file).await;
    if written.is_err() {
        let _may_be_missing = std::fs::remove_file(&partial);
    }
    let keys = written?;

    let text =
        format!("{name} has {}, as of {}.\n", many(keys as u64, "key"), time(stamp.written_at()));
    report(arguments.json, &json!({ "keys": keys, "until_us": stamp.written_at() }), &text);

    if let Err(error) = async { setup::note_backup(&*drive(from.store.clone()).await?).await }.await
    {
        print_aside(&format!(
            "latchkey: `check --production` will not know of this backup: {error}.\n"
        ));
    }
    if keys == 0 {
        print_aside(&format!(
            "latchkey: {} has no keys. If your server uses another store, pass its --config or --store.\n",
            from.url
        ));
    }

    // Fail if the store has lost keys, so that a nightly job does not replace the good backups.
    let backed_up = Found { stamp: Some(stamp), ..found };
    let Some(loss) = backed_up.loss(expected.as_ref()) else { return Ok(()) };
    let lost = data_loss::sentence(&data_loss::view(&loss));
    Err(Failure::NotDone(format!("{lost} This backup lacks them too, so keep the older ones.")))
}

/// Writes the backup into `partial`, and then renames it to `file`. Returns how many keys it has.
async fn write(
    from: &Opened,
    stamp: &StoreStamp,
    partial: &Path,
    file: &Path,
) -> Result<usize, Failure> {
    let cannot_write =
        |why: &str| Failure::NotDone(format!("Cannot write {}: {why}.", file.display()));
    let explain = |error: StoreError| cannot_write(error.reason());

    let mut backup = BackupFile::create(partial).map_err(explain)?;
    let joined_bytes = 0;
    let keys =
        from.copy_entries(joined_bytes, async |page| backup.add(page).map_err(explain)).await?;
    let counts = from.name_in_error(from.store.counts()).await?;
    backup.add(vec![stamp_entry(0, stamp)]).map_err(explain)?;
    backup.finish(&counts).map_err(explain)?;

    publish(partial, file).map_err(|error| cannot_write(&error.to_string()))?;
    Ok(keys)
}

/// Renames `partial` to `file`, so that the name survives a power failure.
fn publish(partial: &Path, file: &Path) -> std::io::Result<()> {
    std::fs::rename(partial, file)?;
    std::fs::File::open(file.with_file_name("."))?.sync_all()
}

/// Removes what interrupted backups into `file` have left. If such a backup still runs, it fails
/// when it renames its file.
fn remove_partial_files(file: &Path) {
    let Ok(folder) = std::fs::read_dir(file.with_file_name(".")) else { return };
    for path in folder.flatten().map(|entry| entry.path()) {
        let with_number = path.with_extension("");
        let is_partial = path.extension().is_some_and(|extension| extension == PARTIAL)
            && with_number.extension().is_some_and(|number| number.len() == 16)
            && with_number.file_stem() == file.file_name();
        if is_partial {
            let _only_takes_space = std::fs::remove_file(path);
        }
    }
}
