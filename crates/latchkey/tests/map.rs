//! `docs/architecture.md` is the map of the code, and the first comment of each `lib.rs` has a table of the
//! crate's layers. These tests keep both in step with the code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use latchkey_state::Collection;

const MAP: &str = include_str!("../../../docs/architecture.md");

/// The source folders whose `lib.rs` has a table of layers.
const SOURCES: [&str; 8] = [
    "crates/recordings/src",
    "crates/settlements/src",
    "crates/core/src",
    "plugin/src",
    "crates/state/src",
    "admin-api/src",
    "crates/latchkey/src",
    "crates/envoy-files/src",
];

/// The other source folders.
const OTHER_SOURCES: [&str; 3] = ["crates/api-types/src", "dashboard/src", "tests/src"];

/// The crates through which each payment goes.
const PAYMENT_CRATES: [&str; 3] = ["latchkey-plugin", "latchkey-core", "latchkey-state"];

/// The crates without which payments are still guarded.
const OPTIONAL_CRATES: [&str; 5] = [
    "latchkey-admin-api",
    "latchkey-dashboard",
    "latchkey-envoy-files",
    "latchkey-recordings",
    "latchkey-settlements",
];

/// A reader can still take in a folder of this size at a glance.
const ENTRIES_MAX: usize = 22;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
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
fn source_paths() -> Vec<PathBuf> {
    let sources = SOURCES.into_iter().chain(OTHER_SOURCES);
    sources.flat_map(|source| everything_in(&root().join(source))).collect()
}

/// The row of each module in the table of layers of `source`.
fn rows(source: &str) -> BTreeMap<String, usize> {
    let text = fs::read_to_string(root().join(source).join("lib.rs")).unwrap();
    let from_heading = text.lines().skip_while(|line| !line.starts_with("//! | modules |"));
    let table = from_heading.take_while(|line| line.starts_with("//! |"));
    let mut rows = BTreeMap::new();
    for (row, line) in table.skip(2).enumerate() {
        let first_cell = line.split('|').nth(1).unwrap();
        for name in first_cell.split('`').skip(1).step_by(2) {
            rows.insert(name.to_owned(), row);
        }
    }
    assert!(!rows.is_empty(), "{source}/lib.rs has no table of layers");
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

/// `name` and all of our crates that it needs, directly or through others, also for its tests.
fn needed_crates(name: &str) -> BTreeSet<String> {
    let lock: toml::Table = toml::from_str(include_str!("../../../Cargo.lock")).unwrap();
    let packages = lock["package"].as_array().unwrap();

    let mut needed = BTreeSet::new();
    let mut unread = vec![name];
    while let Some(name) = unread.pop() {
        let package = packages.iter().find(|package| package["name"].as_str() == Some(name));
        let package = package.unwrap_or_else(|| panic!("Cargo.lock has no crate {name}"));
        if needed.insert(name.to_owned())
            && let Some(dependencies) = package.get("dependencies")
        {
            let names = dependencies.as_array().unwrap().iter().filter_map(toml::Value::as_str);
            unread.extend(names.filter(|name| name.starts_with("latchkey")));
        }
    }
    needed
}

#[test]
fn the_crates_of_a_payment_depend_on_no_optional_part() {
    for name in PAYMENT_CRATES {
        let needed = needed_crates(name);
        for optional in OPTIONAL_CRATES {
            assert!(!needed.contains(optional), "{name} depends on {optional}");
        }
    }
}

#[test]
fn settling_from_files_knows_no_store() {
    assert!(!needed_crates("latchkey-settlements").contains("latchkey-state"));
}

#[test]
fn the_map_and_the_layers_name_each_folder_and_nothing_that_is_gone() {
    for source in SOURCES {
        let (folder, rows) = (root().join(source), rows(source));
        for entry in entries(&folder) {
            let name = entry.file_name().unwrap().to_str().unwrap();
            if entry.is_dir() && name != "tests" {
                let path = format!("{source}/{name}/");
                assert!(MAP.contains(&path), "the map lacks {path}");
                assert!(rows.contains_key(name), "the layers in {source}/lib.rs lack `{name}`");
            }
        }
        for name in rows.keys() {
            let exists = folder.join(name).is_dir() || folder.join(format!("{name}.rs")).exists();
            assert!(exists, "{source}/lib.rs names `{name}`, which does not exist");
        }
    }
}

#[test]
fn no_module_imports_from_a_higher_layer() {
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
fn the_readme_of_state_has_a_row_for_each_collection() {
    let section = include_str!("../../state/README.md");
    let first_cells: String = section.lines().filter_map(|line| line.split('|').nth(1)).collect();
    for collection in Collection::ALL {
        let name = format!("`{}`", collection.name());
        assert!(first_cells.contains(&name), "crates/state/README.md lacks the collection {name}");
    }
}
