//! The way to production: `init`, `store copy --move` and `check --production`, with real stores and real Envoy.

use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_harness::sizes::size;
use latchkey_tests::tools::output;

use crate::recipes::script;

/// Runs one function of a script, with an empty Postgres and an empty Redis.
async fn run(file: &str, function: &str) -> anyhow::Result<()> {
    let postgres = PostgresServer::start();
    let redis = RedisServer::start(&["--appendonly", "yes"]).await;
    postgres.run("ALTER SYSTEM SET fsync = on").await;
    postgres.run("SELECT pg_reload_conf()").await;
    let mut python = script(&format!("../production/{file}"))?;
    python
        .env("POSTGRES_PROGRAM", latchkey_harness::tools::postgres()?)
        .env("POSTGRES_PORT", postgres.port.to_string())
        .env("REDIS_PORT", redis.port.to_string());
    output(python.arg(function)).map(drop)
}

#[tokio::test]
async fn a_users_envoy_goes_live_without_an_edit_and_each_broken_item_fails() -> anyhow::Result<()>
{
    run("checklist.py", "on_postgres").await
}

#[tokio::test]
async fn a_service_that_sheds_load_gets_advice_on_503_and_none_on_timeouts() -> anyhow::Result<()> {
    run("checklist.py", "with_shedding").await
}

#[tokio::test]
async fn a_plain_api_needs_no_accepted_item_and_pays_after_each_remedy() -> anyhow::Result<()> {
    run("remedies.py", "").await
}

#[tokio::test]
async fn a_missing_fact_or_an_unusual_store_leaves_only_its_own_item_unknown() -> anyhow::Result<()>
{
    run("checklist.py", "missing_facts").await
}

#[tokio::test]
async fn windows_line_ends_and_a_protected_redis_are_named() -> anyhow::Result<()> {
    run("checklist.py", "named_causes").await
}

#[tokio::test]
async fn whatever_an_administrator_does_no_remembered_key_runs_again_unreported()
-> anyhow::Result<()> {
    let seeds = std::env::var("LATCHKEY_SEEDS").unwrap_or_else(|_| format!("0..{}", size(6, 60)));
    run("administrator.py", &seeds).await
}

#[tokio::test]
async fn init_can_be_killed_at_each_write() -> anyhow::Result<()> {
    run("init.py", "killed").await
}

#[tokio::test]
async fn init_names_each_obstacle_and_changes_nothing() -> anyhow::Result<()> {
    run("init.py", "obstacles").await
}

#[tokio::test]
async fn init_refuses_a_new_redis_that_a_restart_would_empty() -> anyhow::Result<()> {
    run("init.py", "memory_only").await
}

#[tokio::test]
async fn after_init_no_server_or_command_takes_another_store() -> anyhow::Result<()> {
    run("init.py", "wrong_stores").await
}

#[tokio::test]
async fn an_old_copy_is_noticed_although_all_servers_and_gateways_were_stopped()
-> anyhow::Result<()> {
    run("old_copies.py", "restored").await
}

#[tokio::test]
async fn restarts_and_trials_raise_no_alarm_but_a_damaged_stamp_file_stops_the_start()
-> anyhow::Result<()> {
    run("old_copies.py", "whole").await
}

#[tokio::test]
async fn init_refuses_a_copy_that_has_gone_its_own_way_and_its_advice_works() -> anyhow::Result<()>
{
    run("old_copies.py", "diverged").await
}

#[tokio::test]
async fn only_init_creates_a_store_that_must_exist_and_a_spoiled_restore_can_be_mended()
-> anyhow::Result<()> {
    run("addresses.py", "empty_stores").await
}

#[tokio::test]
async fn init_takes_a_new_address_login_or_schema_and_its_printed_commands_work()
-> anyhow::Result<()> {
    run("addresses.py", "new_addresses").await
}

#[tokio::test]
async fn init_follows_a_move_and_refuses_a_copy_from_before_it() -> anyhow::Result<()> {
    run("addresses.py", "copy_from_before_a_move").await
}

#[tokio::test]
async fn only_the_store_with_the_latest_keys_moves_back() -> anyhow::Result<()> {
    run("addresses.py", "moving_back").await
}

#[tokio::test]
async fn a_copy_of_an_unreadable_store_does_not_move_back() -> anyhow::Result<()> {
    run("addresses.py", "copy_of_an_unreadable_store").await
}

