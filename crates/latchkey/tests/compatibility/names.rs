//! Names of metrics, labels, values in access logs, findings, problems and alerts.
//!
//! Most come from the manual's tables, which other tests compare with the code.

use latchkey_envoy_files::Lint;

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
    let [problems, alerts] = ["docs/problems.md", "deploy/status-alerts.yaml"].map(read);
    facts.extend(Lint::ALL.iter().map(|lint| format!("finding {}", lint.id())));
    let problems = first_cells(&problems).filter(|it| it.starts_with("idempotency-"));
    facts.extend(problems.map(|name| format!("problem {name}")));
    let alerts = alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    facts.extend(alerts.map(|name| format!("alert {name}")));
    facts
}

fn first_cells(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next())
}
