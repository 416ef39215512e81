//! The files that Envoy needs next to its configuration: the filter, and the secret.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::pairing::{advice, is_name_of_a_release, is_own_name, is_taken};
use crate::embedded::FILTER;
use crate::environment;

const SAME_VALUES: &str = "Back it up. Envoy and all servers need these same values";

const OTHER_NAMES: &str = "Back it up, and load it for Envoy. Servers ignore other names, so add a \
    new secret to their LATCHKEY_SECRET, after a space. See docs/changes.md#rotate-the-secret-and-the-token";

/// The file that standard output goes to. A pipe or a terminal has none.
pub(super) fn file_of_output() -> Option<PathBuf> {
    fs::canonicalize("/dev/stdout").ok().filter(|path| path.is_file())
}

pub(super) fn folder_of_output() -> Option<PathBuf> {
    let file = file_of_output()?;
    // Only Linux shows the file's name.
    Some(if file.starts_with("/dev/fd") { Path::new(".") } else { file.parent()? }.to_owned())
}

/// Writes the filter under the name `filter`, and random values for the `variables` that are
/// missing. Returns notes for the user.
///
/// # Errors
/// Which file could not be written, and why.
pub(super) fn write(
    folder: &Path,
    filter: Option<&str>,
    variables: &[String],
) -> Result<Vec<String>, String> {
    let mut notes = Vec::new();
    if let Some(filter) = filter {
        let file = folder.join(filter);
        notes.push(write_filter(&file).map_err(|error| cannot_write(&file, &error))?);
        if is_name_of_a_release(filter) && !is_own_name(filter) && !is_taken(&file) {
            let version = env!("CARGO_PKG_VERSION");
            notes.push(format!(
                "despite its name, {filter} has the filter of {version}. Upgrade your servers first"
            ));
        }
    }

    // Variables that are set already stay out of the file.
    let mut names = variables.to_vec();
    names.retain(|name| std::env::var_os(name).is_none());
    if !names.is_empty() {
        let file = folder.join(environment::FILE);
        environment::keep(&file, &names).map_err(|error| cannot_write(&file, &error))?;
        let is_read_by_servers =
            |name: &String| name == "LATCHKEY_SECRET" || name == "LATCHKEY_TOKEN";
        let advice = if names.iter().all(is_read_by_servers) { SAME_VALUES } else { OTHER_NAMES };
        notes.push(format!("{} has {}. {advice}", file.display(), names.join(" and ")));
    }
    Ok(notes)
}

/// Writes the filter unless `file` exists, and returns a note for the user. It replaces no other
/// filter, because a gateway may be using that one, and servers must be upgraded before gateways.
fn write_filter(file: &Path) -> io::Result<String> {
    let name = file.display();
    // The name is *taken* if it has anything but this program's filter.
    if is_taken(file) {
        return Ok(format!("{name} is not this version's filter, and stays. {}", advice()));
    }
    if file.exists() {
        return Ok(format!("the filter is in {name}"));
    }
    // Remove the file after an error, or the next run would keep half a filter.
    fs::write(file, FILTER).inspect_err(|_| drop(fs::remove_file(file)))?;
    Ok(format!("wrote the filter to {name}"))
}

fn cannot_write(file: &Path, error: &io::Error) -> String {
    format!("cannot write {}: {error}. Choose another directory with --files", file.display())
}
