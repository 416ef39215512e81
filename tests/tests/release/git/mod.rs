//! The program and the libraries from git, outside this checkout.
//!
//! These builds share the target folder, so they only compile what differs. That still takes minutes, so
//! `cargo xtask test --all` leaves them to `--full-size`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context as _, Result};
use latchkey_tests::manual::{ROOT, snippet};
use latchkey_tests::ports;
use latchkey_tests::tools::{Tools, output};

use crate::up::{Home, guards_a_service};

const TEMPORARY: &str = env!("CARGO_TARGET_TMPDIR");

/// The URL of a repository with today's files, committed or not.
static REPOSITORY: LazyLock<String> = LazyLock::new(|| {
    let folder = format!("{TEMPORARY}/latchkey-under-test");
    let script = "git init -q && git add -A && git update-ref HEAD \
        $(git -c user.name=test -c user.email=test@localhost commit-tree -m test $(git write-tree))";
    let mut git = shell(script, Path::new(ROOT));
    git.envs(["GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"].map(|it| (it, "2001-01-01T00:00:00Z")));
    output(git.env("GIT_DIR", &folder).env("GIT_WORK_TREE", ROOT).env_remove("GIT_INDEX_FILE"))
        .unwrap();
    format!("file://{folder}")
});

fn shell(script: &str, folder: &Path) -> Command {
    // Other tests run meanwhile.
    let mut shell = Command::new("nice");
    // What Cargo tells this test about its package would look like a change to the next build.
    for (name, _) in std::env::vars()
        .filter(|(it, _)| it.starts_with("CARGO_PKG_") || it.starts_with("CARGO_MANIFEST_"))
    {
        shell.env_remove(name);
    }
    shell.env("CARGO_TARGET_DIR", Path::new(TEMPORARY).parent().unwrap());
    shell.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
    // As in `crates/latchkey/build/wasm.rs`.
    if Path::new("/sys/kernel/mm/transparent_hugepage").exists() {
        shell.env("MALLOC_CONF", "thp:always,metadata_thp:always");
    }
    shell.args(["sh", "-ec", script]).current_dir(folder);
    shell
}

fn read(file: &str) -> Result<String> {
    Ok(fs::read_to_string(Path::new(ROOT).join(file))?)
}

/// Makes a new program in `folder`, and adds the libraries as the manual says. Returns Cargo's checkout.
fn new_program(folder: &Path) -> Result<PathBuf> {
    fs::write(folder.join("Cargo.lock"), read("Cargo.lock")?)?;
    fs::write(folder.join("Cargo.toml"), include_str!("shop.toml"))?;
    for (name, code) in [
        ("client.rs", snippet("docs/clients.md", "Rust", "rust")?),
        ("service.rs", snippet("docs/services.md", "2. Do your work inside once", "rust")?),
        (
            "steps.rs",
            snippet("docs/services.md", "3. Make each call to a provider a step", "rust")?,
        ),
    ] {
        fs::write(
            folder.join(name),
            code.replace("\nasync fn", "\npub async fn").replace("\nfn", "\npub fn"),
        )?;
    }
    fs::write(folder.join("shop.rs"), include_str!("shop.rs"))?;
    let add = snippet("docs/install.md", "Libraries for Rust", "sh")?;
    output(shell(&add, folder).env("REPOSITORY", &*REPOSITORY))?;
    let metadata = output(&mut shell(
        "cargo metadata --format-version 1 --filter-platform host-tuple",
        folder,
    ))?;
    let checkout =
        metadata.split('"').find_map(|it| it.strip_suffix("libraries/client/Cargo.toml"));
    checkout.map(PathBuf::from).context("no checkout")
}

#[tokio::test(flavor = "multi_thread")]
async fn cargo_install_gives_a_program_that_guards_a_service() -> Result<()> {
    let (program, root) = (tempfile::tempdir()?, tempfile::tempdir()?);
    // The filter and the dashboard were built from the same bytes, but Cargo compares times.
    let checkout = new_program(program.path())?;
    output(&mut shell("find . -type f -exec touch -t 200101010000 {} +", &checkout))?;
    // Cargo would reuse our crates as an earlier run has built them from other sources. A setting
    // that differs for each commit prevents that.
    let commit = output(&mut shell("git rev-parse HEAD | cut -c1-4", &checkout))?;
    let units = 256 + u32::from_str_radix(commit.trim(), 16)?;
    let block = snippet("docs/install.md", "The program", "sh")?;
    let line = block.split(['#', '\n']).next();
    let quick = format!("--debug --config profile.dev.codegen-units={units}");
    let line = line.context("no command")?;
    let install = format!("{} --root . {quick}", line.replace("file://$PWD", &REPOSITORY));
    output(&mut shell(&install, root.path()))?;
    guards_a_service(&root.path().join("bin/latchkey")).await
}

#[test]
fn the_program_compiles_without_its_default_features() -> Result<()> {
    let lint = "cargo clippy --package latchkey --no-default-features -- -D warnings";
    output(&mut shell(lint, Path::new(ROOT))).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "compiles its libraries for minutes: run `cargo xtask test --test release git:: -- --ignored`"]
async fn a_new_program_pays_once_with_the_code_in_the_manual() -> Result<()> {
    let (home, service) = (Home::new()?, ports::free()?.to_string());
    new_program(&home.folder)?;
    output(&mut shell("cargo build", &home.folder))?;
    let postgres = latchkey_harness::postgres::PostgresServer::start();
    let (_up, gateway) = home.up(&Tools::find()?.latchkey, &["--upstream", &service]).await?;
    let mut shop = Command::new(Path::new(TEMPORARY).with_file_name("debug/shop"));
    shop.args([postgres.url("postgres", ""), service, format!("http://{gateway}/payments")]);
    assert_eq!(output(&mut shop)?, "response 1 after 2 attempts, 1 payments, 1 orders\n");
    Ok(())
}
