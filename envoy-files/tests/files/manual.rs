//! `docs/check.md` explains each finding.

use std::fmt::Write as _;

use latchkey_envoy_files::Lint;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/check.md");

#[test]
fn the_manual_has_every_finding_with_its_fix() {
    let mut sections = String::new();
    for lint in Lint::ALL {
        let (id, why, fix) = (lint.id(), lint.why(), lint.fix());
        let severity = lint.severity().name();
        assert!(!fix.is_empty(), "{id} has no fix");
        writeln!(sections, "\n### `{id}`\n\n*{severity}* · {why}\n\n**Fix:** {fix}").unwrap();
    }
    sections.push('\n');
    let text = std::fs::read_to_string(PAGE).unwrap();
    let (start, end) = ("<!-- generated from lints! -->\n", "<!-- end -->");
    let (before, rest) = text.split_once(start).unwrap();
    let (written, after) = rest.split_once(end).unwrap();
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(PAGE, [before, start, &sections, end, after].concat()).unwrap();
    } else {
        assert!(written == sections, "Run this test with LATCHKEY_UPDATE=1 to update check.md");
    }
}
