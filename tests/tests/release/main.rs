//! What `cargo xtask dist` packs: images, a Debian package, a chart and a Compose file.
//!
//! These tests pack the programs that all tests use.

mod chart;
mod compose;
mod exposure;
mod gateway;
mod git;
mod image;
mod own_envoy;
mod package;
mod registry;
mod site;
mod systemd;
mod up;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::Context as _;
use latchkey_tests::manual;
use latchkey_tests::tools::{Tools, can_run, fetched, output, program};

/// The version of the workspace.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The packed release.
static RELEASE: LazyLock<PathBuf> = LazyLock::new(|| pack("release").unwrap());

/// Packs a release into this folder of the tests.
fn pack(name: &str) -> anyhow::Result<PathBuf> {
    let tools = Tools::find()?;
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    // Debug information would only take time to compress.
    let server = folder.join(format!("{name}-latchkey"));
    output(Command::new("strip").arg("-o").arg(&server).arg(&tools.latchkey))?;
    let release = folder.join(name);
    output(&mut packer(&server, &release)?)?;
    Ok(release)
}

/// The command that packs this server into the folder `release`.
fn packer(server: &Path, release: &Path) -> anyhow::Result<Command> {
    let tools = Tools::find()?;
    let mut pack = program(&tools.binary("latchkey-dist")?);
    pack.arg(server).arg(&tools.filter).arg(fetched(&["site"])?);
    pack.arg(release).env("SOURCE_DATE_EPOCH", "1000000000");
    Ok(pack)
}

/// The file of the release with this prefix and suffix.
fn file(start: &str, end: &str) -> anyhow::Result<PathBuf> {
    let files = std::fs::read_dir(&*RELEASE)?.map(|it| Ok(it?.path()));
    let files: Vec<_> = files.collect::<anyhow::Result<_>>()?;
    let name = |it: &PathBuf| it.file_name().map(|name| name.to_string_lossy().into_owned());
    let is_it =
        |it: &PathBuf| name(it).is_some_and(|it| it.starts_with(start) && it.ends_with(end));
    files.into_iter().find(is_it).with_context(|| format!("no {start}…{end}"))
}

/// The manual names the files for amd64.
fn for_this_machine(text: &str) -> String {
    text.replace("amd64", if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" })
}

#[test]
fn the_release_has_each_file_that_the_manual_names() -> anyhow::Result<()> {
    for (page, text) in manual::pages()? {
        for rest in text.split("target/dist/").skip(1) {
            let name = for_this_machine(rest.split([' ', '`', '\n']).next().unwrap_or_default());
            assert!(RELEASE.join(&name).is_file(), "{}: no file {name}", page.display());
        }
    }
    Ok(())
}

#[test]
fn the_same_files_give_the_same_bytes() -> anyhow::Result<()> {
    let sums = |release: &Path| std::fs::read_to_string(release.join("SHA256SUMS"));
    assert_eq!(sums(&RELEASE)?, sums(&pack("again")?)?);
    let mut check = Command::new("sha256sum");
    let checked = output(check.current_dir(&*RELEASE).args(["--check", "--strict", "SHA256SUMS"]))?;
    assert_eq!(checked.lines().count() + 1, std::fs::read_dir(&*RELEASE)?.count());
    Ok(())
}

#[test]
fn files_for_users_name_this_version() {
    let files = [
        include_str!("../../../deploy/compose/compose.yaml"),
        include_str!("../../../deploy/helm/latchkey/Chart.yaml"),
        include_str!("../../../deploy/kubernetes/gateway.yaml"),
        include_str!("../../../docs/install.md"),
        include_str!("../../../docs/envoy-gateway.md"),
        include_str!("../../../docs/istio.md"),
        include_str!("../../../docs/upgrading.md"),
        include_str!("../../../docs/kubernetes.md"),
    ];
    let names_one = |line: &&str| {
        let start = ["version: ", "appVersion: "].iter().any(|it| line.starts_with(it));
        let names = ["/filter:", "/latchkey:", "latchkey_plugin-"];
        let is_store_url = line.contains("://latchkey:");
        start || !is_store_url && names.iter().any(|it| line.contains(it))
    };
    for line in files.iter().flat_map(|text| text.lines()).filter(names_one) {
        assert!(line.contains(VERSION), "write {VERSION} here: {line}");
    }
    let kubernetes = include_str!("../../../docs/kubernetes.md");
    for line in kubernetes.lines().filter(|line| line.contains(".tgz")) {
        assert!(line.contains(VERSION), "write {VERSION} here: {line}");
    }
    let changelog = include_str!("../../../CHANGELOG.md");
    assert!(changelog.contains(&format!("\n## {VERSION} - ")), "{VERSION} is not in CHANGELOG.md");
}

#[test]
fn the_bill_of_materials_has_what_is_linked_and_nothing_else() -> anyhow::Result<()> {
    let text = std::fs::read_to_string(RELEASE.join("latchkey.cdx.json"))?;
    let document: serde_json::Value = serde_json::from_str(&text)?;
    let components = document["components"].as_array().context("no components")?;
    let has = |name: &str| components.iter().any(|it| it["name"] == name);
    // Linked into the server, the dashboard and the filter.
    assert!(["rustls", "leptos", "proxy-wasm"].into_iter().all(has));
    // Only used by tests, by builds, and on other systems.
    assert!(!["proptest", "cc", "windows-sys"].into_iter().any(has));
    Ok(())
}
