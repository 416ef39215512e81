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

/// The roots of the two configurations whose differences the record lists.
#[derive(Clone, Copy)]
struct Roots<'a> {
    stripped: &'a Value,
    own: &'a Value,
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
        let roots = Roots { stripped: &stripped.yaml.value, own: &own.yaml.value };
        self.compare_values(roots, &[], Some(roots.stripped), Some(roots.own));

        // With the values restored, what still differs is only spelling.
        let (restored, _) = self.restore(stripped, None)?;
        let mut spellings = restored.spellings(own);
        spellings.retain(|spelling| spelling.text.len() <= SPELLING_BYTES_MAX);
        for Spelling { steps, text } in spellings.into_iter().take(SPELLINGS_MAX) {
            self.entries.push(Entry::Text { at: Address::of(&own.yaml.value, &steps), was: text });
        }
        Ok(())
    }

    /// Adds an entry for each smallest difference below `steps`, where `--into` has changed the
    /// user's value from `was` into `to`.
    fn compare_values(
        &mut self,
        roots: Roots<'_>,
        steps: &[Step],
        to: Option<&Value>,
        was: Option<&Value>,
    ) {
        if to == was {
            return;
        }

        let below = |step: Step| [steps, &[step]].concat();
        match (to, was) {
            (Some(Value::Object(to)), Some(Value::Object(was))) => {
                let removed = was.keys().filter(|name| !to.contains_key(*name));
                for name in to.keys().chain(removed) {
                    let steps = below(Step::Field(name.clone()));
                    self.compare_values(roots, &steps, to.get(name), was.get(name));
                }
            }
            (Some(Value::Array(to)), Some(Value::Array(was))) if to.len() == was.len() => {
                for index in 0..to.len() {
                    let steps = below(Step::Item(index));
                    self.compare_values(roots, &steps, to.get(index), was.get(index));
                }
            }
            _ => {
                let at = Address::of(roots.stripped, steps);
                let count = mentions(roots.own, &at, to);
                let mentions = if count > 0 { Some(count) } else { None };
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
        let root = &stripped.yaml.value;

        let mut changes = Vec::new();
        let mut left = Vec::new();
        for entry in &self.entries {
            let Entry::Set { at, to, was, mentions: before } = entry else { continue };
            if !is_in_scope(at, listener) {
                continue;
            }
            let Some((steps, now)) = at.find(root) else {
                left.push(at.last_field().to_owned());
                continue;
            };
            if now == was.as_ref() {
                continue;
            }

            // Undo a value only if it is still the one that `--into` set, and if the user has not
            // begun to read the token's payload that it stores.
            let is_unused = mentions(root, at, to.as_ref()) <= before.unwrap_or_default();
            if now != to.as_ref() || !is_unused {
                left.push(at.last_field().to_owned());
                continue;
            }
            changes.push(match was {
                Some(was) => Change::set(path_of_steps(&steps), was.clone()),
                None => Change::remove(path_of_steps(&steps)),
            });
        }

        let restored = stripped.changed(&changes)?;
        let spellings = self.spellings(&restored.yaml.value, listener);
        Ok((restored.respelled(spellings)?, left))
    }

    /// The recorded spellings whose place `root` still has, in one `listener` or everywhere.
    fn spellings(&self, root: &Value, listener: Option<&str>) -> Vec<Spelling> {
        let mut spellings = Vec::new();
        for entry in &self.entries {
            if spellings.len() < SPELLINGS_MAX
                && let Entry::Text { at, was } = entry
                && is_in_scope(at, listener)
                && let Some((steps, _)) = at.find(root)
            {
                spellings.push(Spelling { steps, text: was.clone() });
            }
        }
        spellings
    }
}

fn is_in_scope(at: &Address, listener: Option<&str>) -> bool {
    listener.is_none_or(|name| at.is_in_listener(name))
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
