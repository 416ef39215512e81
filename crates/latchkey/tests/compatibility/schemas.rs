//! Facts in the OpenAPI document and the filter's JSON Schema. Names of types are not among them.

use serde_json::Value;

use crate::facts::{Facts, needs};

const LIMITS: [&str; 6] = ["minimum", "maximum", "minLength", "maxLength", "minItems", "maxItems"];

/// Whether users write a value, or read it.
#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Input,
    Output,
}

pub(crate) fn of_filter(text: &str) -> Facts {
    let (root, mut facts) = (serde_json::from_str(text).unwrap(), Facts::new());
    walk(&root, &root, "filter", Direction::Input, &mut facts);
    facts
}

pub(crate) fn of_api(text: &str) -> Facts {
    let (root, mut facts) = (serde_json::from_str::<Value>(text).unwrap(), Facts::new());
    for (path, methods) in members(&root["paths"]) {
        for (method, operation) in members(methods) {
            let route = format!("{} {}", method.to_uppercase(), path.trim_start_matches("/api/v1"));
            of_operation(&root, operation, &route, &mut facts);
            facts.insert(route);
        }
    }
    facts
}

fn of_operation(root: &Value, operation: &Value, route: &str, facts: &mut Facts) {
    let (parameters, body) = (&operation["parameters"], &operation["requestBody"]);
    let required = items(parameters).chain([body]).filter(|it| it["required"] == true);
    facts.insert(needs(route, required.map(|it| it["name"].as_str().unwrap_or("body"))));
    for parameter in items(parameters) {
        let place = format!("{route} ?{}", parameter["name"].as_str().unwrap());
        walk(root, &parameter["schema"], &place, Direction::Input, facts);
    }
    for (_, content) in members(&body["content"]) {
        walk(root, &content["schema"], &format!("{route} body"), Direction::Input, facts);
    }
    for (status, response) in members(&operation["responses"]) {
        for (_, content) in members(&response["content"]) {
            walk(root, &content["schema"], &format!("{route} {status}"), Direction::Output, facts);
        }
    }
}

fn walk(root: &Value, schema: &Value, place: &str, direction: Direction, facts: &mut Facts) {
    if !schema.is_object() {
        return;
    }
    facts.insert(place.to_owned());
    let values = items(&schema["enum"]).chain(schema.get("const"));
    facts.extend(values.map(|value| format!("{place} = {value}")));
    let types = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    // A member of a response may stop being null.
    let types = types.filter(|it| direction == Direction::Input || *it != "null");
    facts.extend(types.map(|it| format!("{place} is {it}")));
    if direction == Direction::Input {
        of_input(schema, place, facts);
    }
    let target = schema["$ref"].as_str().map(|it| root.pointer(&it[1..]).unwrap());
    let parts = ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|it| items(&schema[it]));
    for part in parts.chain(target) {
        walk(root, part, place, direction, facts);
    }
    for (name, member) in members(&schema["properties"]) {
        walk(root, member, &format!("{place}.{name}"), direction, facts);
    }
    walk(root, &schema["items"], &format!("{place}[]"), direction, facts);
    walk(root, &schema["additionalProperties"], &format!("{place}.*"), direction, facts);
}

fn of_input(schema: &Value, place: &str, facts: &mut Facts) {
    if schema["properties"].is_object() {
        facts.insert(needs(place, items(&schema["required"]).filter_map(Value::as_str)));
    }
    for word in LIMITS.into_iter().chain(["default"]) {
        let value = schema.get(word).filter(|it| !it.is_object());
        facts.extend(value.map(|value| format!("{place} {word}: {value}")));
    }
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
