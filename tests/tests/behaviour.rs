//! This version does what the last release did. `tests/released/README.md` explains how.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use latchkey_tests::tools::{Tools, fetched, postgres, program, redis_server};

const RECORDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/released/recorder");

fn python() -> anyhow::Result<Command> {
    let modules = fetched(&["kubernetes"])?;
    let mut python = program(Path::new("python3"));
    python.env("PYTHONPATH", modules).arg("-B");
    Ok(python)
}

fn succeeds(command: &mut Command) -> anyhow::Result<()> {
    let done = command.output().context("python3 does not start")?;
    let printed = [done.stdout, done.stderr].concat();
    ensure!(done.status.success(), "{}", String::from_utf8_lossy(&printed));
    Ok(())
}

fn recorder(action: &str) -> anyhow::Result<Command> {
    let tools = Tools::find()?;
    let mut python = python()?;
    python.args([RECORDER, action]);
    python.arg("--program").arg(&tools.latchkey).arg("--filter").arg(&tools.filter);
    python.arg("--envoy").arg(&tools.envoy);
    python.arg("--redis").arg(redis_server()?).arg("--postgres").arg(postgres()?);
    python.args(["--effective-rules", env!("CARGO_BIN_EXE_effective-rules")]);
    Ok(python)
}

#[test]
fn what_a_release_did_is_still_done() -> anyhow::Result<()> {
    succeeds(&mut recorder("replay")?)
}

#[test]
fn only_a_named_and_safe_difference_is_excused() -> anyhow::Result<()> {
    succeeds(python()?.args(["-m", "unittest", "discover", "--start-directory", RECORDER]))
}

#[test]
#[ignore = "`cargo xtask record` runs it"]
fn record_the_behaviour_and_the_stores() -> anyhow::Result<()> {
    let folder =
        std::env::var_os("LATCHKEY_RECORDING").context("use `cargo xtask record VERSION`")?;
    let mut recorder = recorder("record")?;
    succeeds(recorder.arg("--into").arg(folder))
}

#[test]
#[ignore = "`cargo xtask last-release` runs it"]
fn the_last_release_and_this_version_work_in_one_fleet() -> anyhow::Result<()> {
    let release =
        std::env::var_os("LATCHKEY_CHAOS_FROM").context("use `cargo xtask last-release`")?;
    let mut recorder = recorder("fleet")?;
    ensure!(recorder.arg("--release").arg(release).status()?.success(), "see the lines above");
    Ok(())
}
