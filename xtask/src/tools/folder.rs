//! Folders for downloads. A folder is only used when it is complete, and has what is pinned today.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{run, target};
use crate::{Outcome, fail};

/// The file that is written last, with the pins of what the folder has.
const COMPLETE: &str = ".pins";

/// Where all of them are.
pub(super) fn tools() -> Outcome<PathBuf> {
    Ok(target()?.join("tools"))
}

/// Returns the folder `name`. Unless it was filled with these `pins`, `fill` first downloads it from `source`.
pub(super) fn filled(
    name: &str,
    source: &str,
    pins: &str,
    fill: impl FnOnce(&Path) -> Outcome<()>,
) -> Outcome<PathBuf> {
    let tools = tools()?;
    let folder = tools.join(name);
    let unwritable = |error| fail!("cannot write to {}: {error}", folder.display());
    // Several tests can ask for one tool at once.
    fs::create_dir_all(&tools).map_err(unwritable)?;
    let lock = File::create(tools.join(format!(".{name}.lock"))).map_err(unwritable)?;
    lock.lock().map_err(unwritable)?;
    if fs::read_to_string(folder.join(COMPLETE)).is_ok_and(|filled_with| filled_with == pins) {
        return Ok(folder);
    }
    eprintln!(
        "xtask: downloading {name} from {source} into {} (once; `cargo clean` removes it)",
        folder.display()
    );
    if folder.exists() {
        fs::remove_dir_all(&folder).map_err(unwritable)?;
    }
    fs::create_dir(&folder).map_err(unwritable)?;
    if let Err(failure) = fill(&folder) {
        // The download's failure is the one to report.
        let _ = fs::remove_dir_all(&folder);
        return Err(failure);
    }
    write(&folder.join(COMPLETE), pins)?;
    Ok(folder)
}

/// Runs a step of a download. Our own standard output only has the tool's path.
pub(super) fn step(command: &mut Command, what: &str) -> Outcome<()> {
    run(command.stdout(std::io::stderr()), what)
}

pub(super) fn write(path: &Path, text: &str) -> Outcome<()> {
    fs::write(path, text).map_err(|error| fail!("cannot write {}: {error}", path.display()))
}

/// Writes a file that can be started.
pub(super) fn write_script(path: &Path, text: &str) -> Outcome<()> {
    use std::os::unix::fs::PermissionsExt as _;
    write(path, text)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o755))
        .map_err(|error| fail!("cannot make {} executable: {error}", path.display()))
}

/// The text of a file in `xtask/pins`.
pub(super) fn pins(file: &str) -> Outcome<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("pins").join(file);
    fs::read_to_string(&path).map_err(|error| fail!("cannot read {}: {error}", path.display()))
}
