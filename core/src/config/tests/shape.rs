//! Unknown fields and wrong types, at every level.

use serde_json::{Value, json};

use super::*;

/// Collects each object in `value`, as its path in error messages and its JSON pointer.
fn objects(value: &Value, path: &str, pointer: &str, out: &mut Vec<(String, String)>) {
    match value {
        Value::Object(object) => {
            out.push((path.to_owned(), pointer.to_owned()));
            for (name, value) in object {
                let dot = if path.is_empty() { "" } else { "." };
                objects(value, &format!("{path}{dot}{name}"), &format!("{pointer}/{name}"), out);
            }
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                objects(item, &format!("{path}[{at}]"), &format!("{pointer}/{at}"), out);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[test]
fn unknown_fields_are_rejected_at_every_level() {
    let mut all = Vec::new();
    objects(&documented(), "", "", &mut all);
    assert!(all.len() > 25, "{} objects", all.len());
    for (path, pointer) in all {
        let mut config = documented();
        config.pointer_mut(&pointer).unwrap()["typo"] = json!(1);
        let error = only_error(&config.to_string());
        let dot = if path.is_empty() { "" } else { "." };
        assert_eq!(error.path, format!("{path}{dot}typo"));
        assert!(error.reason.starts_with("unknown field. Use "), "{error}");
    }
}

#[test]
fn numeric_settings_reject_fractions_out_of_range_values_and_other_types() {
    let mut numbers = Vec::new();
    numbers_of(&documented(), "", "", &mut numbers);
    assert!(numbers.len() > 15, "{} numbers", numbers.len());
    for (path, pointer) in numbers {
        for wrong in [json!(1.5), json!(-1), json!("1"), json!(true), json!([1]), json!(u64::MAX)] {
            let mut config = documented();
            *config.pointer_mut(&pointer).unwrap() = wrong.clone();
            let error = only_error(&config.to_string());
            assert_eq!(error.path, path, "{wrong}: {error}");
        }
    }
}

/// Collects each number in `value`, as its path in error messages and its JSON pointer.
fn numbers_of(value: &Value, path: &str, pointer: &str, out: &mut Vec<(String, String)>) {
    match value {
        Value::Number(_) => out.push((path.to_owned(), pointer.to_owned())),
        Value::Object(object) => {
            for (name, value) in object {
                let dot = if path.is_empty() { "" } else { "." };
                numbers_of(value, &format!("{path}{dot}{name}"), &format!("{pointer}/{name}"), out);
            }
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                numbers_of(item, &format!("{path}[{at}]"), &format!("{pointer}/{at}"), out);
            }
        }
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}
