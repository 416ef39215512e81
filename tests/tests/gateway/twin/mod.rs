//! The twin test: an API is no worse after `--into` than before, apart from the rows of the table of differences.
//! Run a script yourself to choose cases, or to keep their files.

use std::path::{Path, PathBuf};
use std::process::Command;

use latchkey_harness::{ports, postgres};
use latchkey_tests::tools::{Tools, envoy, fetched, fetched_or_skip, output};

const TESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway");

fn script(name: &str, mut modules: Vec<PathBuf>) -> anyhow::Result<Command> {
    let tools = Tools::find()?;
    modules.push(Path::new(TESTS).join("platforms/existing_envoy"));
    modules.push(Path::new(TESTS).join("../../pages"));
    let mut python = Command::new("python3");
    python.env("PYTHONPATH", std::env::join_paths(modules)?).env("no_proxy", "*");
    python.arg("-B").arg(Path::new(TESTS).join("twin").join(name));
    python.arg("--envoy").arg(&tools.envoy);
    python.arg("--latchkey").arg(&tools.latchkey);
    python.arg("--filter").arg(&tools.filter);
    Ok(python)
}

fn compare_features(file: &str) -> anyhow::Result<()> {
    output(script("compare_features.py", Vec::new())?.args(["--file", file])).map(drop)
}

#[test]
fn features_are_no_worse_through_an_internal_listener() -> anyhow::Result<()> {
    compare_features("full")
}

#[test]
fn features_are_no_worse_in_direct_mode() -> anyhow::Result<()> {
    compare_features("simple")
}

#[test]
fn features_are_no_worse_in_attached_mode() -> anyhow::Result<()> {
    compare_features("attached")
}

#[test]
fn no_policy_makes_a_request_run_twice_in_any_mode() -> anyhow::Result<()> {
    output(&mut script("policies.py", Vec::new())?).map(drop)
}

#[test]
fn the_oldest_envoy_runs_no_request_twice_under_any_policy() -> anyhow::Result<()> {
    output(script("policies.py", Vec::new())?.arg("--envoy").arg(envoy("1.36.4")?)).map(drop)
}

#[test]
fn large_payments_pass_a_listener_that_keeps_its_small_buffers() -> anyhow::Result<()> {
    output(&mut script("buffers.py", Vec::new())?).map(drop)
}

#[test]
fn a_stream_that_is_refused_after_its_request_runs_once_in_each_mode() -> anyhow::Result<()> {
    output(&mut script("refused_streams.py", Vec::new())?).map(drop)
}

#[test]
fn a_stream_that_is_refused_after_its_request_runs_once_in_the_oldest_envoy() -> anyhow::Result<()>
{
    output(script("refused_streams.py", Vec::new())?.arg("--envoy").arg(envoy("1.36.4")?)).map(drop)
}

#[test]
fn a_guarded_request_takes_its_usual_route() -> anyhow::Result<()> {
    output(&mut script("routing.py", Vec::new())?).map(drop)
}

#[test]
fn a_guarded_request_takes_its_usual_route_in_the_oldest_envoy() -> anyhow::Result<()> {
    output(script("routing.py", Vec::new())?.arg("--envoy").arg(envoy("1.36.4")?)).map(drop)
}

#[test]
fn payments_follow_changes_in_files_with_rds() -> anyhow::Result<()> {
    output(script("control_plane.py", Vec::new())?.arg("--form=files")).map(drop)
}

#[test]
fn payments_follow_changes_in_files_with_routes_in_the_listener() -> anyhow::Result<()> {
    output(script("control_plane.py", Vec::new())?.args(["--form=files", "--inline"])).map(drop)
}

#[test]
#[ignore = "builds go-control-plane"]
fn payments_follow_changes_of_go_control_plane() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let program = folder.path().join("ads");
    let mut go = Command::new(fetched(&["go"])?);
    go.current_dir(Path::new(TESTS).join("twin/ads")).env("CGO_ENABLED", "0");
    output(go.args(["build", "-buildvcs=false", "-o"]).arg(&program))?;

    for form in [&["--form=ads"][..], &["--form=delta"], &["--form=ads", "--inline"]] {
        let mut python = script("control_plane.py", Vec::new())?;
        output(python.args(form).arg("--ads").arg(&program))?;
    }
    Ok(())
}

#[test]
fn deploys_and_outages_are_no_worse_for_stripes_sdk() -> anyhow::Result<()> {
    let Some(nginx) = fetched_or_skip("nginx", "the twins' events") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let store = ports::free()?;
    let postgres = postgres::create(folder.path(), store.port())?;
    let mut python =
        script("compare_events.py", vec![fetched(&["stripe"])?, fetched(&["gunicorn"])?])?;
    python.arg("--node").arg(fetched(&["node"])?).arg("--nginx").arg(nginx);
    python.arg(format!("--store=postgres://postgres@{store}/postgres?sslmode=disable"));
    python.arg("--postgres").arg(postgres.get_program()).args(postgres.get_args());
    output(python.args(["-c", "fsync=off"])).map(drop)
}
