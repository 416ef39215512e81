//! Names of metrics, labels, values in access logs, findings, problems and alerts.
//!
//! They come from the manual's tables, which other tests compare with the code.

use crate::facts::Facts;
use crate::read;

pub(crate) fn all() -> Facts {
    let mut facts = Facts::new();
    for cell in first_cells(&read("docs/metrics.md")) {
        if cell.starts_with("latchkey_") {
            let mut parts = cell.trim_end_matches('}').split(['{', ',']);
            let metric = format!("metric {}", parts.next().unwrap());
            facts.extend(parts.map(|label| format!("{metric} {label}")));
            facts.insert(metric);
        } else if cell.starts_with('%') {
            facts.insert(format!("log {cell}"));
        }
    }
    let [check, problems, alerts] =
        ["docs/check.md", "docs/problems.md", "deploy/status-alerts.yaml"].map(read);
    let findings = check.split_once("## Findings").unwrap().1;
    let findings =
        findings.lines().filter_map(|line| line.strip_prefix("### `")?.split('`').next());
    facts.extend(findings.map(|name| format!("finding {name}")));
    let problems = first_cells(&problems).filter(|it| it.starts_with("idempotency-"));
    facts.extend(problems.map(|name| format!("problem {name}")));
    let alerts = alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    facts.extend(alerts.map(|name| format!("alert {name}")));
    facts
}

fn first_cells(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next())
}
