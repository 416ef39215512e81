//! The admin API and the metrics. The cost is the CPU time of the server and its store for one call.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hyper::Method;
use serde_json::json;

use super::STORES;
use super::row::{Job, Row, Work};
use super::site::{ALL_KEYS, KEYS_OF_A_KIND, Meter, STUCK_KEYS, Site};
use crate::client::Request;
use crate::stage::StoreKind;
use crate::wait::until;

pub(super) fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (store_name, store) in STORES {
        let mut add = |name, input, work, job| {
            rows.push(Row::new(&format!("api/{name}/{store_name}"), input, work, job));
        };
        let reading = Job("reading the stuck keys", read_stuck_keys(store));
        add("list", STUCK_KEYS, list(store), reading.clone());
        add("find", STUCK_KEYS, find(store), reading.clone());
        let export = get(store, "/audit/export", "resolve");
        add("audit-export", "500/5,000 entries", export, Job("reading as many keys", reading.1));

        // These answers are cached, so both sides begin with a new server.
        let first = |path, expected| after_restart(store, path, expected);
        let job = Job("a new server reads the stuck keys", first(READ_STUCK_KEYS, "keys"));
        add("status", STUCK_KEYS, first("/api/v1/status", "stuck"), job.clone());
        add("metrics", STUCK_KEYS, first("/metrics", "latchkey_held_keys"), job);
    }

    let store = StoreKind::Sqlite;
    let smallest = Job("the smallest read of the store", get(store, "/tokens", "operator"));
    let statistics = get(store, "/statistics?by=client&minutes=60", "client-0");
    let job =
        Job("a new server reads the stuck keys", after_restart(store, READ_STUCK_KEYS, "keys"));
    rows.push(Row::new(
        "api/overview",
        ALL_KEYS,
        after_restart(store, "/api/v1/overview", "stuck"),
        job,
    ));
    rows.push(Row::new("api/key", ALL_KEYS, one_key(store), smallest.clone()));
    rows.push(Row::new("api/gateways", ALL_KEYS, gateways(store), smallest));

    let page = Job("a list of the stuck keys", list(store));
    rows.push(Row::new("api/audit", "500/5,000 entries", get(store, "/audit", "resolve"), page));

    let job = Job("an hour's statistics", statistics);
    for (name, path, expected) in [
        ("month", "/statistics?by=client&minutes=43200", "client-0"),
        ("report", "/report?client=client-0", "client-0"),
        ("stored-errors", "/stored-errors", "422"),
        ("outages", "/outages", "outages"),
        ("budgets", "/budgets", "budgets"),
        ("conflicts", "/conflicts", "{"),
        ("observations", "/observations", "{"),
        ("savings", "/savings", "{"),
    ] {
        rows.push(Row::new(
            &format!("api/{name}"),
            ALL_KEYS,
            get(store, path, expected),
            job.clone(),
        ));
    }
    rows
}

/// Reads all stuck keys, and selects none.
const READ_STUCK_KEYS: &str = "/api/v1/keys?asking=true";

pub(super) fn read_stuck_keys(store: StoreKind) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        call(site, Request::new(Method::GET, READ_STUCK_KEYS), r#""total":0"#).await
    })
}

/// The first page of the stuck keys, with the groups of all.
pub(super) fn list(store: StoreKind) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        let total = format!(r#""total":{}"#, KEYS_OF_A_KIND * scale);
        call(site, Request::new(Method::GET, "/api/v1/keys?stuck=true"), &total).await
    })
}

pub(super) fn get(store: StoreKind, path: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        call(site, Request::new(Method::GET, &format!("/api/v1{path}")), expected).await
    })
}

fn find(store: StoreKind) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        let key = site.stuck_key().await?;
        let search = Request::post("/api/v1/keys/find").json(&json!({ "text": key["label"] }));
        call(site, search, key["identity"].as_str().context("no stuck key")?).await
    })
}

fn one_key(store: StoreKind) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        let key = site.stuck_key().await?;
        let identity = key["identity"].as_str().context("no stuck key")?;
        call(site, Request::new(Method::GET, &format!("/api/v1/keys/{identity}")), identity).await
    })
}

fn gateways(store: StoreKind) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        // Another row may have restarted the server.
        until("the gateway has greeted the server", async || {
            Ok(site.get("/gateways").await?.json().to_string().contains("pay").then_some(()))
        })
        .await?;
        call(site, Request::new(Method::GET, "/api/v1/gateways"), "pay").await
    })
}

fn after_restart(store: StoreKind, path: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        let site = sites.filled(store, scale).await?;
        site.stage.server.end().await?;
        site.stage.server.start_again().await?;
        call(site, Request::new(Method::GET, path), expected).await
    })
}

async fn call(site: &Site, request: Request, expected: &str) -> anyhow::Result<Duration> {
    let is_metrics = request.to_string() == "GET /metrics";
    let address = if is_metrics { site.stage.metrics() } else { site.stage.admin() };

    let meter = Meter::start(&site.backend());
    let response = site.call_at(address, request).await?;
    let cost = meter.stop();

    let text = String::from_utf8_lossy(&response.body);
    ensure!(text.contains(expected), "expected `{expected}` in: {text:.2000}");
    Ok(cost)
}
