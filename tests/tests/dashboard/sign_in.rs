//! Signing in without a token.

use std::net::SocketAddr;

use anyhow::ensure;
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::ports;
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::stage::{Options, Stage, StoreKind};
use latchkey_tests::wait::until;

use super::stand::prove;
use super::tools;

#[tokio::test]
async fn the_printed_link_signs_in_under_a_name_of_its_own() {
    Stage::prove(Options::on(StoreKind::Sqlite), async |stage: &mut Stage| {
        let browser = Browser::start().await?;
        let page = browser.page().await?;
        let link = stage.sign_in_link()?;
        page.goto(&format!("{link}0")).await?;
        page.sees_named("[role=alert] p", "This link no longer works").await?;
        page.goto(&link).await?;
        page.sees("nav[aria-label=Pages]").await?;
        let address = page.address().await?;
        let wanted = format!("http://latchkey.localhost:{}/", stage.admin().port());
        ensure!(address == wanted, "the page is at {address}");
        Ok(())
    })
    .await;
}

/// A provider at `address`, for the server at `admin`.
async fn provider(address: SocketAddr, admin: SocketAddr) -> anyhow::Result<Process> {
    let folder = tempfile::tempdir()?.keep();
    let watchdog = Watchdog::start(&folder, false)?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/dashboard/provider.cjs");
    let mut node = tokio::task::spawn_blocking(tools::node).await??;
    node.arg(script).arg(address.port().to_string()).arg(format!("http://{admin}/sso/callback"));
    let mut process = Process::start("provider", &mut node, &folder, &watchdog)?;
    until("the OpenID provider listens", async || {
        process.check_alive()?;
        Ok(tokio::net::TcpStream::connect(address).await.ok().map(drop))
    })
    .await?;
    Ok(process)
}

/// Signs in at the provider as `name`, and returns to `path`.
async fn sign_in(page: &Page, admin: SocketAddr, path: &str, name: &str) -> anyhow::Result<()> {
    page.goto(&format!("http://{admin}{path}")).await?;
    page.click_named("a.button", "Sign in with SSO").await?;
    page.fill("input[name=name]", name).await?;
    page.click_named("button", "Log in").await
}

#[tokio::test(flavor = "multi_thread")]
async fn users_sign_in_with_sso_by_their_groups() {
    let issuer = ports::free().unwrap();
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(secret.path(), "secret-of-latchkey\n").unwrap();
    let flags = [
        "--admin-oidc-issuer".to_owned(),
        format!("http://{issuer}"),
        "--admin-oidc-client-id=latchkey".to_owned(),
        format!("--admin-oidc-client-secret-file={}", secret.path().display()),
        "--admin-oidc-groups=payments-oncall=operator+bodies,sre=viewer".to_owned(),
    ];
    // A stage's flags are usually constants.
    let flags = flags.map(|flag| &*flag.leak()).to_vec().leak();
    let options = Options { flags, ..Options::on(StoreKind::Sqlite) };
    Stage::prove(options, async |stage: &mut Stage| {
        let admin = stage.admin();
        let _provider = provider(issuer, admin).await?;
        let browser = Browser::start().await?;
        let anna = browser.page().await?;
        sign_in(&anna, admin, "/access?a=b", "anna").await?;
        anna.sees_named("main strong", "anna@bank.example (SSO anna)").await?;
        ensure!(anna.address().await? == format!("http://{admin}/access?a=b"));
        let me = "fetch('/api/v1/me').then(it => it.json())";
        let me = anna.evaluate(me).await?;
        ensure!(me["role"] == "operator" && me["may_see_bodies"] == true, "{me}");

        let otto = browser.page().await?;
        sign_in(&otto, admin, "/", "otto").await?;
        otto.sees("[role=alert]").await?;
        let refusal = otto.text("[role=alert]").await?;
        ensure!(refusal.contains("You are in none of the groups"), "{refusal}");
        let me = "fetch('/api/v1/me').then(it => it.status)";
        ensure!(otto.evaluate(me).await? == 401);
        until("the server logs the refusal", async || {
            let log = stage.server.log()?;
            Ok(log.contains("otto@bank.example is in no group of admin_oidc_groups").then_some(()))
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_tells_the_server_whether_its_user_does_anything() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "viewer", "/in-flight").await?;
        let two_minutes_later = "{ const [now, send] = [Date.now, fetch]; Date.now = () => now() + 120000; \
            fetch = request => (window.isIdle = request.headers.has('latchkey-idle'), send(request)); 0 }";
        anna.evaluate(two_minutes_later).await?;
        anna.until("it is idle", "window.isIdle === true").await?;
        anna.click_named("a", "Overview").await?;
        anna.until("it is active", "window.isIdle === false").await.map(drop)
    })
    .await;
}
