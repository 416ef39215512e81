//! The record of requests that may have run twice, and the files for auditors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use latchkey_core::time::StoreTime;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_harness::sizes::size;
use latchkey_state::duplicates::{Duplicate, List};
use latchkey_state::{Driver, StoreUrl};
use latchkey_tests::scenario::{check_status, pay};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;

use crate::site::{SQLITE, Site, postgres_url, with_rules};

/// More than any test has.
const ENTRIES_MAX: usize = 1_000;

const CLIENTS: usize = 8;

const DUPLICATES: &str = "latchkey duplicates --token-file token";

/// A line of a CSV file, by the names of its columns.
type Line = BTreeMap<String, String>;

fn with_labels(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["label"] = "reference".into();
    // An order that loses its lease would run once more, and have two entries.
    setup.be_patient()
}

/// Creates anna's token, and lets `count` orders fail once and then run again. Each has exactly one entry.
async fn run_twice(site: &Site<'_>, count: usize) -> anyhow::Result<()> {
    site.run("latchkey token create --name anna --role operator > token")?;
    let one = async |number: usize| {
        let request = pay("/orders/flaky?status=500&times=1", &format!("order-{number}"));
        site.send(&request).await?;
        check_status(&site.send(&request).await?, 201)
    };
    stream::iter(0..count).map(one).buffer_unordered(CLIENTS).try_collect::<()>().await?;
    let lines = until("the server has the token and all entries", async || {
        let lines = csv(site, DUPLICATES)?;
        Ok((labels(&lines).len() == count).then_some(lines))
    })
    .await?;
    ensure!(lines.len() == count, "{} entries for {count} orders", lines.len());
    Ok(())
}

fn labels(lines: &[Line]) -> BTreeSet<&String> {
    lines.iter().map(|line| &line["Label"]).collect()
}

/// The lines that `command` prints with `--csv`. No cell of these tests has a comma.
fn csv(site: &Site<'_>, command: &str) -> anyhow::Result<Vec<Line>> {
    let file = site.run(&format!("{command} --csv"))?;
    let mut lines = file.strip_prefix('\u{feff}').context("no byte order mark")?.lines();
    let cells = |line: &str| line.split(',').map(str::to_owned).collect::<Vec<_>>();
    let columns = cells(lines.next().context("no header")?);
    Ok(lines.map(|line| columns.iter().cloned().zip(cells(line)).collect()).collect())
}

/// Opens a store as the site's commands do, whose files are in the stage's folder.
async fn open(site: &Site<'_>, url: &str) -> anyhow::Result<Arc<Driver>> {
    let url: StoreUrl = match url.strip_prefix("sqlite:") {
        Some(file) => StoreUrl::sqlite(&site.stage.folder().join(file)),
        None => url.parse().map_err(anyhow::Error::msg)?,
    };
    Ok(latchkey_state::open(&url.patient()).await?)
}

async fn stored(site: &Site<'_>, url: &str) -> anyhow::Result<Vec<Duplicate>> {
    let (driver, list) = (open(site, url).await?, List::Suspected);
    let page = driver
        .bookkeeping()
        .duplicates
        .page(list, list.before(StoreTime(u64::MAX)), ENTRIES_MAX)
        .await?;
    page.into_iter().map(|listed| listed.duplicate.context("unreadable")).collect()
}

fn days_earlier(entry: &Duplicate, days: u64) -> Duplicate {
    let earlier = Duration::from_hours(24 * days);
    let (at_us, created_at_us) = (entry.at_us.minus(earlier), entry.created_at_us.minus(earlier));
    Duplicate { at_us, created_at_us, ..entry.clone() }
}

/// Redis and Postgres have the machine's clock. So the test moves the entries into the past, and returns them.
/// It adds one entry that is older than the audit log's 400 days.
async fn let_forty_days_pass(site: &Site<'_>, url: &str) -> anyhow::Result<Vec<Duplicate>> {
    let entries = stored(site, url).await?;
    let driver = open(site, url).await?;
    let duplicates = &driver.bookkeeping().duplicates;
    while !stored(site, url).await?.is_empty() {
        duplicates.trim(StoreTime(u64::MAX)).await?;
    }
    let aged: Vec<_> = entries.iter().map(|entry| days_earlier(entry, 40)).collect();
    duplicates.write(aged.clone()).await?;
    duplicates.write(vec![days_earlier(&entries[0], 401)]).await?;
    Ok(aged)
}

fn utc(at_us: u64, format: &str) -> anyhow::Result<String> {
    Ok(jiff::Timestamp::from_microsecond(at_us.try_into()?)?.strftime(format).to_string())
}

