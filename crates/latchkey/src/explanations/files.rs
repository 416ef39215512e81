//! Extracts the texts of `latchkey explain` for Prometheus alerts and the filter's fields from
//! embedded files.

use serde_json::Value;

use super::Entry;

const ALERTS: &str = include_str!("../../../../deploy/status-alerts.yaml");

/// A test generates this page from the comments in `crates/core/src/config/raw/`.
const FIELDS: &str = include_str!("../../../../docs/filter.md");

pub(super) fn alerts() -> Vec<Entry> {
    let file = serde_saphyr::from_str::<Value>(ALERTS).unwrap_or_default();
    let rules = items(&file["groups"]).iter().flat_map(|group| items(&group["rules"]));
    rules.filter_map(alert).collect()
}

/// Empty unless `list` is an array.
fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Reads a Prometheus rule whose description ends with `Why: … What to do: …`. `None` for any other
/// rule.
fn alert(rule: &Value) -> Option<Entry> {
    let name = rule["alert"].as_str()?;
    let summary = rule["annotations"]["summary"].as_str()?;
    let description = rule["annotations"]["description"].as_str()?;

    // What comes before the reason has the values of one firing alert.
    let (_, explanation) = description.split_once("Why: ")?;
    let (why, remedy) = explanation.split_once(" What to do: ")?;

    let meaning = format!("{summary}. Why: {}", without_values(why));
    Some(Entry::new(name, (meaning, without_values(remedy))))
}

/// Replaces each placeholder of Prometheus: `{{ $value }} keys` becomes `… keys`.
fn without_values(template: &str) -> String {
    template
        .split("{{")
        .map(|piece| piece.rsplit("}}").next().unwrap_or(piece))
        .collect::<Vec<_>>()
        .join("…")
}

/// One entry for each section of `docs/filter.md` whose heading is the name of a field.
pub(super) fn fields() -> Vec<Entry> {
    let mut entries = Vec::new();
    for (source, place) in
        [("Config", "at the top of the filter's configuration"), ("Rule", "in a rule")]
    {
        for section in generated_from(source).split("\n### `").skip(1) {
            let Some((name, text)) = section.split_once("`\n") else { continue };
            let remedy = format!(
                "Write it {place}. Before you deploy the change, run \
                 `latchkey check NEW --against OLD`."
            );
            entries.push(Entry::new(name, (text.trim(), remedy)));
        }
    }
    entries
}

/// The part of the page that is generated from the type `source`.
fn generated_from(source: &str) -> &'static str {
    let start = format!("<!-- generated from {source} -->");
    let rest = FIELDS.split(&start).nth(1).unwrap_or_default();
    rest.split("<!-- end -->").next().unwrap_or_default()
}
