//! `latchkey envoy-config --into` on ordinary configurations. `existing_envoy/run.py` runs each of them in
//! Envoy, with and without Latchkey. Run that script yourself to choose cases, or to keep their files.

use std::process::Command;

use latchkey_harness::sizes::size;
use latchkey_tests::tools::{Tools, output};

const SCRIPT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/platforms/existing_envoy/run.py");

const ROUTES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/platforms/existing_envoy/routes.py");

/// Each accepted file starts two Envoys, so all cases run only at full size. `crates/envoy-files/tests/files/` checks what
/// `--into` writes, and these cases show that Envoy agrees.
const USUAL_CASES: [&str; 12] = [
    "refused/",
    "filters/ext_authz",
    "filters/token_for_one_prefix",
    "layouts/anchors",
    "layouts/attached",
    "layouts/newcomer",
    "requests/claim_from_the_filter",
    "requests/other_spellings",
    "requests/path_rewrites",
    "responses/compression",
    "upstreams/retries",
    "upstreams/weights",
];

#[test]
fn a_configuration_behaves_as_before_and_pays_once_or_is_refused() -> anyhow::Result<()> {
    let tools = Tools::find()?;
    let mut python = Command::new("python3");
    python.args(["-B", SCRIPT]).args(size(&USUAL_CASES[..], &[]));
    python.arg("--envoy").arg(&tools.envoy);
    python.arg("--latchkey").arg(&tools.latchkey);
    python.arg("--filter").arg(&tools.filter);
    output(&mut python).map(drop)
}

#[test]
fn check_knows_every_generated_route_that_envoy_chooses() -> anyhow::Result<()> {
    let tools = Tools::find()?;
    let mut python = Command::new("python3");
    python.args(["-B", ROUTES, "--listeners", size("20", "60")]);
    python.arg("--envoy").arg(&tools.envoy);
    python.arg("--latchkey").arg(&tools.latchkey);
    output(&mut python).map(drop)
}
