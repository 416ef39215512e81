//! An administrator runs every command of "Run a store", on each store, with the rights that it names.

use std::cell::RefCell;
use std::collections::BTreeSet;

use anyhow::ensure;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::manual::commands;
use latchkey_tests::tools::{fetched, fetched_or_skip};

use crate::site::{Paid, REJECTS, SQLITE, Site, on, with_postgres};

const PAGE: &str = include_str!("../../../docs/stores.md");

/// The blocks of commands that have run.
#[derive(Default)]
struct Reader(RefCell<BTreeSet<&'static str>>);

impl Reader {
    /// Runs a block under `heading`, after a line that says where things are.
    fn run(
        &self,
        site: &Site<'_>,
        before: &str,
        heading: &str,
        block: usize,
    ) -> anyhow::Result<String> {
        let block = commands(PAGE, heading)?[block];
        self.0.borrow_mut().insert(block);
        let printed = site.run(&format!("PASSWORD=secret\n{before}\n{block}"))?;
        ensure!(!printed.contains("ERR"), "{printed}");
        Ok(printed)
    }

    async fn moves(&self, site: &mut Site<'_>, old: &mut String, new: &str) -> anyhow::Result<()> {
        site.stage.server.end().await?;
        self.run(site, &format!("OLD_URL='{old}' NEW_URL='{new}'"), "Move to another store", 0)?;
        new.clone_into(old);
        site.start_on(new, "").await
    }

    async fn recovers(
        &self,
        site: &Site<'_>,
        paid: &[Paid],
        empty: impl AsyncFnOnce(),
    ) -> anyhow::Result<()> {
        site.keeps(paid).await?;
        self.run(site, "rm -f backup.sqlite", "Back up", 0)?;
        empty().await;
        site.shows("store_loss_open", 1).await?;
        let printed = self.run(site, "", "If the store has lost data", 0)?;
        ensure!(
            printed.starts_with("Restored 20 keys") && printed.contains("Acknowledged"),
            "{printed}"
        );
        site.keeps(paid).await?;
        site.shows("store_loss_open", 0).await?;
        let size = self.run(site, "", "How large", 0)?;
        ensure!(size.lines().any(|it| it.split_whitespace().take(2).eq(["keys", "20"])), "{size}");
        ensure!(site.twice().await?.is_empty());
        Ok(())
    }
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
        let (reader, mut url) = (Reader::default(), SQLITE.to_owned());
        let paid = site.pay(REJECTS, "order", 20).await?;
        let file = rusqlite::Connection::open(site.stage.folder().join("state.sqlite"))?;
        reader
            .recovers(site, &paid, async move || file.execute_batch("DELETE FROM entries").unwrap())
            .await?;

        site.run("echo secret > password")?;
        for redis in &mut servers {
            reader.moves(site, &mut url, &redis.url("")).await?;
            let client =
                format!("redis-cli() {{ '{}' -p {} \"$@\"; }}", redis_cli.display(), redis.port);
            reader.run(site, &client, "Redis and Valkey", 0)?;
            redis.kill();
            redis.restart().await;
            site.stage.server.end().await?;
            url = redis.url("?password_file=password").replace("//", "//latchkey@");
            site.start_on(&url, "").await?;
            reader.recovers(site, &paid, async || redis.tell("FLUSHALL").await).await?;
        }

        reader.run(site, &with_postgres(&postgres), "Postgres", 0)?;
        reader.moves(site, &mut url, &postgres.url("latchkey", "sslmode=disable")).await?;
        postgres.run("REASSIGN OWNED BY latchkey TO postgres").await;
        reader.run(site, &with_postgres(&postgres), "Postgres", 1)?;
        reader
            .recovers(site, &paid, async || drop(postgres.run("TRUNCATE latchkey.entries").await))
            .await?;
        ensure!(reader.0.borrow().len() == PAGE.matches("```sh").count(), "a block has not run");
        Ok(())
    })
    .await;
}
