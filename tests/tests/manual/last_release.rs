//! What users have copied from the last release's manual works with today's program.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{env, fs, thread};

use anyhow::{Context as _, ensure};

use crate::pages::follow_in;

/// Pages mostly wait.
const PAGES_AT_ONCE: usize = 4;

fn folder(variable: &str) -> anyhow::Result<PathBuf> {
    env::var_os(variable).map(PathBuf::from).context("use `cargo xtask last-release`")
}

/// The line numbers of the commands on `page` whose output may differ, in ascending order.
fn excused_lines(exceptions: &str, page: &str) -> anyhow::Result<Vec<usize>> {
    let mut lines = Vec::new();
    for exception in exceptions.lines() {
        let place = exception.split_once(": ").and_then(|(place, _reason)| place.split_once(':'));
        let (excused_page, line) = place.context("write `PAGE:LINE: REASON`")?;
        if excused_page == page {
            lines.push(line.parse()?);
        }
    }
    lines.sort_unstable();
    Ok(lines)
}

/// Blanks the output of the command in `line`, so that only its exit code counts. All lines keep their numbers.
fn without_output(text: &str, line: usize) -> String {
    let mut lines: Vec<_> = text.lines().collect();
    let continued = lines[line - 1..].iter().take_while(|line| line.ends_with('\\')).count();
    for output in &mut lines[line + continued..] {
        if output.starts_with("$ ") || output.starts_with("```") {
            break;
        }
        *output = "";
    }
    lines.join("\n")
}

/// Blanks the hidden test that begins in `line`. All lines keep their numbers.
fn without_hidden_test(text: &str, line: usize) -> String {
    let mut lines: Vec<_> = text.lines().collect();
    for hidden in &mut lines[line - 1..] {
        if std::mem::take(hidden).ends_with("-->") {
            break;
        }
    }
    lines.join("\n")
}

/// Allows further lines before the output of the one-line command in `line`. Later lines move down by one.
fn with_first_lines(text: &str, line: usize) -> String {
    let mut lines: Vec<_> = text.lines().collect();
    lines.insert(line, "...");
    lines.join("\n")
}

/// Runs copies of the pages in `walk`. They must fail at each excused command, and pass once those outputs
/// are excused.
fn follow_with_exceptions(source: &Path, walk: &str, exceptions: &str) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut copies = Vec::new();
    for page in walk.split(' ') {
        // The runner recognises the README by its name.
        let copy = folder.path().join(page.trim_start_matches("docs/"));
        fs::copy(source.join(page), &copy)?;
        copies.push(copy);
    }
    for (page, copy) in walk.split(' ').zip(&copies) {
        let name = page.trim_start_matches("docs/");
        let mut added = 0;
        for line in excused_lines(exceptions, page)? {
            let in_copy = line + added;
            let error = follow_in(source, &copies).err();
            let error = error
                .with_context(|| format!("remove the exception for {page}:{line}: it works"))?;
            let fails_there = format!("{error:#}").contains(&format!("{name}:{in_copy}: "));
            ensure!(fails_there, "the exception is for {page}:{line}, but: {error:#}");
            let only_adds = exceptions.contains(&format!("{page}:{line}: New first lines"));
            let text = fs::read_to_string(copy)?;
            let excuse = if only_adds {
                with_first_lines
            } else if text.lines().nth(in_copy - 1).is_some_and(|it| it.starts_with("<!--")) {
                without_hidden_test
            } else {
                without_output
            };
            fs::write(copy, excuse(&text, in_copy))?;
            added += usize::from(only_adds);
        }
    }
    ensure!(follow_in(source, &copies)?, "this machine cannot run it");
    Ok(())
}

#[test]
fn an_exception_blanks_only_the_output_of_its_command() {
    let page = "```console\n$ echo \\\n  new\nold\n$ echo 1\n1\n```";
    assert_eq!(without_output(page, 2), page.replace("old", ""));
    let exceptions = "a.md:9: Reworded: a term.\nb.md:4: A note.\na.md:2: A note.";
    assert_eq!(excused_lines(exceptions, "a.md").unwrap(), [2, 9]);
}

#[test]
#[ignore = "`cargo xtask last-release` runs it"]
fn the_manual_of_the_last_release_works_with_todays_program() -> anyhow::Result<()> {
    let source = folder("LATCHKEY_RELEASE_SOURCE")?;
    // This fixture cuts the rules out of Envoy's file, which no page tells its readers to do.
    let fixture = "tests/pages/fixtures/shop/shop.sh";
    fs::copy(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(fixture), source.join(fixture))?;

    let list = fs::read_to_string(source.join("tests/tests/manual/pages.rs"))?;
    let pages: Vec<_> =
        list.lines().filter_map(|line| line.split_once(": \"")?.1.strip_suffix("\",")).collect();
    ensure!(pages.contains(&"docs/tutorial.md"), "the release's pages were not found: {pages:?}");

    let file = folder("LATCHKEY_RELEASE_RECORDING")?.join("manual-exceptions.txt");
    let exceptions = fs::read_to_string(file).unwrap_or_default();
    for exception in exceptions.lines() {
        let has_page = pages
            .iter()
            .flat_map(|walk| walk.split(' '))
            .any(|page| exception.starts_with(&format!("{page}:")));
        ensure!(has_page, "the release tests no such page: {exception}");
    }

    let (waiting, failures) = (Mutex::new(pages), Mutex::new(BTreeMap::new()));
    let next_page = || waiting.lock().unwrap().pop();
    thread::scope(|scope| {
        for _ in 0..PAGES_AT_ONCE {
            scope.spawn(|| {
                while let Some(page) = next_page() {
                    println!("following {page}");
                    if let Err(error) = follow_with_exceptions(&source, page, &exceptions) {
                        failures.lock().unwrap().insert(page, format!("{error:#}"));
                    }
                }
            });
        }
    });

    let failures = failures.into_inner().unwrap();
    let report: Vec<_> = failures.iter().map(|(page, why)| format!("{page}: {why}")).collect();
    ensure!(report.is_empty(), "{}\nSee tests/released/README.md", report.join("\n"));
    Ok(())
}
