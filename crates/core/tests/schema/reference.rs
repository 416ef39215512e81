//! Generates the fields and profiles of `docs/filter.md` from the schema.

use latchkey_core::config::{Config, Profile};
use serde_json::{Value, json};

use super::{generated, resolved};

/// Array fields whose nested fields get no headings in the configuration reference. `rules` has its own
/// section, and the other two only repeat fields of a rule.
const NOT_EXPANDED: [&str; 3] = ["rules", "previous", "fingerprint.previous"];

/// The guide that explains a field, by the field's path.
const GUIDES: [(&str, &str); 23] = [
    ("one_at_a_time", "[carts in sessions](shops.md#carts-in-sessions)"),
    ("match.when", "[conditions](rules.md#conditions)"),
    ("client", "[Identify clients](identify.md)"),
    ("client.realm", "[Several issuers](identify.md#several-issuers)"),
    ("execute", "[Detached or attached](envoy-files.md#how-the-filter-calls-your-service)"),
    ("execute.listen_ms", "[Responses after the timeout](rules.md#responses-after-the-timeout)"),
    ("execute.timeout_ms", "[Timeouts](rules.md#timeouts)"),
    ("fingerprint", "[What makes a request the same](keys.md#what-makes-a-request-the-same)"),
    ("key.upstream", "[Prepare your service](services.md)"),
    (
        "label_repeats",
        "[If Latchkey refuses your decision](stuck-keys.md#if-latchkey-refuses-your-decision)",
    ),
    ("match", "[Which requests match](rules.md#which-requests-match)"),
    ("mode", "[Observe, then enforce](observe.md)"),
    ("on_ambiguous", "[Unknown outcomes](stuck-keys.md#unknown-outcomes)"),
    ("on_conflict", "[Duplicates that wait](rules.md#duplicates-that-wait)"),
    ("outcomes", "[What an outcome is](keys.md#what-an-outcome-is)"),
    ("previous", "[Change a rule](changes.md)"),
    ("profile", "[the fields that each profile sets](#profiles)"),
    ("retry.budget", "[Retry budgets](rules.md#retry-budgets)"),
    ("rules", "[Fields of a rule](#fields-of-a-rule)"),
    ("secrets", "[Rotating secrets](changes.md#rotate-the-secret-and-the-token)"),
    ("source", "[Webhooks and events](events.md)"),
    ("state.timeout_ms", "[Two regions](stores.md#two-regions)"),
    ("stranger_keys_max", "[Forged events](events.md#forged-events)"),
];

/// A field, and what the schema says about it.
struct Field<'a> {
    path: String,
    schema: &'a Value,
    is_required: bool,
}

/// The fields of `object`, each followed by its own fields.
fn fields<'a>(root: &'a Value, object: &'a Value, prefix: &str) -> Vec<Field<'a>> {
    let mut all = Vec::new();
    for (name, schema) in object["properties"].as_object().into_iter().flatten() {
        let (path, target) = (format!("{prefix}{name}"), resolved(root, schema));
        let is_required = object["required"].as_array().is_some_and(|it| it.contains(&json!(name)));
        all.push(Field { path: path.clone(), schema, is_required });
        all.extend(fields(root, target, &format!("{path}.")));
        if !NOT_EXPANDED.contains(&path.as_str()) {
            all.extend(fields(root, resolved(root, &target["items"]), &format!("{path}[].")));
        }
    }
    all
}

/// A field's description, and the example at its end.
fn text_and_example(schema: &Value) -> (&str, Option<&str>) {
    let description = schema["description"].as_str().unwrap();
    match description.split_once("```json\n") {
        Some((text, example)) => (text.trim(), Some(example.trim_end_matches('`').trim())),
        None => (description, None),
    }
}

fn kind(target: &Value) -> &'static str {
    // A field that can be `null` has a list of types.
    match target["type"].as_str().or(target["type"][0].as_str()) {
        Some("object") => "Object",
        Some("array") => "List",
        Some("boolean") => "Boolean",
        Some("integer" | "number") => "Number",
        _ => "String",
    }
}

/// The kinds of value that a field takes, such as "String or list".
fn kinds(root: &Value, schema: &Value) -> String {
    let Some(choices) = schema["anyOf"].as_array() else {
        return kind(resolved(root, schema)).to_owned();
    };
    let mut names = Vec::new();
    for choice in choices.iter().filter(|choice| choice["type"] != "null") {
        let name = kinds(root, choice);
        names.push(if names.is_empty() { name } else { name.to_lowercase() });
    }
    names.join(" or ")
}

