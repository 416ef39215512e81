//! `latchkey apply`, `pause` and `resume` with running Envoys. `existing_envoy/live.py` has the
//! scenes.

use std::path::Path;
use std::process::Command;

use latchkey_harness::sizes::size;
use latchkey_tests::tools::{Tools, envoy, fetched_or_skip, output};

const SCRIPT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/platforms/existing_envoy/live.py");

fn command(envoy: &Path, scene: &str) -> anyhow::Result<Command> {
    let tools = Tools::find()?;
    let mut python = Command::new("python3");
    python.args(["-B", SCRIPT, scene, "--changes", size("10", "50")]);
    python.arg("--envoy").arg(envoy);
    python.arg("--latchkey").arg(&tools.latchkey);
    python.arg("--filter").arg(tools.filter.canonicalize()?);
    Ok(python)
}

fn play_on(envoy: &Path, scene: &str) -> anyhow::Result<()> {
    output(&mut command(envoy, scene)?).map(drop)
}

fn play(scene: &str) -> anyhow::Result<()> {
    play_on(&Tools::find()?.envoy, scene)
}

fn play_on_supported_envoys(scene: &str) -> anyhow::Result<()> {
    super::versions().into_iter().try_for_each(|version| play_on(&envoy(version)?, scene))
}

#[test]
fn clients_pay_once_through_changes_of_the_rules() -> anyhow::Result<()> {
    play_on_supported_envoys("clients_pay_through_changes")
}

#[test]
fn nothing_runs_twice_while_two_gateways_begin_to_enforce() -> anyhow::Result<()> {
    play("two_gateways_begin_to_enforce")
}

#[test]
fn an_interrupted_switch_of_a_session_rule_can_go_back_or_on() -> anyhow::Result<()> {
    play("an_interrupted_switch_goes_back_or_on")
}

#[test]
fn a_silent_gateway_that_observes_stops_the_switch_until_it_is_called_gone() -> anyhow::Result<()> {
    play("a_silent_observer_may_still_pay")
}

#[test]
fn a_pause_holds_before_and_after_the_restart_for_new_files() -> anyhow::Result<()> {
    play("a_pause_outlasts_the_generator")
}

#[test]
fn a_pause_starts_nothing_and_lasts_until_resume() -> anyhow::Result<()> {
    play("a_pause_starts_nothing")
}

#[test]
fn apply_refuses_to_lose_keys_or_to_start_a_new_vm() -> anyhow::Result<()> {
    play("apply_refuses_what_is_unsafe")
}

#[test]
fn rejected_rules_are_taken_back_or_shown_in_the_status() -> anyhow::Result<()> {
    play("rejected_rules_do_not_stay")
}

#[test]
fn nothing_runs_after_a_start_without_a_secret_or_valid_rules() -> anyhow::Result<()> {
    play_on_supported_envoys("a_broken_start_is_loud")
}

#[test]
fn a_config_map_takes_a_gateway_through_the_pause_to_enforcing() -> anyhow::Result<()> {
    play("a_config_map_brings_new_files")
}

#[test]
fn edits_of_routes_apply_to_guarded_requests_without_a_command() -> anyhow::Result<()> {
    play("edits_of_routes_need_no_command")
}

#[test]
fn graceful_reloads_of_nginx_over_http_2_leave_no_stuck_key() -> anyhow::Result<()> {
    let Some(nginx) = fetched_or_skip("nginx", "reloads of nginx") else { return Ok(()) };
    let mut python = command(&Tools::find()?.envoy, "nginx_reloads_under_load")?;
    output(python.arg("--nginx").arg(nginx)).map(drop)
}
