//! This version does what the releases in `tests/released` did. The README there explains how.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use latchkey_tests::tools::{Tools, program};

const RECORDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/released/recorder");

fn python() -> Command {
    let mut python = program(Path::new("python3"));
    python.arg("-B");
    python
}

fn succeeds(command: &mut Command) -> anyhow::Result<()> {
    let done = command.output().context("python3 does not start")?;
    let printed = [done.stdout, done.stderr].concat();
    ensure!(done.status.success(), "{}", String::from_utf8_lossy(&printed));
    Ok(())
}

fn recorder(arguments: &[&str]) -> anyhow::Result<()> {
    let tools = Tools::find()?;
    let modules = std::env::var_os("LATCHKEY_KUBERNETES")
        .context("PyYAML is missing. Use `cargo xtask test`")?;
    let mut python = python();
    python.env("PYTHONPATH", modules).arg(RECORDER).args(arguments);
    python.arg("--program").arg(&tools.latchkey).arg("--filter").arg(&tools.filter);
    python.arg("--envoy").arg(&tools.envoy);
    succeeds(python.args(["--effective-rules", env!("CARGO_BIN_EXE_effective-rules")]))
}

#[test]
fn what_a_release_did_is_still_done() -> anyhow::Result<()> {
    recorder(&["replay"])
}

#[test]
fn only_a_named_and_safe_difference_is_excused() -> anyhow::Result<()> {
    succeeds(python().args(["-m", "unittest", "discover", "--start-directory", RECORDER]))
}

#[test]
#[ignore = "writes the folder of a release"]
fn record_this_release() -> anyhow::Result<()> {
    recorder(&["record", env!("CARGO_PKG_VERSION")])
}