#[tokio::test]
async fn the_files_of_init_protect_their_store_if_damaged_or_in_a_renamed_folder()
-> anyhow::Result<()> {
    run("addresses.py", "damaged_and_renamed").await
}

#[tokio::test]
async fn init_follows_a_fresh_start_but_refuses_the_dump_of_another_installation()
-> anyhow::Result<()> {
    run("addresses.py", "replaced").await
}

#[tokio::test]
async fn a_drain_waits_for_observed_requests_and_their_reports() -> anyhow::Result<()> {
    run("drain.py", "observing").await
}

#[tokio::test]
async fn a_drain_waits_for_requests_without_a_key_or_a_client_and_for_late_answers()
-> anyhow::Result<()> {
    run("drain.py", "enforcing").await
}

#[tokio::test]
async fn an_open_connection_pays_through_the_internal_listener_of_a_drained_envoy()
-> anyhow::Result<()> {
    run("drain.py", "open_connection").await
}

#[tokio::test]
async fn a_drain_does_not_wait_for_an_open_get() -> anyhow::Result<()> {
    run("drain.py", "subscriber").await
}

#[tokio::test]
async fn a_drain_that_stops_envoy_leaves_no_idle_connection_open() -> anyhow::Result<()> {
    run("drain.py", "stopping").await
}

#[tokio::test]
async fn a_drain_says_stopped_for_a_replaced_envoy_but_not_for_a_refusal() -> anyhow::Result<()> {
    run("drain.py", "supervised").await
}

#[tokio::test]
async fn a_drain_names_the_path_that_the_admin_endpoint_forbids() -> anyhow::Result<()> {
    run("drain.py", "forbidden").await
}

#[tokio::test]
async fn a_drain_tells_hidden_gauges_from_an_envoy_without_the_filter() -> anyhow::Result<()> {
    run("drain.py", "without_gauges").await
}

#[tokio::test]
async fn a_move_refills_a_trial_copy_and_closes_the_old_store() -> anyhow::Result<()> {
    run("second_stores.py", "trial_copy").await
}

#[tokio::test]
async fn the_printed_move_closes_the_old_store_while_its_copy_serves_with_a_password()
-> anyhow::Result<()> {
    run("second_stores.py", "served_copy").await
}

#[tokio::test]
async fn a_move_between_copies_with_keys_of_their_own_needs_a_merge_first() -> anyhow::Result<()> {
    run("second_stores.py", "diverged_copy").await
}

#[tokio::test]
async fn no_copy_or_move_changes_a_store_under_its_second_address() -> anyhow::Result<()> {
    run("second_stores.py", "second_addresses").await
}

#[tokio::test]
async fn after_init_a_data_directory_keeps_its_store_but_gets_no_new_one() -> anyhow::Result<()> {
    run("second_stores.py", "data_directories").await
}

#[tokio::test]
async fn with_the_first_servers_files_a_further_server_takes_no_other_store() -> anyhow::Result<()>
{
    run("second_stores.py", "further_server").await
}

#[tokio::test]
async fn a_move_back_warns_if_it_cannot_tell_its_source_from_an_old_copy() -> anyhow::Result<()> {
    run("second_stores.py", "move_back_elsewhere").await
}

#[tokio::test]
async fn a_move_brings_no_revoked_token_back_from_a_trial_copy() -> anyhow::Result<()> {
    run("second_stores.py", "revoked_token").await
}

#[tokio::test]
async fn a_move_adopts_no_practice_decision_although_the_trial_server_runs() -> anyhow::Result<()> {
    run("second_stores.py", "practice").await
}

#[tokio::test]
async fn a_move_and_init_refuse_a_copy_with_a_practice_release() -> anyhow::Result<()> {
    run("second_stores.py", "practice_and_init").await
}

#[tokio::test]
async fn a_move_after_a_merge_keeps_the_payments_of_a_copy_without_its_practice()
-> anyhow::Result<()> {
    run("second_stores.py", "practice_and_payments").await
}

#[tokio::test]
async fn a_merge_takes_releases_that_the_operator_confirms() -> anyhow::Result<()> {
    run("second_stores.py", "real_decisions").await
}

#[tokio::test]
async fn a_move_keeps_the_decisions_of_a_copy_only_if_it_is_told_to() -> anyhow::Result<()> {
    run("second_stores.py", "live_decision").await
}

#[tokio::test]
async fn a_move_refills_a_copy_on_which_a_server_was_only_tried() -> anyhow::Result<()> {
    run("second_stores.py", "rehearsal").await
}
