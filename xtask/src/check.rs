//! `cargo xtask check`: what can be checked in a few minutes, without Envoy, a store or a browser.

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
    "check",
    "cli",
    "compatibility",
    "deploy",
    "downloads",
    "driver",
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

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    match arguments {
        [] => everything(),
        [flag] if flag == "--scripts" => match scripts::lint()?.as_slice() {
            [] => Ok(ExitCode::SUCCESS),
            failed => Err(fail!("failed: {}. The findings are above", failed.join(", "))),
        },
        _ => Err(fail!("unknown arguments {arguments:?}. `check` only has --scripts")),
    }
}

/// Goes on after a finding, so that one run shows all of them.
fn everything() -> Outcome<ExitCode> {
    // Before it is built again: the path of a replaced program leads nowhere.
    let xtask = std::env::current_exe();
    let started = Instant::now();
    let announce = |step: &str| {
        let seconds = started.elapsed().as_secs();
        eprintln!("xtask: {}:{:02} {step}", seconds / 60, seconds % 60);
    };
    let mut failed = Vec::new();

    announce("step 1 of 4: format");
    if !passes(cargo()?.args(["fmt", "--all", "--check"]))? {
        failed.push("format (run `cargo fmt --all`)");
    }

    announce("step 2 of 4: Python and shell files");
    failed.extend(scripts::lint()?);

    announce("step 3 of 4: Clippy");
    if !clippy()? {
        failed.push("Clippy");
    }

    announce("step 4 of 4: tests");
    let mut tests = tests()?;
    tests.envs(xtask.iter().map(|it| ("LATCHKEY_XTASK", it)));
    let mut sums = count(&mut tests, |line| println!("{line}"))?;

    announce("done");
    for step in &failed {
        println!("failed: {step}");
    }
    sums.failed += failed.len() as u64;
    Ok(sums.report())
}

fn passes(command: &mut Command) -> Outcome<bool> {
    Ok(Led::start(command)?.wait()?.success())
}

/// The filter's shell and the dashboard's pages only compile as WebAssembly, so each has its own run.
fn clippy() -> Outcome<bool> {
    const STRICT: [&str; 3] = ["--", "-D", "warnings"];
    let mut is_clean =
        passes(cargo()?.args(["clippy", "--workspace", "--all-targets"]).args(STRICT))?;
    for module in [wasm::FILTER, wasm::DASHBOARD] {
        // The same package and target as in the build, whose options follow the word `build`.
        let build = module.command(&workspace()?, &target()?, &[]).map_err(Failure)?;
        is_clean &= passes(cargo()?.arg("clippy").args(build.get_args().skip(1)).args(STRICT))?;
    }
    Ok(is_clean)
}

fn tests() -> Outcome<Command> {
    let mut command = cargo()?;
    // With `--workspace`, libraries have the features of `cargo xtask test`, and are not built twice.
    command.args(["test", "--workspace", "--no-fail-fast", "--lib"]);
    command.args(PROGRAMS.iter().flat_map(|program| ["--test", program]));
    command.args(["--bin", "xtask", "--bin", "latchkey-dist", "--", "--format", "terse"]);
    command.args(LEFT_OUT.iter().flat_map(|name| ["--skip", name]));
    limit_parallelism(command.env(GRAFANA_SDK, grafana_sdk()?));
    Ok(command)
}
