//! No gateway waits for a command, so commands wait longer for their store than servers do.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use latchkey_core::network::TIMEOUT_MS;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::chaos::{ChaosProxy, Line};
use latchkey_tests::tools::{Tools, output, program};

/// `url` has the word `ADDRESS` in place of the store's address.
async fn expect_commands_to_work(url: &str, port: u16) -> anyhow::Result<()> {
    let link = ChaosProxy::start(([127, 0, 0, 1], port).into()).await?;
    link.set_line(Line { round_trip_ms: TIMEOUT_MS.into(), ..Line::default() });
    let (latchkey, home) = (Tools::find()?.latchkey, tempfile::tempdir()?);
    let run = |arguments: &str| {
        let mut command = program(&latchkey);
        command.current_dir(&home).env("HOME", home.path()).env_remove("XDG_DATA_HOME");
        output(command.args(arguments.split(' ')))
    };

    let url = url.replace("ADDRESS", &link.address().to_string());
    assert!(run(&format!("init --store {url}"))?.starts_with("lk_"));
    assert!(run("token create --name ben --role viewer")?.starts_with("lk_"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_wait_for_a_redis_that_is_too_slow_for_gateways() -> anyhow::Result<()> {
    let redis = RedisServer::start(&["--appendonly", "yes"]).await;
    expect_commands_to_work("redis://ADDRESS", redis.port).await
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_wait_for_postgres_although_its_url_has_the_servers_timeout() -> anyhow::Result<()>
{
    let postgres = PostgresServer::start();
    let url = "postgres://postgres@ADDRESS/postgres?sslmode=disable&timeout_ms=400";
    expect_commands_to_work(url, postgres.port).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_says_that_it_waits_and_goes_on_when_the_store_answers() -> anyhow::Result<()> {
    let redis = RedisServer::start(&[]).await;
    let link = ChaosProxy::start(([127, 0, 0, 1], redis.port).into()).await?;
    link.hold();
    let mut command = program(&Tools::find()?.latchkey);
    command.args(["token", "list", "--store", &format!("redis://{}", link.address())]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;

    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.starts_with("Still waiting for the store")));
    link.pass();
    assert!(child.wait()?.success(), "{:?}", Vec::from_iter(lines));
    Ok(())
}
