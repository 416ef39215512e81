//! Reads and writes the settings and secrets files for `latchkey init`. New lines are appended with one write, so a
//! killed run leaves no half line, and loses no old one.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use latchkey_state::stores::files::copy_owner;
use rustix::fs::{Access, access};

use crate::commands::shared::failure::Failure;
use crate::environment::hide_from_git;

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

/// Whether `file` could be changed, or created with its folders.
pub(super) fn ensure_writable(file: &Path) -> Result<(), Failure> {
    let existing = file.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    if existing.is_dir() == (existing == file) {
        let kind =
            if existing == file { ErrorKind::IsADirectory } else { ErrorKind::NotADirectory };
        return Err(unwritable(existing, &kind.into()));
    }
    access(existing, Access::WRITE_OK).map_err(|error| unwritable(existing, &error.into()))
}

pub(super) fn create(file: &Path) -> io::Result<()> {
    latchkey_state::stores::files::create(file, 0o777)
}

pub(super) fn append(file: &Path, lines: &str, readers: Readers) -> Result<(), Failure> {
    let old = read(file)?;
    let write = || {
        create(file)?;
        let mut opened = OpenOptions::new().append(true).open(file)?;
        if old.is_empty() || readers == Readers::Owner {
            opened.set_permissions(Permissions::from_mode(readers as u32))?;
        }
        if readers == Readers::Owner {
            hide_from_git(file);
        }
        let start = if old.is_empty() || old.ends_with('\n') { "" } else { "\n" };
        opened.write_all(format!("{start}{lines}").as_bytes())?;
        opened.sync_all()
    };
    if lines.is_empty() { Ok(()) } else { write().map_err(|error| unwritable(file, &error)) }
}

/// Turns the line that sets `name` into a comment. One rename replaces the file.
pub(super) fn comment_out(file: &Path, name: &str) -> Result<(), Failure> {
    let old = read(file)?;
    let sets_name = |line: &str| {
        line.split('=').next().is_some_and(|left| left.trim().trim_matches('"') == name)
    };
    let new: String = old
        .split_inclusive('\n')
        .flat_map(|line| [if sets_name(line) { "# " } else { "" }, line])
        .collect();
    let replace = || {
        let file = file.canonicalize()?;
        let partial = file.with_extension("partial");
        fs::copy(&file, &partial)?;
        fs::write(&partial, &new)?;
        fs::File::open(&partial)?.sync_all()?;
        copy_owner(&file, &partial);
        fs::rename(partial, file)
    };
    if new == old { Ok(()) } else { replace().map_err(|error| unwritable(file, &error)) }
}

pub(super) fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::NotDone(format!(
        "Cannot write to {}: {error}. Choose another place, or run the command as a user who may.",
        path.display()
    ))
}
