//! The version that the server and the filter report.

use std::process::Command;

use crate::command::{output, workspace};

/// Both read it when they are compiled. Without it, they report the version alone.
pub(crate) const VARIABLE: &str = "LATCHKEY_BUILD_VERSION";

/// The version with the commit. `None` without git, or if you set [`VARIABLE`] yourself.
pub(crate) fn with_commit() -> Option<String> {
    // An unpacked archive can be inside another repository.
    let root = workspace().ok().filter(|root| root.join(".git").exists())?;
    if std::env::var_os(VARIABLE).is_some() {
        return None;
    }
    // Without tags and with a fixed length, so that all clones give the same bytes.
    let describe = ["describe", "--always", "--exclude=*", "--abbrev=12", "--dirty=.modified"];
    let commit = output(Command::new("git").current_dir(root).args(describe))?;
    Some(format!("{}+{}", env!("CARGO_PKG_VERSION"), commit.trim()))
}
