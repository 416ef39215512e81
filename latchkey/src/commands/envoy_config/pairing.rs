//! Keeps a configuration away from a filter that is too old for it.
//!
//! A filter rejects a field that it does not know, and then Envoy does not start. It is worse if it
//! accepts the file: before 0.4.0, filters relied on Envoy to normalise paths, and new files do not ask
//! for that. `/pay%6Dents` would then run on each retry.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use latchkey_envoy_files::Document;
use serde_json::Value;

use crate::embedded::{FILTER, FILTER_FILE};

/// Every filter since 0.4.0 has this field, and no earlier release.
const FIELD_OF_0_4: &str = "listening_max";

/// Many times the size of a filter.
const BYTES_MAX: u64 = 64 << 20;

/// Whether a configuration gets its filter for the first time, or has worked with it so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pairing {
    New,
    Existing,
}

/// Judges the file that a configuration in `folder` loads as `filter`, if this machine has it.
///
/// # Errors
/// Why that filter does not fit, and what to do.
pub(super) fn ensure_fit(
    folder: &Path,
    filter: &str,
    rules: &Document,
    pairing: Pairing,
) -> Result<(), String> {
    let file = folder.join(filter);
    let Some(found) = read(&file).filter(|it| it != FILTER) else { return Ok(()) };
    let rules: Value = serde_json::from_str(&rules.text).unwrap_or_default();
    let mut fields = Vec::new();
    collect_names(&rules, &mut fields);
    // A filter has the names of its fields as plain text, for its error messages.
    let (ours, theirs) = (String::from_utf8_lossy(FILTER), String::from_utf8_lossy(&found));
    let lacks = |field: &&str| !theirs.contains(field) && ours.contains(field);
    let problem = if pairing == Pairing::New && filter == FILTER_FILE {
        "is not this version's filter, and may be too old for the new configuration".to_owned()
    } else if pairing == Pairing::New && lacks(&FIELD_OF_0_4) {
        "is not a filter of version 0.4.0 or later, which the new configuration needs".to_owned()
    } else if let Some(field) = fields.into_iter().find(lacks) {
        format!("is too old for `{field}` in the rules")
    } else {
        return Ok(());
    };
    Err(format!(
        "{} {problem}. Nothing was printed or changed. Upgrade your servers first. Then move that file \
         away, and run this again with --files, which writes the new filter as {FILTER_FILE}",
        file.display()
    ))
}

fn read(file: &Path) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    // Opening a pipe would wait forever.
    let opened = file.is_file().then(|| File::open(file).ok())??;
    opened.take(BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

fn collect_names<'a>(value: &'a Value, names: &mut Vec<&'a str>) {
    for (name, field) in value.as_object().into_iter().flatten() {
        if !names.contains(&name.as_str()) {
            names.push(name);
        }
        collect_names(field, names);
    }
    value.as_array().into_iter().flatten().for_each(|item| collect_names(item, names));
}
