//! The manual's table "If you change this".

use std::collections::BTreeSet;

use latchkey_tests::manual::ROOT;

use crate::rows::{Group, Keys, groups};

const HEAD: &str =
    "| you change | stored keys | the check says | what to do |\n|---|---|---|---|\n";

fn line(group: &Group) -> String {
    let keys = match group.keys {
        Keys::Kept => "kept",
        Keys::Rejected => "rejected",
        Keys::RunAgain => "**run again**",
    };
    let ids: BTreeSet<_> = group.rows.values().flat_map(|row| row.check(group)).collect();
    let mut check: Vec<_> = ids.iter().map(|id| format!("`{id}`")).collect();
    check.extend(group.check_envoy.iter().map(|id| format!("`{id}` with `--envoy`")));
    check.extend(group.unseen.then(|| "**cannot see it**".to_owned()));
    let fix = if group.fix { "Copy the fix. " } else { "" };
    let advice = format!("{fix}{}", group.advice);
    format!("| {} | {keys} | {} | {} |\n", group.change, check.join(", "), advice.trim())
}

#[test]
fn the_manual_has_the_table_of_the_rows() {
    let path = format!("{ROOT}/docs/changes.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (text, table) = page.split_once(HEAD).expect("the table, at the end of the page");
    let expected: String = groups().iter().map(line).collect();
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        return std::fs::write(path, format!("{text}{HEAD}{expected}")).unwrap();
    }
    assert_eq!(table, expected, "Run this test with LATCHKEY_UPDATE=1 to update docs/changes.md");
}
