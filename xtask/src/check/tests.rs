//! What a change selects, in this workspace and with its table of tiers.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::change::{ChangedFile, files_since};
use super::choice::{Choice, OPTIONAL_PARTS};
use super::crates::Crates;
use super::lints::Lints;
use crate::test::rows_of_a_push;
use crate::test::tiers::Row;

struct Chosen {
    lints: Lints,
    rows: Vec<Row>,
    unit_crates: Vec<String>,
    report: String,
}

impl Chosen {
    fn of(files: &[ChangedFile]) -> Self {
        let (crates, table) = (Crates::read().unwrap(), rows_of_a_push().unwrap());
        let choice = Choice::of(files, &crates, &table);
        let unit_crates = choice.unit_crates().into_iter().map(str::to_owned).collect();
        Self { lints: choice.lints, rows: choice.rows(), unit_crates, report: choice.to_string() }
    }

    fn lanes(&self) -> BTreeSet<&str> {
        self.rows.iter().map(|row| row.lane).collect()
    }

    fn programs(&self) -> BTreeSet<&str> {
        self.rows.iter().map(|row| row.program).collect()
    }

    /// The programs outside the manual's lane.
    fn other_programs(&self) -> BTreeSet<&str> {
        self.rows.iter().filter(|row| row.lane != "manual").map(|row| row.program).collect()
    }
}

fn file(path: &str) -> ChangedFile {
    ChangedFile::Other(path.into())
}

fn page(path: &str, readers: &[&str]) -> ChangedFile {
    ChangedFile::Page { path: path.into(), readers: readers.iter().map(PathBuf::from).collect() }
}

#[test]
fn a_page_selects_the_manuals_lane_and_no_lint() {
    let chosen = Chosen::of(&[page("docs/tutorial.md", &[])]);
    assert_eq!(chosen.lanes(), ["manual"].into());
    assert_eq!(chosen.lints, Lints::default());
}

#[test]
fn a_page_also_selects_the_tests_that_read_it() {
    let readers = ["plugin/src/metric.rs", "crates/latchkey/tests/server/metrics.rs"];
    let chosen = Chosen::of(&[page("docs/metrics.md", &readers)]);
    assert_eq!(chosen.other_programs(), ["server", "unit"].into());
    assert_eq!(chosen.unit_crates, ["latchkey-plugin"]);
}

#[test]
fn an_optional_part_needs_neither_chaos_nor_the_three_stores() {
    let mut crates = Crates::read().unwrap().0;
    crates.retain(|it| OPTIONAL_PARTS.iter().any(|(folder, _)| it.folder == Path::new(folder)));
    assert!(crates.iter().any(|it| it.name == "latchkey-envoy-files"));

    for part in crates {
        let chosen = Chosen::of(&[ChangedFile::Other(part.folder.join("src/lib.rs"))]);
        let slow = ["administration", "chaos", "exhaustive", "server", "stores"].into();
        assert!(chosen.programs().is_disjoint(&slow), "{}", chosen.report);
        assert!(chosen.programs().is_superset(&["manual", "smoke"].into()), "{}", chosen.report);
    }
}

#[test]
fn the_optional_parts_name_only_lanes_and_programs_that_exist() {
    let rows = rows_of_a_push().unwrap();
    for name in OPTIONAL_PARTS.into_iter().flat_map(|(_, names)| names) {
        assert!(rows.iter().any(|row| row.lane == *name || row.program == *name), "{name}");
    }
}

#[test]
fn a_crate_selects_its_own_tests_in_every_lane_and_none_of_its_dependencies() {
    let chosen = Chosen::of(&[file("libraries/inbox/src/lib.rs")]);
    assert!(chosen.programs().contains("databases"));

    let chosen = Chosen::of(&[file("crates/envoy-files/src/lib.rs")]);
    assert!(chosen.programs().is_superset(&["files", "into", "gateway"].into()));
    assert!(chosen.programs().is_disjoint(&["driver", "schema", "simulation"].into()));
    assert!(chosen.unit_crates.contains(&"latchkey".to_owned()));
    assert!(!chosen.unit_crates.contains(&"latchkey-core".to_owned()));
    assert_eq!(chosen.lints, Lints { rust: true, scripts: false });
}

