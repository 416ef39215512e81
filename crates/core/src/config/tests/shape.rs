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

#[test]
fn any_value_in_any_field_is_read_as_serde_json_reads_it() {
    use crate::config::{raw, reader};
    let values = [
        "null",
        "true",
        "7",
        "-1",
        "0.5",
        "1e2",
        "\"hold\"",
        "\"\\u0061\"",
        "[]",
        "[ 7 ]",
        "[7, 7, 7, 7]",
        "[\"a\"]",
        "{ }",
        "{\"hold\": null}",
        "{\"hold\": 1}",
        "{\"header\": \"a\", \"header\": \"b\"}",
    ];
    let mut example = documented();
    example["rules"].as_array_mut().unwrap().truncate(1);
    let mut all = Vec::new();
    objects(&example, "", "", &mut all);
    for (_, pointer) in all {
        for name in example.pointer(&pointer).unwrap().as_object().unwrap().keys() {
            let mut config = example.clone();
            config.pointer_mut(&pointer).unwrap()[name] = json!("VALUE");
            let template = config.to_string();
            for value in values {
                let text = template.replace("\"VALUE\"", value);
                let expected = serde_json::from_str::<raw::Config>(&text).ok();
                let read = reader::parse(text.as_bytes()).ok();
                assert_eq!(
                    format!("{read:?}"),
                    format!("{expected:?}"),
                    "{pointer}/{name}: {value}"
                );
            }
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
