//! Downloads from Debian. A package is unpacked and not installed, so this needs no root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::folder::{filled, pins, step};
use crate::command::output;
use crate::{Failure, Outcome, fail};

/// The program `name` in the package of `NAME.deb.txt`.
pub(super) fn program(name: &str) -> Outcome<PathBuf> {
    let advice = format!("Install {name}, or update xtask/pins/{name}.deb.txt on Debian 12");
    let pins = pins(&format!("{name}.deb.txt"))?;
    let architecture = output(Command::new("dpkg").arg("--print-architecture")).unwrap_or_default();
    let pinned = pins.lines().find_map(|line| match *line.split(' ').collect::<Vec<_>>() {
        [machine, package, sha256] if machine == architecture.trim() => Some((package, sha256)),
        _ => None,
    });
    let (package, sha256) =
        pinned.ok_or_else(|| fail!("there is no download of {name} for this machine. {advice}"))?;
    let folder = filled(name, "Debian", &pins, |folder| {
        let file = download(package, folder).map_err(|Failure(text)| fail!("{text}. {advice}"))?;
        let printed =
            output(Command::new("sha256sum").arg("--zero").arg(&file)).unwrap_or_default();
        let found = printed.split(' ').next().unwrap_or_default();
        if found != sha256 {
            return Err(fail!(
                "{package} has the hash {found:?}, and not the pinned {sha256}. {advice}"
            ));
        }
        step(Command::new("dpkg-deb").arg("--extract").arg(file).arg(folder), "unpack the package")
    })?;
    Ok(folder.join("usr/bin").join(name))
}

/// Returns the file of `package`.
fn download(package: &str, folder: &Path) -> Outcome<PathBuf> {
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
    step(apt().args(["download", package]), &format!("download {package}"))?;
    fs::remove_dir_all(&lists).map_err(unwritable)?;
    let mut files = fs::read_dir(folder).map_err(unwritable)?.flatten().map(|entry| entry.path());
    files.next().ok_or_else(|| fail!("apt-get has not downloaded {package}"))
}
