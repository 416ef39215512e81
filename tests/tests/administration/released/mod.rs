//! The stores of earlier releases open with all their data.

mod clock;
mod collections;
mod dumps;
mod fingerprints;
mod newer_collections;
mod orders;
mod past;
mod shop;

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use hyper::Method;
use latchkey_harness::postgres::PostgresServer;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::stage::SECRET;
use serde_json::Value;

use crate::site::{SQLITE, Site, on, postgres_url, with};
use dumps::Dump;

const SERVE: &str =
    "exec latchkey serve --listen 127.0.0.1:0 --metrics-listen off --admin-listen off --store";

/// The last of these servers has almost two seconds to migrate thirteen keys.
const KILLS_MAX: u64 = 300;

/// Each key, what its body told the service to do, its state, and the status and text for its retry.
/// With status 0, the retry runs.
const KEYS: [(&str, &str, &str, u16, &str); 13] = [
    ("done", "ok", "", 201, r#"{"payment": 1}"#),
    ("declined", "decline", "", 402, r#"{"payment": 2}"#),
    ("big", "big", "", 409, "processed with status 201"),
    ("resolved", "500", "", 409, "processed with status 201"),
    ("answered", "500", "", 201, "by hand"),
    ("held", "500", "held", 409, "outcome-unknown"),
    ("dropped", "drop", "held", 409, "outcome-unknown"),
    ("exhausted", "500", "exhausted", 409, "attempts-exhausted"),
    // A server that has just started waits for one more lease.
    ("lost", "slow", "in_progress lost", 409, "idempotency-"),
    ("running", "slow", "in_progress lost", 409, "idempotency-"),
    ("later", "429", "retryable", 0, ""),
    ("released", "500", "retryable", 0, ""),
    ("failed-once", "500", "retryable", 0, ""),
];

async fn get(site: &Site<'_>, token: &Value, path: &str) -> anyhow::Result<Value> {
    let request = Request::new(Method::GET, &format!("/api/v1/{path}")).header("host", "localhost");
    let bearer = format!("Bearer {}", token.as_str().unwrap());
    let response = request.header("authorization", bearer).send(site.stage.admin()).await?;
    ensure!(response.status == 200, "{path}: {response}");
    Ok(response.json())
}

/// Sends the request again with which the release's gateway got `key`.
async fn retry(site: &Site<'_>, path: &str, key: &str, action: &str) -> anyhow::Result<Response> {
    let body = format!(r#"{{"amount": 1200, "key": "{key}", "do": "{action}"}}"#);
    send_until_answered(site, Request::post(path).key(key).bytes(body))
        .await
        .with_context(|| key.to_owned())
}

/// Adds the host and the content type of all recorded requests.
async fn send_until_answered(site: &Site<'_>, request: Request) -> anyhow::Result<Response> {
    let request = request.header("host", "api.example").header("content-type", "application/json");
    let answered =
        async || Ok(Some(request.send(site.stage.gateway()).await?).filter(|it| it.status != 503));
    latchkey_tests::wait::until("the gateway reaches the store", answered).await
}

async fn is_whole(site: &mut Site<'_>, url: &str, Dump { about, .. }: &Dump) -> anyhow::Result<()> {
    site.stage.server.kill();
    site.start_on(url, "store_must_exist = true").await?;
    let (operator, viewer) = (&about["operator"], &about["viewer"]);
    ensure!(
        get(site, operator, "me").await?["role"] == "operator"
            && get(site, viewer, "me").await?["role"] == "viewer"
    );
    let log = get(site, operator, "audit").await?["entries"].as_array().context("no log")?.clone();
    let actions: Vec<_> = log.iter().step_by(2).map(|it| &it["action"]).collect();
    ensure!(
        log.len() == 8 && actions == ["resolve", "resolve", "release", "create_token"],
        "{log:?}"
    );
    ensure!(log[..6].chunks(2).all(|it| it[0]["intent"] == it[1]["number"]), "{log:?}");
    let statistics = get(site, viewer, "statistics?minutes=60&spans=false").await?.to_string();
    ensure!(
        statistics.contains(r#""first_executions":11"#) && statistics.contains(r#""failures":9"#),
        "{statistics}"
    );
    ensure!(site.stage.counted("holds").await? == 5);
    has_its_keys(site, about).await
}

async fn has_its_keys(site: &Site<'_>, about: &Value) -> anyhow::Result<()> {
    let open =
        get(site, &about["operator"], "keys").await?["keys"].as_array().context("no keys")?.clone();
    for (name, action, states, status, text) in KEYS {
        let key = format!("{}-{name}", about["key_prefix"].as_str().unwrap());
        let state = open.iter().find(|it| it["key"] == key).and_then(|it| it["state"].as_str());
        ensure!(states.split(' ').any(|it| it == state.unwrap_or("")), "{key} is {state:?}");
        let path =
            if ["exhausted", "failed-once"].contains(&name) { "/orders" } else { "/payments" };
        let response = retry(site, path, &key, action).await?;
        let ran = !response.is_replayed() && response.problem().is_none();
        let is_right =
            response.status == status && String::from_utf8_lossy(&response.body).contains(text);
        ensure!(if ran { status == 0 } else { is_right }, "{key}: {response}");
    }
    Ok(())
}

/// Kills servers later and later after they have begun to migrate, until one has nothing left to do.
fn interrupt(site: &Site<'_>, url: &str) -> anyhow::Result<()> {
    for round in 0..KILLS_MAX {
        let mut serve = site.shell(&format!("{SERVE} {url}"))?;
        let mut server = serve.env("LATCHKEY_SECRET", SECRET).stderr(Stdio::piped()).spawn()?;
        let log = std::io::BufReader::new(server.stderr.as_mut().context("no log")?);
        let mut lines = std::io::BufRead::lines(log).map_while(Result::ok);
        let first = lines.find(|it| {
            ["migrating", "store opened", "cannot"].iter().any(|word| it.contains(word))
        });
        std::thread::sleep(Duration::from_micros(20 * round * round));
        server.kill().and_then(|()| server.wait())?;
        if !first.as_ref().is_some_and(|it| it.contains("migrating")) {
            println!("{url}: killed {round} times");
            ensure!(
                round > 0 && first.as_ref().is_some_and(|it| it.contains("store opened")),
                "{first:?}"
            );
            return Ok(());
        }
    }
    bail!("{KILLS_MAX} servers have begun to migrate {url}, and none has finished")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_store_of_each_release_opens_whole_also_if_its_migration_is_interrupted() {
    // To the gateway, each change of store is a loss.
    with(SQLITE, "continue", async |site| {
        for (release, is_interrupted) in [("ee00a7c", false), ("ee00a7c", true), ("0e6f6bf", false)]
        {
            let [file, commands] = ["sqlite.sql", "redis.txt"].map(|it| Dump::read(release, it));
            let (path, redis) = (
                site.stage.folder().join(format!("{release}-{is_interrupted}")),
                commands.in_redis().await,
            );
            for (url, dump) in [
                (file.in_sqlite(&path), file),
                (format!("redis://127.0.0.1:{}", redis.port), commands),
            ] {
                if is_interrupted {
                    interrupt(site, &url)?;
                }
                is_whole(site, &url, &dump).await.with_context(|| format!("{release} in {url}"))?;
            }
        }
        let (dump, postgres) = (Dump::read("0e6f6bf", "postgres.sql"), PostgresServer::start());
        postgres.run(&dump.text).await;
        is_whole(site, &postgres_url(&postgres), &dump).await?;
        let kept = rusqlite::Connection::open(site.stage.folder().join("ee00a7c-true.format-1"))?;
        let records: u64 = kept.query_row("SELECT count(*) FROM records", [], |row| row.get(0))?;
        ensure!(records == 13, "the file of the first format has {records} records");
        site.run("! grep -q 'by hand' ee00a7c-true").map(drop).context("a response is in the clear")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_of_a_release_without_a_chain_is_not_covered_but_not_flawed() {
    on(SQLITE, async |site| {
        for release in ["ee00a7c", "0e6f6bf"] {
            can_be_accepted(site, release).await.context(release)?;
        }
        Ok(())
    })
    .await;
}

async fn can_be_accepted(site: &mut Site<'_>, release: &str) -> anyhow::Result<()> {
    let path = site.stage.folder().join(release);
    let url = Dump::read(release, "sqlite.sql").in_sqlite(&path);
    // Only a server migrates a store of the first format.
    site.stage.server.kill();
    site.start_on(&url, "").await?;
    let latchkey = format!("LATCHKEY_SECRET='{SECRET}' latchkey");
    let verify = format!("{latchkey} audit verify --store '{url}'");
    site.fails(&verify, 5, "has no chain yet")?;
    site.run(&format!("{latchkey} token create --name ben --role viewer --store '{url}'"))?;
    // Anybody who can write to the store can make a log look like this one.
    site.fails(&verify, 5, "latchkey audit accept")?;
    let found: Value = serde_json::from_str(&site.run(&format!("{verify} --json || true"))?)?;
    let old_entries = found["uncovered"][0]["entries"].as_u64().context("no old entries")?;
    ensure!(found["entries"] == 1 && found["failures"] == old_entries, "{found}");

    let accept = format!("{latchkey} audit accept --reason upgraded --store '{url}'");
    site.fails(&format!("{accept} 0123"), 1, "does not fit")?;
    site.run(&format!("{accept} {}", found["accept_code"]))?;
    // The new token and the acceptance have entries too.
    ensure!(site.json(&verify)?["entries"] == old_entries + 2);

    let file = rusqlite::Connection::open(path)?;
    let delete = "DELETE FROM entries WHERE instr(CAST(value AS TEXT), '\"action\":\"release\"')";
    ensure!(file.execute(delete, [])? > 0);
    site.fails(&verify, 1, "is not intact")?;
    site.fails(&format!("{accept} {}", found["accept_code"]), 1, "is not intact")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_cannot_be_migrated_is_not_taken_for_an_empty_one() {
    on(SQLITE, async |site| {
        site.stage.server.kill();
        let (path, redis) =
            (site.stage.folder().join("old"), Dump::read("ee00a7c", "redis.txt").in_redis().await);
        let urls = [Dump::read("ee00a7c", "sqlite.sql").in_sqlite(&path), redis.url("")];
        for url in &urls {
            site.fails(
                &format!("LATCHKEY_SECRET=not-{SECRET} {SERVE} '{url}'"),
                1,
                "lacks the gateways' secret \"1\"",
            )?;
            site.fails(&format!("latchkey token list --store '{url}'"), 3, "That migrates it")?;
        }
        let old_server = rusqlite::Connection::open(&path)?;
        old_server.execute("UPDATE records SET record = substr(record, 1, 99) WHERE id = 9", [])?;
        // As in an old server, this drops the lock on the file.
        drop(std::fs::File::open(path)?);
        site.cannot_start_on(&urls[0], "", "Stop the old server").await?;
        drop(old_server);
        redis.tell("HSET lk:{1}:r:1f head damaged").await;
        for url in &urls {
            site.cannot_start_on(url, "", "is damaged. Restore a backup").await?;
        }
        // What each script of an old server begins with.
        let stamp = redis::cmd("EVAL")
            .arg("return type(redis.pcall('SET', 'lk:{0}:clock', 1, 'GET'))")
            .arg(0)
            .take();
        ensure!(redis.ask::<String>(&stamp).await == "string", "old servers go on");
        redis.tell("DEL lk:{1}:r:1f").await;
        site.start_on(&urls[1], "").await?;
        ensure!(redis.ask::<String>(&stamp).await == "table", "old servers get an error");
        Ok(())
    })
    .await;
}
