//! Commands on a server or a store. The cost is the CPU time of the command, the server and the store.

use std::time::Duration;

use anyhow::Context as _;

use super::row::{Job, Row, Work};
use super::site::{ALL_KEYS, KEYS_OF_A_KIND, Meter, STUCK_KEYS, Site};
use super::{STORES, api};
use crate::stage::StoreKind;

/// How many keys a command changes at scale 1.
const CHANGED_KEYS: usize = 20;
const CHANGED: &str = "20/200 of 500/5,000 stuck keys";

/// What a command changes: the stuck keys of a new client.
struct Selection {
    client: String,
    labels: Vec<String>,
}

pub(super) fn rows() -> Vec<Row> {
    let version = |script, expected| command(StoreKind::Sqlite, script, expected);
    let job = Job("`psql --version`", version("psql --version", "psql"));
    let mut rows = vec![Row::new(
        "commands/version",
        ALL_KEYS,
        version("latchkey --version", "latchkey"),
        job,
    )];

    for (store_name, store) in STORES {
        for mut row in [reads(store), whole_store(store), changes(store)].into_iter().flatten() {
            row.name = format!("commands/{}/{store_name}", row.name);
            rows.push(row);
        }
    }
    rows
}

/// Any command has to start, and to call the server.
fn start(store: StoreKind) -> Work {
    command(store, "latchkey me", "operator")
}

fn reads(store: StoreKind) -> Vec<Row> {
    let job = Job("`me`, and reading the stuck keys", start(store) + api::read_stuck_keys(store));
    let row = |name, work| Row::new(name, STUCK_KEYS, work, job.clone());
    let as_many = Job("`me`, and reading as many keys", job.1.clone());

    let show = Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        let key = site.stuck_key().await?;
        let label = key["label"].as_str().context("no stuck key")?;
        run(site, &format!("latchkey keys show {label}"), label).await
    });
    let preview = |script| command(store, script, "--previewed");
    let rerun = preview("latchkey keys rerun --rule pay --status 422 --dry-run");
    let export = command(store, "latchkey audit --export", "resolve");
    vec![
        // Stuck keys are a reason to act, so the command fails.
        row("status", command(store, "latchkey status || true", "You must act")),
        row("list", command(store, "latchkey keys list --stuck", "order-")),
        row("show", show),
        row("release-preview", preview("latchkey keys release --rule pay --state held --dry-run")),
        Row::new("rerun-preview", "500/5,000 stored errors", rerun, as_many.clone()),
        Row::new("audit-export", "500/5,000 entries", export, as_many),
    ]
}

fn changes(store: StoreKind) -> Vec<Row> {
    const CONFIRMED: &str = "--reason checked --yes";

    let in_bulk = |action| {
        let calls = Work::new(async move |sites, scale| {
            let site = sites.filled(store, scale).await?;
            let Selection { client, labels } = Selection::new(site, scale).await?;
            let meter = Meter::start(&site.backend());
            site.change_keys(action, &client, labels.len()).await?;
            Ok(meter.stop())
        });
        Job("`me`, one list and one bulk call", start(store) + calls)
    };

    let by_filter = change(store, |_, Selection { client, .. }| {
        Ok(format!("latchkey keys release --client {client} --state held {CONFIRMED}"))
    });
    let by_name = change(store, |_, Selection { labels, .. }| {
        Ok(format!("latchkey keys release {} {CONFIRMED}", labels.join(" ")))
    });
    // A provider's file has all payments, and a tenth of them are stuck.
    let settle = change(store, |site, Selection { labels, .. }| {
        let others = (0..9 * labels.len()).map(|number| format!("other-{number}"));
        let orders = labels.iter().cloned().chain(others);
        let lines: String = orders.map(|order| format!("{order},captured\n")).collect();
        std::fs::write(site.stage.folder().join("paid.csv"), format!("order,status\n{lines}"))?;
        let columns = "--label '{order}' --column status --paid captured";
        Ok(format!("latchkey keys settle paid.csv {columns} {CONFIRMED}"))
    });

    vec![
        Row::new("settle", "200/2,000 lines, a tenth stuck", settle, in_bulk("resolve")),
        Row::new("release-by-filter", CHANGED, by_filter, in_bulk("release")),
        Row::new("release-by-name", CHANGED, by_name, in_bulk("release")),
    ]
}

