//! `cargo xtask check`: what can be checked in a few minutes, without Envoy, a store or a browser.

use std::ffi::OsStr;
use std::process::{Command, ExitCode};
use std::time::Instant;

use crate::command::{Led, cargo, target, workspace};
use crate::test::{count, limit_parallelism};
use crate::tools::{GRAFANA_SDK, grafana_sdk};
use crate::{Failure, Outcome, fail, scripts, wasm};

/// The test programs that run, next to the unit tests of all libraries. Most tests of the others
/// need Envoy, a store or a browser. `corpus` tries hundreds of thousands of inputs.
const PROGRAMS: [&str; 16] = [
    "audit",
    "cli",
    "compatibility",
    "deploy",
    "downloads",
    "driver",
    "files",
    "help",
    "proto",
    "reference",
    "reqwest",
    "schema",
    "server",
    "simulation",
    "tables",
    "tower",
];

/// Tests of these programs that are left to `cargo xtask test`, by a part of their names.
const LEFT_OUT: [&str; 10] = [
    // They need a store or a browser.
    "redis::connection::",
    "batches_get_503_until_redis_is_back",
    "the_server_waits_for_redis_to_start",
    "full::a_full_redis_",
    "full::a_postgres_",
    "survives_an_outage_of_its_store",
    "browser::tests::",
    // They take too long.
    "transition::tests::model::",
    "alerts_fire_for_their_faults",
    "ten_thousand_strangers",
];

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

    /// Runs a `cargo test` without the tests in [`LEFT_OUT`], and closes with the sums of all steps.
    fn end_with_tests(self, mut tests: Command) -> Outcome<ExitCode> {
        self.announce("tests");
        tests.args(["--no-fail-fast", "--", "--format", "terse"]);
        limit_parallelism(tests.args(LEFT_OUT.iter().flat_map(|name| ["--skip", name])));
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
    // Before it is built again: the path of a replaced program leads nowhere.
    let xtask = std::env::current_exe();
    let mut steps = Steps::start();
    steps.format()?;
    steps.announce("Python and shell files");
    steps.failed.extend(scripts::lint()?);
    steps.clippy("the workspace", &["--workspace", "--all-targets"].map(OsStr::new))?;
    steps.clippy_on(&wasm::FILTER)?;
    steps.clippy_on(&wasm::DASHBOARD)?;

    let mut tests = cargo()?;
    // With `--workspace`, libraries have the features of `cargo xtask test`, and are not built twice.
    tests.args(["test", "--workspace", "--lib", "--bin", "xtask", "--bin", "latchkey-dist"]);
    tests.args(PROGRAMS.iter().flat_map(|program| ["--test", program]));
    tests.env(GRAFANA_SDK, grafana_sdk()?).envs(xtask.iter().map(|it| ("LATCHKEY_XTASK", it)));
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
