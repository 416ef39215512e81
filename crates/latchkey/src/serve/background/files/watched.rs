//! Notices when files change.

use std::io;
use std::path::PathBuf;

use tokio::sync::Notify;
use tracing::{info, warn};

use crate::serve::background::runner::{ErrorKind, TaskError, Timer};
use crate::serve::exposure::warn_if_open;

static RELOAD: Notify = Notify::const_new();

/// Makes the tasks read their files now. The other secrets are read whenever they are needed.
pub(crate) fn reload() {
    info!("reading tokens and certificates again. Other settings need a restart");
    RELOAD.notify_waiters();
}

/// Why a task runs again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WakeUp {
    Period,
    /// An operator wants the files to be read, also if they have not changed.
    Reload,
}

pub(super) async fn wait_for_period_or_reload(timer: &mut Timer) -> WakeUp {
    tokio::select! {
        () = timer.wait() => WakeUp::Period,
        () = RELOAD.notified() => WakeUp::Reload,
    }
}

/// Files that are only used together, such as a certificate and its key.
pub(super) struct WatchedFiles {
    files: Vec<PathBuf>,
    /// The file that other users must not be able to read.
    secret: PathBuf,
    known_contents: Vec<Result<Vec<u8>, io::ErrorKind>>,
    /// Whether the known contents were valid.
    last_result: Result<(), TaskError>,
}

impl WatchedFiles {
    pub(super) const fn new(files: Vec<PathBuf>, secret: PathBuf) -> Self {
        Self { files, secret, known_contents: Vec::new(), last_result: Ok(()) }
    }

    /// Makes the next [`Self::apply_if_changed`] treat the files as changed.
    pub(super) fn forget_contents(&mut self) {
        self.known_contents.clear();
    }

    /// Calls `apply` if a file has changed. After an error, the old content stays in use, and each
    /// call returns that error until a file changes again.
    pub(super) async fn apply_if_changed(
        &mut self,
        apply: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), TaskError> {
        let files = &self.files;
        let mut contents = Vec::new();
        for file in files {
            contents.push(tokio::fs::read(file).await.map_err(|error| error.kind()));
        }
        if contents == self.known_contents {
            return self.last_result.clone();
        }

        self.known_contents = contents;
        self.last_result =
            apply().map_err(|message| TaskError { kind: ErrorKind::InvalidFile, message });
        match &self.last_result {
            Ok(()) => info!(?files, "files read"),
            Err(error) => {
                warn!(?files, %error, "cannot use a changed file: the old content stays in use");
            }
        }
        warn_if_open(&self.secret).await;

        self.last_result.clone()
    }
}
