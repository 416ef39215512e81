//! Reads and writes the settings and secrets files for `latchkey init`. New lines are appended with
//! one write, so a killed run leaves no half line, and loses no old one.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use latchkey_state::stores::files::copy_owner;
use rustix::fs::{Access, access};

use crate::commands::shared::failure::Failure;
use crate::environment::hide_from_git;

/// Who may read a file. Each value is the file's mode.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Readers {
    Owner = 0o600,
    /// The server may run as a user who does not own the folder.
    All = 0o644,
}

/// A missing file is empty.
pub(super) fn read(file: &Path) -> Result<String, Failure> {
    match fs::read_to_string(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(Failure::NotDone(format!("Cannot read {}: {error}.", file.display())))
        }
        read => Ok(read.unwrap_or_default()),
    }
}

/// Fails unless `file` can be changed, or created with its folders.
pub(super) fn ensure_writable(file: &Path) -> Result<(), Failure> {
    let existing = file.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    let file_exists = existing == file;
    // `existing` must be the file itself and no folder, or else a folder above the file.
    match (file_exists, existing.is_dir()) {
        (true, true) => return Err(unwritable(existing, &ErrorKind::IsADirectory.into())),
        (false, false) => return Err(unwritable(existing, &ErrorKind::NotADirectory.into())),
        (true, false) | (false, true) => {}
    }

    access(existing, Access::WRITE_OK).map_err(|error| unwritable(existing, &error.into()))
}

/// Creates an empty file that only its owner can read, unless it exists. `0o777` is the mode of new
/// folders, before the umask.
pub(super) fn create(file: &Path) -> io::Result<()> {
    latchkey_state::stores::files::create(file, 0o777)
}

pub(super) fn append(file: &Path, lines: &str, readers: Readers) -> Result<(), Failure> {
    let old = read(file)?;
    if lines.is_empty() {
        return Ok(());
    }
    write_after(file, &old, lines, readers).map_err(|error| unwritable(file, &error))
}

fn write_after(file: &Path, old: &str, lines: &str, readers: Readers) -> io::Result<()> {
    create(file)?;
    let mut opened = OpenOptions::new().append(true).open(file)?;
    if old.is_empty() || readers == Readers::Owner {
        opened.set_permissions(Permissions::from_mode(readers as u32))?;
    }
    if readers == Readers::Owner {
        hide_from_git(file);
    }

    let line_break = if old.is_empty() || old.ends_with('\n') { "" } else { "\n" };
    opened.write_all(format!("{line_break}{lines}").as_bytes())?;
    opened.sync_all()
}

/// Turns the line that sets `name` into a comment. One rename replaces the file.
pub(super) fn comment_out(file: &Path, name: &str) -> Result<(), Failure> {
    let old = read(file)?;

    let mut new = String::new();
    for line in old.split_inclusive('\n') {
        let left_side = line.split('=').next().unwrap_or(line);
        if left_side.trim().trim_matches('"') == name {
            new += "# ";
        }
        new += line;
    }

    if new == old {
        return Ok(());
    }
    replace(file, &new).map_err(|error| unwritable(file, &error))
}

fn replace(file: &Path, text: &str) -> io::Result<()> {
    let file = file.canonicalize()?;
    let partial = file.with_extension("partial");
    fs::copy(&file, &partial)?;
    fs::write(&partial, text)?;
    fs::File::open(&partial)?.sync_all()?;
    copy_owner(&file, &partial);
    fs::rename(partial, file)
}

pub(super) fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::NotDone(format!(
        "Cannot write to {}: {error}. Choose another place, or run the command as a user who may.",
        path.display()
    ))
}
