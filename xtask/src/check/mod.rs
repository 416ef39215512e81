//! `cargo xtask check`: runs the lints and the tests that a change can affect.

mod change;
mod choice;
mod crates;
mod lints;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use crate::command::workspace;
use crate::sums::Sums;
use crate::test::tiers::EVERYDAY;
use crate::{Outcome, fail, test};
use choice::Choice;
use crates::Crates;
use lints::Lints;

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    match arguments {
        [] => check_change("main"),
        [flag] if flag == "--lints" => lint(Lints::ALL).map(|()| ExitCode::SUCCESS),
        [revision] if !revision.starts_with('-') => check_change(revision),
        _ => Err(fail!("unknown arguments {arguments:?}. Name a revision, or use --lints")),
    }
}

fn check_change(base: &str) -> Outcome<ExitCode> {
    let files = change::files_since(&workspace()?, base)?;
    if files.is_empty() {
        println!("Nothing has changed since {base}, so nothing was checked.");
        println!("To check commits, name the one before them: `cargo xtask check {base}~1`.");
        return Ok(ExitCode::SUCCESS);
    }

    let (crates, table) = (Crates::read()?, test::rows_of_a_push()?);
    let choice = Choice::of(&files, &crates, &table);
    println!("Changed since {base}:\n{choice}");
    lint(choice.lints)?;

    // The other lanes take many minutes, which are wasted if an everyday test fails.
    let (everyday, others): (Vec<_>, Vec<_>) =
        choice.rows().into_iter().partition(|row| row.lane == EVERYDAY);
    let mut sums = Sums::default();
    for rows in [everyday, others].into_iter().filter(|rows| !rows.is_empty()) {
        if sums.failed > 0 {
            println!("The other lanes have not run, because an everyday test has failed.");
        } else {
            sums.merge(test::run_rows(&rows, &choice.unit_crates())?);
        }
    }
    Ok(sums.report())
}

fn lint(lints: Lints) -> Outcome<()> {
    let failed = lints.run()?;
    if failed.is_empty() {
        return Ok(());
    }
    Err(fail!("failed: {}. The findings are above", failed.join(", ")))
}
