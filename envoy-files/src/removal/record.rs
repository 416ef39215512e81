//! The undo record for `envoy-config --remove`: what `--into` has replaced in a user's file, such
//! as a timeout.
//!
//! The record is a text in the metadata of the state's cluster, with one JSON object on each line.
//! So it stays with the file, also in JSON and after a formatter has dropped the comments.
//!
//! A removal first deletes Latchkey's own parts, which gives the `stripped` configuration. The
//! record then turns that into `own`, the user's configuration from before. A *spelling* is how a
//! value is written in YAML, such as `*alias`.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::address::Address;
use crate::edit::{Change, Spelling, Step, path_of_steps};
use crate::input::InputError;
use crate::read::Gateway;
use crate::source::Source;

/// Where a cluster has the record.
pub(super) const FIELD: &str = "metadata.filter_metadata.latchkey.undo";

pub(super) const COMMENT: &str =
    "Latchkey noted what else it has changed, so that `--remove` can undo it. Do not edit this.";

const DEFAULT_STATE_CLUSTER: &str = "latchkey";

/// The field with which `--into` makes `jwt_authn` store a token's payload under a name. The user's
/// filters may start to read that name, and the field must then stay.
const PAYLOAD: &str = "payload_in_metadata";

/// Limits on the recorded spellings. Restoring one parses the whole file, and leaving one out
/// changes no value.
const SPELLING_BYTES_MAX: usize = 16 * 1024;
const SPELLINGS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Record {
    entries: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Entry {
    /// A part that looks like Latchkey's, but was there before.
    Keep(Address),
    /// A value that `--into` has changed from `was` into `to`. `None` means that the field is
    /// missing.
    Set {
        at: Address,
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        to: Option<Value>,
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        was: Option<Value>,
        /// Only for [`PAYLOAD`]: how often the user's listener had the payload's name before. More
        /// mentions at the time of removal mean that the user has begun to read it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        mentions: Option<usize>,
    },
    /// How the user had written a value, such as `*alias`.
    Text { at: Address, was: String },
}

/// Keeps a `null` apart from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The names of the clusters in which the filters keep their keys. Their other settings may be
/// invalid.
pub(super) fn state_clusters(gateway: &Gateway<'_>) -> Vec<String> {
    let filters = gateway.managers.iter().flat_map(|manager| &manager.filters);
    let of_filters = filters.filter_map(|filter| {
        let rules = filter.our_rules()?;
        Some(rules["state"]["cluster"].as_str().unwrap_or(DEFAULT_STATE_CLUSTER).to_owned())
    });
    let with_record = gateway.clusters().iter().filter(|cluster| cluster.at(FIELD).is_some());
    with_record
        .filter_map(|cluster| cluster.text("name"))
        .map(str::to_owned)
        .chain(of_filters)
        .collect()
}

/// The path for the record. `None` if the state's cluster comes from a control plane.
pub(super) fn path(gateway: &Gateway<'_>) -> Option<String> {
    let cluster = state_clusters(gateway).iter().find_map(|name| gateway.cluster(name))?;
    Some(cluster.path_of(FIELD))
}

impl Record {
    pub(super) fn read(gateway: &Gateway<'_>) -> Result<Option<Self>, InputError> {
        let Some(field) = gateway.clusters().iter().find_map(|cluster| cluster.at(FIELD)) else {
            return Ok(None);
        };

        // "?" is invalid JSON, so a record that is not a text counts as damaged.
        let text = field.value().as_str().unwrap_or("?");
        let entries =
            serde_json::Deserializer::from_str(text).into_iter().collect::<Result<_, _>>();
        let Ok(entries) = entries else {
            let place = gateway.place(field.path(), None);
            let reason = "`undo` is damaged, or from a newer version of Latchkey. Restore it from \
                          version control, or delete it. Without it, `--remove` leaves raised \
                          limits as they are";
            let error = InputError::whole(&place.document, reason.to_owned());
            return Err(InputError { line: place.line, ..error });
        };
        Ok(Some(Self { entries }))
    }

    pub(super) fn text(&self) -> String {
        let lines = self.entries.iter().filter_map(|entry| serde_json::to_string(entry).ok());
        lines.map(|line| line + "\n").collect()
    }

    pub(super) fn keeps(&self, address: &Address) -> bool {
        self.entries.iter().any(|entry| matches!(entry, Entry::Keep(kept) if kept == address))
    }

    /// Notes that a part stays, if the user's `own` configuration has it. Returns whether it does.
    pub(super) fn keep_if_in(&mut self, own: &Value, address: &Address, value: &Value) -> bool {
        let found = address.find(own).and_then(|(_, found)| found);
        // Latchkey's items shift the indexes, so an item found by its index must also be equal.
        let is_own = found.is_some_and(|found| !address.ends_with_index() || found == value);
        if is_own {
            self.entries.push(Entry::Keep(address.clone()));
        }
        is_own
    }

    /// Notes how a configuration without Latchkey's parts differs from the user's `own`.
    pub(super) fn compare(&mut self, stripped: &Source, own: &Source) -> Result<(), InputError> {
        let values = [&stripped.yaml.value, &own.yaml.value];
        self.compare_values(values, &[], values.map(Some));

        // With the values restored, what still differs is only spelling.
        let (restored, _) = self.restore(stripped, None)?;
        let mut spellings = restored.spellings(own);
        spellings.retain(|spelling| spelling.text.len() <= SPELLING_BYTES_MAX);
        for Spelling { steps, text } in spellings.into_iter().take(SPELLINGS_MAX) {
            self.entries.push(Entry::Text { at: Address::of(&own.yaml.value, &steps), was: text });
        }
        Ok(())
    }

    /// Adds an entry for each smallest difference below `steps`. Each array has the side with the
    /// changes of `--into` first, and the user's side second.
    fn compare_values(&mut self, roots: [&Value; 2], steps: &[Step], values: [Option<&Value>; 2]) {
        let below = |step: Step| [steps, &[step]].concat();
        match values {
            [to, was] if to == was => {}
            [Some(Value::Object(to)), Some(Value::Object(was))] => {
                for name in to.keys().chain(was.keys().filter(|name| !to.contains_key(*name))) {
                    let values = [to.get(name), was.get(name)];
                    self.compare_values(roots, &below(Step::Field(name.clone())), values);
                }
            }
            [Some(Value::Array(to)), Some(Value::Array(was))] if to.len() == was.len() => {
                for index in 0..to.len() {
                    let values = [to.get(index), was.get(index)];
                    self.compare_values(roots, &below(Step::Item(index)), values);
                }
            }
            [to, was] => {
                let at = Address::of(roots[0], steps);
                let mentions = Some(mentions(roots[1], &at, to)).filter(|count| *count > 0);
                self.entries.push(Entry::Set { at, to: to.cloned(), was: was.cloned(), mentions });
            }
        }
    }

    /// Gives the user's values and spellings back, in one `listener` or everywhere. Also returns
    /// the names of the fields that stay.
    pub(super) fn restore(
        &self,
        stripped: &Source,
        listener: Option<&str>,
    ) -> Result<(Source, Vec<String>), InputError> {
        let is_meant = |at: &Address| listener.is_none_or(|name| at.is_in_listener(name));
        let root = &stripped.yaml.value;

        let mut changes = Vec::new();
        let mut left = Vec::new();
        for entry in &self.entries {
            let Entry::Set { at, to, was, mentions: before } = entry else { continue };
            let found = at.find(root);
            // Skip other listeners, and values that are already back at `was`.
            if !is_meant(at) || found.as_ref().is_some_and(|(_, now)| *now == was.as_ref()) {
                continue;
            }

            // Undo a value only if it is still the one that `--into` set, and if the user has not
            // begun to read the token's payload that it stores.
            let is_unused = mentions(root, at, to.as_ref()) <= before.unwrap_or_default();
            match (found.filter(|(_, now)| *now == to.as_ref() && is_unused), was) {
                (Some((steps, _)), Some(was)) => {
                    changes.push(Change::set(path_of_steps(&steps), was.clone()));
                }
                (Some((steps, _)), None) => changes.push(Change::remove(path_of_steps(&steps))),
                (None, _) => left.push(at.last_field().to_owned()),
            }
        }

        let restored = stripped.changed(&changes)?;
        let spellings = self.entries.iter().filter_map(|entry| {
            let Entry::Text { at, was } = entry else { return None };
            if !is_meant(at) {
                return None;
            }
            let (steps, _) = at.find(&restored.yaml.value)?;
            Some(Spelling { steps, text: was.clone() })
        });
        Ok((restored.respelled(spellings.take(SPELLINGS_MAX).collect())?, left))
    }
}

/// If `at` is a `payload_in_metadata` with the value `name`, counts the other texts in its listener
/// that contain this name. 0 for every other field.
fn mentions(root: &Value, at: &Address, name: Option<&Value>) -> usize {
    fn count(value: &Value, name: &str) -> usize {
        match value {
            Value::String(text) => usize::from(text.contains(name)),
            Value::Array(items) => items.iter().map(|item| count(item, name)).sum(),
            Value::Object(fields) => {
                let others = fields.iter().filter(|(field, _)| *field != PAYLOAD);
                others.map(|(_, field)| count(field, name)).sum()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        }
    }

    if at.last_field() != PAYLOAD {
        return 0;
    }
    let Some(name) = name.and_then(Value::as_str) else { return 0 };
    let Some((_, Some(listener))) = at.resource().find(root) else { return 0 };
    count(listener, name)
}
