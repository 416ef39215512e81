//! Packs a release: `latchkey-dist SERVER FILTER SITE FOLDER`. `cargo xtask dist` builds these and runs it.
//!
//! The same files, `SOURCE_DATE_EPOCH` and `LATCHKEY_BUILD_REGISTRY` give the same bytes.

mod archive;
mod deb;
mod image;
mod manual;
mod registry;
mod sbom;
mod site;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use archive::gzip;
use registry::Registry;

/// The version of everything in the release.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The workspace, which has the files that are not built.
const WORKSPACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

fn main() -> anyhow::Result<()> {
    let arguments: Vec<_> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [server, filter, site, folder] = &arguments[..] else {
        bail!("usage: latchkey-dist SERVER FILTER SITE FOLDER. `cargo xtask dist` runs it for you");
    };
    let time = std::env::var("SOURCE_DATE_EPOCH").context("SOURCE_DATE_EPOCH is not set")?;
    let time = time.parse().context("SOURCE_DATE_EPOCH is not a number of seconds")?;
    let mut program = read(server)?;
    site::add_to(&mut program, site)?;
    let filter = read(filter)?;
    let manual = manual::tree(site)?;
    let registry = Registry::from_environment();
    let mut release = Release::create(folder)?;

    let binary = format!("latchkey-{VERSION}-linux-{}", architecture()?);
    release.add(&binary, &program)?;
    fs::set_permissions(folder.join(binary), fs::Permissions::from_mode(0o755))?;
    release.add("latchkey_plugin.wasm", &filter)?;
    release.add("image-filter.tar", &image::filter(&registry, &filter, time)?)?;
    let image = format!("image-latchkey-{}.tar", architecture()?);
    release.add(&image, &image::server(&registry, server, &program, time)?)?;
    let package = format!("latchkey_{VERSION}_{}.deb", architecture()?);
    release.add(&package, &deb::package(program, filter, &manual, time)?)?;
    release.add("latchkey-manual.tar.gz", &gzip(&manual.tar(time)?)?)?;
    let chart = registry.chart()?;
    release.add(&format!("latchkey-{VERSION}.tgz"), &gzip(&chart.tar(time)?)?)?;
    release.add("compose.yaml", &registry.compose_file()?)?;
    release.add("latchkey.cdx.json", &sbom::document()?)?;
    release.finish()
}

/// The folder of a release.
struct Release<'a> {
    folder: &'a Path,
    sums: Vec<String>,
}

impl<'a> Release<'a> {
    /// Replaces the last release.
    fn create(folder: &'a Path) -> anyhow::Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder)
                .with_context(|| format!("cannot replace {}", folder.display()))?;
        }
        fs::create_dir_all(folder)
            .with_context(|| format!("cannot create {}", folder.display()))?;
        Ok(Self { folder, sums: Vec::new() })
    }

    fn add(&mut self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        let path = self.folder.join(name);
        fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))?;
        println!("{:>9} kB  {}", bytes.len().div_ceil(1_000), path.display());
        self.sums.push(format!("{}  {name}\n", sha256(bytes)));
        Ok(())
    }

    /// Writes the checksums, for `sha256sum --check SHA256SUMS`.
    fn finish(mut self) -> anyhow::Result<()> {
        let sums = std::mem::take(&mut self.sums).concat();
        self.add("SHA256SUMS", sums.as_bytes())
    }
}

fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// A file of the workspace.
fn source(path: &str) -> anyhow::Result<Vec<u8>> {
    read(&Path::new(WORKSPACE).join(path))
}

fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

/// This machine's architecture, as Debian and container images name it.
fn architecture() -> anyhow::Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        other => bail!("there are no packages for {other}. Build on x86_64 or aarch64"),
    }
}
