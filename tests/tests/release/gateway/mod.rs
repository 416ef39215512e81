//! The Deployment for a user's own Envoy, in `deploy/kubernetes`.

use std::path::Path;

use latchkey_tests::tools::{Tools, fetched, program};

use crate::compose::ALONE;
use crate::image::Image;
use crate::{can_run, file, output};

#[test]
fn a_pod_that_stops_leaves_stuck_keys_only_without_its_hook() -> anyhow::Result<()> {
    if !can_run(&[&ALONE[..], &["true"]].concat(), "the gateway's Deployment") {
        return Ok(());
    }
    let tools = Tools::find()?;
    let folder = tempfile::tempdir()?;
    let image = Image::unpack(&file("image-latchkey", ".tar")?, folder.path())?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release/gateway/rollout.py");
    let mut rollout = program(Path::new(ALONE[0]));
    rollout.args(&ALONE[1..]).args(["python3", script]).current_dir(folder.path());
    rollout.env("IMAGE", image.root).env("ENVOY", tools.envoy.canonicalize()?);
    output(rollout.env("PYTHONPATH", fetched(&["kubernetes"])?))?;
    Ok(())
}
