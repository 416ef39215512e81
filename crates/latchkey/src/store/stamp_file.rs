//! Keeps the store's last stamp (its id, and the time of its last write) in a local file.
//!
//! Servers and gateways notice an older store because they remember a newer stamp. But people stop
//! all of them to restore a dump. The file outlasts the stop, and a starting server reports the
//! saved stamp as a gateway would.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use latchkey_core::data_loss::{Expected, SeenStamp};
use latchkey_state::Driver;
use latchkey_state::stores::files;
use tokio::fs;
use tokio::sync::Mutex;

use crate::config::Prepared;

/// The file has one line of JSON: `[id, created, last written]`, with times in µs.
pub(crate) struct StampFile {
    path: PathBuf,
    /// A link to `path` that is named after the store's address. It still leads to the file if the
    /// settings' folder is renamed.
    link: PathBuf,
    /// The folder of a SQLite store. A snapshot of it would also bring back an old stamp file in
    /// it.
    store_folder: Option<PathBuf>,
    /// The last stamp that this machine has saved.
    saved: Mutex<Option<SeenStamp>>,
    /// Whether this server's last write of the file has succeeded.
    is_written: AtomicBool,
}

impl StampFile {
    pub(crate) fn new(prepared: &Prepared, expected: Expected) -> Self {
        let store = prepared.url.file().and_then(|file| file.canonicalize().ok());
        Self {
            path: prepared.stamp_file(),
            link: prepared.stamp_link(&prepared.url),
            store_folder: store.map(|file| file.with_file_name("")),
            saved: Mutex::new(expected.seen),
            is_written: AtomicBool::new(false),
        }
    }

    /// Whether the file would outlast a restore of the store.
    pub(crate) async fn remembers_store(&self) -> bool {
        let Ok(path) = fs::canonicalize(&self.path).await else { return false };
        self.is_written.load(Ordering::Relaxed)
            && self.store_folder.as_ref().is_none_or(|folder| !path.starts_with(folder))
    }

    /// Gives the saved stamp to `driver` for its next check for lost data, and saves the driver's
    /// newer stamp in the file. It gets a newer one only after that check.
    pub(crate) async fn exchange(&self, driver: &Driver) -> Result<(), String> {
        let mut saved = self.saved.lock().await;
        // `None` as the namespace means all of them. The driver returns no stamp until it has
        // compared `saved` with the store.
        let Some(newer) = driver.exchange_seen_stamp(*saved, None) else { return Ok(()) };
        if Some(newer) == *saved {
            return Ok(());
        }

        let written = self.write(newer).await;
        self.is_written.store(written.is_ok(), Ordering::Relaxed);
        written.map_err(|error| {
            format!(
                "cannot write {}: {error}. After a restart, this server would not notice an \
                     old copy of the store. Set `data_dir` in its settings file to a folder that \
                     it may write",
                self.path.display()
            )
        })?;

        *saved = Some(newer);
        Ok(())
    }

    async fn write(&self, SeenStamp { store, born_us, at_us }: SeenStamp) -> io::Result<()> {
        // Several servers on one machine share the file.
        let partial = self.path.with_extension(format!("{}.partial", std::process::id()));
        let new = partial.clone();
        tokio::task::spawn_blocking(move || files::create(&new, 0o700)).await??;
        fs::write(&partial, format!("[{store}, {born_us}, {at_us}]\n")).await?;
        // Otherwise a power failure could leave an empty file, which stops the next start.
        fs::File::open(&partial).await?.sync_all().await?;
        fs::rename(&partial, &self.path).await?;

        // The first successful write also renews the link.
        if self.is_written.load(Ordering::Relaxed) {
            return Ok(());
        }
        let _may_be_missing = fs::remove_file(&self.link).await;
        fs::symlink(self.path.file_name().unwrap_or_default(), &self.link).await
    }

    /// Saves a stamp that is newer than the server's last request. Otherwise a copy from its last
    /// second would look current.
    pub(crate) async fn close(&self, driver: &Driver) -> Result<(), String> {
        let stamped = async {
            driver.watch().await?;
            driver.change_stamps(|stamp, moment| stamp.advance(moment.now)).await?;
            driver.watch().await
        };
        stamped.await.map_err(|error| error.to_string())?;
        self.exchange(driver).await
    }
}

/// The id of the store that `latchkey init` has `prepared` on this machine, with the newest stamp
/// that was saved here. `None` without such a store.
pub(crate) fn expected(prepared: Option<&Prepared>) -> Result<Option<Expected>, String> {
    let Some(prepared) = prepared else { return Ok(None) };
    let mut stamps = Vec::new();
    for file in prepared.stamp_files() {
        stamps.extend(read(&file)?);
    }
    Ok(Some(Expected { id: prepared.id, seen: stamps.into_iter().max_by_key(|seen| seen.at_us) }))
}

fn read(path: &Path) -> Result<Option<SeenStamp>, String> {
    match std::fs::read(path).and_then(|bytes| Ok(serde_json::from_slice::<[u64; 3]>(&bytes)?)) {
        Ok([store, born_us, at_us]) => Ok(Some(SeenStamp { store, born_us, at_us })),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) => {
            Ok(None)
        }
        // This server has no data directory, and says so when it tries to write.
        Err(_) if !path.parent().is_some_and(Path::is_dir) => Ok(None),
        Err(error) => Err(format!(
            "cannot read {}: {error}. Without that file, an old copy of the store would look \
             whole. Let this user read it. If it is damaged, and you have restored no old copy, \
             delete the file",
            path.display()
        )),
    }
}
