//! `docs/check.md` lists every finding.

use latchkey_check::Lint;

const PAGE: &str = include_str!("../../../../docs/check.md");

#[test]
fn every_finding_has_its_row_in_order() {
    let (_, findings) = PAGE.split_once("\n## Findings\n").unwrap();
    let rows: Vec<_> = findings
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once("` | "))
        .map(|(id, rest)| (id, rest.split(" | ").next().unwrap()))
        .collect();
    let lints: Vec<_> = Lint::ALL.iter().map(|it| (it.id(), it.severity().name())).collect();
    assert_eq!(rows, lints);
}
