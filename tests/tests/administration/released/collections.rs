//! Since 0.3.0, the stores of a release have entries in each collection that it writes. All of them are
//! still read.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{OUTCOME_UNKNOWN, check_problem};
use latchkey_tests::stage::Setup;
use serde_json::{Value, json};

use super::fingerprints::rules_for_fingerprints;
use super::newer_collections::{Notifications, rule_for_events};
use super::orders::rule_for_orders;
use super::past::{self, Past, has};
use super::shop::rules_for_the_shop;
use super::{get, has_its_keys, retry};
use crate::site::{SQLITE, Site, postgres_url, with_rules};

impl Past {
    async fn opens_whole(&self, site: &mut Site<'_>, url: &str) -> anyhow::Result<()> {
        site.stage.server.kill();
        // A gateway that remembers the stage's own store would report a loss.
        site.stage.gateway_process().kill();
        // Before a server can add anything.
        self.is_intact(site, url)?;
        site.stage.server.set_variables(&self.clock.variables);
        let notifications = Notifications::receive().await?;
        site.start_on(url, &format!("store_must_exist = true\n{}", notifications.setting)).await?;
        self.shows_what_happened(site).await?;
        self.gives_the_same_access(site).await?;
        site.stage.gateway_process().start_again().await?;
        if self.has_a_shop() {
            self.keeps_its_shop(site).await?;
        }
        self.has_its_labels_and_settlement(site).await?;
        self.has_its_proposal(site).await?;
        if self.has_newer_collections() {
            self.reads_newer_collections(site, &notifications).await?;
        }
        has_its_keys(site, &self.dump.about).await?;
        if self.has_orders() {
            self.keeps_its_orders(site).await?;
        }
        self.matches_its_fingerprints(site).await?;
        let observed = retry(site, "/direct", &self.key("observed"), "ok").await?;
        ensure!(observed.status == 409, "an observed request ran again: {observed}");
        has(&get(site, &self.dump.about["operator"], "store").await?, &json!({ "loss": null }))?;
        self.verifies(site, url).map(drop).context("the chain does not go on")
    }

    /// Checks that the chain still has the dump's last link, and returns the number of entries.
    fn verifies(&self, site: &Site<'_>, url: &str) -> anyhow::Result<Value> {
        let verify = format!("audit verify --known {} --store '{url}'", self.text("audit_link"));
        let mut verified = self.latchkey(site, &verify)?;
        has(&verified, &json!({ "has_known": true, "checked_signatures": true, "failures": 0 }))?;
        Ok(verified["entries"].take())
    }

    fn is_intact(&self, site: &Site<'_>, url: &str) -> anyhow::Result<()> {
        let about = &self.dump.about;
        ensure!(self.verifies(site, url)? == about["audit_entries"]);
        let checked = self.latchkey(site, &format!("store check --store '{url}'"))?;
        has(&checked, &json!({ "id": about["store_id"], "loss": null }))?;
        has(&checked, &json!({ "keys": about["keys"], "open_keys": about["open_keys"] }))?;
        ensure!(checked["unreadable"] == json!([]), "{checked}");
        self.latchkey(site, &format!("store backup backup.sqlite --store '{url}'"))?;
        let backup = rusqlite::Connection::open(site.stage.folder().join("backup.sqlite"))?;
        let list = "SELECT DISTINCT collection FROM entries ORDER BY 1";
        let copied: Vec<u64> =
            backup.prepare(list)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
        drop(backup);
        site.run("rm backup.sqlite*")?;
        ensure!(json!(copied) == about["collections"], "a backup has {copied:?}");
        Ok(())
    }

    async fn shows_what_happened(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let budget =
            json!({ "rule": "budgeted", "window_s": 3600, "spent": 1, "raise": { "per_s": 7 } });
        let event = json!({ "client": "stripe", "reason": "key_missing", "deliveries": 1 });
        let observed = json!({ "observed_as": "prevented", "request": "POST /direct" });
        let observed_requests = self.dump.about["observed_requests"].as_u64().unwrap_or(2);
        let observed_day = json!({ "requests": observed_requests });
        let reused = json!({ "reason": "idempotency-key-reused", "requests": 1 });
        let counted = json!({ "rule": "budgeted", "first_executions": 1, "re_executions": 1 });
        let requests = &self.dump.about["client_requests"];
        for (path, expected) in [
            ("audit", json!({ "entries": [{ "action": "share_report", "actor": "anna" }] })),
            ("budgets", json!({ "budgets": [budget] })),
            ("conflicts", json!({ "keys": [{ "rule": "payments", "mismatches": 1 }] })),
            ("observations", json!({ "day": observed_day, "requests": [observed] })),
            ("refused-events", json!({ "events": [event] })),
            ("report?client=acme", json!({ "requests": requests, "rejected": [reused] })),
            ("sessions", json!({ "sessions": [{ "actor": "viv", "role": "viewer" }] })),
            ("statistics?minutes=60&spans=false", json!({ "wholes": [counted] })),
        ] {
            has(&get(site, &self.dump.about["operator"], path).await?, &expected).context(path)?;
        }
        let reused = self.latchkey(site, &format!("keys show {}", self.key("done")))?;
        has(&reused, &json!({ "state": "completed", "mismatches": 1 }))
    }

