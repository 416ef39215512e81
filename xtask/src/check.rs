//! `cargo xtask check`: what can be checked in a few minutes, without Envoy, a store or a browser.

use std::ffi::OsStr;
use std::process::{Command, ExitCode};
use std::time::Instant;

use crate::command::{Led, cargo, target, workspace};
use crate::test::{UNOPTIMISED, count, everyday_skips, limit_parallelism};
use crate::{Failure, Outcome, fail, scripts, wasm};

/// The packages that `--core` tests.
const CORE_PACKAGES: [&str; 3] = ["latchkey-core", "latchkey-plugin", "latchkey-simulation"];

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    match arguments {
        [] => everything(),
        [flag] if flag == "--core" => core_and_filter(),
        [flag] if flag == "--scripts" => match scripts::lint()?.as_slice() {
            [] => Ok(ExitCode::SUCCESS),
            failed => Err(fail!("failed: {}. The findings are above", failed.join(", "))),
        },
        _ => Err(fail!("unknown arguments {arguments:?}. `check` only has --core and --scripts")),
    }
}

/// The steps of a check. It goes on after a finding, so that one run shows all of them.
struct Steps {
    started: Instant,
    failed: Vec<&'static str>,
}

impl Steps {
    fn start() -> Self {
        Self { started: Instant::now(), failed: Vec::new() }
    }

    fn announce(&self, step: &str) {
        let seconds = self.started.elapsed().as_secs();
        eprintln!("xtask: {}:{:02} {step}", seconds / 60, seconds % 60);
    }

    fn format(&mut self) -> Outcome<()> {
        self.announce("format");
        if !passes(cargo()?.args(["fmt", "--all", "--check"]))? {
            self.failed.push("format (run `cargo fmt --all`)");
        }
        Ok(())
    }

    fn clippy(&mut self, what: &str, arguments: &[&OsStr]) -> Outcome<()> {
        self.announce(&format!("Clippy on {what}"));
        let is_clean =
            passes(cargo()?.arg("clippy").args(arguments).args(["--", "-D", "warnings"]))?;
        if !is_clean && !self.failed.contains(&"Clippy") {
            self.failed.push("Clippy");
        }
        Ok(())
    }

    /// The filter's shell and the dashboard's pages only compile as WebAssembly, so each has its own run.
    fn clippy_on(&mut self, module: &wasm::Module) -> Outcome<()> {
        // The same package and target as in the build, whose options follow the word `build`.
        let build = module.command(&workspace()?, &target()?, &[]).map_err(Failure)?;
        self.clippy(module.name, &build.get_args().skip(1).collect::<Vec<_>>())
    }

    /// Runs a `cargo test` without the long tests, and closes with the sums of all steps.
    fn end_with_tests(self, mut tests: Command) -> Outcome<ExitCode> {
        self.announce("tests");
        tests.args([UNOPTIMISED, "--no-fail-fast", "--", "--format", "terse"]);
        limit_parallelism(tests.args(everyday_skips()));
        let mut sums = count(&mut tests, |line| println!("{line}"))?;
        self.announce("done");
        for step in &self.failed {
            println!("failed: {step}");
        }
        sums.failed += self.failed.len() as u64;
        Ok(sums.report())
    }
}

fn everything() -> Outcome<ExitCode> {
    let mut steps = Steps::start();
    steps.format()?;
    steps.announce("scripts and workflows");
    steps.failed.extend(scripts::lint()?);
    steps.clippy("the workspace", &["--workspace", "--all-targets"].map(OsStr::new))?;
    // `--all-targets` leaves out the programs with `test = false`.
    steps.clippy("all test programs", &["--workspace", "--test", "*"].map(OsStr::new))?;
    steps.clippy_on(&wasm::FILTER)?;
    steps.clippy_on(&wasm::DASHBOARD)?;

    let mut tests = cargo()?;
    tests.args(["test", "--workspace", "--tests"]);
    steps.end_with_tests(tests)
}

/// Builds neither the server nor the optimised filter, which take most of the time.
fn core_and_filter() -> Outcome<ExitCode> {
    let mut steps = Steps::start();
    steps.format()?;
    steps.clippy_on(&wasm::FILTER)?;

    let mut tests = cargo()?;
    tests.args(["test", "--lib", "--test", "simulation"]);
    tests.args(CORE_PACKAGES.iter().flat_map(|package| ["--package", package]));
    steps.end_with_tests(tests)
}

fn passes(command: &mut Command) -> Outcome<bool> {
    Ok(Led::start(command)?.wait()?.success())
}
