//! Compiles and runs rows of the table of tiers. A run keeps all processors busy, but never so busy that a test
//! misses a time limit.

use std::process::Command;
use std::thread::ScopedJoinHandle;

use super::tiers::{DOC, Row, Schedule, UNIT};
use super::timed::{LOW_PRIORITY, ROWS_FLAG};
use super::{THREADS, count, print, threads};
use crate::sums::Sums;
use crate::{Outcome, fail, wasm};

/// The profile that the demo has built.
const UNOPTIMISED: &str = "--profile=dev";

/// The profile with an optimised `core`, which only pays off for long searches.
const OPTIMISED: &str = "--profile=test";

/// Makes a `cargo test` with more arguments.
type CargoTest<'a> = &'a dyn Fn(&[&str]) -> Outcome<Command>;

pub(super) fn run(rows: &[Row], only_builds: bool, cargo: CargoTest<'_>) -> Outcome<Sums> {
    let mut sums = compile(rows, cargo)?;
    if only_builds || sums.failed > 0 {
        return Ok(sums);
    }
    let alone = commands(rows, Schedule::Alone, cargo)?;
    let in_turn = commands(rows, Schedule::InTurn, cargo)?;
    let alongside = commands(rows, Schedule::Alongside, cargo)?;
    let searches = commands(rows, Schedule::Search, cargo)?;
    std::thread::scope(|scope| {
        let searches = scope.spawn(|| in_background(searches));
        sums.merge(one_by_one(alone, print)?);
        let alongside = scope.spawn(|| in_background(alongside));
        sums.merge(one_by_one(in_turn, print)?);
        for background in [alongside, searches] {
            sums.merge(finish(background)?);
        }
        Ok(sums)
    })
}

/// The profile for a user's choice of tests: optimised if the arguments name a long search or its program.
pub(super) fn profile_for(arguments: &[&str], rows: &[Row]) -> &'static str {
    let names_search = |word: &str| {
        rows.iter().filter(|row| row.schedule == Schedule::Search).any(|row| {
            let is_name = !row.prefix.is_empty() && format!("{word}::").starts_with(row.prefix);
            is_name || word == row.program
        })
    };
    let mut words = arguments.iter().flat_map(|argument| argument.split('='));
    if words.any(names_search) { OPTIMISED } else { UNOPTIMISED }
}

fn profile_of(schedule: Schedule) -> &'static str {
    if schedule == Schedule::Search { OPTIMISED } else { UNOPTIMISED }
}

/// Each program once, in the order of the table.
fn programs<'a>(rows: impl Iterator<Item = &'a Row>) -> Vec<&'static str> {
    let mut programs = Vec::new();
    for row in rows {
        if !programs.contains(&row.program) {
            programs.push(row.program);
        }
    }
    programs
}

fn target_flags(program: &str) -> Vec<&str> {
    match program {
        UNIT => vec!["--lib", "--bins"],
        DOC => vec!["--doc"],
        _ => vec!["--test", program],
    }
}

/// One build for each profile, so that all processors compile. A failure counts in the sums.
fn compile(rows: &[Row], cargo: CargoTest<'_>) -> Outcome<Sums> {
    let mut builds = Vec::new();
    for profile in [UNOPTIMISED, OPTIMISED] {
        // Cargo compiles the examples in comments only when it runs them.
        let needs_build = |row: &&Row| profile_of(row.schedule) == profile && row.program != DOC;
        let programs = programs(rows.iter().filter(needs_build));
        if !programs.is_empty() {
            let mut build = cargo(&[profile, "--no-run"])?;
            wasm::with_huge_pages(&mut build).args(programs.into_iter().flat_map(target_flags));
            builds.push(build);
        }
    }
    one_by_one(builds, print)
}

/// One `cargo test` for each program that has rows with this `schedule`.
fn commands(rows: &[Row], schedule: Schedule, cargo: CargoTest<'_>) -> Outcome<Vec<Command>> {
    let scheduled = || rows.iter().filter(|row| row.schedule == schedule);
    let mut commands = Vec::new();
    for program in programs(scheduled()) {
        let mut command = cargo(&[profile_of(schedule)])?;
        command.args(target_flags(program));
        if program != DOC {
            let own_rows = scheduled().filter(|row| row.program == program);
            command.args(["--", ROWS_FLAG, program]).args(own_rows.map(|row| row.line.to_string()));
        }
        if schedule != Schedule::InTurn {
            command.env(THREADS, threads(1));
        }
        if schedule == Schedule::Search {
            command.env(LOW_PRIORITY, "1");
        }
        commands.push(command);
    }
    Ok(commands)
}

fn one_by_one(commands: Vec<Command>, mut show: impl FnMut(&str)) -> Outcome<Sums> {
    let mut sums = Sums::default();
    for mut command in commands {
        sums.merge(count(&mut command, &mut show)?);
    }
    Ok(sums)
}

/// The output is kept, so that it does not mix with that of the other tests.
fn in_background(commands: Vec<Command>) -> Outcome<(Sums, Vec<String>)> {
    let mut lines = Vec::new();
    let sums = one_by_one(commands, |line| lines.push(line.to_owned()))?;
    Ok((sums, lines))
}

fn finish(background: ScopedJoinHandle<'_, Outcome<(Sums, Vec<String>)>>) -> Outcome<Sums> {
    if !background.is_finished() {
        eprintln!("xtask: waiting for the tests in the background");
    }
    let (sums, lines) = background.join().map_err(|_| fail!("a thread has panicked"))??;
    lines.iter().for_each(|line| print(line));
    Ok(sums)
}
