//! Replaces a user's file in one step, and keeps a copy of its last version.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::{Path, PathBuf};

/// How many names are tried for a temporary file.
const COPIES_MAX: u32 = 10_000;

const READABLE_BY_ALL: u32 = 0o004;

/// Gives `file` the text `new`, and returns the path of the copy with the text `old`. A symbolic
/// link stays, and its target changes. After an error, the file is as it was.
pub(crate) fn replace(file: &Path, old: &str, new: &str) -> io::Result<PathBuf> {
    let file = if file.is_symlink() { fs::canonicalize(file)? } else { file.to_owned() };
    let metadata = fs::metadata(&file)?;
    let copy = create_next_to(&file, "old", old, &metadata)?;
    write_and_rename(&file, old, new, &metadata).inspect_err(|_| discard(&copy))?;
    Ok(keep_as_backup(copy, &file))
}

/// Like [`replace`], but writes in place, for a file that Envoy watches.
///
/// Envoy loads a file at once if it is renamed into place, and would then have the filter without
/// its cluster and its secret. It ignores a write in place until it restarts.
pub(crate) fn overwrite(file: &Path, old: &str, new: &str) -> io::Result<PathBuf> {
    let copy = create_next_to(file, "old", old, &fs::metadata(file)?)?;
    ensure_unchanged(file, old).inspect_err(|_| discard(&copy))?;
    if let Err(error) = write_in_place(file, new) {
        let _best_effort = write_in_place(file, old);
        return Err(error);
    }
    Ok(keep_as_backup(copy, file))
}

/// Puts `copy` in the place of the earlier backup of `file`, and returns where the copy is now.
fn keep_as_backup(copy: PathBuf, file: &Path) -> PathBuf {
    let backup = file.with_added_extension("bak");
    if fs::rename(&copy, &backup).is_ok() { backup } else { copy }
}

fn write_in_place(file: &Path, text: &str) -> io::Result<()> {
    // Without truncating first, the old text still fits on a full disk.
    let mut opened = OpenOptions::new().write(true).open(file)?;
    opened.write_all(text.as_bytes())?;
    opened.set_len(text.len() as u64)?;
    opened.sync_all()
}

/// Creates `file` and its folder. It gets the owner and the permissions of `like`, from which its
/// text comes.
pub(crate) fn create_like(file: &Path, text: &str, like: &Path) -> io::Result<()> {
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file)?;
    fill(created, text, &fs::metadata(like)?).inspect_err(|_| discard(file))
}

/// Like [`replace`], but keeps no copy. An Envoy that watches the file loads it at once.
pub(crate) fn swap(file: &Path, old: &str, new: &str) -> io::Result<()> {
    write_and_rename(file, old, new, &fs::metadata(file)?)
}

fn write_and_rename(file: &Path, old: &str, new: &str, metadata: &Metadata) -> io::Result<()> {
    let next = create_next_to(file, "new", new, metadata)?;
    rename_over(&next, file, old).inspect_err(|_| discard(&next))
}

/// Cleans up after an error, which matters more than a failure here.
fn discard(file: &Path) {
    let _best_effort = fs::remove_file(file);
}

fn rename_over(next: &Path, file: &Path, old: &str) -> io::Result<()> {
    ensure_unchanged(file, old)?;
    fs::rename(next, file)
}

fn ensure_unchanged(file: &Path, old: &str) -> io::Result<()> {
    if fs::read(file)? != old.as_bytes() {
        return Err(io::Error::other("another program has just changed it"));
    }
    Ok(())
}

/// Writes `FILE.ENDING`, or the first of `FILE.ENDING.2`, `FILE.ENDING.3`, … that does not exist.
fn create_next_to(file: &Path, ending: &str, text: &str, like: &Metadata) -> io::Result<PathBuf> {
    for number in 1..=COPIES_MAX {
        let mut name = file.as_os_str().to_owned();
        name.push(if number == 1 { format!(".{ending}") } else { format!(".{ending}.{number}") });
        // The text can contain private keys, so nobody else may open the file yet.
        match OpenOptions::new().write(true).create_new(true).mode(0o600).open(&name) {
            Ok(created) => {
                fill(created, text, like).inspect_err(|_| discard(Path::new(&name)))?;
                return Ok(name.into());
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::other(format!("it has {COPIES_MAX} copies already")))
}

/// Writes `text`, and gives the file the owner and the permissions of `like`.
fn fill(mut file: File, text: &str, like: &Metadata) -> io::Result<()> {
    file.write_all(text.as_bytes())?;
    let owned = fchown(&file, Some(like.uid()), Some(like.gid()));
    // With another owner, Envoy might no longer be allowed to read a private file.
    if like.mode() & READABLE_BY_ALL == 0 {
        owned?;
    }
    file.set_permissions(like.permissions())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_changed_meanwhile_stays_and_gets_no_copy() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("envoy.yaml");
        fs::write(&file, "saved by an editor").unwrap();
        assert!(replace(&file, "as it was read", "new").is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "saved by an editor");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
