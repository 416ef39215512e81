//! `cargo xtask last-release`: builds the last release from git, and tries it next to today's version.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crate::build::unpack_filter;
use crate::command::{self, target, workspace};
use crate::record::{COMMIT_FILE, last_release};
use crate::{Outcome, fail, test, version, wasm};

/// The release's manual, a fleet of both versions, a rolling upgrade under load, and the upgrade of the Debian package.
/// One test runs at a time, because each keeps the machine busy.
const TESTS: &str = "--test behaviour --test chaos --test manual --test release -- \
    --include-ignored --nocapture --test-threads=1 the_last_release upgrades::";

pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if !arguments.is_empty() {
        return Err(fail!("`last-release` has no arguments"));
    }
    let recording = last_release(&workspace()?.join("tests/released"))?;
    let file = recording.join(COMMIT_FILE);
    let commit = fs::read_to_string(&file)
        .map_err(|error| fail!("cannot read {}: {error}", file.display()))?;
    let source = unpack(commit.trim())?;
    let programs = build(&source)?;
    let variables = [
        ("LATCHKEY_RELEASE_RECORDING", recording),
        ("LATCHKEY_RELEASE_SOURCE", source),
        ("LATCHKEY_CHAOS_FROM", programs),
    ];
    let arguments: Vec<_> = TESTS.split_whitespace().map(str::to_owned).collect();
    test::run(&arguments, &variables.map(|(name, path)| (name, path.display().to_string())))
}

/// Returns a folder with the files of `commit`. They get the commit's time, so a second run compiles nothing.
fn unpack(commit: &str) -> Outcome<PathBuf> {
    let source = target()?.join("released").join(commit);
    fs::create_dir_all(&source)
        .map_err(|error| fail!("cannot create {}: {error}", source.display()))?;
    let archive = source.with_extension("tar");
    let mut git = Command::new("git");
    git.current_dir(workspace()?).args(["archive", "--output"]).arg(&archive).arg(commit);
    command::run(
        &mut git,
        &format!("read the commit {commit} (a shallow clone needs `git fetch --unshallow`)"),
    )?;
    command::run(
        Command::new("tar").arg("-xf").arg(&archive).current_dir(&source),
        "unpack the release",
    )?;
    Ok(source)
}

/// Returns the folder with the release's program, filter and packer.
fn build(source: &Path) -> Outcome<PathBuf> {
    eprintln!("xtask: building the last release in {}", source.display());
    let mut install = pinned("rustup", source);
    install.args(["toolchain", "install", "--no-self-update", "--profile", "minimal"]);
    command::run(&mut install, "install the last release's toolchain")?;
    // The file of a filter has no hash in its name, so a shared target folder would mix up both versions.
    let target = source.join("target");
    let arguments = ["build", "--locked", "--package", "latchkey", "--package", "latchkey-dist"];
    let mut cargo = pinned("cargo", source);
    wasm::with_huge_pages(&mut cargo).args(arguments);
    cargo.env("CARGO_TARGET_DIR", &target).env_remove(version::VARIABLE);
    cargo.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
    command::run(&mut cargo, "build the last release")?;
    let programs = target.join("debug");
    unpack_filter(&programs)?;
    Ok(programs)
}

/// A `program` of rustup with the toolchain that `source` pins. Today's compiler may refuse older code.
fn pinned(program: &str, source: &Path) -> Command {
    let mut command = wasm::in_workspace(program, source);
    command.env_remove("RUSTUP_TOOLCHAIN").env_remove("CARGO");
    command
}
