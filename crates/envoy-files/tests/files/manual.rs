//! Each finding has a fix, and the manual has each difference of a guarded request.

use std::fmt::Write as _;

use latchkey_envoy_files::{DIFFERENCES, Difference, Lint};

#[test]
fn every_finding_has_a_fix() {
    for lint in Lint::ALL {
        assert!(!lint.fix().is_empty(), "{} has no fix", lint.id());
    }
}

#[test]
fn the_manual_has_the_table_of_differences() {
    let mut table = "\n| row | what changes | why | files |\n|---|---|---|---|\n".to_owned();
    let page = include_str!("../../../../docs/envoy-files.md");
    for Difference { id, what, .. } in DIFFERENCES {
        // The program prints neither of the last two columns, so they are written in the page.
        let row = page.lines().find(|line| line.starts_with(&format!("| {id} | ")));
        let rest = row.and_then(|row| row.splitn(3, " | ").nth(2));
        let rest =
            rest.unwrap_or_else(|| panic!("Add the row `{id}` with its reason to the manual"));
        writeln!(table, "| {id} | {what} | {rest}").unwrap();
    }
    table.push('\n');
    assert_generated("envoy-files.md", "differences.rs", &table);
}

fn assert_generated(page: &str, source: &str, generated: &str) {
    let file = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&file).unwrap();
    let start = format!("<!-- generated from {source} -->\n");
    let end = "<!-- end -->";
    let (before, rest) = text.split_once(&start).unwrap();
    let (written, after) = rest.split_once(end).unwrap();
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(file, [before, &start, generated, end, after].concat()).unwrap();
    } else {
        assert!(written == generated, "Run this test with LATCHKEY_UPDATE=1 to update {page}");
    }
}
