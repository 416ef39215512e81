//! The Helm chart.

use std::path::Path;
use std::process::Command;

use latchkey_tests::tools::{Tools, fetched, program};

use crate::{RELEASE, VERSION, output};

/// Runs a script of this folder with the packed chart.
fn script(name: &str) -> Command {
    let mut python = program(Path::new("python3"));
    python.arg(format!("{}/tests/release/{name}", env!("CARGO_MANIFEST_DIR")));
    python.arg(RELEASE.join(format!("latchkey-{VERSION}.tgz")));
    python
}

#[test]
fn kubernetes_accepts_what_the_chart_makes() -> anyhow::Result<()> {
    let modules = fetched(&["kubernetes"])?;
    output(script("chart.py").env("PYTHONPATH", modules).env("HELM", fetched(&["helm"])?))?;
    Ok(())
}

#[test]
#[ignore = "starts Kubernetes: `.ci/run release manual` runs it"]
fn a_real_api_server_installs_scales_and_upgrades_the_chart() -> anyhow::Result<()> {
    let mut path = vec![fetched(&["control-plane"])?, fetched(&["helm"])?.with_file_name("")];
    path.push(Tools::find()?.latchkey.with_file_name(""));
    path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    let mut cluster = script("chart_cluster.py");
    cluster.env("PATH", std::env::join_paths(path)?).env("LATCHKEY_HELM3", fetched(&["helm-3"])?);
    output(&mut cluster)?;
    Ok(())
}
