//! The contents and the order of each suite. A run keeps all processors busy, but never so busy that a test misses
//! a time limit.
//!
//! The everyday suite is what plain `cargo test` runs, with [`SMOKE`] and without [`SEARCHES`] and [`HEAVY`].
//! A program leaves that suite with `test = false` in its `Cargo.toml`, and is then not even compiled. It needs a [`Lane`].

use std::collections::BTreeSet;
use std::process::Command;
use std::thread::ScopedJoinHandle;

use super::lanes::{CHAOS, CORPUS, Lane, SMOKE};
use super::selection::Suite;
use super::timed::LOW_PRIORITY;
use super::{THREADS, count, print, threads};
use crate::sums::Sums;
use crate::{Outcome, fail, wasm};

/// The everyday suite runs these programs after the unit tests, from the lowest level to the highest.
const FIRST_PROGRAMS: [&str; 3] = ["driver", "audit", "cli"];

/// Parts of the names of tests in everyday programs that search for long. They and [`CORPUS`] only compute, and have
/// no time limit. They run with a low priority from the start, and so get the time in which the other tests wait.
const SEARCHES: [&str; 2] = ["model::", "searches::"];

/// The programs that have the [`SEARCHES`].
const SEARCHING_PROGRAMS: [&str; 2] = ["exhaustive", "simulation"];

/// The profile that the demo has built.
pub(crate) const UNOPTIMISED: &str = "--profile=dev";

/// The profile with an optimised `core`, which only pays off for long searches.
const OPTIMISED: &str = "--profile=test";

/// Parts of the names of tests in everyday programs that need Redis, or prove a large size. They have time limits.
const HEAVY: [&str; 8] = [
    "redis::connection::",
    "uploads::",
    "_fit_into_512_mib",
    "tests::growth::",
    "tests::questions::pace::",
    "tests::settlements::histories::",
    "a_preview_sees_more_keys_than_a_list_reads",
    "a_huge_list_is_cut",
];

/// These tests of the program `release` build or pack a second time, so only a run at full size has them.
const REBUILDS: [&str; 2] = ["git::", "the_same_files_give_the_same_bytes"];

/// These tests repeat a long proof in a second setup, so only a run at full size has them.
const SECOND_SETUPS: [&str; 4] = [
    "faults::promises_hold_on::regions",
    "faults::promises_hold_on::sentinel",
    "each_client_pays_once_while_the_service_the_server_and_envoy_fail",
    "recipes::vendure",
];

/// Makes a `cargo test` with more arguments.
type CargoTest<'a> = &'a dyn Fn(&[&str]) -> Outcome<Command>;

pub(super) fn run(suite: Suite, only_builds: bool, cargo: CargoTest<'_>) -> Outcome<Sums> {
    let (mut sums, lanes) = (Sums::default(), suite.lanes());
    let mut everyday = BTreeSet::new();
    if suite.has_everyday() || lanes.contains(&Lane::Stores) {
        everyday = compile(cargo, &["--tests"], &mut sums)?;
    }
    let mut others = programs_of(&lanes);
    others.extend(suite.has_everyday().then(|| SMOKE.to_owned()));
    let is_listed = !compile(cargo, &flags_without(&others, &[CORPUS]), &mut sums)?.is_empty();
    if lanes.contains(&Lane::Chaos) {
        compile(cargo, &optimised(&[&SEARCHING_PROGRAMS[..], &[CORPUS]].concat()), &mut sums)?;
    }
    if only_builds || sums.failed > 0 {
        return Ok(sums);
    }
    if !is_listed {
        return Err(fail!(
            "Cargo has not listed the test programs. Unset `term.quiet` in its settings"
        ));
    }
    if suite.has_everyday() {
        sums.merge(run_everyday(cargo, &everyday)?);
    }
    sums.merge(run_lanes(cargo, &lanes, suite == Suite::FullSize)?);
    Ok(sums)
}

/// The profile for a user's choice of tests: optimised if the arguments name a long search or its program.
pub(super) fn profile_for(arguments: &[&str]) -> &'static str {
    let names_search = |word: &str| {
        let is_program = word == CORPUS || SEARCHING_PROGRAMS.contains(&word);
        is_program || SEARCHES.iter().any(|name| format!("{word}::").starts_with(name))
    };
    let mut words = arguments.iter().flat_map(|argument| argument.split('='));
    if words.any(names_search) { OPTIMISED } else { UNOPTIMISED }
}

/// Returns the names of the programs in `tests` folders. A failure counts in `sums`.
fn compile(cargo: CargoTest<'_>, targets: &[&str], sums: &mut Sums) -> Outcome<BTreeSet<String>> {
    let mut programs = BTreeSet::new();
    sums.merge(count(wasm::with_huge_pages(&mut cargo(targets)?).arg("--no-run"), |line| {
        programs.extend(test_program(line).map(str::to_owned));
        print(line);
    })?);
    Ok(programs)
}

/// The arguments with which the everyday programs leave their long tests to `--all`.
pub(crate) fn everyday_skips() -> impl Iterator<Item = &'static str> {
    SEARCHES.into_iter().chain(HEAVY).flat_map(skip)
}

const fn skip(name: &str) -> [&str; 2] {
    ["--skip", name]
}

