//! The manual's table "If you change this".

use std::collections::BTreeSet;

use latchkey_tests::manual::generated::assert_table;

use crate::rows::{Group, Keys, groups};

fn row(group: &Group) -> [String; 4] {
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
    [group.change.clone(), keys.to_owned(), check.join(", "), advice]
}

#[test]
fn the_manual_has_the_table_of_the_rows() {
    let head = ["you change", "stored keys", "the check says", "what to do"];
    assert_table("changes.md", "rows.yaml", head, groups().iter().map(row));
}
