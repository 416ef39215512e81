//! Downloads from npm's registry.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::folder::{pins, step, write};
use super::{conda, node_on_path, on_path};
use crate::Outcome;

pub(super) const SOURCE: &str = "npm's registry";

/// The text of `NAME.npm/package-lock.json`, which has the hash of each package.
pub(super) fn lock(name: &str) -> Outcome<String> {
    pins(&format!("{name}.npm/package-lock.json"))
}

/// Installs the packages of `NAME.npm` into `folder`. Returns the Node.js that did it.
pub(super) fn install(name: &str, folder: &Path) -> Outcome<PathBuf> {
    write(&folder.join("package.json"), &pins(&format!("{name}.npm/package.json"))?)?;
    write(&folder.join("package-lock.json"), &lock(name)?)?;
    let (node, mut npm) = node_and_npm()?;
    npm.current_dir(folder);
    npm.args(["ci", "--loglevel=error", "--ignore-scripts", "--no-audit", "--no-fund"]);
    step(npm.arg("--no-update-notifier"), &format!("install the pinned files from {SOURCE}"))?;
    Ok(node)
}

fn node_and_npm() -> Outcome<(PathBuf, Command)> {
    if let (Some(node), Some(npm)) = (node_on_path(), on_path("npm")) {
        return Ok((node, Command::new(npm)));
    }
    let node = conda::program("node", "bin/node")?;
    let mut npm = Command::new(&node);
    npm.arg(node.with_file_name("npm"));
    Ok((node, npm))
}