#[test]
fn a_crate_on_a_payments_way_selects_chaos_and_the_tests_through_envoy() {
    for folder in ["crates/basics", "crates/core", "crates/latchkey", "crates/state", "plugin"] {
        let chosen = Chosen::of(&[file(&format!("{folder}/src/lib.rs"))]);
        let needed = ["administration", "behaviour", "chaos", "deploy", "gateway"].into();
        assert!(chosen.programs().is_superset(&needed), "{}", chosen.report);
    }
}

#[test]
fn the_dashboard_reaches_the_browsers_tests_through_the_program_that_embeds_it() {
    let chosen = Chosen::of(&[file("dashboard/static/index.html")]);
    assert!(chosen.programs().contains("dashboard"));
}

#[test]
fn a_part_of_a_test_program_selects_only_that_program() {
    for (path, program) in [
        ("tests/tests/smoke.rs", "smoke"),
        ("tests/tests/gateway/twin/features.py", "gateway"),
        ("tests/simulation/judge.rs", "simulation"),
        ("crates/state/tests/stores/cost.rs", "stores"),
    ] {
        let chosen = Chosen::of(&[file(path)]);
        assert_eq!(chosen.programs(), [program].into());
        assert_eq!(chosen.lints.scripts, path.ends_with(".py"), "{path}");
    }
}

#[test]
fn an_unknown_or_shared_path_selects_everything() {
    for path in [
        "Cargo.lock",
        "deploy/envoy.yaml",
        "crates/core-2/src/lib.rs",
        "tests/cost/admin.txt",
        "xtask/tiers.txt",
    ] {
        let chosen = Chosen::of(&[file(path)]);
        assert_eq!(chosen.rows, rows_of_a_push().unwrap(), "{path}");
        assert_eq!(chosen.lints, Lints::ALL, "{path}");
    }
}

#[test]
fn the_report_says_what_was_chosen_and_why() {
    let files =
        ["tests/tests/chaos/main.rs", "tests/tests/chaos/faults.rs", "tests/tests/smoke.rs"];
    let expected =
        "  tests/tests/chaos/main.rs and 1 more: in the test program chaos, so that program
  tests/tests/smoke.rs: in the test program smoke, so that program
Chosen:
  lints          Rust
  unit tests of  none
  lane everyday  smoke
  lane stores    none
  lane gateway   none
  lane chaos     chaos
  lane manual    none
";
    assert_eq!(Chosen::of(&files.map(file)).report, expected);
}

#[test]
fn a_change_has_the_branchs_commits_and_edits_and_both_names_of_a_moved_file() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name, text| fs::write(folder.path().join(name), text).unwrap();
    let git = |arguments: &str| {
        let mut git = Command::new("git");
        git.current_dir(&folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
        git.args(["-c", "user.name=Test", "-c", "user.email=test"]).args(arguments.split(' '));
        assert!(git.output().unwrap().status.success(), "git {arguments}");
    };
    git("init --initial-branch main");
    write(".gitignore", "ignored");
    write("old.rs", "moves");
    write("page.md", "first");
    write("reader.rs", r#"include_str!("../page.md")"#);
    write("comment.rs", "// See page.md.");
    git("add .");
    git("commit --message first");
    assert_eq!(files_since(folder.path(), "main").unwrap(), []);

    git("branch work");
    write("comment.rs", "// Only main has this change.");
    git("commit --all --message second");
    git("switch work");
    git("mv old.rs moved.rs");
    git("commit --message third");
    write("page.md", "edited");
    write("nëw file", "");
    write("ignored", "");

    assert_eq!(
        files_since(folder.path(), "main").unwrap(),
        [file("moved.rs"), file("old.rs"), page("page.md", &["reader.rs"]), file("nëw file")]
    );
    assert!(files_since(folder.path(), "missing").unwrap_err().0.contains("Name another revision"));
}
