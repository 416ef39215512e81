//! This version offers everything that the releases in `tests/released` offered.
//!
//! `tests/released/README.md` explains the files. `LATCHKEY_UPDATE` has no effect on them.

mod commands;
mod facts;
mod names;
mod schemas;

use std::fs;
use std::path::{Path, PathBuf};

use facts::{Facts, missing};

const FILES: [&str; 4] = ["openapi.json", "filter.schema.json", "commands.txt", "names.txt"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The [`FILES`] of this version.
fn today() -> [String; 4] {
    let lines = |facts: Facts| facts.into_iter().map(|it| it + "\n").collect();
    let api = serde_json::to_string_pretty(&latchkey_admin_api::document()).unwrap();
    [api + "\n", read("docs/filter.schema.json"), lines(commands::all()), lines(names::all())]
}

fn facts([api, filter, commands, names]: &[String; 4]) -> Facts {
    let lines = commands.lines().chain(names.lines()).map(str::to_owned);
    lines.chain(schemas::of_api(api)).chain(schemas::of_filter(filter)).collect()
}

fn releases() -> Vec<PathBuf> {
    let folders = fs::read_dir(root().join("tests/released")).unwrap().map(|it| it.unwrap().path());
    folders.filter(|folder| FILES.iter().any(|name| folder.join(name).exists())).collect()
}

#[test]
fn what_a_release_offered_is_still_there() {
    let (today, manual) = (facts(&today()), read("docs/upgrading.md"));
    assert!(releases().len() >= 2, "a folder in tests/released is missing");
    let mut report = String::new();
    for folder in releases() {
        let lost = missing(&facts(&FILES.map(|name| read(folder.join(name)))), &today);
        let exceptions = fs::read_to_string(folder.join("exceptions.txt")).unwrap_or_default();
        for fact in facts::unexplained(lost, &exceptions, &manual) {
            report += &format!("{}: {fact}\n", folder.file_name().unwrap().display());
        }
    }
    assert!(report.is_empty(), "no longer true. See tests/released/README.md:\n{report}");
}

#[test]
fn planted_breaks_are_found() {
    let files = today();
    let released = facts(&files);
    for (old, new, lost) in [
        ("/api/v1/budgets", "/api/v1/other", "GET /budgets"),
        ("\"attempt_min\"", "\"other\"", "GET /keys ?attempt_min"),
        ("\"upstream_key\"", "\"other\"", "GET /keys 200.keys[].upstream_key"),
        ("\"not_sent\"", "\"other\"", "GET /keys ?cause = \"not_sent\""),
        ("\"required\": false", "\"required\": true", "GET /keys needs:"),
        ("\"required\": [", "\"required\": [\"other\",", "POST /keys/find body needs: text"),
        ("\"lease_ms\"", "\"other\"", "filter.rules[].lease_ms"),
        ("\"minimum\": 4000", "\"minimum\": 5000", "filter.rules[].lease_ms minimum: 4000"),
        ("--cursor", "--other", "latchkey keys list --cursor"),
        ("me needs:", "me needs: --other", "latchkey me needs:"),
        ("setting log\n", "", "setting log"),
        ("metric latchkey_replays\n", "", "metric latchkey_replays"),
    ] {
        let changed = facts(&files.each_ref().map(|text| text.replace(old, new)));
        assert!(missing(&released, &changed).contains(lost), "{lost}");
    }
}

#[test]
#[ignore = "writes the folder of a release"]
fn record_this_release() {
    let folder = root().join("tests/released").join(env!("CARGO_PKG_VERSION"));
    assert!(!releases().contains(&folder), "this version is recorded. Set a new one in Cargo.toml");
    fs::create_dir_all(&folder).unwrap();
    for (name, text) in FILES.into_iter().zip(today()) {
        fs::write(folder.join(name), text).unwrap();
    }
}
