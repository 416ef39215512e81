//! How Envoy Gateway applies an `EnvoyPatchPolicy`, with stock libraries for `JSONPath` and RFC 6902.
//!
//! Sources in Envoy Gateway 1.7 to 1.9: `processJSONPatches` in `internal/xds/translator/jsonpatch.go`,
//! `JSONPatchOperation.Validate` in `internal/ir/xds.go`, and `internal/utils/jsonpatch`. It also rejects a
//! result that Envoy's schema does not allow. Here, Envoy itself does that.

use anyhow::{Context as _, bail, ensure};
use serde_json::{Value, json};
use serde_json_path::JsonPath;

/// Applies one of the `jsonPatches` to the resources of its type. A patch that fails changes nothing.
pub(crate) fn apply(patch: &Value, resources: &mut Vec<Value>) -> anyhow::Result<()> {
    let operation = &patch["operation"];
    validate(operation)?;
    let [path, json_path] =
        ["path", "jsonPath"].map(|it| operation[it].as_str().unwrap_or_default());
    if operation["op"] == "add" && path.is_empty() && json_path.is_empty() {
        resources.push(operation["value"].clone());
        return Ok(());
    }
    let is_named = |it: &&mut Value| [&it["name"], &it["cluster_name"]].contains(&&patch["name"]);
    let resource = resources.iter_mut().find(is_named).context("unable to find xds resources")?;
    let mut patched = resource.clone();
    for pointer in pointers(resource, json_path, path)? {
        if operation["op"] == "add" {
            add_parents(&mut patched, &pointer);
        }
        let mut step = operation.clone();
        step["path"] = pointer.into();
        json_patch::patch(&mut patched, &[serde_json::from_value(step)?])?;
    }
    *resource = patched;
    Ok(())
}

fn validate(operation: &Value) -> anyhow::Result<()> {
    let has = |field: &str| !operation[field].is_null();
    ensure!(has("path") || has("jsonPath"), "a patch operation must specify a path or jsonPath");
    let (needs_value, needs_from) = match operation["op"].as_str() {
        Some("add" | "replace" | "test") => (true, false),
        Some("remove") => (false, false),
        Some("move" | "copy") => (false, true),
        _ => bail!("unsupported JSONPatch operation"),
    };
    ensure!(has("value") == needs_value, "the operation has or lacks a value");
    ensure!(has("from") == needs_from, "the operation has or lacks `from`");
    Ok(())
}

/// The places that an operation changes. `path` is relative to each result of `json_path`.
fn pointers(resource: &Value, json_path: &str, path: &str) -> anyhow::Result<Vec<String>> {
    if json_path.is_empty() {
        return Ok(vec![path.to_owned()]);
    }
    ensure!(json_path != "$", "using only the root is not allowed");
    // Envoy Gateway's library does not need the root.
    let relative = json_path.trim_start_matches('$');
    let dot = if relative.starts_with(['.', '[']) { "" } else { "." };
    let found = JsonPath::parse(&format!("${dot}{relative}"))?.query_located(resource);
    ensure!(!found.is_empty(), "no jsonPointers were found");
    let rest =
        if path.is_empty() { String::new() } else { format!("/{}", path.trim_start_matches('/')) };
    Ok(found.locations().map(|it| it.to_json_pointer() + &rest).collect())
}

/// Envoy Gateway sets its library's option `EnsurePathExistsOnAdd`.
fn add_parents(resource: &mut Value, pointer: &str) {
    for (end, _) in pointer.match_indices('/').skip(1) {
        let parent = &pointer[..end];
        let step = json!({ "op": "add", "path": parent, "value": {} });
        if let (None, Ok(step)) = (resource.pointer(parent), serde_json::from_value(step)) {
            // If this fails, the operation itself fails too, and says why.
            let _reported_later = json_patch::patch(resource, &[step]);
        }
    }
}

#[test]
fn a_whole_resource_needs_an_empty_path() {
    let mut patch = json!({ "name": "a", "operation": { "op": "add", "value": { "name": "a" } } });
    let mut resources = Vec::new();
    assert!(apply(&patch, &mut resources).is_err() && resources.is_empty());
    patch["operation"]["path"] = json!("");
    assert!(apply(&patch, &mut resources).is_ok() && resources.len() == 1);
}
