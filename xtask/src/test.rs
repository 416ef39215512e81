//! `cargo xtask test`: every test there is, and one line of sums at the end.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::thread::available_parallelism;

use crate::build::{Profile, everything};
use crate::command::{Led, cargo};
use crate::sums::Sums;
use crate::tools::{
    GRAFANA_SDK, POSTGRES_PROGRAM, REDIS_PROGRAM, axe, chromium, envoy, grafana_sdk, kubernetes,
    postgres, redis,
};
use crate::{Outcome, fail};

/// Most tests wait for leases and timeouts, so two run on each processor, up to this many.
const PARALLEL_TESTS_MAX: usize = 8;

const THREADS: &str = "RUST_TEST_THREADS";

/// Each chaos test starts a fleet, which misses its time limits on a machine that has other work.
/// So the chaos tests run first and alone, one on each processor.
const ALONE: &str = "chaos";

/// The tests that mostly compute or compile. They run one at a time, next to the tests that mostly wait.
const COMPUTING: [&str; 3] = ["--lib --bins", "--doc", "--test release git::"];

/// Runs them.
pub(crate) fn run(arguments: &[String], variables: &[(&str, String)]) -> Outcome<ExitCode> {
    // Before it is built again: the path of a replaced program leads nowhere.
    let xtask = std::env::current_exe();
    let (envoy, tools, built) = std::thread::scope(|scope| {
        let fetching = scope.spawn(|| Outcome::Ok((envoy()?, other_tools()?)));
        let built = everything(Profile::Test)?.set_aside("tested")?;
        let (envoy, tools) = fetching.join().map_err(|_| fail!("a thread has panicked"))??;
        Outcome::Ok((envoy, tools, built))
    })?;

    let command = |arguments: Vec<&str>| {
        let mut command = cargo()?;
        command.args(["test", "--workspace", "--no-fail-fast"]).args(arguments);
        built.tell(&mut command, &envoy).envs(tools.iter().cloned());
        command.envs(xtask.iter().map(|it| ("LATCHKEY_XTASK", it)));
        limit_parallelism(command.envs(variables.iter().cloned()));
        Ok(command)
    };
    let sums = if arguments.is_empty() {
        run_all(|arguments| command(arguments.split(' ').collect()))?
    } else {
        count(&mut command(arguments.iter().map(String::as_str).collect())?, print)?
    };
    if sums.is_empty() && arguments.iter().any(|it| it == "--no-run") {
        return Ok(ExitCode::SUCCESS);
    }
    Ok(sums.report())
}

/// Finds or fetches the tools that many tests use, and returns each with the variable that names it.
/// A test asks `cargo xtask tool` for any other.
fn other_tools() -> Outcome<[(&'static str, PathBuf); 6]> {
    Ok([
        (REDIS_PROGRAM, redis()?),
        (POSTGRES_PROGRAM, postgres()?),
        ("LATCHKEY_CHROMIUM", chromium()?),
        ("LATCHKEY_AXE", axe()?),
        (GRAFANA_SDK, grafana_sdk()?),
        ("LATCHKEY_KUBERNETES", kubernetes()?),
    ])
}

fn run_all(command: impl Fn(&str) -> Outcome<Command> + Sync) -> Outcome<Sums> {
    let mut programs = BTreeSet::new();
    let compiled = count(&mut command("--no-run")?, |line| {
        programs.extend(test_program(line).map(str::to_owned));
        print(line);
    })?;
    if compiled.failed > 0 {
        return Ok(compiled);
    }
    if !programs.remove(ALONE) {
        return Err(fail!(
            "Cargo has not listed the test programs. Unset `term.quiet` in its settings"
        ));
    }
    let mut alone = command(&format!("--test {ALONE}"))?;
    let mut sums = count(alone.env(THREADS, threads(1)), print)?;
    let waiting: String = programs.iter().map(|it| format!("--test {it} ")).collect();
    let waiting = format!("{waiting}-- --skip git::");
    let compute = |arguments| {
        // Printed as a whole, so that the two parts do not mix.
        let mut lines = Vec::new();
        let sums = count(command(arguments)?.env(THREADS, "1"), |line| lines.push(line.to_owned()));
        print(&lines.join("\n"));
        sums
    };
    std::thread::scope(|scope| {
        let computing =
            scope.spawn(|| COMPUTING.into_iter().map(compute).collect::<Outcome<Vec<_>>>());
        sums.merge(&count(&mut command(&waiting)?, print)?);
        for more in computing.join().map_err(|_| fail!("a thread has panicked"))?? {
            sums.merge(&more);
        }
        Ok(sums)
    })
}

/// The name of a program in a `tests` folder, from the line that `cargo test --no-run` prints for it.
fn test_program(line: &str) -> Option<&str> {
    let (source, file) = line.split_once("Executable")?.1.split_once(" (")?;
    let (name, _hash) = file.rsplit('/').next()?.rsplit_once('-')?;
    (!source.contains("unittests ")).then_some(name)
}

fn print(line: &str) {
    println!("{line}");
}

/// Runs `cargo test`, and passes on each line of its output.
pub(crate) fn count(command: &mut Command, mut show: impl FnMut(&str)) -> Outcome<Sums> {
    let unreadable = |error| fail!("cannot read what the tests print: {error}");
    let (output, writer) = std::io::pipe().map_err(unreadable)?;
    let tests = Led::start(command.stdout(writer.try_clone().map_err(unreadable)?).stderr(writer))?;
    // The pipe only ends when our copies are closed.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut sums = Sums::default();
    for line in BufReader::new(output).split(b'\n') {
        let line = line.map_err(unreadable)?;
        let line = String::from_utf8_lossy(&line);
        show(&line);
        sums.read(&line);
    }
    let status = tests.wait()?;
    if !status.success() && sums.failed == 0 {
        eprintln!("xtask: a test program did not compile, or ended before its result: {status}");
        sums.failed = 1;
    }
    Ok(sums)
}

pub(crate) fn limit_parallelism(command: &mut Command) {
    if std::env::var_os(THREADS).is_none() {
        command.env(THREADS, threads(2));
    }
}

fn threads(for_each_processor: usize) -> String {
    let processors = available_parallelism().map_or(1, usize::from);
    (for_each_processor * processors).min(PARALLEL_TESTS_MAX).to_string()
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
