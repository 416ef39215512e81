//! `latchkey store backup`: copies all data into a new SQLite file, which gets its name only when
//! it is complete. The file also gets the store's *stamp*: its id, and the time of its last write.

use std::path::{Path, PathBuf};

use latchkey_admin_api::setup;
use latchkey_api::text::many;
use latchkey_core::data_loss::Found;
use latchkey_state::StoreUrl;
use latchkey_state::open::drive;
use latchkey_state::transfer::Filling;
use serde_json::json;

use super::copy::{fill, not_empty};
use super::opened::Opened;
use super::report;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::{Absent, Located, StoreArguments, locate};
use crate::data_loss;
use crate::output::print_aside;
use crate::text::time;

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
    stamp.doubts_tokens_before_us =
        stamp.written_at_us().max(now.as_micros().try_into().unwrap_or(0));

    let partial = PathBuf::from(format!("{name}.partial"));
    let to = Opened::at(StoreUrl::sqlite(&partial)).await?;
    let filling =
        to.name_in_error(Filling::begin(&*to.store)).await?.ok_or_else(|| not_empty(&to))?;
    let keys = fill(&from, &to).await?;
    to.name_in_error(filling.finish(&stamp)).await?;

    // Close the file before it is renamed.
    drop(to);
    publish(&partial, file)
        .map_err(|error| Failure::NotDone(format!("Cannot write {name}: {error}.")))?;

    let text = format!(
        "{name} has {}, as of {}.\n",
        many(keys as u64, "key"),
        time(stamp.written_at_us())
    );
    report(arguments.json, &json!({ "keys": keys, "until_us": stamp.written_at_us() }), &text);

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

/// Renames the closed SQLite file `partial` to `file`, so that the name survives a power failure.
fn publish(partial: &Path, file: &Path) -> std::io::Result<()> {
    // SQLite removes its write-ahead log once all data is in the file itself.
    if Path::new(&format!("{}-wal", partial.display())).exists() {
        return Err(std::io::Error::other(
            "the disk is full, or another program has the file open",
        ));
    }
    std::fs::rename(partial, file)?;
    std::fs::File::open(file.with_file_name("."))?.sync_all()
}
