//! What users have copied from the last release's manual works with today's program.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::{env, fs, thread};

use anyhow::{Context as _, ensure};

use crate::pages::follow_in;

/// Pages mostly wait.
const PAGES_AT_ONCE: usize = 4;

fn folder(variable: &str) -> anyhow::Result<PathBuf> {
    env::var_os(variable).map(PathBuf::from).context("use `cargo xtask last-release`")
}

#[test]
#[ignore = "`cargo xtask last-release` runs it"]
fn the_manual_of_the_last_release_works_with_todays_program() -> anyhow::Result<()> {
    let source = folder("LATCHKEY_RELEASE_SOURCE")?;
    let list = fs::read_to_string(source.join("tests/tests/manual/pages.rs"))?;
    let pages: Vec<_> =
        list.lines().filter_map(|line| line.split_once(": \"")?.1.strip_suffix("\",")).collect();
    ensure!(pages.contains(&"docs/tutorial.md"), "the release's pages were not found: {pages:?}");

    let (waiting, failures) = (Mutex::new(pages), Mutex::new(BTreeMap::new()));
    let next_page = || waiting.lock().unwrap().pop();
    thread::scope(|scope| {
        for _ in 0..PAGES_AT_ONCE {
            scope.spawn(|| {
                while let Some(page) = next_page() {
                    println!("following {page}");
                    let failure = match follow_in(&source, &source.join(page)) {
                        Ok(true) => continue,
                        Ok(false) => "this machine cannot run it".to_owned(),
                        Err(error) => format!("{error:#}"),
                    };
                    failures.lock().unwrap().insert(page, failure);
                }
            });
        }
    });

    let mut failures = failures.into_inner().unwrap();
    let file = folder("LATCHKEY_RELEASE_RECORDING")?.join("manual-exceptions.txt");
    for exception in fs::read_to_string(&file).unwrap_or_default().lines() {
        let (place, _reason) = exception.split_once(": ").context("write `PAGE:LINE: REASON`")?;
        let before = failures.len();
        failures.retain(|_, failure| !failure.contains(&format!("{place}: ")));
        ensure!(failures.len() < before, "remove {place} from {}: it works", file.display());
    }
    let report: Vec<_> = failures.iter().map(|(page, why)| format!("{page}: {why}")).collect();
    ensure!(report.is_empty(), "{}\nSee tests/released/README.md", report.join("\n"));
    Ok(())
}
