//! Folders for downloads. Each is complete or missing.

use std::fs;
use std::path::{Path, PathBuf};

use crate::command::target;
use crate::{Outcome, fail};

/// Where all of them are.
pub(super) fn tools() -> Outcome<PathBuf> {
    Ok(target()?.join("tools"))
}

/// Returns the folder `name`. Unless it `is_there`, `fill` first downloads it from `source`.
///
/// It has another name until it is complete, so an interrupted download is never used.
pub(super) fn filled<T>(
    name: &str,
    source: &str,
    is_there: impl Fn(&Path) -> Option<T>,
    fill: impl FnOnce(&Path) -> Outcome<()>,
) -> Outcome<T> {
    let tools = tools()?;
    let folder = tools.join(name);
    if let Some(there) = is_there(&folder) {
        return Ok(there);
    }
    eprintln!(
        "xtask: downloading {name} from {source} into {} (once; `cargo clean` removes it)",
        folder.display()
    );
    let partial = tools.join(format!("{name}.{}.partial", std::process::id()));
    let made = fs::create_dir_all(&partial)
        .map_err(|error| fail!("cannot make {}: {error}", partial.display()));
    let moved = made.and_then(|()| fill(&partial)).and_then(|()| replace(&folder, &partial));
    // It only exists after a failure, and that failure is the one to report.
    let _ = fs::remove_dir_all(&partial);
    moved?;
    is_there(&folder).ok_or_else(|| fail!("the download of {name} has nothing for this machine"))
}

fn replace(folder: &Path, by: &Path) -> Outcome<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)
            .map_err(|error| fail!("cannot replace {}: {error}", folder.display()))?;
    }
    fs::rename(by, folder).map_err(|error| fail!("cannot make {}: {error}", folder.display()))
}
