//! The table of ports, users, secrets and limits in `docs/security.md`. `compose` checks its own row.

use std::path::{Path, PathBuf};

use latchkey_tests::tools::{fetched, program, redis_server};

use crate::compose::ALONE;
use crate::image::Image;
use crate::{RELEASE, VERSION, can_run, file, output};

pub(crate) const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release/exposure.py");

/// Checks that the manual has the row that the script has printed last.
pub(crate) fn assert_listed(printed: &str) {
    let row = printed.lines().last().unwrap_or_default();
    let is_listed = include_str!("../../../docs/security.md").lines().any(|it| it == row);
    assert!(row.starts_with("| ") && is_listed, "docs/security.md needs this row:\n{row}");
}

fn start(kind: &str, path: PathBuf) -> anyhow::Result<()> {
    if !can_run(&[&ALONE[..], &["true"]].concat(), "a deployment") {
        return Ok(());
    }
    let folder = tempfile::tempdir()?;
    let image = Image::unpack(&file("image-latchkey", ".tar")?, folder.path())?;
    let mut python = program(Path::new(ALONE[0]));
    python.args(&ALONE[1..]).args(["python3", SCRIPT, kind]).arg(image.root).arg(path);
    let modules = fetched(&["kubernetes"])?;
    python.env("HELM", fetched(&["helm"])?);
    python.env("PYTHONPATH", modules).env("REDIS", redis_server()?).current_dir(folder.path());
    assert_listed(&output(&mut python)?);
    Ok(())
}

#[test]
fn the_pod_of_the_chart_is_as_the_manual_says() -> anyhow::Result<()> {
    start("chart", RELEASE.join(format!("latchkey-{VERSION}.tgz")))
}

#[test]
fn the_service_of_the_package_is_as_the_manual_says() -> anyhow::Result<()> {
    if !can_run(&["dpkg-deb", "--version"], "the Debian package") {
        return Ok(());
    }
    start("package", file("latchkey", ".deb")?)
}
