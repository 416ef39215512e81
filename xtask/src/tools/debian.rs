//! Downloads from the machine's own Debian or Ubuntu. apt checks a package against the distribution's signed lists.
//! The package is unpacked and not installed, so this needs no root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::folder::{filled, step};
use crate::command::output;
use crate::{Failure, Outcome, fail};

/// The program `name`, from the first of the `packages` that the distribution has.
pub(super) fn program(name: &str, packages: &[&str]) -> Outcome<PathBuf> {
    let distribution = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let folder = filled(name, "your distribution", &distribution, |folder| {
        let file = download(packages, folder)
            .map_err(|Failure(text)| fail!("{text}. Install {name}, and put it on your path"))?;
        step(Command::new("dpkg-deb").arg("--extract").arg(file).arg(folder), "unpack the package")
    })?;
    Ok(folder.join("usr/bin").join(name))
}

/// Returns the file of the first package that exists.
fn download(packages: &[&str], folder: &Path) -> Outcome<PathBuf> {
    // The machine's own lists can be missing or old, and only root can update them.
    let lists = folder.join("lists");
    let unwritable = |error| fail!("cannot write to {}: {error}", folder.display());
    fs::create_dir_all(lists.join("partial")).map_err(unwritable)?;
    let apt = || {
        let mut apt = Command::new("apt-get");
        apt.current_dir(folder).arg("-qq");
        for setting in ["Dir::State::Lists", "Dir::Cache"] {
            apt.arg("-o").arg(format!("{setting}={}", lists.display()));
        }
        apt
    };
    // It also fails for an unrelated source. If Debian's list is missing, the next step says so.
    apt()
        .arg("update")
        .stdout(std::io::stderr())
        .status()
        .map_err(|error| fail!("cannot run apt-get: {error}"))?;
    let exists =
        |package: &str| output(apt().args(["download", "--print-uris", package])).is_some();
    let package = packages.iter().find(|package| exists(package));
    let package = package.ok_or_else(|| fail!("apt-get finds none of {}", packages.join(", ")))?;
    step(apt().args(["download", package]), &format!("download {package}"))?;
    fs::remove_dir_all(&lists).map_err(unwritable)?;
    let mut files = fs::read_dir(folder).map_err(unwritable)?.flatten().map(|entry| entry.path());
    files.next().ok_or_else(|| fail!("apt-get has not downloaded {package}"))
}
