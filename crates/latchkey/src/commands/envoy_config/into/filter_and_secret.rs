//! `envoy-config --into`: writes what Envoy needs next to its changed configuration: the filter's
//! WebAssembly file, and the secret. `new` is that changed configuration.

use std::fs;
use std::path::{Path, PathBuf};

use latchkey_envoy_files::{Fitted, secret_variables};

use super::users_files::UsersFiles;
use crate::commands::envoy_config::pairing::{self, Pairing, Replacement};
use crate::commands::envoy_config::{EnvoyConfigArguments, files};
use crate::embedded::FILTER_FILE;
use crate::environment;

const NEW_SECRETS: &str = "warning: this run has made NEW secrets. If Latchkey runs already, do \
    not deploy them, or requests get 503. Export the secrets that are in use before this step";

/// A new file name for this version's filter, if the file that the configuration loads is another
/// build, which does not fit its rules. `None` if that file can stay.
pub(super) fn filter_replacement(
    users_files: &UsersFiles,
    arguments: &EnvoyConfigArguments,
    new: &Fitted,
) -> Option<Replacement> {
    if !may_need_files(users_files, arguments) && !arguments.write {
        return None;
    }

    let is_chosen = arguments.filter.as_deref() == Some(FILTER_FILE);
    let is_existing = is_chosen || users_files.mentioned(&new.filter);
    let pairing = if !is_existing {
        Pairing::New
    } else if arguments.filter.is_none() && super::folder::is_possible(arguments) {
        Pairing::WithFolder
    } else {
        Pairing::Existing
    };
    let folder = output_folder(users_files, arguments).unwrap_or_else(|| users_files.folder());
    pairing::replacement(&folder, &new.filter, &new.rules, pairing)
}

/// Writes the filter and the secret if the configuration needs them for the first time, or if
/// --files asks for them. A gateway that runs has its secret, and a new one would lose its keys.
///
/// Returns notes for the user.
pub(super) fn write(
    users_files: &UsersFiles,
    arguments: &EnvoyConfigArguments,
    new: &Fitted,
    replacement: Option<Replacement>,
) -> Result<Vec<String>, String> {
    if !may_need_files(users_files, arguments) {
        return Ok(Vec::new());
    }

    let filter = new.filter.as_str();
    let needs_filter = replacement.is_some()
        || (has_release_name(filter, arguments) && is_wanted(filter, users_files, arguments));
    let mut secrets = secret_variables(&new.rules).map_err(|error| error.to_string())?;
    secrets.retain(|variable| is_wanted(variable, users_files, arguments));

    let mut notes = Vec::from_iter(replacement.map(|replacement| replacement.note));
    if arguments.files.is_some() && arguments.filter.is_none() && !needs_filter {
        notes.push(format!(
            "wrote no filter, because the configuration loads {filter}. {}",
            pairing::advice()
        ));
    }
    if arguments.existing.diff || (!needs_filter && secrets.is_empty()) {
        return Ok(notes);
    }

    let Some(folder) = output_folder(users_files, arguments) else {
        let note = "Envoy also needs the filter and a secret. To write them, add --files DIRECTORY";
        notes.push(note.to_owned());
        return Ok(notes);
    };
    let secrets_file = folder.join(environment::FILE);
    let old_secrets = fs::read(&secrets_file).ok();
    notes.extend(files::write(&folder, needs_filter.then_some(filter), &secrets)?);

    // A build pipes in the same template each time, so nothing shows that a gateway runs already.
    if !users_files.main.path.is_file() && fs::read(&secrets_file).ok() != old_secrets {
        notes.push(NEW_SECRETS.to_owned());
    }
    if needs_filter && Path::new(filter).is_relative() {
        notes.push("Envoy seeks the filter where it starts. --filter sets another path".to_owned());
    }
    Ok(notes)
}

/// An unchanged configuration needs no new files, unless `--files` asks for them.
fn may_need_files(users_files: &UsersFiles, arguments: &EnvoyConfigArguments) -> bool {
    arguments.files.is_some() || users_files.is_changed()
}

/// Whether to write the filter's file or the secret's variable of this `name`. Envoy already has
/// those that the old configuration mentions, so only `--files` asks for them.
fn is_wanted(name: &str, users_files: &UsersFiles, arguments: &EnvoyConfigArguments) -> bool {
    arguments.files.is_some() || !users_files.mentioned(name)
}

/// We only write a filter under one of the names that Latchkey's releases use.
fn has_release_name(filter: &str, arguments: &EnvoyConfigArguments) -> bool {
    pairing::is_own_name(filter)
        || arguments.filter.as_deref().is_some_and(pairing::is_name_of_a_release)
}

/// Where the filter and the secret go. A pipe has no folder, and a diff writes nothing.
fn output_folder(users_files: &UsersFiles, arguments: &EnvoyConfigArguments) -> Option<PathBuf> {
    if arguments.existing.diff {
        None
    } else if let Some(folder) = &arguments.files {
        Some(folder.clone())
    } else if arguments.write {
        Some(users_files.folder())
    } else {
        files::folder_of_output()
    }
}
