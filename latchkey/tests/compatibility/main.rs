//! This version offers everything that the releases in `tests/released` offered.
//!
//! `tests/released/README.md` explains the files. `LATCHKEY_UPDATE` has no effect on them.

mod commands;
mod facts;
mod functions;
mod names;
mod releases;
mod schemas;

use std::fs;
use std::path::Path;

use facts::{Facts, added_values, missing};
use releases::Release;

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

/// The facts in each of the [`FILES`].
fn facts_by_file([api, filter, commands, names]: &[String; 4]) -> [Facts; 4] {
    let lines = |text: &str| text.lines().map(str::to_owned).collect();
    [schemas::of_api(api), schemas::of_filter(filter), lines(commands), lines(names)]
}

fn facts(files: &[String; 4]) -> Facts {
    facts_by_file(files).into_iter().flatten().collect()
}

fn assert_nothing_is_lost(releases: &[Release]) {
    let guide = read("docs/upgrading.md");
    let pages = guide.split(['(', ')', '#']).filter(|link| link.starts_with("from-"));
    let upgrade_steps: String = pages.map(|page| read(format!("docs/{page}"))).collect();
    let lost = releases::lost(releases, &facts(&today()), &upgrade_steps);
    let report: String = lost.into_iter().map(|fact| fact + "\n").collect();
    assert!(report.is_empty(), "no longer true. See tests/released/README.md:\n{report}");
}

#[test]
fn what_a_release_offered_is_still_there() {
    let releases = releases::all();
    assert!(releases.len() >= 6, "a folder in tests/released is missing");
    assert_nothing_is_lost(&releases);
}

#[test]
fn a_released_member_of_a_response_gets_no_new_value() {
    let released: Facts = releases::all().into_iter().flat_map(|release| release.facts).collect();
    let added = added_values(&released, &facts(&today()));
    assert!(added.is_empty(), "put a finer value into a new member: {added:#?}");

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
#[ignore = "`cargo xtask record` runs it"]
fn record_the_names() {
    let folder = std::env::var_os("LATCHKEY_RECORDING").expect("use `cargo xtask record VERSION`");
    // A recording has only what is new, so it could not show that something is gone.
    let releases = releases::all();
    assert_nothing_is_lost(&releases);
    let known: Facts = releases.into_iter().flat_map(|release| release.facts).collect();
    for (name, facts) in releases::NEW_FACTS.into_iter().zip(facts_by_file(&today())) {
        let new: String = facts.difference(&known).map(|fact| fact.clone() + "\n").collect();
        fs::write(Path::new(&folder).join(name), new).unwrap();
    }
}
