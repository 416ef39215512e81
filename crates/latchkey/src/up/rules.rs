//! The rules of `latchkey up`: the user's own, or the built-in rule with what the flags add.

use std::path::Path;

use anyhow::Result;
use latchkey_core::config::{Config, DEFAULT_NAMESPACE};
use latchkey_envoy_files::Document;
use serde_json::{Value, json};

use super::arguments::UpArguments;

/// The copy of the built-in rules in the data directory, from which users begin their own.
pub(super) const EXAMPLE_FILE: &str = "example-rules.json";

const BUILT_IN: &str = include_str!("rules.json");

/// The namespace in which releases up to 0.9.0 have stored the keys of the built-in rule.
const OLD_NAMESPACE: &str = "local";

/// The rules to run.
pub(super) fn chosen(arguments: &UpArguments) -> Result<Document> {
    if let Some(file) = &arguments.config {
        return Ok(Document::read(file)?);
    }

    let rules = built_in(arguments)?;
    if arguments.upstream.is_some() {
        return Ok(rules);
    }
    // Your service's clients must not get the sample's responses.
    Ok(with_field(&rules, "namespace", "sample"))
}

/// The built-in rules for a service of the user's.
pub(super) fn built_in(arguments: &UpArguments) -> Result<Document> {
    let rules = Document { name: "rules.json".to_owned(), text: BUILT_IN.to_owned() };
    // The flags change the rule at index 0.
    Ok(arguments.order.flags(&arguments.path).add_to(&rules, 0)?)
}

/// Lets `rules` find the keys that the data directory `folder` has in [`OLD_NAMESPACE`].
pub(super) fn with_old_keys(rules: Document, folder: &Path) -> Document {
    let fields = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
    let example = fields(&std::fs::read_to_string(folder.join(EXAMPLE_FILE)).unwrap_or_default());
    let has_old_keys =
        example["namespace"] == OLD_NAMESPACE || example["previous_namespace"] == OLD_NAMESPACE;
    if !has_old_keys || fields(&rules.text).get("previous_namespace").is_some() {
        return rules;
    }

    // With that field, a rule may have fewer entries in `previous`.
    let extended = with_field(&rules, "previous_namespace", OLD_NAMESPACE);
    let config = Config::from_json(extended.text.as_bytes());
    if config.is_ok_and(|config| config.namespace == DEFAULT_NAMESPACE) { extended } else { rules }
}

/// `rules` with one more field at the top. All lines keep their numbers, which findings show.
fn with_field(rules: &Document, name: &str, value: &str) -> Document {
    let text = rules.text.replacen('{', &format!("{{ {}: {},", json!(name), json!(value)), 1);
    Document { name: rules.name.clone(), text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn previous_namespace(example: &str, fields: &str) -> Value {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(EXAMPLE_FILE), example).unwrap();
        let rule = r#"{ "paths": ["/"], "client": { "fixed": "you" } }"#;
        let text = format!(r#"{{ {fields} "rules": [{rule}] }}"#);
        let rules = with_old_keys(Document { name: "rules.json".to_owned(), text }, folder.path());
        serde_json::from_str::<Value>(&rules.text).unwrap()["previous_namespace"].take()
    }

    #[test]
    fn the_default_namespace_finds_old_keys_only_where_they_were_stored() {
        for (example, fields, expected) in [
            (r#"{ "namespace": "local" }"#, "", json!("local")),
            (r#"{ "previous_namespace": "local" }"#, "", json!("local")),
            (r#"{ "namespace": "local" }"#, r#""namespace": "shop","#, Value::Null),
            (r#"{ "namespace": "local" }"#, r#""previous_namespace": "a","#, json!("a")),
            (BUILT_IN, "", Value::Null),
        ] {
            assert_eq!(previous_namespace(example, fields), expected, "{example} {fields}");
        }
    }
}
