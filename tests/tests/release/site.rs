//! The manual's site, as a packaged server shows it in a browser.

use anyhow::Result;
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::ports;
use latchkey_tests::processes::Process;
use serde_json::json;

use crate::file;
use crate::up::{Home, logs};

/// The right page must be among this many results.
const FIRST_RESULTS: usize = 3;

/// The links and pictures on all pages that lead to no file, or to no heading.
const DEAD_LINKS: &str = include_str!("dead_links.js");

/// What reaches beyond the right edge. Blocks of code scroll by themselves.
const TOO_WIDE: &str =
    "[...document.querySelectorAll('main img, main table, main p, main li, main pre')]
    .filter(it => it.getBoundingClientRect().right > document.documentElement.clientWidth)
    .map(it => it.outerHTML.slice(0, 80))";

/// A packaged server behind a base path, and a browser that is not signed in.
struct Site {
    docs: String,
    page: Page,
    _browser: Browser,
    _server: Process,
    _home: Home,
}

impl Site {
    async fn open() -> Result<Self> {
        let (home, admin) = (Home::new()?, ports::free()?.to_string());
        let mut serve = home.command(file(&format!("latchkey-{}-linux-", crate::VERSION), "")?);
        serve.args(["serve", "--listen", "127.0.0.1:0", "--metrics-listen", "off"]);
        serve.args(["--admin-listen", &admin, "--admin-base-path", "/ops"]);
        let mut server = home.start("serve", &mut serve)?;
        logs(&mut server, "latchkey: admin API").await?;
        let browser = Browser::start().await?;
        let (page, docs) = (browser.page().await?, format!("http://{admin}/ops/docs"));
        page.goto(&docs).await?;
        Ok(Self { docs, page, _browser: browser, _server: server, _home: home })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn search_finds_the_right_page() -> Result<()> {
    let site = Site::open().await?;
    let page = &site.page;
    for (word, wanted) in [
        ("uninstall", "upgrading.html"),
        ("troubleshoot", "troubleshooting.html"),
        ("JWT", "identify.html"),
        ("timeout", "rules.html"),
        ("prefix_rewrite", "envoy-files.html"),
        ("reconcile", "settling.html"),
        ("deduplicate", "events.html"),
        ("four-eyes", "access.html"),
        ("high availability", "go-live.html"),
        ("mTLS", "install.html"),
        ("GDPR", "security.html"),
        ("erase", "security.html"),
    ] {
        page.goto(&site.docs).await?;
        page.click("#mdbook-search-toggle").await?;
        page.fill("#mdbook-searchbar", word).await?;
        // Any key starts the search. Enter would also open the first result, if the page has searched already.
        page.press(" ").await?;
        let has_searched = "document.querySelector('#mdbook-searchresults-header').textContent";
        page.until("the search has ended", has_searched).await?;
        let found = "[...document.querySelectorAll('#mdbook-searchresults a')]
            .map(link => link.pathname.split('/').pop())";
        let found: Vec<String> = serde_json::from_value(page.evaluate(found).await?)?;
        assert!(found.iter().take(FIRST_RESULTS).any(|it| it == wanted), "{word}: {found:?}");
    }
    // The security policy would show here.
    assert!(page.complaints().is_empty(), "{:?}", page.complaints());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_link_of_the_site_and_of_the_alerts_leads_to_its_heading() -> Result<()> {
    let site = Site::open().await?;
    let alerts = include_str!("../../../deploy/status-alerts.yaml").lines();
    let runbooks: Vec<_> =
        alerts.filter_map(|it| it.trim().strip_prefix("runbook: docs/")).collect();
    assert!(!runbooks.is_empty());
    let dead = site.page.evaluate(&format!("({DEAD_LINKS})({})", json!(runbooks))).await?;
    assert_eq!(dead, json!([]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_menu_hides_only_the_architecture() -> Result<()> {
    let site = Site::open().await?;
    let entries = "[...document.querySelectorAll('#mdbook-sidebar a[href$=\".html\"]')]
        .map(link => [link.pathname.split('/').pop(), getComputedStyle(link.closest('li')).display])";
    let entries: Vec<(String, String)> =
        serde_json::from_value(site.page.evaluate(entries).await?)?;
    assert!(entries.iter().any(|(page, _)| page == "architecture.html"), "{entries:?}");
    for (page, display) in entries {
        assert_eq!(display == "none", page == "architecture.html", "{page}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_fits_on_a_phone() -> Result<()> {
    let site = Site::open().await?;
    let page = &site.page;
    page.size(390, 844).await?;
    let pages =
        "[...document.querySelectorAll('#mdbook-sidebar a[href$=\".html\"]')].map(it => it.href)";
    let pages: Vec<String> = serde_json::from_value(page.evaluate(pages).await?)?;
    assert!(pages.len() > 20, "{pages:?}");
    for address in pages {
        page.goto(&address).await?;
        assert_eq!(page.evaluate(TOO_WIDE).await?, json!([]), "{address}");
    }
    assert!(page.complaints().is_empty(), "{:?}", page.complaints());
    Ok(())
}
