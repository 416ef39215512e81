//! The manual's site, which mdBook builds. `xtask/site` has its settings.

use std::path::PathBuf;
use std::process::Command;

use super::mdbook;
use crate::Outcome;
use crate::command::{run, target, workspace};

/// Builds the site, and returns its folder.
pub(crate) fn site() -> Outcome<PathBuf> {
    let folder = target()?.join("site");
    let mut python = Command::new("python3");
    python.arg(workspace()?.join("xtask/site/build.py")).arg(mdbook()?).arg(&folder);
    run(python.stdout(std::io::stderr()), "build the manual's site")?;
    Ok(folder)
}
