//! The order of a whole run. It keeps all processors busy, but never so busy that a test misses a time limit.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread::ScopedJoinHandle;

use super::timed::LOW_PRIORITY;
use super::{THREADS, count, print, threads};
use crate::sums::Sums;
use crate::{Outcome, fail};

/// Each chaos test starts a fleet, which misses its time limits on a machine that has other work.
/// So the chaos tests run first, one on each processor.
const CHAOS: &str = "chaos";

/// These programs and these unit tests only compute, and have no time limit. They run with a low priority
/// from the start, and so get the time in which the other tests wait.
const COMPUTING_PROGRAMS: [&str; 2] = ["corpus", "simulation"];
const COMPUTING_UNIT_TESTS: &str = "transition::tests::model::";

/// These tests of the program `release` compile for minutes, so they begin early.
const COMPILING_TESTS: &str = "git::";

/// Runs every test. `command` makes a `cargo test` with more arguments.
pub(super) fn run_all(command: impl Fn(&[&str]) -> Outcome<Command> + Sync) -> Outcome<Sums> {
    let command = |arguments: &str| command(&arguments.split_whitespace().collect::<Vec<_>>());
    let mut programs = BTreeSet::new();
    let compiled = count(&mut command("--no-run")?, |line| {
        programs.extend(test_program(line).map(str::to_owned));
        print(line);
    })?;
    if compiled.failed > 0 {
        return Ok(compiled);
    }
    if !COMPUTING_PROGRAMS.into_iter().chain([CHAOS]).all(|program| programs.remove(program)) {
        return Err(fail!(
            "Cargo has not listed the test programs. Unset `term.quiet` in its settings"
        ));
    }

    let computing = format!("--lib -- {COMPUTING_UNIT_TESTS}");
    let mut computing = [command(&flags(COMPUTING_PROGRAMS))?, command(&computing)?];
    for command in &mut computing {
        command.env(LOW_PRIORITY, "1").env(THREADS, threads(1));
    }
    let mut chaos = command(&flags([CHAOS]))?;
    chaos.env(THREADS, threads(1));
    let compiling = [command("--doc")?, command(&format!("--test release {COMPILING_TESTS}"))?];
    let mut others = command(&format!(
        "--lib --bins {} -- --skip {COMPUTING_UNIT_TESTS} --skip {COMPILING_TESTS}",
        flags(programs.iter().map(String::as_str))
    ))?;

    std::thread::scope(|scope| {
        let computing = scope.spawn(|| in_background(computing));
        let mut sums = count(&mut chaos, print)?;
        let compiling = scope.spawn(|| in_background(compiling));
        sums.merge(count(&mut others, print)?);
        for background in [computing, compiling] {
            sums.merge(finish(background)?);
        }
        Ok(sums)
    })
}

fn flags<'a>(programs: impl IntoIterator<Item = &'a str>) -> String {
    programs.into_iter().map(|program| format!("--test {program} ")).collect()
}

/// Runs one command after the other. Their output is kept, so that it does not mix with that of the other tests.
fn in_background(commands: [Command; 2]) -> Outcome<(Sums, Vec<String>)> {
    let (mut sums, mut lines) = (Sums::default(), Vec::new());
    for mut command in commands {
        sums.merge(count(&mut command, |line| lines.push(line.to_owned()))?);
    }
    Ok((sums, lines))
}

fn finish(background: ScopedJoinHandle<'_, Outcome<(Sums, Vec<String>)>>) -> Outcome<Sums> {
    let (sums, lines) = background.join().map_err(|_| fail!("a thread has panicked"))??;
    print(&lines.join("\n"));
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
