//! `--into --write` keeps the settings of Latchkey's filters in files of their own, which Envoy
//! loads by ECDS. Its own file only has a *stub* for each, with `config_discovery`.
//!
//! A `Source` shows these settings in place of the stubs. So no check or plan has to know where they
//! are, and all other lines keep their numbers.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::Source;
use crate::edit::Change;
use crate::input::InputError;
use crate::yaml::FILES;

/// The folder with these files, next to Envoy's own file.
pub const FOLDER: &str = "latchkey";

const PATH: &str = "/config_discovery/config_source/path_config_source/path";

/// A filter whose settings are in one of our files.
#[derive(Clone)]
pub(crate) struct Stub {
    /// The filter's path in the configuration.
    pub(crate) at: String,
    /// The folder in which Envoy looks.
    pub(crate) folder: String,
    /// The file's name.
    pub(crate) name: String,
    /// The filter's `typed_config`. `None` if we do not have the file.
    pub(crate) settings: Option<Value>,
}

/// The filter in each of our files, with its `name` and `typed_config`, by the file's name. Each
/// file has its name as `version_info`, because that is all that a dump shows of it.
pub(crate) fn filters_by_file(root: &Value) -> BTreeMap<&str, &Value> {
    let mut found = Vec::new();
    for file in root[FILES].as_array().into_iter().flatten() {
        found.push((&file["version_info"], &file["resources"][0]));
    }
    for section in root["configs"].as_array().into_iter().flatten() {
        for loaded in section["ecds_filters"].as_array().into_iter().flatten() {
            found.push((&loaded["version_info"], &loaded["ecds_filter"]));
        }
    }

    let with_settings = found.into_iter().filter(|(_, filter)| filter["typed_config"].is_object());
    with_settings.filter_map(|(name, filter)| Some((name.as_str()?, filter))).collect()
}

/// Puts each file's settings in place of its stubs, and returns all stubs.
pub(super) fn fill_in(root: &mut Value) -> Vec<Stub> {
    let files = filters_by_file(root).into_iter();
    let files = files.map(|(name, it)| (name.to_owned(), it["typed_config"].clone())).collect();
    let mut stubs = Vec::new();
    fill_in_below(root, "", &files, &mut stubs);
    stubs
}

fn fill_in_below(
    value: &mut Value,
    at: &str,
    files: &BTreeMap<String, Value>,
    stubs: &mut Vec<Stub>,
) {
    let stub = stub(value, at, files);
    match (value, stub) {
        (Value::Object(fields), Some(stub)) => {
            if let Some(settings) = &stub.settings {
                fields.remove("config_discovery");
                fields.insert("typed_config".to_owned(), settings.clone());
            }
            stubs.push(stub);
        }
        (Value::Object(fields), None) => {
            // Routes are most of a large file, and have no filters.
            for (name, field) in fields.iter_mut().filter(|(name, _)| *name != "virtual_hosts") {
                let at = if at.is_empty() { name.clone() } else { format!("{at}.{name}") };
                fill_in_below(field, &at, files, stubs);
            }
        }
        (Value::Array(items), _) => {
            for (index, item) in items.iter_mut().enumerate() {
                fill_in_below(item, &format!("{at}[{index}]"), files, stubs);
            }
        }
        (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_), _) => {}
    }
}

fn stub(filter: &Value, at: &str, files: &BTreeMap<String, Value>) -> Option<Stub> {
    let (folder, name) = filter.pointer(PATH)?.as_str()?.rsplit_once('/')?;
    Path::new(folder).ends_with(FOLDER).then(|| Stub {
        at: at.to_owned(),
        folder: folder.to_owned(),
        name: name.to_owned(),
        settings: files.get(name).cloned(),
    })
}

impl Source {
    /// The same configuration, with the settings of our filters in the text too.
    ///
    /// # Errors
    /// If one of their files is missing.
    pub(crate) fn gathered(&self) -> Result<Self, InputError> {
        let mut changes = Vec::new();
        for Stub { at, name, settings, .. } in &self.stubs {
            let Some(settings) = settings else {
                let reason = format!(
                    "it loads {FOLDER}/{name}, which is not next to it. Keep the folder \
                     `{FOLDER}` together with this file"
                );
                let error = InputError::whole(&self.file().name, reason);
                return Err(InputError { line: self.yaml.line(at), ..error });
            };
            let mut settings = settings.clone();
            // Only a filter in a file of its own has revisions.
            if let Some(root_id) = settings.pointer_mut("/config/root_id") {
                *root_id = "latchkey".into();
            }
            changes.push(Change::remove(format!("{at}.config_discovery")));
            changes.push(Change::set(format!("{at}.typed_config"), settings).compact());
        }
        self.changed(&changes)
    }
}
