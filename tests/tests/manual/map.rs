//! `docs/architecture.md` is the map of the code. These tests keep the two in step.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use latchkey_state::Collection;

const MAP: &str = include_str!("../../../docs/architecture.md");

/// The source folders for which the map has a table.
const SOURCES: [&str; 6] =
    ["core/src", "plugin/src", "state/src", "admin-api/src", "latchkey/src", "envoy-files/src"];

/// The other source folders.
const OTHER_SOURCES: [&str; 3] = ["admin-api/types/src", "dashboard/src", "tests/src"];

/// A reader can still take in a folder of this size at a glance.
const ENTRIES_MAX: usize = 22;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// `path` itself, and all files and folders in it.
fn everything_in(path: &Path) -> Vec<PathBuf> {
    let mut found = vec![path.to_owned()];
    if path.is_dir() {
        found.extend(entries(path).iter().flat_map(|entry| everything_in(entry)));
    }
    found
}

/// All source files and their folders.
pub(crate) fn source_paths() -> Vec<PathBuf> {
    let sources = SOURCES.into_iter().chain(OTHER_SOURCES);
    sources.flat_map(|source| everything_in(&root().join(source))).collect()
}

/// The row of each module in the map's table for `source`.
fn rows(source: &str) -> BTreeMap<String, usize> {
    let (_, table) = MAP.split_once(&format!("| in `{source}/` |")).unwrap();
    let mut rows = BTreeMap::new();
    for (row, line) in table.lines().skip(2).take_while(|line| !line.is_empty()).enumerate() {
        let first_cell = line.split('|').nth(1).unwrap();
        for name in first_cell.split('`').skip(1).step_by(2) {
            rows.insert(name.trim_end_matches('/').trim_end_matches(".rs").to_owned(), row);
        }
    }
    rows
}

/// The names after `crate::` in the code of `module`, without its tests.
fn imports(module: &Path) -> BTreeSet<String> {
    let mut imports = BTreeSet::new();
    for file in everything_in(module) {
        let inner_path = file.strip_prefix(module).unwrap().with_extension("");
        let is_test = inner_path.iter().any(|part| part == "tests");
        if is_test || file.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for line in code.lines().filter(|line| !line.trim_start().starts_with("//")) {
            for path in line.split("crate::").skip(1) {
                let name = path.split(|it: char| !it.is_alphanumeric() && it != '_').next();
                imports.insert(name.unwrap().to_owned());
            }
        }
    }
    imports
}

#[test]
fn the_map_names_each_folder_and_nothing_that_is_gone() {
    for source in SOURCES {
        let (folder, rows) = (root().join(source), rows(source));
        for entry in entries(&folder) {
            let name = entry.file_name().unwrap().to_str().unwrap();
            let needs_row = entry.is_dir() && name != "tests";
            assert!(!needs_row || rows.contains_key(name), "the map lacks {source}/{name}/");
        }
        for name in rows.keys() {
            let exists = folder.join(name).is_dir() || folder.join(format!("{name}.rs")).exists();
            assert!(exists, "the map names {source}/{name}, which does not exist");
        }
    }
}

#[test]
fn no_module_imports_from_a_higher_row_of_the_map() {
    for source in SOURCES {
        let rows = rows(source);
        for module in entries(&root().join(source)) {
            let name = module.file_stem().unwrap().to_str().unwrap();
            let Some(own_row) = rows.get(name) else { continue };
            for import in imports(&module) {
                let is_higher = rows.get(&import).is_some_and(|row| row > own_row);
                assert!(!is_higher, "{source}/{name} imports `{import}`, which is higher");
            }
        }
    }
}

#[test]
fn no_source_folder_is_crowded() {
    for folder in source_paths().iter().filter(|path| path.is_dir()) {
        let count = entries(folder).len();
        assert!(count <= ENTRIES_MAX, "{folder:?} has {count} entries. Group some of them");
    }
}

#[test]
fn the_map_has_a_row_for_each_collection() {
    let (_, section) = MAP.split_once("\n## Collections").unwrap();
    let section = section.split("\n## ").next().unwrap();
    let first_cells: String = section.lines().filter_map(|line| line.split('|').nth(1)).collect();
    for collection in Collection::ALL {
        let name = format!("`{}`", collection.name());
        assert!(first_cells.contains(&name), "the map lacks the collection {name}");
    }
}
