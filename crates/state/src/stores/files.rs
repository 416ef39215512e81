//! Creates the files that a server must be able to open, also if root prepares them with `sudo`.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, lchown};
use std::path::Path;

/// Creates an empty file that only its owner can read, and its folders. An existing file is not
/// even opened.
///
/// # Errors
/// If the file is missing, and cannot be created.
pub fn create(file: &Path, folder_mode: u32) -> io::Result<()> {
    if file.try_exists()? {
        return Ok(());
    }
    if let Ok(target) = file.read_link() {
        // `file` is a symbolic link to a missing file, so create that file.
        return create(&file.with_file_name(target), folder_mode);
    }

    let file = std::path::absolute(file)?;
    let missing: Vec<_> = file.ancestors().take_while(|path| !path.exists()).collect();
    for path in missing.into_iter().rev() {
        let created = if path == file {
            OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map(drop)
        } else {
            DirBuilder::new().mode(folder_mode).create(path)
        };
        match created {
            // Under `sudo`, hand the new file or folder to the owner of the folder that contains
            // it.
            Ok(()) => copy_owner(&path.with_file_name("."), path),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Gives `new` the owner of `model`, if this process is root.
pub fn copy_owner(model: &Path, new: &Path) {
    if rustix::process::geteuid().is_root()
        && let Ok(model) = model.metadata()
    {
        // Root lacks this right in some containers and file systems, and can still use the file
        // itself.
        let _refused = lchown(new, Some(model.uid()), Some(model.gid()));
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn new_files_and_folders_belong_to_the_owner_of_their_folder() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let _only_root_may = lchown(folder.path(), Some(65_534), None);
        let owner = folder.path().metadata().unwrap().uid();
        symlink("target", path("link")).unwrap();
        for name in ["file", "a/b/file", "link"] {
            create(&path(name), 0o700).unwrap();
        }
        for name in ["file", "a", "a/b", "a/b/file", "target"] {
            let created = path(name).metadata().unwrap();
            assert_eq!((created.uid(), created.mode() & 0o077), (owner, 0), "{name}");
        }
        symlink("loop", path("loop")).unwrap();
        assert!(create(&path("loop"), 0o700).is_err());
    }
}
