//! `cargo xtask check`: what can be checked in a few minutes, without Envoy, a store or a browser.

use std::process::{Command, ExitCode};
use std::time::Instant;

use crate::command::{Led, cargo};
use crate::test::{UNIT, run_everyday};
use crate::{Failure, Outcome, fail, scripts, wasm};

/// The packages that `--core` tests.
const CORE_PACKAGES: [&str; 3] =
    ["--package=latchkey-core", "--package=latchkey-plugin", "--package=latchkey-simulation"];

/// `--bins` would add the programs that are named like their libraries, whose pages collide.
const DOCUMENTED_PROGRAMS: [&str; 6] =
    ["effective-rules", "latchkey-bench", "latchkey-demo", "latchkey-dist", "payments", "xtask"];

/// The only everyday program that needs Envoy.
const SMOKE: &str = "smoke";

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    match arguments {
        [] => lints()?.end_with_tests(&["--workspace"], |program| program != SMOKE),
        [flag] if flag == "--core" => core_and_filter(),
        [flag] if flag == "--lints" => verdict(&lints()?.failed),
        [flag] if flag == "--scripts" => verdict(&scripts::lint()?),
        _ => Err(fail!("unknown arguments {arguments:?}. Use --core, --lints or --scripts")),
    }
}

fn verdict(failed: &[&str]) -> Outcome<ExitCode> {
    match failed {
        [] => Ok(ExitCode::SUCCESS),
        _ => Err(fail!("failed: {}. The findings are above", failed.join(", "))),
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

    fn clippy(&mut self, what: &str, arguments: &[&str]) -> Outcome<()> {
        self.announce(&format!("Clippy on {what}"));
        let is_clean = passes(
            cargo()?
                .args(["clippy", "--keep-going"])
                .args(arguments)
                .args(["--", "-D", "warnings"]),
        )?;
        if !is_clean && !self.failed.contains(&"Clippy") {
            self.failed.push("Clippy");
        }
        Ok(())
    }

    /// The filter's shell and the dashboard's pages only compile as WebAssembly, so each has its own run.
    fn clippy_on(&mut self, module: &wasm::Module) -> Outcome<()> {
        module.add_target().map_err(Failure)?;
        self.clippy(module.name, &module.selection())
    }

    fn documentation(&mut self) -> Outcome<()> {
        self.announce("rustdoc, which first needs minutes to build the filter and the dashboard");
        let mut doc = cargo()?;
        // With `--examples`, the libraries get the features of the tests, in which Clippy has already checked them.
        doc.args(["doc", "--workspace", "--no-deps", "--keep-going", "--lib", "--examples"]);
        doc.args(DOCUMENTED_PROGRAMS.into_iter().flat_map(|program| ["--bin", program]));
        if !passes(doc.env("RUSTDOCFLAGS", "-D warnings"))? {
            self.failed.push("rustdoc");
        }
        Ok(())
    }

    /// Runs the everyday tests of some programs, and closes with the sums of all steps.
    fn end_with_tests(self, packages: &[&str], is_wanted: fn(&str) -> bool) -> Outcome<ExitCode> {
        self.announce("tests");
        let mut sums = run_everyday(packages, is_wanted)?;
        self.announce("done");
        for step in &self.failed {
            println!("failed: {step}");
        }
        sums.failed += self.failed.len() as u64;
        Ok(sums.report())
    }
}

fn lints() -> Outcome<Steps> {
    let mut steps = Steps::start();
    steps.format()?;
    steps.announce("scripts and workflows");
    steps.failed.extend(scripts::lint()?);
    steps.clippy("the workspace", &["--workspace", "--all-targets"])?;
    // `--all-targets` leaves out the programs with `test = false`.
    steps.clippy("all test programs", &["--workspace", "--test", "*"])?;
    steps.clippy_on(&wasm::FILTER)?;
    steps.clippy_on(&wasm::DASHBOARD)?;
    steps.documentation()?;
    Ok(steps)
}

/// Builds neither the server nor the optimised filter, which take most of the time.
fn core_and_filter() -> Outcome<ExitCode> {
    let mut steps = Steps::start();
    steps.format()?;
    steps.clippy_on(&wasm::FILTER)?;
    steps.end_with_tests(&CORE_PACKAGES, |program| [UNIT, "simulation"].contains(&program))
}

fn passes(command: &mut Command) -> Outcome<bool> {
    Ok(Led::start(wasm::with_huge_pages(command))?.wait()?.success())
}
