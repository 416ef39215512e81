//! Compares our imitation of Envoy Gateway with the output that its own tests publish.
//!
//! These files are not ours to copy, so the test needs a checkout of each supported version in turn:
//! `LATCHKEY_ENVOY_GATEWAY=CHECKOUT cargo xtask test --test gateway published -- --ignored --nocapture`

use std::path::{Path, PathBuf};

use latchkey_tests::tools::skip;
use serde_json::{Value, json};

use crate::platforms::envoy_gateway::reorder;
use crate::platforms::patches::apply;

/// Each type of resource, and the end of its file's name.
const FILES: [(&str, &str); 5] = [
    ("Listener", "listeners"),
    ("Cluster", "clusters"),
    ("RouteConfiguration", "routes"),
    ("ClusterLoadAssignment", "endpoints"),
    ("Secret", "secrets"),
];

/// Envoy Gateway publishes no resources from before its patches. These cases have them, because their only
/// patch fails.
const WITH_TLS: &str = "jsonpatch-add-op-empty-jsonpath";
const PLAIN: &str = "jsonpatch-missing-resource";

/// Each case, and the case that has its resources before the patches.
const CASES: [(&str, &str); 8] = [
    ("jsonpatch", WITH_TLS),
    ("jsonpatch-add-op-empty-jsonpath", WITH_TLS),
    ("jsonpatch-add-op-without-value", WITH_TLS),
    ("jsonpatch-invalid-patch", PLAIN),
    ("jsonpatch-missing-resource", PLAIN),
    ("jsonpatch-move-op-with-value", WITH_TLS),
    ("jsonpatch-with-jsonpath", WITH_TLS),
    ("jsonpatch-with-jsonpath-invalid", WITH_TLS),
];

/// Where the results are known to differ.
const DIFFERENCES: [&str; 5] = [
    // Envoy Gateway leaves out `lb_policy: ROUND_ROBIN`, which is the default.
    "jsonpatch: clusters",
    // It rejects an unknown field. We leave that to Envoy.
    "jsonpatch-invalid-patch: listeners",
    "jsonpatch-invalid-patch: status",
    "jsonpatch-with-jsonpath: clusters",
    // This case patches routes that the case with its other resources does not have.
    "jsonpatch-with-jsonpath: status",
];

fn test_data() -> Option<PathBuf> {
    let checkout = std::env::var_os("LATCHKEY_ENVOY_GATEWAY");
    if checkout.is_none() {
        skip("the comparison", "LATCHKEY_ENVOY_GATEWAY names no checkout of Envoy Gateway");
    }
    Some(Path::new(&checkout?).join("internal/xds/translator/testdata"))
}

fn read(file: &Path) -> Value {
    let text = std::fs::read_to_string(file).unwrap_or_else(|_| "[]".to_owned());
    serde_saphyr::from_str(&text).unwrap()
}

/// The published files have names in camel case, and patches see them in snake case.
fn output(data: &Path, case: &str, file: &str) -> Vec<Value> {
    let all = read(&data.join(format!("out/xds-ir/{case}.{file}.yaml")));
    all.as_array().unwrap().iter().map(in_snake_case).collect()
}

fn in_snake_case(value: &Value) -> Value {
    let snake = |name: &str| {
        let mut snake = String::new();
        for letter in name.chars() {
            snake.extend((letter.is_uppercase() && !name.contains('.')).then_some('_'));
            snake.push(if name.contains('.') { letter } else { letter.to_ascii_lowercase() });
        }
        snake
    };
    match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, it)| (snake(name), in_snake_case(it))).collect()
        }
        Value::Array(items) => items.iter().map(in_snake_case).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

#[test]
#[ignore = "needs a checkout of Envoy Gateway"]
fn patches_have_the_published_results() {
    let Some(data) = test_data() else { return };
    let mut differences = Vec::new();
    for (case, base) in CASES {
        let input = read(&data.join(format!("in/xds-ir/{case}.yaml")));
        let patches = input["envoyPatchPolicies"][0]["jsonPatches"].as_array().unwrap();
        let mut failures = Vec::new();
        for (kind, file) in FILES {
            let mut resources = output(&data, base, file);
            let is_of_kind =
                |it: &&Value| it["type"].as_str().unwrap().ends_with(&format!(".{kind}"));
            let mut patched = Vec::new();
            for patch in patches.iter().filter(is_of_kind) {
                failures.extend(apply(patch, &mut resources).err().map(|it| it.to_string()));
                patched.push(&patch["name"]);
            }
            let of_patches = |all: Vec<Value>| -> Vec<Value> {
                let is_patched = |it: &&Value| patched.contains(&&it["name"]);
                all.iter().filter(is_patched).map(in_snake_case).collect()
            };
            // The manifests patch only these.
            let is_compared = matches!(kind, "Listener" | "Cluster");
            let (ours, theirs) = (of_patches(resources), of_patches(output(&data, case, file)));
            if is_compared && ours != theirs {
                println!("ours: {}\ntheirs: {}", json!(ours), json!(theirs));
                differences.push(format!("{case}: {file}"));
            }
        }
        let status = json!(output(&data, case, "envoypatchpolicies")).to_string();
        if failures.is_empty() != status.contains(r#""reason":"Programmed""#) {
            differences.push(format!("{case}: status"));
        }
        println!("{case}: {failures:?}");
    }
    assert_eq!(differences, DIFFERENCES);
}

#[test]
#[ignore = "needs a checkout of Envoy Gateway"]
fn filters_move_as_published() {
    let Some(data) = test_data() else { return };
    let listener = &output(&data, "custom-filter-order", "listeners")[0];
    let manager = &listener["default_filter_chain"]["filters"][0]["typed_config"];
    let published = manager["http_filters"].as_array().unwrap();
    let order = read(&data.join("in/xds-ir/custom-filter-order.yaml"))["filterOrder"].take();
    // The manifests use only `after`. The last such entry must bring its filters back from the front.
    let position = order.as_array().unwrap().iter().rfind(|it| it["after"].is_string()).unwrap();
    let is_moved =
        |it: &Value| it["name"].as_str().unwrap().starts_with(position["name"].as_str().unwrap());
    let mut filters = published.clone();
    filters.sort_by_key(|it| !is_moved(it));
    assert_ne!(&filters, published);
    reorder(&mut filters, position);
    assert_eq!(&filters, published);
}
