//! Lets `latchkey envoy-config` pair a configuration with a build of the Wasm filter that is new
//! enough for it.
//!
//! A filter *fits* if the servers accept it, and if it knows each field of the rules. Otherwise
//! guarded requests would fail, or Envoy would not start.
//!
//! A running gateway may still need the old file. So the new filter gets a name with its version.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use latchkey_core::hex;
use latchkey_envoy_files::Document;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::embedded::{FILTER, FILTER_FILE};

/// A field of the protocol that came with the oldest filter that the servers accept. When the
/// servers begin to require a newer filter, name a field that came with that filter.
const PROTOCOL_FIELD: &str = "answered_by_us";

/// Many times the size of a filter.
const BYTES_MAX: u64 = 64 << 20;

/// How a configuration came to its filter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pairing {
    /// The configuration is new, so a file with one of our names must be this version's filter.
    New,
    /// The configuration loads the filter already, or the user has chosen it, for example to go
    /// back. It stays if it fits.
    Existing,
    /// Like `Existing`, but it must also be able to load its rules from a file.
    WithFolder,
}

/// The filter that a configuration must load in place of one that does not fit.
pub(super) struct Replacement {
    /// Its path, in the directory of the other filter.
    pub(super) filter: String,
    /// Tells the user why.
    pub(super) note: String,
}

/// Judges the file that a configuration in `folder` loads as `filter`. `None` if that file fits, or
/// if this machine does not have it.
pub(super) fn replacement(
    folder: &Path,
    filter: &str,
    rules: &Document,
    pairing: Pairing,
) -> Option<Replacement> {
    let file = folder.join(filter);
    let problem = why_unfit(&file, filter, rules, pairing)?;

    let [by_version, by_content] =
        versioned_names().map(|name| Path::new(filter).with_file_name(name));
    let free = if is_taken(&folder.join(&by_version)) { by_content } else { by_version };
    let filter = free.display().to_string();

    let note = format!(
        "{} {problem}, so the configuration loads {filter} instead. Upgrade your servers first, \
         and deploy that file together with the configuration",
        file.display()
    );
    Some(Replacement { filter, note })
}

/// Why `file`, which the configuration calls `filter`, cannot stay, as the end of a sentence.
fn why_unfit(file: &Path, filter: &str, rules: &Document, pairing: Pairing) -> Option<String> {
    if pairing == Pairing::New && is_own_name(filter) {
        return is_taken(file).then(|| "is not this version's filter".to_owned());
    }

    let found = read(file)?;
    if found == FILTER {
        return None;
    }
    why_too_old(&found, rules).or_else(|| {
        let is_too_old = pairing == Pairing::WithFolder && !can_load_files(file);
        is_too_old.then(|| "is too old to change its rules while Envoy runs".to_owned())
    })
}

/// Whether the filter in `file` can load its rules from a file. One that is not here may.
pub(super) fn can_load_files(file: &Path) -> bool {
    const GAUGE: &str = "latchkey_workers_finishing";
    read(file).is_none_or(|filter| String::from_utf8_lossy(&filter).contains(GAUGE))
}

/// Why the WebAssembly bytes in `filter` are too old for the `rules`, as the end of a sentence.
/// `None` if they seem to fit.
fn why_too_old(filter: &[u8], rules: &Document) -> Option<String> {
    let rules: Value = serde_json::from_str(&rules.text).unwrap_or_default();
    let mut fields = Vec::new();
    collect_names(&rules, &mut fields);

    // A filter has the names of its fields as plain text, for its error messages.
    let ours = String::from_utf8_lossy(FILTER);
    let theirs = String::from_utf8_lossy(filter);
    if !theirs.contains(PROTOCOL_FIELD) {
        return Some("is too old for this version's servers".to_owned());
    }

    // `ours` must have the name too, since the user's own names, such as a header's, are in no
    // filter.
    let unknown = fields.iter().find(|field| ours.contains(*field) && !theirs.contains(*field))?;
    Some(format!("is too old for `{unknown}` in the rules"))
}

/// Whether this program writes its filter under the name `filter`.
pub(super) fn is_own_name(filter: &str) -> bool {
    filter == FILTER_FILE || versioned_names().iter().any(|name| name == filter)
}

/// Whether a release writes its filter under the name `filter`. A script that passes this name to
/// `--filter` expects the file from later versions too.
pub(super) fn is_name_of_a_release(filter: &str) -> bool {
    let Some(rest) = filter.strip_prefix("latchkey_plugin-") else { return false };
    let Some(version) = rest.strip_suffix(".wasm") else { return false };
    let numbers: Vec<_> = version.split('.').collect();
    numbers.len() == 3 && numbers.iter().all(|number| number.parse::<u32>().is_ok())
}

/// How to give an existing configuration this version's filter.
pub(super) fn advice() -> String {
    let [by_version, _] = versioned_names();
    format!("For this version's filter, upgrade your servers, and add --filter {by_version}")
}

/// Two file names for this program's filter: with its version, and with its digest too, which tells
/// two builds of one version apart.
fn versioned_names() -> [String; 2] {
    let stem = concat!("latchkey_plugin-", env!("CARGO_PKG_VERSION"));
    let digest = hex::encode(&Sha256::digest(FILTER)[..4]);
    [format!("{stem}.wasm"), format!("{stem}-{digest}.wasm")]
}

/// Whether anything but this program's filter has that name, also a directory or a dangling link.
pub(super) fn is_taken(file: &Path) -> bool {
    file.symlink_metadata().is_ok() && read(file).is_none_or(|found| found != FILTER)
}

fn read(file: &Path) -> Option<Vec<u8>> {
    // Opening a pipe would wait forever.
    if !file.is_file() {
        return None;
    }

    let mut bytes = Vec::new();
    File::open(file).ok()?.take(BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

fn collect_names<'a>(value: &'a Value, names: &mut Vec<&'a str>) {
    for (name, field) in value.as_object().into_iter().flatten() {
        if !names.contains(&name.as_str()) {
            names.push(name);
        }
        collect_names(field, names);
    }
    for item in value.as_array().into_iter().flatten() {
        collect_names(item, names);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_fits_only_if_it_knows_the_protocol() {
        let rules = Document { name: String::new(), text: "{}".to_owned() };
        assert_eq!(why_too_old(FILTER, &rules), None);

        let too_old = String::from_utf8_lossy(FILTER).replace(PROTOCOL_FIELD, "");
        assert!(why_too_old(too_old.as_bytes(), &rules).is_some());
    }
}
