//! `tests/README.md` names a test for each situation, each profile, and for what stores keep.

use std::collections::BTreeMap;
use std::path::Path;

const PAGE: &str = include_str!("../../README.md");

/// How many situations the table numbers.
const SITUATIONS: usize = 31;

/// Where tests are.
const FOLDERS: [&str; 4] = ["crates", "plugin", "admin-api", "tests"];

/// The text of all Rust files, by their names without an extension.
fn files() -> BTreeMap<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = BTreeMap::new();
    let mut folders: Vec<_> = FOLDERS.iter().map(|folder| root.join(folder)).collect();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).into_iter().flatten() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let is_folders_own = path.ends_with("mod.rs") || path.ends_with("main.rs");
                let module = if is_folders_own { path.parent().unwrap() } else { &path };
                let name = module.file_stem().unwrap().to_string_lossy().into_owned();
                let text = std::fs::read_to_string(path).unwrap();
                files.entry(name).or_insert_with(String::new).push_str(&text);
            }
        }
    }
    files
}

/// What a row names, as pairs of file and test.
fn named(row: &str) -> Vec<(&str, &str)> {
    row.split('`').skip(1).step_by(2).filter_map(|span| span.split_once("::")).collect()
}

fn rows() -> impl Iterator<Item = &'static str> {
    let (situations, _) = PAGE.split_once("## Profiles").expect("a section for profiles");
    situations.lines().filter(|line| line.starts_with("| ") && line.ends_with('|'))
}

#[test]
fn every_situation_has_a_row_in_order() {
    let numbers: Vec<usize> =
        rows().filter_map(|row| row.split('|').nth(1)?.trim().parse().ok()).collect();
    assert_eq!(numbers, (1..=SITUATIONS).collect::<Vec<_>>());
}

/// Whether a file of this name has this test.
fn exists(files: &BTreeMap<String, String>, file: &str, test: &str) -> bool {
    let text = files.get(file).map(String::as_str).unwrap_or_default();
    [format!("fn {test}("), format!("fn {test}<")].iter().any(|line| text.contains(line))
}

#[test]
fn every_store_guarantee_names_an_existing_test() {
    let files = files();
    let (_, faults) = PAGE.split_once("| fault |").expect("a table of faults");
    let cells = faults.lines().filter(|line| line.starts_with("| ")).flat_map(|row| row.split('|'));
    for cell in cells.filter(|cell| cell.contains("kept") || cell.contains("::")) {
        let tests = named(cell);
        assert!(!tests.is_empty(), "names no test: {cell}");
        for (file, test) in tests {
            assert!(exists(&files, file, test), "there is no test {file}::{test}");
        }
    }
}

#[test]
fn every_row_names_existing_tests() {
    let files = files();
    let mut missing = Vec::new();
    for row in rows().filter(|row| !row.contains("| shown by |")) {
        let named = named(row);
        assert!(!named.is_empty(), "names no test: {row}");
        missing.extend(named.into_iter().filter(|(file, test)| !exists(&files, file, test)));
    }
    assert!(missing.is_empty(), "there are no such tests: {missing:#?}");
}

#[test]
fn every_threat_names_an_existing_test() {
    let page = include_str!("../../../docs/security.md");
    let table =
        page.split("\n## ").find(|it| it.starts_with("Who can do what")).expect("a section");
    let tests = PAGE.split("\n## ").find(|it| it.starts_with("Threats")).expect("a section");
    let files = files();
    for threat in table.lines().filter(|it| it.starts_with("| ") && !it.starts_with("| who")) {
        let who = threat.split('|').nth(1).expect("a first cell");
        let row = tests.lines().find(|row| row.split('|').nth(1) == Some(who));
        let row = row.unwrap_or_else(|| panic!("tests/README.md has no row for{who}"));
        assert!(matches!(named(row)[..], [(file, test)] if exists(&files, file, test)), "{row}");
    }
}

#[test]
fn every_profile_names_existing_tests() {
    let profiles = PAGE.split("\n## ").find(|it| it.starts_with("Profiles")).expect("a section");
    let (files, named) = (files(), named(profiles));
    assert!(named.len() > 8, "names {} tests", named.len());
    let missing: Vec<_> = named.iter().filter(|(file, test)| !exists(&files, file, test)).collect();
    assert!(missing.is_empty(), "there are no such tests: {missing:#?}");
}
