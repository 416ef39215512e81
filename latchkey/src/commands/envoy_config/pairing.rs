//! Lets `latchkey envoy-config` pair a configuration with a build of the Wasm filter that is new
//! enough for it.
//!
//! A filter rejects a field that it does not know, and then Envoy does not start. It is worse if it
//! accepts the file: before 0.4.0, filters relied on Envoy to normalise paths, and new files do not
//! ask for that. `/pay%6Dents` would then run on each retry.
//!
//! A running gateway may still need the old file. So the new filter gets a name with its version.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use latchkey_core::config::{Config, PathMatch, Rule};
use latchkey_core::hex;
use latchkey_envoy_files::Document;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::embedded::{FILTER, FILTER_FILE};

/// Every filter since 0.4.0 has this field, and no earlier release.
const FIELD_OF_0_4: &str = "listening_max";

/// Every filter that knows conditions, `{name}` and all parts has this field.
const FIELD_OF_0_6: &str = "one_at_a_time";

/// Every filter that knows `contains` has this field. Older filters have that word in other texts.
const FIELD_OF_0_7: &str = "cooldown_s";

/// Many times the size of a filter.
const BYTES_MAX: u64 = 64 << 20;

/// How a configuration came to its filter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pairing {
    /// The configuration is new, so a file with one of our names must be this version's filter.
    New,
    /// The user has chosen the filter for an existing configuration, for example to go back.
    Chosen,
    /// The configuration has worked with the filter so far.
    Existing,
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
    why_too_old(&found, rules, pairing)
}

/// Why the WebAssembly bytes in `filter` are too old for the `rules`, as the end of a sentence.
/// `None` if they seem to fit.
fn why_too_old(filter: &[u8], rules: &Document, pairing: Pairing) -> Option<String> {
    let config = Config::from_json(rules.text.as_bytes()).ok();
    let rules: Value = serde_json::from_str(&rules.text).unwrap_or_default();
    let mut fields = Vec::new();
    collect_names(&rules, &mut fields);

    // A filter has the names of its fields as plain text, for its error messages.
    let ours = String::from_utf8_lossy(FILTER);
    let theirs = String::from_utf8_lossy(filter);
    // `ours` must have the name too, since the user's own names, such as a header's, are in no
    // filter.
    let lacks = |field: &&str| !theirs.contains(field) && ours.contains(field);

    if pairing != Pairing::Existing && lacks(&FIELD_OF_0_4) {
        return Some("is not a filter of version 0.4.0 or later".to_owned());
    }

    let needs_0_6 = has_words_of_0_6(&rules)
        || config.is_some_and(|config| config.rules.iter().any(has_values_of_0_6));
    let needs_0_7 = fields.contains(&"contains");
    if (needs_0_6 && lacks(&FIELD_OF_0_6)) || (needs_0_7 && lacks(&FIELD_OF_0_7)) {
        return Some("is too old for the parts or conditions in the rules".to_owned());
    }

    fields.into_iter().find(lacks).map(|field| format!("is too old for `{field}` in the rules"))
}

/// Whether the rules use a field or a kind of part that came with 0.6.0. Older filters have these
/// words in other texts, so the caller searches the filter for [`FIELD_OF_0_6`] instead.
fn has_words_of_0_6(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.iter().any(|(name, field)| {
            matches!(name.as_str(), "when" | "succeeded" | "pending" | "declined")
                || has_words_of_0_6(field)
        }),
        Value::Array(items) => items.iter().any(has_words_of_0_6),
        Value::String(text) => {
            matches!(text.split_once(':'), Some(("header" | "cookie" | "path", _)))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Whether the rule has a path template such as `/carts/{cart}`, or redefines what a success is.
fn has_values_of_0_6(rule: &Rule) -> bool {
    let is_template =
        |path: &PathMatch| matches!(path, PathMatch::Regex(regex) if regex.template().is_some());
    rule.statuses.redefines_success() || rule.matches.paths.iter().any(is_template)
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
    fn new_values_in_old_fields_need_a_new_filter() {
        let older = String::from_utf8_lossy(FILTER).replace(FIELD_OF_0_6, "");
        let is_too_old = |fields: &str| {
            let mut rule: Value =
                serde_json::from_str(&format!(r#"{{"paths": ["/"], {fields}}}"#)).unwrap();
            rule["client"]["jwt_claim"] = "sub".into();
            let text = format!(r#"{{"rules": [{rule}]}}"#);
            Config::from_json(text.as_bytes()).unwrap();
            let rules = Document { name: String::new(), text };
            why_too_old(older.as_bytes(), &rules, Pairing::Existing).is_some()
        };
        assert!(!is_too_old(r#""once_per": "query:id", "outcomes": {"not_done": [302, 503]}"#));
        for fields in [
            r#""paths": ["/carts/{cart}"]"#,
            r#""match": {"when": {"query:a": "b"}}"#,
            r#""label": "header:x-order""#,
            r#""fingerprint": {"headers": ["cookie:id"]}"#,
            r#""outcomes": {"declined": []}"#,
            r#""outcomes": {"retryable": [204]}"#,
            r#""outcomes": {"not_done": [{"status": 503}]}"#,
            r#""one_at_a_time": "body:cart""#,
        ] {
            assert!(is_too_old(fields), "{fields}");
        }
    }
}
