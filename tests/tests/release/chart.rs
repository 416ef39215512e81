//! The Helm chart.

use std::process::Command;

use latchkey_tests::tools::fetched;

use crate::{RELEASE, VERSION, output};

/// Runs a script of this folder with the packed chart.
fn script(name: &str) -> Command {
    let mut python = Command::new("python3");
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
#[ignore = "needs kubernetes-server, kubernetes-client, etcd, and kubernetes-helm 3 and 4 from \
            conda-forge: see chart_cluster.py"]
fn a_real_api_server_installs_scales_and_upgrades_the_chart() -> anyhow::Result<()> {
    output(&mut script("chart_cluster.py"))?;
    Ok(())
}
