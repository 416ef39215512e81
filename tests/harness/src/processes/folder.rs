//! A temporary folder for processes and their logs.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Process, Watchdog};

/// A folder that is removed once it and all its processes are dropped, or this program ends.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    pub(crate) watchdog: Watchdog,
}

impl Folder {
    pub(crate) fn new() -> anyhow::Result<Self> {
        Self::with_signal("KILL")
    }

    /// Its watchdog ends leftover processes with `signal`.
    pub(crate) fn with_signal(signal: &str) -> anyhow::Result<Self> {
        let path = tempfile::Builder::new().prefix("latchkey-").tempdir()?.keep();
        Ok(Self { watchdog: Watchdog::with_signal(&path, false, signal)?, path })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn start(&self, name: &str, command: &mut Command) -> Process {
        Process::start(name, command, &self.path, &self.watchdog).unwrap()
    }
}
