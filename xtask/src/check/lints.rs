//! The lints of `cargo xtask check`. They go on after a finding, so that one run shows all of them.

use std::process::Command;
use std::time::Instant;

use crate::command::{Led, cargo};
use crate::{Failure, Outcome, scripts, wasm};

/// `--bins` would add the programs that are named like their libraries, whose pages collide.
const DOCUMENTED_PROGRAMS: [&str; 6] =
    ["effective-rules", "latchkey-bench", "latchkey-demo", "latchkey-dist", "payments", "xtask"];

/// Which lints to run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Lints {
    /// Format, Clippy and rustdoc. Cargo itself leaves out the crates that a change does not reach.
    pub(super) rust: bool,
    /// ruff, mypy, shellcheck and actionlint.
    pub(super) scripts: bool,
}

struct Steps {
    started: Instant,
    failed: Vec<&'static str>,
}

// === impl Lints ===

impl Lints {
    pub(super) const ALL: Self = Self { rust: true, scripts: true };

    /// Returns the names of the lints that have found something. They print their findings.
    pub(super) fn run(self) -> Outcome<Vec<&'static str>> {
        let mut steps = Steps { started: Instant::now(), failed: Vec::new() };
        if self.scripts {
            steps.announce("scripts and workflows");
            steps.failed.extend(scripts::lint()?);
        }
        if self.rust {
            steps.format()?;
            steps.clippy("the workspace", &["--workspace", "--all-targets"])?;
            // `--all-targets` leaves out the programs with `test = false`.
            steps.clippy("all test programs", &["--workspace", "--test", "*"])?;
            steps.clippy_on(&wasm::FILTER)?;
            steps.clippy_on(&wasm::DASHBOARD)?;
            steps.documentation()?;
        }
        Ok(steps.failed)
    }
}

// === impl Steps ===

impl Steps {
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
}

fn passes(command: &mut Command) -> Outcome<bool> {
    Ok(Led::start(wasm::with_huge_pages(command))?.wait()?.success())
}