    async fn gives_the_same_access(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let (about, admin) = (&self.dump.about, site.stage.admin());
        let operator = json!({ "actor": "anna", "role": "operator", "may_see_bodies": true });
        has(&get(site, &about["operator"], "me").await?, &operator)?;
        let viewer = json!({ "actor": "viv", "role": "viewer" });
        has(&get(site, &about["viewer"], "me").await?, &viewer)?;
        let me = || Request::new(Method::GET, "/api/v1/me").header("host", admin.to_string());
        let revoked = me().header("authorization", format!("Bearer {}", self.text("revoked")));
        ensure!(revoked.send(admin).await?.status == 401, "a revoked token works");
        let cookie = format!("latchkey_session_{}={}", admin.port(), self.text("session"));
        has(&me().header("cookie", cookie).send(admin).await?.json(), &viewer)?;
        let link = Request::new(Method::GET, self.text("report_link")).header("host", "localhost");
        let report = link.send(admin).await?;
        let is_report = String::from_utf8_lossy(&report.body).contains("idempotency-key-reused");
        ensure!(report.status == 200 && is_report, "{report}");
        Ok(())
    }

    async fn has_its_labels_and_settlement(&self, site: &Site<'_>) -> anyhow::Result<()> {
        // Only the index leads from a label to a completed key.
        for (label, state) in
            [("INV-1001", "completed"), ("INV-1002", "completed"), ("INV-1003", "retryable")]
        {
            let key = self.latchkey(site, &format!("keys show {label}"))?;
            has(&key, &json!({ "label": label, "state": state }))?;
        }
        let list = get(site, &self.dump.about["operator"], "settlements").await?;
        let settlement = &list["settlements"][0];
        has(settlement, &json!({ "name": "provider.csv", "state": "done", "done": 2 }))?;
        let path = format!("/api/v1/settlements/{}/result", settlement["id"].as_str().unwrap());
        let request = Request::new(Method::GET, &path).header("host", "localhost");
        let request = request.header("authorization", format!("Bearer {}", self.text("operator")));
        let result = request.send(site.stage.admin()).await?;
        for line in ["INV-1002,captured,pay_1002,resolved", "INV-1003,failed,pay_1003,released"] {
            ensure!(String::from_utf8_lossy(&result.body).contains(line), "{result}");
        }
        let paid = retry(site, "/payments", &self.key("settled-paid"), "500").await?;
        ensure!(paid.is_replayed() && paid.json()["payment"] == "pay_1002", "{paid}");
        let unpaid = retry(site, "/payments", &self.key("settled-unpaid"), "500").await?;
        ensure!(!unpaid.is_replayed() && unpaid.problem().is_none(), "{unpaid}");
        Ok(())
    }

    async fn has_its_proposal(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let key = self.key("proposed");
        let proposal =
            json!({ "actor": "anna", "action": "release", "reason": "checked with the provider" });
        let shown = self.latchkey(site, &format!("keys show {key}"))?;
        has(&shown["proposal"], &proposal)?;
        // Only the text has the proposal's id.
        let token = self.text("second_operator");
        let text = site.run(&format!("LATCHKEY_ADMIN_TOKEN={token} latchkey keys show {key}"))?;
        let id = text.lines().find_map(|it| it.strip_prefix("Proposal id: "));
        let id = id.context("the proposal has no id")?;
        check_problem(&retry(site, "/direct", &key, "500").await?, 409, OUTCOME_UNKNOWN)?;
        self.latchkey(site, &format!("keys approve {key} --proposal {id} --reason agreed --yes"))?;
        let released = retry(site, "/direct", &key, "500").await?;
        ensure!(!released.is_replayed() && released.problem().is_none(), "{released}");
        Ok(())
    }
}

/// One stage opens the dumps of all releases in turn.
async fn on_one_stage(proof: impl AsyncFnOnce(&mut Site<'_>) -> anyhow::Result<()>) {
    let rules = |setup: &mut Setup| {
        setup.rule("payments")["on_store_loss"] = "reject".into();
        let rules = setup.filter["rules"].as_array_mut().context("no rules")?;
        rules.extend([rule_for_events(), rule_for_orders()]);
        rules.extend(rules_for_the_shop());
        rules.extend(rules_for_fingerprints());
        Ok(())
    };
    with_rules(SQLITE, rules, proof).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_collection_is_read_from_sqlite() {
    on_one_stage(async |site| {
        for release in past::releases() {
            let past = Past::of(&release, "sqlite.sql");
            let path = site.stage.folder().join(&release);
            let url = past.dump.in_sqlite(&path);
            // With its entry put back, only the list of revoked tokens keeps this token out.
            rusqlite::Connection::open(path)?.execute_batch(past.text("revoked_row"))?;
            past.opens_whole(site, &url).await.context(release)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_collection_is_read_from_redis() {
    on_one_stage(async |site| {
        for release in past::releases() {
            let past = Past::of(&release, "redis.txt");
            // That thread waits until a time of day, which to the kernel would always be over.
            let mut redis = RedisServer::start(&["--jemalloc-bg-thread", "no"]).await;
            redis.kill();
            redis.set_variables(&past.clock.variables);
            redis.restart().await;
            past.dump.fill(&redis).await;
            past.opens_whole(site, &redis.url("")).await.context(release)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_collection_is_read_from_postgres() {
    on_one_stage(async |site| {
        for release in past::releases() {
            let past = Past::of(&release, "postgres.sql");
            let postgres = PostgresServer::start_with_variables(&past.clock.variables);
            // Postgres 15 does not know this setting of newer dumps.
            postgres.run(&past.dump.text.replace("SET transaction_timeout = 0;", "")).await;
            past.opens_whole(site, &postgres_url(&postgres)).await.context(release)?;
        }
        Ok(())
    })
    .await;
}
