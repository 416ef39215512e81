//! Extracts the texts of `latchkey explain` for Prometheus alerts and the filter's fields from embedded files.

use serde_json::Value;

use super::Entry;

const ALERTS: [&str; 2] = [
    include_str!("../../../deploy/status-alerts.yaml"),
    include_str!("../../../deploy/alerts.yaml"),
];

/// A test generates this page from the comments in `core/src/config/raw/`.
const FIELDS: &str = include_str!("../../../docs/filter.md");

pub(super) fn alerts() -> Vec<Entry> {
    let files = ALERTS.map(|text| serde_saphyr::from_str::<Value>(text).unwrap_or_default());
    let rules = files
        .iter()
        .filter_map(|file| file["groups"].as_array())
        .flatten()
        .filter_map(|group| group["rules"].as_array())
        .flatten();
    let alert = |rule: &Value| {
        let [summary, description] =
            ["summary", "description"].map(|name| rule["annotations"][name].as_str());
        // What comes before the reason has the values of one firing alert.
        let (why, remedy) = description?.split_once("Why: ")?.1.split_once(" What to do: ")?;
        Some(Entry::new(
            rule["alert"].as_str()?,
            (format!("{}. Why: {}", summary?, without_values(why)), without_values(remedy)),
        ))
    };
    rules.filter_map(alert).collect()
}

fn without_values(template: &str) -> String {
    template
        .split("{{")
        .map(|piece| piece.rsplit("}}").next().unwrap_or(piece))
        .collect::<Vec<_>>()
        .join("…")
}

pub(super) fn fields() -> Vec<Entry> {
    let mut entries = Vec::new();
    for (source, place) in
        [("Config", "at the top of the filter's configuration"), ("Rule", "in a rule")]
    {
        let generated = FIELDS
            .split(&format!("<!-- generated from {source} -->"))
            .nth(1)
            .and_then(|rest| rest.split("<!-- end -->").next());
        for (name, text) in generated
            .unwrap_or_default()
            .split("\n### `")
            .skip(1)
            .filter_map(|section| section.split_once("`\n"))
        {
            let remedy = format!(
                "Write it {place}. Before you deploy the change, run `latchkey check NEW --against OLD`."
            );
            entries.push(Entry::new(name, (text.trim(), remedy)));
        }
    }
    entries
}
