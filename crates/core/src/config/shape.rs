//! Reads a configuration's text, and finds all unknown and mistyped fields.
//!
//! Serde stops at its first error. So we note the error, take the field out, and read again. What
//! is left in the end can be validated, so that one run reports the errors of both kinds.

use serde_json::{Value, json};

use super::errors::{ConfigError, ConfigErrors, ERRORS_MAX};
use super::raw;
use super::reader::{ParseError, parse};

/// The most characters of an invalid value that an error repeats.
const SHOWN_MAX: usize = 40;

/// A configuration without its unknown and mistyped fields.
pub(super) struct Shape {
    pub(super) config: raw::Config,
    /// The JSON from which `config` was read.
    pub(super) value: Value,
    pub(super) errors: Vec<ConfigError>,
}

/// The type that a field expects.
struct Expected {
    description: String,
    /// A value of the expected type, which replaces an invalid list item.
    placeholder: Value,
}

/// Parses a configuration, and collects its unknown and mistyped fields. Fails only if nothing is
/// left to validate.
pub(super) fn read(json: &[u8]) -> Result<Shape, ConfigErrors> {
    // Editors on Windows begin a file with a byte order mark.
    let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
    let mut value: Value = serde_json::from_slice(json)?;

    let first_error = match parse(json) {
        Ok(config) => return Ok(Shape { config, value, errors: Vec::new() }),
        Err(error) => error,
    };

    let mut errors = Vec::new();
    // Each round removes one invalid field, until the rest parses.
    let mut config = None;
    while config.is_none() && errors.len() <= ERRORS_MAX {
        match parse(value.to_string().as_bytes()) {
            Ok(rest) => config = Some(rest),
            Err(error) => {
                let reason = take_out(&mut value, &error);
                errors.push(ConfigError { path: error.path, reason });

                let is_whole_document = error.pointer.is_empty();
                if is_whole_document {
                    break;
                }
            }
        }
    }

    // Report a duplicate field from the first parse of the JSON text, because the parsed `value`
    // keeps only the field's last occurrence. Likewise report any other error that only the first
    // parse has found.
    if errors.is_empty() || first_error.message.starts_with("duplicate field") {
        errors.insert(0, ConfigError { path: first_error.path, reason: first_error.message });
    }

    match config {
        Some(config) => Ok(Shape { config, value, errors }),
        None => Err(ConfigErrors::new(errors)),
    }
}

/// Removes the field at which serde has stopped. Returns what is wrong with the field.
fn take_out(config: &mut Value, error: &ParseError) -> String {
    if error.message.starts_with("unknown field") {
        // An unknown field is never a list item, so the placeholder is not used.
        remove(config, &error.pointer, Value::Null);
        return format!("unknown field. Use {}", choices(&error.message));
    }

    // Find out what the field expects by parsing a value that no field accepts. Serde's error then
    // lists the fields of an object or the variants of an enum.
    let probe = json!({ "?": null });
    let found = config.pointer_mut(&error.pointer).map(|value| std::mem::replace(value, probe));
    let probe_message = parse(config.to_string().as_bytes()).err().map(|error| error.message);
    let Expected { description, placeholder } = expected(&probe_message.unwrap_or_default());

    remove(config, &error.pointer, placeholder);
    format!("{} is invalid. Use {description}", shown(&found.unwrap_or_default()))
}

/// Removes the field at `pointer`. A list item is replaced by `placeholder`, so that later items
/// keep their indexes.
fn remove(config: &mut Value, pointer: &str, placeholder: Value) {
    let Some((parent, name)) = pointer.rsplit_once('/') else { return };
    if let Some(Value::Object(fields)) = config.pointer_mut(parent) {
        // Undo the escapes of a JSON pointer (RFC 6901 §4).
        fields.remove(&name.replace("~1", "/").replace("~0", "~"));
    } else if let Some(item) = config.pointer_mut(pointer) {
        *item = placeholder;
    }
}

/// Translates serde's message, which has the names of Rust's types.
fn expected(message: &str) -> Expected {
    let choices = choices(message);
    let (description, placeholder) = if message.starts_with("unknown field") {
        let fields = choices.trim_start_matches("one of ");
        (format!("an object with fields such as {fields}"), json!({}))
    } else if message.starts_with("unknown variant") {
        let first_variant = choices.split('`').nth(1);
        (choices.to_owned(), json!(first_variant))
    } else {
        let (description, placeholder) = match choices {
            "a string" => ("a string in quotes", json!("")),
            "a string or a list" => ("a string in quotes, or a list of them", json!("")),
            "a boolean" => ("`true` or `false`, without quotes", json!(false)),
            "a sequence" => ("a list in `[` and `]`", json!([])),
            "f64" => ("a number, without quotes", json!(0)),
            _ => ("a whole number in the field's range, without quotes", json!(0)),
        };
        (description.to_owned(), placeholder)
    };
    Expected { description, placeholder }
}

/// The end of serde's `message`: `a boolean` in `invalid type: map, expected a boolean`.
fn choices(message: &str) -> &str {
    message.rsplit_once(", expected ").map_or(message, |(_, choices)| choices)
}

fn shown(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}

/// Whether the error `later` may only result from removing the invalid field that `earlier`
/// reports. Removing a mistyped `client.header` leaves a `client` without a name, and removing a
/// mistyped `rules[0]` leaves a rule without a `client`.
pub(super) fn follows_from(later: &ConfigError, earlier: &ConfigError) -> bool {
    contains(&earlier.path, &later.path) || contains(&later.path, &earlier.path)
}

/// Whether the field at the path `inner` is the field at `outer`, or is inside it.
fn contains(outer: &str, inner: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}
