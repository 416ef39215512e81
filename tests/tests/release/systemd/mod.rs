//! The Debian package under real systemd. `boot.sh` starts a Debian, where `administrator.sh` follows the manual.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};

use anyhow::Context as _;
use latchkey_tests::tools::{Tools, fetched, program};

use crate::{can_run, file, output};

const BOOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release/systemd/boot.sh");

/// `libnss-systemd` makes a dynamic user visible to the package's scripts, as on a usual server.
const PACKAGES: &str = "systemd,libnss-systemd,dbus,sudo,postgresql,curl,ca-certificates,python3";

/// No test changes it, so it stays for the next run.
static DEBIAN: LazyLock<PathBuf> = LazyLock::new(|| install_debian().unwrap());

fn install_debian() -> anyhow::Result<PathBuf> {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("debian-13");
    if !root.exists() {
        let partial = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
        let mut debootstrap = Command::new("unshare");
        debootstrap.args(["--mount", "debootstrap", "--variant=minbase", "--include", PACKAGES]);
        output(debootstrap.arg("trixie").arg(partial.path().join("root")))?;
        fs::rename(partial.path().join("root"), &root)?;
    }
    Ok(root)
}

/// Runs a function of `administrator.sh` on a new machine.
fn follow(story: &str, old_package: Option<&Path>) -> anyhow::Result<()> {
    if !can_run(&["unshare", "--mount", "debootstrap", "--version"], "the package under systemd") {
        return Ok(());
    }
    let mut boot = Command::new("bash");
    boot.args([BOOT, story]).arg(&*DEBIAN).arg(Tools::find()?.envoy);
    output(boot.arg(file("latchkey", ".deb")?).args(old_package))?;
    Ok(())
}

#[test]
#[ignore = "boots Debian: `.ci/run release manual` runs it"]
fn a_new_installation_waits_for_init_and_comes_back_after_a_restore() -> anyhow::Result<()> {
    follow("with_sqlite", None)
}

#[test]
#[ignore = "boots Debian: `.ci/run release manual` runs it"]
fn the_guide_for_postgres_leads_through_the_checklist() -> anyhow::Result<()> {
    follow("with_postgres", None)
}

#[test]
#[ignore = "needs the last release: `cargo xtask last-release` runs it"]
fn the_package_of_the_last_release_upgrades_with_its_keys_and_settings() -> anyhow::Result<()> {
    let old = env::var_os("LATCHKEY_CHAOS_FROM").context("use `cargo xtask last-release`")?;
    let old = Path::new(&old);
    let folder = tempfile::tempdir()?;
    let server = folder.path().join("latchkey");
    let release = folder.path().join("dist");
    output(Command::new("strip").arg("-o").arg(&server).arg(old.join("latchkey")))?;
    let mut pack = program(&old.join("latchkey-dist"));
    pack.arg(server).arg(old.join("latchkey_plugin.wasm")).arg(fetched(&["site"])?);
    let packed = output(pack.arg(&release).env("SOURCE_DATE_EPOCH", "900000000"))?;
    let name = packed.split(['/', '\n']).find(|name| name.ends_with(".deb"));
    let package = release.join(name.context("no package")?);
    follow("upgrade_while_running", Some(&package))?;
    follow("move_private_data", None)
}
