//! No test of the workspace is outside the table.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::{DOC, LANES, Schedule, UNIT, lines_of, parse, rows};
use crate::command::{cargo, output, workspace};
use crate::scripts::is_foreign;

/// A row with `*` has each test of its program that no other row has.
#[test]
fn each_test_of_each_program_is_in_a_tier() {
    let metadata =
        output(cargo().unwrap().args(["metadata", "--no-deps", "--format-version=1"])).unwrap();
    let mut programs = BTreeSet::from([UNIT, DOC]);
    for target in metadata.split(r#"{"kind":["test"]"#).skip(1) {
        programs.extend(target.split_once(r#""name":""#).unwrap().1.split('"').next());
    }
    let rows = rows().unwrap();
    for program in &programs {
        let has_row = rows.iter().any(|row| row.program == *program && row.prefix.is_empty());
        assert!(has_row, "`{program}` is in no tier. Give it a row with `*` in xtask/tiers.txt");
    }
    for row in rows {
        assert!(programs.contains(row.program), "no such program: {row:?}");
        assert!(row.program != DOC || row.prefix.is_empty(), "`doc` only runs whole: {row:?}");
        if row.program == UNIT && !row.prefix.is_empty() {
            let name = row.prefix.split("::").next().unwrap();
            assert!(metadata.contains(&format!(r#""name":"{name}""#)), "no such crate: {row:?}");
        }
    }
    for kind in ["example", "bench"] {
        for rest in metadata.split(&format!(r#"{{"kind":["{kind}"]"#)).skip(1) {
            let (target, _) = rest.split_once('}').unwrap();
            assert!(target.contains(r#""test":false"#), "no tier runs the tests of {target}");
        }
    }
}

/// Adds the names of the functions with `#[ignore]`.
fn find_ignored(path: &Path, found: &mut Vec<String>) {
    if path.is_dir() && !is_foreign(path) {
        fs::read_dir(path).unwrap().for_each(|entry| find_ignored(&entry.unwrap().path(), found));
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let text = fs::read_to_string(path).unwrap();
        let mut lines = text.lines();
        while lines.any(|line| line.trim_start().starts_with("#[ignore")) {
            let signature = lines.find_map(|line| line.split_once("fn ")).unwrap().1;
            found.extend(signature.split('(').next().map(str::to_owned));
        }
    }
}

#[test]
fn each_ignored_test_has_its_own_row_and_only_ignored_tests_run_on_demand() {
    let mut ignored = Vec::new();
    find_ignored(&workspace().unwrap(), &mut ignored);
    let mut rows = rows().unwrap();
    for test in ignored {
        let own = rows.iter().position(|row| row.prefix.rsplit("::").next() == Some(&test));
        rows.remove(own.unwrap_or_else(|| panic!("give `{test}` a row in xtask/tiers.txt")));
    }
    rows.retain(|row| row.schedule == Schedule::OnDemand);
    assert_eq!(rows, [], "nothing starts these tests");
}

#[test]
fn the_scripts_and_the_workflow_name_every_lane() {
    let read = |file| fs::read_to_string(workspace().unwrap().join(file)).unwrap();
    let names = [&["lint"][..], &LANES].concat();
    assert!(read(".ci/run").contains(&names.join(" | ")));
    assert!(read(".github/workflows/ci.yml").contains(&names.join(", ")));
    let release = read(".ci/release");
    let parts = release.lines().find(|line| line.starts_with("parts=(")).unwrap();
    for row in rows().unwrap() {
        assert!(parts.split(['(', ' ', ')']).any(|part| part == row.lane), "{row:?}");
    }
}

#[test]
fn the_longest_prefix_wins() {
    let table = "rest stores in-turn shop pay::\n\
                 gate stores in-turn shop pay::twice\n\
                 gate stores in-turn shop *";
    let tests = ["pay::once", "pay::twice", "repay::twice"];
    assert_eq!(lines_of(&parse(table).unwrap(), "shop", "", &tests).unwrap(), [1, 2, 3]);
}

#[test]
fn a_test_without_a_row_and_a_row_without_a_test_are_errors() {
    let rows = parse("gate stores in-turn unit *\nrest stores in-turn unit shop::pay::").unwrap();
    let lines = |program, scope| lines_of(&rows, program, scope, &["renamed::once"]);
    assert_eq!(lines(UNIT, "bank::").unwrap(), [1]);
    assert!(lines(UNIT, "shop::").unwrap_err().0.contains("no test for `shop::pay::`"));
    assert!(lines("new", "").unwrap_err().0.contains("is in no tier"));
}

#[test]
fn a_row_that_would_run_never_or_twice_is_refused() {
    for (table, reason) in [
        ("gates stores in-turn shop *", "tiers gate"),
        ("gate store in-turn shop *", "lanes everyday"),
        ("rest everyday in-turn shop *", "belong to the gate"),
        ("gate stores later shop *", "use alone"),
        ("gate stores in-turn shop", "five columns"),
        ("gate stores in-turn shop *\nrest chaos alone shop *", "line 1 has the same tests"),
    ] {
        assert!(parse(table).unwrap_err().0.contains(reason), "{table}");
    }
}
