//! What the clients need to run. `cargo xtask tool` fetches it on first use.

use std::path::PathBuf;
use std::process::{Command, Output};

use anyhow::{Context as _, ensure};
use latchkey_tests::tools::fetched;

const LIBRARIES: Packages = Packages { libraries: "libraries" };

/// Libraries for Python and Node.js, by their name in `xtask/pins`.
pub(crate) struct Packages {
    pub(crate) libraries: &'static str,
}

/// Python with the libraries of clients and senders.
pub(crate) fn python() -> anyhow::Result<Command> {
    LIBRARIES.python()
}

/// Node.js with them.
pub(crate) fn node() -> anyhow::Result<Command> {
    LIBRARIES.node()
}

/// What `command` prints.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let Output { status, stdout, stderr } =
        command.output().with_context(|| format!("cannot run {command:?}"))?;
    let errors = String::from_utf8_lossy(&stderr);
    ensure!(status.success(), "{command:?} ended with {status}:\n{errors}");
    Ok(String::from_utf8_lossy(&stdout).into_owned())
}

impl Packages {
    pub(crate) fn python(&self) -> anyhow::Result<Command> {
        let mut python = Command::new("python3");
        python.env("PYTHONPATH", self.folder()?);
        Ok(python)
    }

    pub(crate) fn node(&self) -> anyhow::Result<Command> {
        let mut node = Command::new(fetched(&["node"])?);
        node.env("NODE_PATH", self.folder()?.join("node_modules"));
        Ok(node)
    }

    pub(crate) fn folder(&self) -> anyhow::Result<PathBuf> {
        fetched(&[self.libraries])
    }
}
