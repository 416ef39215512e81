//! The manual's table of alerts says what the code says.

#[path = "../../../tests/src/manual/generated.rs"]
mod generated;

use serde_json::Value;

use generated::assert_table;

fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

#[test]
fn the_manual_has_every_alert() {
    let file: Value =
        serde_saphyr::from_str(include_str!("../../../deploy/status-alerts.yaml")).unwrap();
    // The first group has only settings.
    let groups = file["groups"].as_array().unwrap().iter().skip(1);
    let rows = groups.flat_map(|it| it["rules"].as_array().unwrap()).map(|it| {
        let [summary, page] = ["summary", "runbook"].map(|name| text(&it["annotations"][name]));
        let link = format!("[{summary}]({})", page.trim_start_matches("docs/"));
        [code(&text(&it["alert"])), text(&it["labels"]["severity"]), link]
    });
    assert_table("metrics.md", "status-alerts.yaml", ["alert", "severity", "meaning"], rows);
}
