//! `envoy-config --into`: decides whether our filters get files of their own, and under which path
//! Envoy finds these. A printed configuration always has everything in it, because a pipe carries
//! one file.

use std::path::{self, Path};

use latchkey_envoy_files::{Document, FOLDER, Findings, folder_of, split};

use super::users_files::UsersFiles;
use crate::commands::envoy_config::{EnvoyConfigArguments, pairing};

const UNKNOWN_DIRECTORY: &str = "to change rules while Envoy runs, add --envoy-dir with the \
                                 directory in which Envoy finds this file";

/// Whether this run can leave more files than one.
pub(super) const fn is_possible(arguments: &EnvoyConfigArguments) -> bool {
    arguments.write || arguments.existing.diff
}

/// The folder from which the old files load our filters.
pub(super) fn existing(files: &UsersFiles) -> Option<String> {
    folder_of(&files.main.old, &files.old_resources())
}

/// The path of our folder for an Envoy that loads the WebAssembly file `filter`. `Err` has a note
/// for the user.
pub(super) fn choose(
    files: &UsersFiles,
    arguments: &EnvoyConfigArguments,
    filter: &str,
) -> Result<String, String> {
    if !pairing::can_load_files(&files.folder().join(filter)) {
        return Err(format!("{filter} is too old to change its rules while Envoy runs"));
    }
    if let Some(directory) = &arguments.existing.envoy_dir {
        return Ok(Path::new(directory).join(FOLDER).display().to_string());
    }
    // Only the default follows a new path of the filter.
    if let Some(folder) = existing(files).filter(|folder| folder != FOLDER) {
        return Ok(folder);
    }

    // The filter's path shows where Envoy runs: in this directory, on this machine, or elsewhere.
    let filter = Path::new(filter);
    if filter.is_relative() {
        return Ok(FOLDER.to_owned());
    }
    match path::absolute(files.main.path.with_file_name(FOLDER)) {
        Ok(folder) if filter.is_file() || filter.parent() == folder.parent() => {
            Ok(folder.display().to_string())
        }
        Ok(_) | Err(_) => Err(UNKNOWN_DIRECTORY.to_owned()),
    }
}

/// Moves our filters out of the new `files`, to be loaded from `folder`.
pub(super) fn move_filters(
    files: &mut UsersFiles,
    folder: &str,
    findings: &mut Findings,
) -> Result<(), String> {
    let documents = files.resources.iter().map(|file| (&file.old.name, &file.new));
    let resources: Vec<_> =
        documents.map(|(name, text)| Document { name: name.clone(), text: text.clone() }).collect();
    let main = Document { name: files.main.old.name.clone(), text: files.main.new.clone() };

    let new = split(&main, &resources, folder, findings).map_err(|error| error.to_string())?;
    if let Some(new) = new {
        files.update(&new.text, &new.resources);
        files.update_folder(new.filter_files);
    }
    Ok(())
}