fn section(root: &Value, field: &Field<'_>, heading: &str) -> String {
    let (target, default) = (resolved(root, field.schema), &field.schema["default"]);
    let mut facts = format!("{}.", kinds(root, field.schema));
    if field.is_required {
        facts += " Required.";
    } else if !default.is_null() && !default.is_object() {
        facts = format!("{facts} Default: `{default}`.");
    }
    let (text, example) = text_and_example(field.schema);
    let mut paragraphs = vec![format!("### {heading}"), facts, text.to_owned()];

    let item = if kind(target) == "List" { resolved(root, &target["items"]) } else { target };
    let mut choices = Vec::new();
    for choice in item["oneOf"].as_array().into_iter().flatten() {
        if let Some(value) = choice["const"].as_str() {
            let meaning = choice["description"].as_str().unwrap().replace('\n', " ");
            choices.push(format!("* `{value}`: {meaning}"));
        }
    }
    if !choices.is_empty() {
        paragraphs.push(choices.join("\n"));
    }
    paragraphs.extend(example.map(|example| format!("```json\n{example}\n```")));
    let guide = GUIDES.iter().find(|(path, _)| *path == field.path);
    paragraphs.extend(guide.map(|(_, link)| format!("See {link}.")));
    paragraphs.join("\n\n")
}

/// Renders the Markdown reference for `object`: links to its top-level fields, then a section for each field.
fn sections(root: &Value, object: &Value) -> String {
    let (mut links, mut sections) = (Vec::new(), Vec::new());
    for field in fields(root, object, "") {
        // If a rule's field has the name of a top-level field, add a suffix so that their headings' anchors differ.
        let is_taken = object != root && root["properties"].get(&field.path).is_some();
        let suffix = if is_taken { " of a rule" } else { "" };
        if !field.path.contains('.') {
            let anchor = format!("{}{suffix}", field.path).replace('$', "").replace(' ', "-");
            links.push(format!("[`{}`](#{anchor})", field.path));
        }
        sections.push(section(root, &field, &format!("`{}`{suffix}", field.path)));
    }
    format!("{}\n\n{}\n\n", links.join(" · "), sections.join("\n\n"))
}

/// Adds a row to the documentation's table of a rule profile for each default value in `fields`.
fn profile_rows(fields: &Value, prefix: &str, rows: &mut Vec<[String; 2]>) {
    for (name, value) in fields.as_object().unwrap() {
        let path = format!("{prefix}{name}");
        if value.is_object() {
            profile_rows(value, &format!("{path}."), rows);
        } else if prefix == "outcomes." {
            rows.push([format!("`{path}`"), status_ranges(value)]);
        } else {
            rows.push([format!("`{path}`"), format!("`{value}`")]);
        }
    }
}

/// Formats a list of HTTP statuses as ranges, such as "501, 505 to 599".
fn status_ranges(list: &Value) -> String {
    let mut statuses: Vec<u16> = serde_json::from_value(list.clone()).unwrap();
    statuses.sort_unstable();
    let range = |run: &[u16]| match run {
        [first, .., last] => format!("{first} to {last}"),
        _ => run[0].to_string(),
    };
    statuses.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(", ")
}

#[test]
fn the_configuration_reference_lists_every_field_and_each_profiles_defaults() {
    let schema = Config::json_schema();
    generated::assert_generated("filter.md", "Config", &sections(&schema, &schema));
    generated::assert_generated("filter.md", "Rule", &sections(&schema, &schema["$defs"]["Rule"]));
    for choice in schema["$defs"]["Profile"]["oneOf"].as_array().unwrap() {
        let profile: Profile = serde_json::from_value(choice["const"].clone()).unwrap();
        let mut rows = Vec::new();
        profile_rows(&profile.fields(), "", &mut rows);
        let source = format!("Profile::{profile:?}");
        generated::assert_table("filter.md", &source, ["field", "value"], rows);
    }
}

#[test]
fn every_example_of_a_configuration_field_is_valid() {
    let schema = Config::json_schema();
    let mut examples = 0;
    for (object, pointer) in [(&schema, ""), (&schema["$defs"]["Rule"], "/rules/0")] {
        for field in fields(&schema, object, "") {
            let (_, Some(example)) = text_and_example(field.schema) else { continue };
            let mut config = json!({ "rules": [{ "name": "a", "client": { "header": "a" } }] });
            let members: serde_json::Map<_, _> =
                serde_json::from_str(&format!("{{{example}}}")).expect(&field.path);
            config.pointer_mut(pointer).unwrap().as_object_mut().unwrap().extend(members);
            Config::from_json(config.to_string().as_bytes()).expect(&field.path);
            examples += 1;
        }
    }
    assert!(examples > 20, "{examples} examples");
}
