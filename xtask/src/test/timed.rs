//! `xtask timed PROGRAM ARGUMENTS`: Cargo starts each test program through this, which picks the tests of a suite
//! and prints the program's times.

use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use rustix::process::{Pid, WaitOptions, nice, wait};

use super::tiers::{self, UNIT};
use super::times::ProgramTime;
use crate::command::output;
use crate::{Outcome, fail};

/// The name of this command. It is not in the help, because only Cargo calls it.
pub(crate) const COMMAND: &str = "timed";

/// With this variable, the program gets only the CPU time that others leave.
pub(super) const LOW_PRIORITY: &str = "LATCHKEY_LOW_PRIORITY";

/// `--rows PROGRAM LINE...` takes the place of a program's arguments, and runs the tests of these lines of the table.
pub(super) const ROWS_FLAG: &str = "--rows";

/// If set, only the crates in this variable run their unit tests.
pub(super) const UNIT_CRATES: &str = "LATCHKEY_UNIT_CRATES";

/// How long the processes that a program leaves get to end. Their watchdogs end them at once.
const LEFTOVERS_END_WITHIN: Duration = Duration::from_secs(3);

/// Linux reports CPU time in hundredths of a second, on all processors that Envoy runs on.
const TICKS_PER_S: f64 = 100.0;

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    match arguments {
        [_, flag, program, ..] if flag == ROWS_FLAG && program == UNIT && is_crate_left_out() => {
            Ok(ExitCode::SUCCESS)
        }
        [file, flag, program, lines @ ..] if flag == ROWS_FLAG => {
            let mut tests = tests_in_rows(file, program, lines)?;
            if tests.is_empty() {
                return Ok(ExitCode::SUCCESS);
            }
            tests.extend(["--exact", "--include-ignored"].map(str::to_owned));
            run_timed(file, &tests)
        }
        [file, arguments @ ..] => run_timed(file, arguments),
        [] => Err(fail!("name a program")),
    }
}

fn is_crate_left_out() -> bool {
    let own_crate = crate_name();
    std::env::var(UNIT_CRATES).is_ok_and(|chosen| !chosen.split(' ').any(|name| name == own_crate))
}

/// The crate whose tests Cargo has started.
fn crate_name() -> String {
    std::env::var("CARGO_PKG_NAME").unwrap_or_default()
}

fn tests_in_rows(file: &str, program: &str, chosen_lines: &[String]) -> Outcome<Vec<String>> {
    let list = output(Command::new(file).args(["--list", "--format=terse"]))
        .ok_or_else(|| fail!("{file} does not list its tests"))?;
    let tests: Vec<_> = list.lines().filter_map(|line| line.strip_suffix(": test")).collect();
    let scope = if program == UNIT { format!("{}::", target_name(file)) } else { String::new() };
    let lines = tiers::lines_of(&tiers::rows()?, program, &scope, &tests)?;
    let chosen =
        tests.into_iter().zip(lines).filter(|(_, line)| chosen_lines.contains(&line.to_string()));
    Ok(chosen.map(|(test, _)| test.to_owned()).collect())
}

fn run_timed(program: &str, arguments: &[String]) -> Outcome<ExitCode> {
    // A process counts only for the parent that waits for it. Shared Envoys outlive the program, and come to us.
    #[cfg(target_os = "linux")]
    let _only_counts_less = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
    if std::env::var_os(LOW_PRIORITY).is_some() {
        let _only_less_polite = nice(19);
    }
    let started = Instant::now();
    let child = Command::new(program).args(arguments).spawn();
    let child = Pid::from_child(&child.map_err(|error| fail!("cannot start {program}: {error}"))?);
    let status = loop {
        match wait(WaitOptions::empty()).map_err(|error| fail!("lost {program}: {error}"))? {
            Some((ended, status)) if ended == child => break status,
            Some(_) | None => {}
        }
    };
    let wall_s = started.elapsed().as_secs_f64();
    wait_for_leftovers();
    let time =
        ProgramTime { name: name(program), threads: threads(arguments), wall_s, cpu_s: cpu_s() };
    println!("{}", time.line());
    if let Some(signal) = status.terminating_signal() {
        return Err(fail!("{program} was ended by signal {signal}"));
    }
    Ok(if status.exit_status() == Some(0) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn wait_for_leftovers() {
    let started = Instant::now();
    // An error means that no child is left.
    while let Ok(ended) = wait(WaitOptions::NOHANG) {
        if started.elapsed() > LEFTOVERS_END_WITHIN {
            return;
        }
        if ended.is_none() {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

/// For example `latchkey-state/driver`.
fn name(program: &str) -> String {
    format!("{}/{}", crate_name(), target_name(program))
}

/// For example `driver` for `…/out/driver-824d`.
fn target_name(program: &str) -> &str {
    let file = program.rsplit('/').next().unwrap_or(program);
    file.rsplit_once('-').map_or(file, |(name, _hash)| name)
}

/// How many tests have run at once.
fn threads(arguments: &[String]) -> usize {
    let mut words = arguments.iter().flat_map(|it| it.split('='));
    let flag = words.find(|it| *it == "--test-threads").and_then(|_| words.next());
    let chosen = flag.map(str::to_owned).or_else(|| std::env::var(super::THREADS).ok());
    chosen.and_then(|it| it.parse().ok()).unwrap_or(1)
}

/// The CPU time of all children that have ended: `cutime` and `cstime` in `proc_pid_stat(5)`.
fn cpu_s() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    after_name.skip(13).take(2).flat_map(str::parse::<f64>).sum::<f64>() / TICKS_PER_S
}