async fn each_is_in_the_file_once(url: &str) {
    let count = size(120, 600);
    with_rules(url, with_labels, async |site| {
        run_twice(site, count).await?;
        let upstream_keys = site.twice().await?;
        site.stage.server.end().await?;
        let newest_first = let_forty_days_pass(site, url).await?;

        site.stage.server.start_again().await?;
        until("the sweep has deleted the entry that is too old", async || {
            Ok((csv(site, DUPLICATES)?.len() == count).then_some(()))
        })
        .await?;
        site.stage.server.kill();
        site.stage.server.start_again().await?;

        let from = utc(newest_first[newest_first.len() - 1].at_us.0, "%Y-%m-%d")?;
        let to = utc(newest_first[0].at_us.0, "%Y-%m-%d")?;
        let export = format!("{DUPLICATES} --from {from} --to {to}");
        let lines = until("the server answers", async || csv(site, &export).map(Some)).await?;
        ensure!(labels(&lines).len() == count, "{} labels", labels(&lines).len());
        ensure!(lines.len() == count, "{} lines", lines.len());
        for (entry, line) in newest_first.iter().zip(&lines) {
            ensure!(line["Cause"].starts_with("Retried after"), "{line:?}");
            let upstream_key = upstream_keys.get(&entry.label).context("not in the ledger")?;
            let expected = [
                ("Client", "acme".to_owned()),
                ("Rule", "orders".to_owned()),
                ("Upstream key", upstream_key.clone()),
                ("Label", entry.label.clone()),
                ("Time (UTC)", utc(entry.at_us.0, "%Y-%m-%d %H:%M:%S")?),
                ("First sent (UTC)", utc(entry.created_at_us.0, "%Y-%m-%d %H:%M:%S")?),
            ];
            for (column, value) in expected {
                ensure!(line[column] == value, "{column} is not {value}: {line:?}");
            }
        }
        let next_day = utc(newest_first[0].at_us.plus(Duration::from_hours(24)).0, "%Y-%m-%d")?;
        ensure!(csv(site, &format!("{DUPLICATES} --from {next_day}"))?.is_empty());
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_duplicate_of_forty_days_ago_is_exported_once_from_sqlite() {
    each_is_in_the_file_once(SQLITE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_duplicate_of_forty_days_ago_is_exported_once_from_redis() {
    let redis = RedisServer::start(&[]).await;
    each_is_in_the_file_once(&redis.url("")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_duplicate_of_forty_days_ago_is_exported_once_from_postgres() {
    let postgres = PostgresServer::start();
    each_is_in_the_file_once(&postgres_url(&postgres)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_list_of_duplicates_says_so_and_a_note_reaches_both_files_a_backup_and_a_copy() {
    let redis = RedisServer::start(&[]).await;
    with_rules(SQLITE, with_labels, async |site| {
        let count = 101;
        run_twice(site, count).await?;
        let first_page = site.json(DUPLICATES)?;
        let next = first_page["next"].as_str().context("no next page")?;
        let list = site.run(&format!("{DUPLICATES} 2>&1"))?;
        ensure!(list.matches("Retried after").count() == 100, "{list}");
        ensure!(list.contains(&format!("This list is cut. More: --before {next}.")), "{list}");
        let rest = site.run(&format!("{DUPLICATES} --before {next} 2>&1"))?;
        ensure!(rest.lines().skip(1).count() == count - 100 && !rest.contains("is cut"), "{rest}");

        let entry = &first_page["entries"][0];
        let (id, label) = (&entry["id"], entry["label"].as_str().context("no label")?);
        let check = format!("latchkey duplicates check {id} --token-file token --note");
        site.run(&format!("{check} =refunded"))?;
        let again = site.run(&format!("{check} later 2>&1"))?;
        ensure!(again.contains("checked before") && again.contains("=refunded"), "{again}");
        ensure!(csv(site, &format!("{DUPLICATES} --unchecked"))?.len() == count - 1);

        let found = csv(site, &format!("{DUPLICATES} --search {label}"))?;
        ensure!(found.iter().all(|line| line["Label"] == label), "{found:?}");
        ensure!(found[0]["Checked by"] == "anna" && found[0]["Note"] == "'=refunded", "{found:?}");
        let audit = "latchkey audit --token-file token --action check_duplicate";
        let decisions = csv(site, audit)?;
        ensure!(decisions.len() == 1, "{decisions:?}");
        let cells = ["User", "Result", "Reason", "Label", "Client", "Rule"];
        let cells = cells.map(|column| decisions[0][column].as_str());
        ensure!(cells == ["anna", "done", "'=refunded", label, "acme", "orders"], "{cells:?}");
        ensure!(csv(site, &format!("{audit} --to 2020-01-01"))?.is_empty());

        site.run("latchkey store backup backup")?;
        site.stage.server.end().await?;
        let (restored, copy) = ("sqlite:restored.sqlite", redis.url(""));
        site.run(&format!("latchkey store restore backup --store {restored}"))?;
        site.run(&format!("latchkey store copy {SQLITE} '{copy}'"))?;
        let original = stored(site, SQLITE).await?;
        ensure!(original.len() == count && original[0].check.is_some());
        for url in [restored, copy.as_str()] {
            ensure!(stored(site, url).await? == original, "{url} has other entries");
        }
        Ok(())
    })
    .await;
}
