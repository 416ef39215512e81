//! An administrator runs the manual's commands for stores, on each store, with the rights that it names.

use anyhow::{Context as _, ensure};
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::manual::snippet;
use latchkey_tests::tools::{fetched, fetched_or_skip};

use crate::site::{Paid, REJECTS, SQLITE, Site, on, with_postgres};

const GO_LIVE: &str = include_str!("../../../docs/go-live.md");
const BACKUPS: &str = include_str!("../../../docs/backups.md");
const PERFORMANCE: &str = include_str!("../../../docs/performance.md");

/// The commands between `heading` and the next heading, without the output that the page shows.
fn commands(page: &str, heading: &str) -> anyhow::Result<String> {
    let (_, rest) = page.split_once(&format!("## {heading}\n")).context(heading.to_owned())?;
    let section = rest.split("\n##").next().unwrap_or_default().replace("\\\n", "");
    let mut lines: Vec<&str> = Vec::new();
    for block in section.split("```").skip(1).step_by(2) {
        match block.strip_prefix("sh\n") {
            Some(script) => lines.extend(script.lines()),
            None => lines.extend(block.lines().filter_map(|line| line.strip_prefix("$ "))),
        }
    }
    ensure!(!lines.is_empty(), "no commands under `{heading}`");
    Ok(lines.join("\n"))
}

/// Runs a section's commands, after a line that says where things are.
fn follow(site: &Site<'_>, before: &str, page: &str, heading: &str) -> anyhow::Result<String> {
    run(site, before, &commands(page, heading)?)
}

fn run(site: &Site<'_>, before: &str, script: &str) -> anyhow::Result<String> {
    let printed = site.run(&format!("PASSWORD=secret\n{before}\n{script}"))?;
    ensure!(!printed.contains("ERR"), "{printed}");
    Ok(printed)
}

async fn moves(site: &mut Site<'_>, old: &mut String, new: &str) -> anyhow::Result<()> {
    site.stage.server.end().await?;
    site.run(&format!("latchkey store copy '{old}' '{new}'"))?;
    new.clone_into(old);
    site.start_on(new, "").await
}

async fn recovers(site: &Site<'_>, paid: &[Paid], empty: impl AsyncFnOnce()) -> anyhow::Result<()> {
    site.keeps(paid).await?;
    follow(site, "rm -f backup.sqlite", BACKUPS, "Back up")?;
    empty().await;
    site.shows("store_loss_open", 1).await?;
    let printed = follow(site, "", BACKUPS, "If the store has lost data")?;
    ensure!(
        printed.starts_with("Restored 20 keys") && printed.contains("Acknowledged"),
        "{printed}"
    );
    site.keeps(paid).await?;
    site.shows("store_loss_open", 0).await?;
    let size = follow(site, "", PERFORMANCE, "What the store needs")?;
    ensure!(size.lines().any(|it| it.split_whitespace().take(2).eq(["keys", "20"])), "{size}");
    ensure!(site.twice().await?.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_works_as_it_stands() {
    let Some(redis_cli) = fetched_or_skip("redis-cli", "the commands of docs/stores.md") else {
        return;
    };
    let valkey = RedisServer::start_program(&fetched(&["valkey"]).unwrap(), &[]).await;
    let (mut servers, postgres) =
        ([RedisServer::start(&[]).await, valkey], PostgresServer::start());
    on(SQLITE, async |site| {
        let mut url = SQLITE.to_owned();
        let paid = site.pay(REJECTS, "order", 20).await?;
        let file = rusqlite::Connection::open(site.stage.folder().join("state.sqlite"))?;
        recovers(site, &paid, async move || file.execute_batch("DELETE FROM entries").unwrap())
            .await?;

        site.run("echo secret > password")?;
        for redis in &mut servers {
            moves(site, &mut url, &redis.url("")).await?;
            let client =
                format!("redis-cli() {{ '{}' -p {} \"$@\"; }}", redis_cli.display(), redis.port);
            run(site, &client, &snippet("docs/stores.md", "Redis and Valkey", "sh")?)?;
            redis.kill();
            redis.restart().await;
            site.stage.server.end().await?;
            url = redis.url("?password_file=password").replace("//", "//latchkey@");
            site.start_on(&url, "").await?;
            recovers(site, &paid, async || redis.tell("FLUSHALL").await).await?;
        }

        // The harness uses the default database. The page's own test uses the one of the recipe.
        let client = with_postgres(&postgres) + r#"psql() { command psql "${@/ON DATABASE latchkey/ON DATABASE postgres}" -d postgres; }"#;
        follow(site, &client, GO_LIVE, "Create a database")?;
        moves(site, &mut url, &postgres.url("latchkey", "sslmode=disable")).await?;
        postgres.run("REASSIGN OWNED BY latchkey TO postgres").await;
        run(site, &client, &snippet("docs/stores.md", "Tables of another owner", "sh")?)?;
        recovers(site, &paid, async || drop(postgres.run("TRUNCATE latchkey.entries").await))
            .await?;
        Ok(())
    })
    .await;
}
