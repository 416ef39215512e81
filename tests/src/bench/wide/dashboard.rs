//! The dashboard in Chromium. The cost is the time from a navigation until the page has its content.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::row::{Job, Row, Work};
use super::site::{ALL_KEYS, Site, Sites};
use crate::browser::{Browser, Page};
use crate::chaos::{ChaosProxy, Line};
use crate::stage::StoreKind;

const STORE: StoreKind = StoreKind::Sqlite;

/// A document of the server that runs no script.
const BLANK: &str = "/api/v1/me";

/// A page of the dashboard that loads no data.
const EMPTY: &str = "/nowhere";

/// A browser with one tab, which keeps the dashboard's files in its cache.
pub(super) struct Visitor {
    tab: Page,
    _browser: Browser,
}

pub(super) fn rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (name, mbit_per_s) in [("loopback", None), ("10-mbit", Some(10))] {
        let line = Line { mbit_per_s, ..Line::default() };
        let job = Job("the browser only fetches the same files and answers", download(line));
        rows.push(Row::new(
            &format!("dashboard/first-visit/{name}"),
            ALL_KEYS,
            first_visit(line),
            job,
        ));
    }

    let job = Job("a page without data", page(EMPTY, "Page not found"));
    for (name, path, expected) in [
        ("overview", "/", "stuck"),
        ("open-keys", "/in-flight", "order-"),
        ("key", "/keys/{identity}", "order-"),
        ("stored-errors", "/stored-errors", "422"),
        ("requests", "/traffic", "pay"),
        ("rejections", "/conflicts", "Rejections"),
        ("duplicates", "/duplicates", "twice"),
        ("missed", "/missed", "Missed"),
        ("outages", "/outages", "Outages"),
        ("budgets", "/budgets", "pay"),
        ("gateways", "/gateways", "pay"),
        ("audit", "/audit", "checked"),
    ] {
        rows.push(Row::new(
            &format!("dashboard/{name}"),
            ALL_KEYS,
            page(path, expected),
            job.clone(),
        ));
    }
    rows
}

/// A page with the dashboard's files in the cache.
fn page(path: &'static str, expected: &'static str) -> Work {
    Work::new(async move |sites, scale| {
        let visitor = Visitor::take(sites).await?;
        let site = sites.filled(STORE, scale).await?;
        let mut path = path.to_owned();
        if path.contains("{identity}") {
            let key = site.stuck_key().await?;
            path = path.replace("{identity}", key["identity"].as_str().context("no stuck key")?);
        }

        let server = format!("http://{}", site.stage.admin());
        sign_in(&visitor.tab, site, &server).await?;
        let time = time_to_content(&visitor.tab, &format!("{server}{path}"), expected).await?;
        sites.visitor = Some(visitor);
        Ok(time)
    })
}

/// The overview with an empty cache.
fn first_visit(line: Line) -> Work {
    with_empty_cache(line, async |tab, server| time_to_content(tab, server, "stuck").await)
}

/// What the first visit has to fetch, all at once.
fn download(line: Line) -> Work {
    const FETCH: &str = "(async () => {
        const began = performance.now();
        const read = async path => {
            const response = await fetch(path, { cache: 'no-store' });
            if (!response.ok) throw new Error(`${path}: ${response.status}`);
            return response.text();
        };
        const page = new DOMParser().parseFromString(await read('/'), 'text/html');
        const files = [...page.querySelectorAll('link[href], script[src]')]
            .map(it => it.getAttribute('href') ?? it.getAttribute('src'))
            .filter(it => !it.startsWith('data:'));
        if (!files.some(it => it.includes('.wasm'))) throw new Error(`no program in ${files}`);
        await Promise.all([...new Set(files), '/api/v1/overview', '/api/v1/status'].map(read));
        return performance.now() - began;
    })()";

    with_empty_cache(line, async |tab, server| {
        tab.goto(&format!("{server}{BLANK}")).await?;
        let loaded =
            tab.evaluate("performance.getEntriesByType('navigation')[0].domComplete").await?;
        Ok(duration(&loaded)? + duration(&tab.evaluate(FETCH).await?)?)
    })
}

fn with_empty_cache(
    line: Line,
    visit: impl AsyncFn(&Page, &str) -> anyhow::Result<Duration> + 'static,
) -> Work {
    Work::new(async move |sites, scale| {
        let visitor = Visitor::take(sites).await?;
        let site = sites.filled(STORE, scale).await?;
        let link = ChaosProxy::start(site.stage.admin()).await?;
        link.set_line(line);

        // Each link has another port, so nothing is cached for its address.
        let server = format!("http://{}", link.address());
        sign_in(&visitor.tab, site, &server).await?;
        let time = visit(&visitor.tab, &server).await?;
        sites.visitor = Some(visitor);
        Ok(time)
    })
}

async fn sign_in(tab: &Page, site: &Site, server: &str) -> anyhow::Result<()> {
    tab.goto(&format!("{server}{BLANK}")).await?;
    let call = json!({
        "method": "POST",
        "headers": { "content-type": "application/json" },
        "body": json!({ "token": site.token }).to_string(),
    });
    let script = format!(
        "fetch('{BLANK}').then(me => me.ok || fetch('/api/v1/session', {call}).then(it => it.ok))"
    );
    ensure!(tab.evaluate(&script).await? == true, "the browser cannot sign in");
    Ok(())
}

async fn time_to_content(tab: &Page, url: &str, expected: &str) -> anyhow::Result<Duration> {
    let script = format!(
        "new Promise(resolve => {{
            const look = () => {{
                const main = document.querySelector('main#main');
                if (main && !main.querySelector('.waiting') && main.textContent.includes({})) {{
                    resolve(performance.now());
                }}
            }};
            new MutationObserver(look).observe(document, {{ childList: true, subtree: true }});
            look();
            setTimeout(resolve, 20000);
        }})",
        json!(expected)
    );
    tab.goto(url).await?;
    let time = match duration(&tab.evaluate(&script).await?) {
        Ok(time) => time,
        Err(_) => return Err(tab.explain(anyhow::anyhow!("the page has no `{expected}`")).await),
    };

    // An open page goes on calling the server.
    tab.goto("about:blank").await?;
    Ok(time)
}

fn duration(ms: &serde_json::Value) -> anyhow::Result<Duration> {
    Ok(Duration::from_secs_f64(ms.as_f64().context("the browser reports no time")? / 1e3))
}

// === impl Visitor ===

impl Visitor {
    /// Give it back after a visit. One that fails drops it, so the next row gets a new tab.
    async fn take(sites: &mut Sites) -> anyhow::Result<Self> {
        if let Some(visitor) = sites.visitor.take() {
            return Ok(visitor);
        }
        let browser = Browser::start().await?;
        Ok(Self { tab: browser.page().await?, _browser: browser })
    }
}
