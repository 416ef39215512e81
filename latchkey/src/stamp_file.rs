//! Keeps the store's last stamp (its id, and the time of its last write) in a local file.
//!
//! Servers and gateways notice an older store because they remember a newer stamp. But people stop all of them to
//! restore a dump. The file outlasts the stop, and a starting server reports the saved stamp as a gateway would.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use latchkey_core::data_loss::SeenStamp;
use latchkey_state::Driver;
use tokio::fs;
use tokio::sync::Mutex;
use tracing::warn;

/// The file has one line of JSON: `[id, created, last written]`, with times in µs.
pub(crate) struct StampFile {
    path: PathBuf,
    saved: Mutex<Option<SeenStamp>>,
}

impl StampFile {
    /// A damaged file must not keep the server from starting.
    pub(crate) async fn open(path: &Path) -> Self {
        let saved = read(path).await.inspect_err(|why| warn!("{why}"));
        Self { path: path.to_owned(), saved: Mutex::new(saved.unwrap_or_default()) }
    }

    /// Gives the saved stamp to `driver`, for its next check for lost data. Saves a newer one only after that check.
    pub(crate) async fn exchange(&self, driver: &Driver) -> Result<(), String> {
        let mut saved = self.saved.lock().await;
        if let Some(newer) = driver.exchange_seen_stamp(*saved, None)
            && Some(newer) != *saved
        {
            write(&self.path, newer).await.map_err(|error| {
                format!(
                    "cannot write {}: {error}. After a restart, this server would not notice an old copy of the \
                     store. Set `data_dir` in its settings file to a folder that it may write",
                    self.path.display()
                )
            })?;
            *saved = Some(newer);
        }
        Ok(())
    }

    /// Saves a stamp that is newer than the server's last request. Otherwise a copy from its last second would look whole.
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

/// `None` before the server's first start.
pub(crate) async fn read(path: &Path) -> Result<Option<SeenStamp>, String> {
    match fs::read(path).await.and_then(|bytes| Ok(serde_json::from_slice::<[u64; 3]>(&bytes)?)) {
        Ok([store, born_us, at_us]) => Ok(Some(SeenStamp { store, born_us, at_us })),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!(
            "cannot read {}: {error}. If you have restored an old copy of the store, this machine cannot notice that",
            path.display()
        )),
    }
}

async fn write(path: &Path, SeenStamp { store, born_us, at_us }: SeenStamp) -> io::Result<()> {
    // Several servers on one machine share the file.
    let partial = path.with_extension(format!("{}.partial", std::process::id()));
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path.with_file_name("")).await?;
    fs::write(&partial, format!("[{store}, {born_us}, {at_us}]\n")).await?;
    fs::rename(partial, path).await
}
