//! `cargo xtask test`: runs tests, and ends with their times and one line of sums.
//!
//! `cargo-nextest` runs each test in its own process, so tests could not share the in-process pool of Envoys in
//! `tests/src/stage/pool.rs`.

mod plan;
mod selection;
pub(crate) mod tiers;
pub(crate) mod timed;
mod times;

use std::io::{BufRead as _, BufReader};
use std::process::{Command, ExitCode, Stdio};
use std::thread::available_parallelism;
use std::time::Instant;

use crate::build::{Built, Profile, everything};
use crate::command::{Led, cargo};
use crate::sums::Sums;
use crate::tools::{axe, chromium, envoy, postgres, redis};
use crate::{Outcome, fail};
use selection::{Selection, Suite};
use tiers::Row;
pub(crate) use times::Times;

/// Most tests wait for leases and timeouts, so two run on each processor, up to this many.
const PARALLEL_TESTS_MAX: usize = 8;

const THREADS: &str = "RUST_TEST_THREADS";

/// Our own flag. Tests read it in `tests/harness/src/sizes.rs`.
const FULL_SIZE_FLAG: &str = "--full-size";
const FULL_SIZE_VARIABLE: &str = "LATCHKEY_FULL_SIZE";

/// Runs them.
pub(crate) fn run(arguments: &[String], variables: &[(&str, String)]) -> Outcome<ExitCode> {
    let (full_size, arguments): (Vec<_>, Vec<_>) =
        arguments.iter().map(String::as_str).partition(|it| *it == FULL_SIZE_FLAG);
    let selection = Selection::of(&arguments, !full_size.is_empty())?;
    let mut rows = tiers::rows()?;
    prefetch(&selection)?;
    let built = everything(Profile::Test)?.set_aside()?;

    let default_profile = plan::profile_for(&arguments, &rows);
    let command = |arguments: &[&str]| {
        let mut command = cargo_test(&built)?;
        let is_profile =
            |word: &&str| word.starts_with("--profile") || ["--release", "-r"].contains(word);
        if !arguments.iter().any(is_profile) {
            command.arg(default_profile);
        }
        command.args(arguments);
        if !full_size.is_empty() {
            command.env(FULL_SIZE_VARIABLE, "1");
        }
        command.envs(variables.iter().cloned());
        Ok(command)
    };
    let only_builds = arguments.contains(&"--no-run");
    let mut sums = Sums::default();
    match &selection {
        Selection::Suite(suite) => {
            rows.retain(|row| suite.has(row));
            sums = plan::run(&rows, only_builds, &command)?;
        }
        Selection::Chosen(runs) => {
            for arguments in runs {
                sums.merge(count(&mut command(arguments)?, print)?);
            }
        }
    }
    if sums.is_empty() && only_builds {
        return Ok(ExitCode::SUCCESS);
    }
    print(&sums.times.tables());
    if let Selection::Suite(suite) = selection {
        print(suite.left_out());
    }
    Ok(sums.report())
}

/// The rows that CI runs for each push.
pub(crate) fn rows_of_a_push() -> Outcome<Vec<Row>> {
    let mut rows = tiers::rows()?;
    rows.retain(|row| Suite::of_a_push().has(row));
    Ok(rows)
}

/// Runs these `rows`, but the unit tests only of these `crates`.
pub(crate) fn run_rows(rows: &[Row], crates: &[&str]) -> Outcome<Sums> {
    let built = everything(Profile::Test)?.set_aside()?;
    plan::run(rows, false, &|arguments| {
        let mut command = cargo_test(&built)?;
        // With `--package`, the libraries would get other features, and compile again.
        command.args(arguments).env(timed::UNIT_CRATES, crates.join(" "));
        Ok(command)
    })
}

/// A `cargo test` that starts its programs through [`timed`], and tells them what was `built`.
fn cargo_test(built: &Built) -> Outcome<Command> {
    let xtask = built.binaries.join("xtask");
    let runner = format!("target.'cfg(all())'.runner = [{xtask:?}, {:?}]", timed::COMMAND);
    let mut command = cargo()?;
    command.args(["test", "--no-fail-fast", "--config", &runner, "--workspace"]);
    built.tell(&mut command).env("LATCHKEY_XTASK", &xtask);
    if std::env::var_os(THREADS).is_none() {
        command.env(THREADS, threads(2));
    }
    Ok(command)
}

/// A test asks `cargo xtask tool` for what it needs. A suite gets its main tools first, so that you hear of a
/// missing one before the build.
fn prefetch(selection: &Selection<'_>) -> Outcome<()> {
    match selection {
        Selection::Chosen(_) => Ok(()),
        Selection::Suite(suite) if suite.is_everyday() => envoy().map(drop),
        Selection::Suite(_) => {
            [envoy, redis, postgres, chromium, axe].iter().try_for_each(|fetch| fetch().map(drop))
        }
    }
}

fn print(line: &str) {
    println!("{line}");
}

/// Runs `cargo test`, and passes on each line of its output.
fn count(command: &mut Command, mut show: impl FnMut(&str)) -> Outcome<Sums> {
    let unreadable = |error| fail!("cannot read what the tests print: {error}");
    let (output, writer) = std::io::pipe().map_err(unreadable)?;
    let tests = Led::start(command.stdout(writer.try_clone().map_err(unreadable)?).stderr(writer))?;
    // The pipe only ends when our copies are closed.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let (mut sums, started) = (Sums::default(), Instant::now());
    for line in BufReader::new(output).split(b'\n') {
        let line = line.map_err(unreadable)?;
        let line = String::from_utf8_lossy(&line);
        if !sums.times.read(&line, started.elapsed().as_secs_f64()) {
            show(&line);
        }
        sums.read(&line);
    }
    let status = tests.wait()?;
    if !status.success() && sums.failed == 0 {
        eprintln!("xtask: a test program did not compile, or ended before its result: {status}");
        sums.failed = 1;
    }
    Ok(sums)
}

fn threads(for_each_processor: usize) -> String {
    let processors = available_parallelism().map_or(1, usize::from);
    (for_each_processor * processors).min(PARALLEL_TESTS_MAX).to_string()
}
