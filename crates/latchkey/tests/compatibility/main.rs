//! This version offers everything that the last release's manual shows.
//!
//! `tests/released/README.md` explains the files. `LATCHKEY_UPDATE` has no effect on them.

mod commands;
mod facts;
mod names;
mod schemas;

use std::fs;
use std::path::{Path, PathBuf};

use facts::{Facts, added_values, missing, unexplained};

/// The files in a recording's folder `names`. Each line is a fact.
const FILES: [&str; 4] = ["openapi.txt", "filter.schema.txt", "commands.txt", "names.txt"];

const EXCEPTIONS_FILE: &str = "exceptions.txt";

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The source of each of the [`FILES`], in this version.
fn today() -> [String; 4] {
    let lines = |facts: Facts| facts.into_iter().map(|it| it + "\n").collect();
    let api = serde_json::to_string_pretty(&latchkey_admin_api::document()).unwrap();
    [api + "\n", read("docs/filter.schema.json"), lines(commands::all()), lines(names::all())]
}

/// The facts in each of the [`FILES`].
fn facts_by_file([api, filter, commands, names]: &[String; 4]) -> [Facts; 4] {
    let lines = |text: &str| text.lines().map(str::to_owned).collect();
    [schemas::of_api(api), schemas::of_filter(filter), lines(commands), lines(names)]
}

fn facts(files: &[String; 4]) -> Facts {
    facts_by_file(files).into_iter().flatten().collect()
}

/// Only the last release has a folder `names`.
fn recording() -> PathBuf {
    let releases = fs::read_dir(root().join("tests/released")).unwrap();
    let folders = releases.map(|release| release.unwrap().path().join("names"));
    let mut recordings: Vec<_> = folders.filter(|folder| folder.exists()).collect();
    assert_eq!(recordings.len(), 1, "exactly one release must have names: {recordings:?}");
    recordings.remove(0)
}

#[test]
fn what_a_release_offered_is_still_there() {
    let (folder, today) = (recording(), facts(&today()));
    let lines = FILES.map(|name| read(folder.join(name))).concat();
    let released: Facts = lines.lines().map(str::to_owned).collect();

    let gone = missing(&released, &today).into_iter().map(|fact| format!("no longer true: {fact}"));
    let added = added_values(&released, &today);
    let added = added.into_iter().map(|fact| format!("new value in a response: {fact}"));

    let exceptions = read(folder.join(EXCEPTIONS_FILE));
    let breaks = unexplained(gone.chain(added).collect(), &exceptions, &read("CHANGELOG.md"));
    let report: String = breaks.into_iter().map(|line| line + "\n").collect();
    assert!(report.is_empty(), "see tests/released/README.md:\n{report}");
}

#[test]
fn a_new_value_in_a_response_is_found() {
    let released = facts(&today());
    let planted = facts(&today().map(|text| text.replace("\"daily_limit\"", "\"finer\"")));
    assert!(
        added_values(&released, &planted)
            .contains("GET /duplicates 200.entries[].cause = \"finer\"")
    );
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
        ("\"maximum\": 3600000", "\"maximum\": 1", "filter.rules[].lease_ms maximum: 3600000"),
        ("--older-than", "--other", "latchkey keys list --older-than"),
        ("me needs:", "me needs: --other", "latchkey me needs:"),
        ("setting log\n", "", "setting log"),
        ("metric latchkey_replays\n", "", "metric latchkey_replays"),
    ] {
        let changed = facts(&files.each_ref().map(|text| text.replace(old, new)));
        assert!(missing(&released, &changed).contains(lost), "{lost}");
    }
}

#[test]
#[ignore = "`cargo xtask record` runs it"]
fn record_the_names() {
    let folder = std::env::var_os("LATCHKEY_RECORDING").expect("use `cargo xtask record VERSION`");
    let folder = Path::new(&folder).join("names");
    fs::create_dir(&folder).unwrap();
    for (name, facts) in FILES.into_iter().zip(facts_by_file(&today())) {
        let lines: String = facts.into_iter().map(|fact| fact + "\n").collect();
        fs::write(folder.join(name), lines).unwrap();
    }

    let heading =
        "# What has changed on purpose since this release. ../../README.md explains this file.\n";
    fs::write(folder.join(EXCEPTIONS_FILE), heading).unwrap();
}
