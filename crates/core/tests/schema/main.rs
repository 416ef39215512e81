//! The published schema is made from the configuration's types: this test makes it again and
//! compares. `LATCHKEY_UPDATE=1 cargo test -p latchkey-core --test schema` writes what it made.

#[path = "../../../../tests/src/manual/generated.rs"]
mod generated;
mod reference;

use std::path::Path;
use std::{env, fs};

use latchkey_core::config::{Config, Source};
use serde_json::Value;

/// A configuration field without nested fields: its path and its JSON Schema.
#[derive(Debug)]
struct Leaf {
    path: String,
    schema: Value,
}

/// Resolves a `$ref` in `schema`, and drops the `null` alternative of an `anyOf`.
fn resolved<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    if let Some(name) = schema["$ref"].as_str() {
        return resolved(root, root.pointer(&name[1..]).unwrap());
    }
    let either = schema["anyOf"].as_array().into_iter().flatten();
    match either.into_iter().find(|it| it["type"] != "null") {
        Some(it) => resolved(root, it),
        None => schema,
    }
}

/// Collects the fields of `schema` that have no nested fields. In their paths, `[]` stands for an array's items.
fn leaves(root: &Value, schema: &Value, path: &str, out: &mut Vec<Leaf>) {
    let target = resolved(root, schema);
    let before = out.len();
    for (name, field) in target["properties"].as_object().into_iter().flatten() {
        let dot = if path.is_empty() { "" } else { "." };
        leaves(root, field, &format!("{path}{dot}{name}"), out);
    }
    let items = &target["items"];
    // Do not descend into `previous`, a rule's earlier settings, because it only repeats the rule's fields.
    if path != "rules[].previous" && items.is_object() && resolved(root, items)["type"] == "object"
    {
        leaves(root, items, &format!("{path}[]"), out);
    }
    if out.len() == before {
        out.push(Leaf { path: path.to_owned(), schema: target.clone() });
    }
}

fn all_leaves() -> Vec<Leaf> {
    let schema = Config::json_schema();
    let mut out = Vec::new();
    leaves(&schema, &schema, "", &mut out);
    out
}

fn example() -> Value {
    serde_json::from_str(include_str!("../../../../docs/examples/filter.json")).unwrap()
}

/// The values at `path`, in which `[]` is each item of an array.
fn at<'a>(value: &'a mut Value, path: &str) -> Vec<&'a mut Value> {
    let mut found = vec![value];
    for part in path.split('.') {
        let (name, is_array) = part.strip_suffix("[]").map_or((part, false), |name| (name, true));
        found = found.into_iter().filter_map(|it| it.get_mut(name)).collect();
        if is_array {
            found = found.into_iter().flat_map(|it| it.as_array_mut().unwrap()).collect();
        }
    }
    found
}

#[test]
fn the_published_json_schema_matches_the_configuration_types() {
    let mut made = serde_json::to_string_pretty(&Config::json_schema()).unwrap();
    made.push('\n');
    let published = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/filter.schema.json");
    if env::var_os("LATCHKEY_UPDATE").is_some() {
        fs::write(&published, &made).unwrap();
    }
    assert!(
        fs::read_to_string(&published).unwrap_or_default() == made,
        "{} is not what the types say: run this test with LATCHKEY_UPDATE=1",
        published.display()
    );
}

#[test]
fn the_documented_table_of_webhook_senders_matches_the_code() {
    let row = |source: Source| {
        let it = source.sender();
        let form = |parts: &&[&str]| format!("`{}`", parts.join("` + `"));
        let timeout = it.timeout_s.map_or(String::new(), |s| format!("{s} s"));
        let unguarded =
            it.without_id.map(|it| format!("Requests without an id pass unguarded, such as {it}."));
        let notes: Vec<_> = it.endpoint_check.into_iter().chain(unguarded.as_deref()).collect();
        [
            format!("`{}`", serde_json::json!(source).as_str().unwrap()),
            it.forms
                .iter()
                .map(form)
                .collect::<Vec<_>>()
                .join("<br>")
                .replace("notificationItems.0.NotificationRequestItem", "…"),
            format!("{} MiB", it.body_max_bytes >> 20),
            timeout,
            if it.retries { "yes" } else { "not always" }.to_owned(),
            format!("{} days", it.days),
            notes.join(" "),
        ]
    };
    let head =
        ["`source`", "what names an event", "limit", "it waits", "it retries", "kept for", "notes"];
    generated::assert_table("events.md", "Source", head, Source::ALL.map(row));
}

#[test]
fn the_example_configuration_is_valid_and_has_every_field() {
    let mut example = example();
    Config::from_json(example.to_string().as_bytes()).unwrap();
    for Leaf { path, .. } in all_leaves() {
        assert!(!at(&mut example, &path).is_empty(), "{path} is not in the example");
    }
}

#[test]
fn the_documented_example_rule_for_webhooks_is_valid() {
    let rule = include_str!("../../../../docs/events.md")
        .split_once("```json")
        .unwrap()
        .1
        .split_once("```")
        .unwrap()
        .0;
    let mut config = example();
    config["rules"] = serde_json::from_str(&format!("[{rule}]")).unwrap();
    Config::from_json(config.to_string().as_bytes()).unwrap();
}

#[test]
fn the_json_schema_forbids_unknown_fields_and_describes_every_field() {
    let schema = Config::json_schema();
    let definitions = schema["$defs"].as_object().unwrap();
    for (name, object) in definitions.iter().chain([(&"the root".to_owned(), &schema)]) {
        assert!(object["description"].is_string(), "{name}");
        let Some(fields) = object["properties"].as_object() else { continue };
        assert_eq!(object["additionalProperties"], false, "{name}");
        for (field, schema) in fields {
            assert!(schema["description"].is_string(), "{name}.{field}");
        }
    }
}

/// Whether the filter refuses the documentation's example with `value` at `path` as out of range.
fn out_of_range(path: &str, value: i64, array: bool) -> bool {
    let mut config = example();
    let there = at(&mut config, path);
    assert!(!there.is_empty(), "{path} is not in the example");
    for it in there {
        *it = if array { Value::from(vec![value]) } else { value.into() };
    }
    match Config::from_json(config.to_string().as_bytes()) {
        Ok(_) => false,
        Err(errors) => errors.iter().any(|error| {
            error.reason.contains("out of range") || error.reason.contains("in the field's range")
        }),
    }
}

#[test]
fn the_json_schema_and_the_filter_accept_the_same_number_ranges() {
    let mut numbers = 0;
    for Leaf { path, schema } in all_leaves() {
        let array = schema["type"] == "array";
        let number = if array { &schema["items"] } else { &schema };
        let integer = number["type"] == "integer" || number["type"][0] == "integer";
        if !integer || number["enum"].is_array() {
            continue;
        }
        numbers += 1;
        let bound = |name: &str| {
            number[name].as_i64().unwrap_or_else(|| panic!("{path} has no {name}: {number}"))
        };
        let (min, max) = (bound("minimum"), bound("maximum"));
        for (value, refused) in [(min - 1, true), (min, false), (max, false), (max + 1, true)] {
            assert_eq!(out_of_range(&path, value, array), refused, "{path}: {value}");
        }
    }
    assert!(numbers > 15, "{numbers} numbers were tried");
}