fn whole_store(store: StoreKind) -> Vec<Row> {
    const BACKUP: &str = "latchkey store backup --store \"$STORE\"";
    const CHECK: &str = "latchkey store check --store \"$STORE\"";
    const VACUUM: &str = "sqlite3 backup.sqlite \"VACUUM INTO 'new.sqlite'\"";

    // The store's own tools: `dump` reads it, and `load` fills the store that `empty` has made.
    let (dump, load, empty, target) = match store {
        StoreKind::Sqlite => (
            "sqlite3 \"${STORE#sqlite:}\" \"VACUUM INTO 'new.sqlite'\"".to_owned(),
            VACUUM.to_owned(),
            "sqlite3 new.sqlite 'PRAGMA user_version'",
            "sqlite:new.sqlite",
        ),
        StoreKind::Redis => (
            format!("redis-cli -u \"$STORE\" SAVE; {VACUUM}"),
            format!("{VACUUM}; redis-cli -u \"$STORE\" EVAL \"{COPY_IN_REDIS}\" 0"),
            "redis-cli -u \"$STORE/1\" FLUSHDB SYNC",
            "$STORE/1",
        ),
        StoreKind::Postgres => (
            format!("pg_dump \"$STORE\" > dump.sql; {VACUUM}"),
            format!("{VACUUM}; pg_dump \"$STORE\" | psql -q \"${{STORE/postgres\\?/new?}}\""),
            "psql -q \"$STORE\" -c 'DROP DATABASE IF EXISTS new' -c 'CREATE DATABASE new'",
            "${STORE/postgres\\?/new?}",
        ),
    };

    let on_backup = |script: String, expected: &'static str| {
        Work::new(async move |sites, scale| {
            let site = sites.filled(store, scale).await?;
            let prepare = format!(
                "test -f backup.sqlite || {BACKUP} backup.sqlite; rm -f new.sqlite*; {empty}; rm -f new.sqlite"
            );
            site.shell(site.stage.folder(), &prepare).await?;
            run(site, &script, expected).await
        })
    };
    let (dump_name, load_name) = match store {
        StoreKind::Sqlite => ("`VACUUM INTO`", "`VACUUM INTO`"),
        StoreKind::Redis => ("`SAVE`, and `VACUUM INTO`", "`VACUUM INTO`, and `COPY` of each key"),
        StoreKind::Postgres => {
            ("`pg_dump`, and `VACUUM INTO`", "`VACUUM INTO`, and `pg_dump` into `psql`")
        }
    };
    let (dump, load) = (Job(dump_name, on_backup(dump, "")), Job(load_name, on_backup(load, "")));

    let row = |name, script, job| Row::new(name, ALL_KEYS, on_backup(script, "keys"), job);
    vec![
        row("backup", format!("{BACKUP} new.sqlite"), dump.clone()),
        Row::new("check-store", ALL_KEYS, on_backup(CHECK.to_owned(), "Keys"), dump),
        row("copy", format!("latchkey store copy sqlite:backup.sqlite \"{target}\""), load.clone()),
        row("restore", format!("latchkey store restore backup.sqlite --store \"{target}\""), load),
    ]
}

const COPY_IN_REDIS: &str =
    "for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('COPY', key, key, 'DB', 1) end";

fn command(store: StoreKind, script: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        run(sites.filled(store, scale).await?, script, expected).await
    })
}

/// Runs the script for a new selection, and checks that none of its keys stays stuck.
fn change(store: StoreKind, script: fn(&Site, &Selection) -> anyhow::Result<String>) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        let selection = Selection::new(site, scale).await?;
        let cost = run(site, &script(site, &selection)?, "").await?;

        let stuck = site.get("/keys?stuck=true&limit=1").await?.json()["total"].take();
        anyhow::ensure!(stuck == KEYS_OF_A_KIND * scale, "{stuck} keys are stuck");
        Ok(cost)
    })
}

async fn run(site: &Site, script: &str, expected: &str) -> anyhow::Result<Duration> {
    let meter = Meter::start(&site.backend());
    let ran = site.shell(site.stage.folder(), script).await?;
    Ok(meter.stop() + ran.cpu_if_printed(expected)?)
}

// === impl Selection ===

impl Selection {
    async fn new(site: &mut Site, scale: usize) -> anyhow::Result<Self> {
        let client = format!("selected-{}", site.new_numbers(1).start);
        let labels = site.pay(&client, 500, CHANGED_KEYS * scale).await?;
        Ok(Self { client, labels })
    }
}