fn run_everyday(cargo: CargoTest<'_>, programs: &BTreeSet<String>) -> Outcome<Sums> {
    let named = [&FIRST_PROGRAMS[..], &SEARCHING_PROGRAMS].concat();
    let mut steps = vec![vec!["--lib", "--bins"]];
    steps.extend(named.iter().map(|program| vec!["--test", program]));
    steps.push(flags_without(programs, &named));
    let mut sums = Sums::default();
    for targets in steps {
        // No lane looks for the searches in other programs, so a test with a similar name must run here.
        let has_searches = SEARCHING_PROGRAMS.iter().any(|program| targets.contains(program));
        let skipped = HEAVY.into_iter().chain(SEARCHES.into_iter().filter(|_| has_searches));
        sums.merge(count(cargo(&targets)?.arg("--").args(skipped.flat_map(skip)), print)?);
    }
    sums.merge(count(&mut cargo(&["--test", SMOKE])?, print)?);
    Ok(sums)
}

fn run_lanes(cargo: CargoTest<'_>, lanes: &[Lane], is_full_size: bool) -> Outcome<Sums> {
    let mut left_out = REBUILDS.to_vec();
    if !is_full_size {
        left_out.extend(SECOND_SETUPS);
    }
    let with_skips = |targets: &[&str]| {
        let mut command = cargo(targets)?;
        command.arg("--").args(left_out.iter().copied().flat_map(skip));
        Outcome::Ok(command)
    };
    let only = |targets: &[&str], names: &[&str]| cargo(&[targets, &["--"], names].concat());

    let [mut alone, mut computing, mut compiling, mut others] = [const { Vec::new() }; 4];
    if lanes.contains(&Lane::Chaos) {
        alone.push(with_skips(&["--test", CHAOS])?);
        computing.push(only(&optimised(&SEARCHING_PROGRAMS), &SEARCHES)?);
        computing.push(cargo(&optimised(&[CORPUS]))?);
    }
    if lanes.contains(&Lane::Stores) {
        others.push(only(&["--tests"], &HEAVY)?);
    }
    if lanes.contains(&Lane::Manual) {
        compiling.push(cargo(&["--doc"])?);
    }
    if is_full_size {
        compiling.push(only(&["--test", "release"], &REBUILDS)?);
    }
    let programs = programs_of(lanes);
    let targets = flags_without(&programs, &[CHAOS, CORPUS]);
    if !targets.is_empty() {
        others.push(with_skips(&targets)?);
    }
    for command in &mut computing {
        command.env(LOW_PRIORITY, "1").env(THREADS, threads(1));
    }

    std::thread::scope(|scope| {
        let computing = scope.spawn(|| in_background(computing));
        let mut sums = Sums::default();
        for mut command in alone {
            sums.merge(count(command.env(THREADS, threads(1)), print)?);
        }
        let compiling = scope.spawn(|| in_background(compiling));
        for mut command in others {
            sums.merge(count(&mut command, print)?);
        }
        for background in [computing, compiling] {
            sums.merge(finish(background)?);
        }
        Ok(sums)
    })
}

fn programs_of(lanes: &[Lane]) -> BTreeSet<String> {
    lanes.iter().flat_map(|lane| lane.programs()).map(ToString::to_string).collect()
}

fn optimised(programs: &[&'static str]) -> Vec<&'static str> {
    programs.iter().flat_map(|program| ["--test", program]).chain([OPTIMISED]).collect()
}

fn flags_without<'a>(programs: &'a BTreeSet<String>, left_out: &[&str]) -> Vec<&'a str> {
    let chosen = programs.iter().map(String::as_str).filter(|program| !left_out.contains(program));
    chosen.flat_map(|program| ["--test", program]).collect()
}

/// Runs one command after the other. Their output is kept, so that it does not mix with that of the other tests.
fn in_background(commands: Vec<Command>) -> Outcome<(Sums, Vec<String>)> {
    let (mut sums, mut lines) = (Sums::default(), Vec::new());
    for mut command in commands {
        sums.merge(count(&mut command, |line| lines.push(line.to_owned()))?);
    }
    Ok((sums, lines))
}

fn finish(background: ScopedJoinHandle<'_, Outcome<(Sums, Vec<String>)>>) -> Outcome<Sums> {
    let (sums, lines) = background.join().map_err(|_| fail!("a thread has panicked"))??;
    lines.iter().for_each(|line| print(line));
    Ok(sums)
}

/// The name of a program in a `tests` folder, from the line that `cargo test --no-run` prints for it.
fn test_program(line: &str) -> Option<&str> {
    let (source, file) = line.split_once("Executable")?.1.split_once(" (")?;
    let (name, _hash) = file.rsplit('/').next()?.rsplit_once('-')?;
    (!source.contains("unittests ")).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::test_program;

    #[test]
    fn only_programs_in_tests_folders_are_taken_from_cargos_list() {
        for (line, name) in [
            ("  Executable tests/chaos/main.rs (target/debug/deps/chaos-824d)", Some("chaos")),
            ("  Executable tests/help.rs (/a (b)/my-target/debug/deps/help-5973)", Some("help")),
            ("  Executable unittests src/lib.rs (target/debug/deps/latchkey-c920)", None),
            ("   Compiling latchkey-core v0.3.0 (/latchkey/my-core)", None),
        ] {
            assert_eq!(test_program(line), name, "{line}");
        }
    }
}
