//! The rules of `docs/recipes.md`, in front of real programs. `shops.py` has the scenarios.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use latchkey_harness::postgres::PostgresServer;
use latchkey_tests::browser::Browser;
use latchkey_tests::tools::{Tools, fetched, output, program};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/recipes");

const EQUAL_REQUESTS: &str = "Equal requests without a key";
const WEBHOOK: &str = "A webhook races the return page";

pub(crate) fn script(file: &str) -> anyhow::Result<Command> {
    let tools = Tools::find()?;
    let mut python = program(Path::new("python3"));
    python.args(["-B", "-u"]).arg(Path::new(SCRIPTS).join(file));
    python.env("LATCHKEY", tools.latchkey).env("LATCHKEY_ENVOY", tools.envoy);
    Ok(python)
}

/// The command that tests the recipe with this heading.
fn recipe(heading: &str) -> anyhow::Result<Command> {
    let mut command = script("shops.py")?;
    command.arg(heading);
    match heading {
        "Vendure" => {
            let modules = fetched(&["vendure"])?.join("node_modules");
            command.arg(fetched(&["node"])?).env("NODE_PATH", modules)
        }
        "pretix" => command.arg("python3").env("PYTHONPATH", fetched(&["pretix"])?),
        _ => {
            let modules = std::env::join_paths([fetched(&["shops"])?, fetched(&["stripe"])?])?;
            command.arg("python3").env("PYTHONPATH", modules)
        }
    };
    Ok(command)
}

async fn run_with_postgres(command: &mut Command) -> anyhow::Result<()> {
    let _postgres = start_postgres_for(command).await;
    output(command).map(drop)
}

pub(crate) async fn start_postgres_for(shop: &mut Command) -> PostgresServer {
    let postgres = PostgresServer::start();
    postgres.run("ALTER ROLE postgres SET default_transaction_isolation = 'read committed'").await;
    shop.env("PGHOST", "127.0.0.1").env("PGUSER", "postgres");
    shop.env("PGPORT", postgres.port.to_string());
    postgres
}

/// `shops.py` has filled a cart. `customer` has its cookies, and the ports.
async fn double_click(browser: &Browser, customer: &Value) -> anyhow::Result<()> {
    let [shop, paying, cookies] = ["shop", "paying", "cookies"].map(|name| &customer[name]);
    let page = browser.page().await?;
    page.goto(&format!("http://127.0.0.1:{shop}/basket/")).await?;
    page.evaluate(&format!("for (const it of {cookies}) document.cookie = it + '; path=/'"))
        .await?;
    page.goto(&format!("http://127.0.0.1:{shop}/checkout/preview/")).await?;
    let two_clicks = format!(
        "const click = () => document.querySelector('#place-order').click();
         fetch('http://127.0.0.1:{paying}/', {{ mode: 'no-cors' }}).then(click); void setTimeout(click)"
    );
    page.evaluate(&two_clicks).await?;
    let is_receipt = r"/Order \d+: confirmation/.test(document.querySelector('h1')?.textContent)";
    page.until("the receipt", is_receipt).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn oscar_charges_each_cart_once_and_a_double_click_ends_on_the_receipt() -> anyhow::Result<()>
{
    let mut command = recipe("django-oscar")?;
    let _postgres = start_postgres_for(&mut command).await;
    let browser = Browser::start().await?;
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut driver = tokio::process::Command::from(command).spawn()?;
    let mut lines = BufReader::new(driver.stdout.take().context("no output")?).lines();
    let mut clicked = None;
    while let Some(line) = lines.next_line().await? {
        println!("{line}");
        if let Some(customer) = line.strip_prefix("Browser:") {
            clicked = Some(double_click(&browser, &serde_json::from_str(customer)?).await);
            drop(driver.stdin.take());
        }
    }
    ensure!(driver.wait().await?.success(), "shops.py has failed. The browser: {clicked:?}");
    clicked.context("the browser had no turn")?
}

#[tokio::test]
async fn vendure_charges_each_cart_once() -> anyhow::Result<()> {
    run_with_postgres(&mut recipe("Vendure")?).await
}

#[test]
fn localstripe_charges_each_order_once() -> anyhow::Result<()> {
    output(&mut recipe("Stripe")?).map(drop)
}

#[test]
fn equal_requests_without_a_key_charge_once() -> anyhow::Result<()> {
    output(&mut recipe(EQUAL_REQUESTS)?).map(drop)
}

#[tokio::test]
async fn a_webhook_and_the_return_page_ship_once() -> anyhow::Result<()> {
    run_with_postgres(&mut recipe(WEBHOOK)?).await
}

#[test]
fn django_with_signed_cookies_charges_once_for_a_double_click_and_for_a_second_tab()
-> anyhow::Result<()> {
    output(script("signed_cookies.py")?.env("PYTHONPATH", fetched(&["shops"])?)).map(drop)
}

#[tokio::test]
#[ignore = "installs pretix: run `cargo xtask test --test examples recipes:: -- --ignored`"]
async fn pretix_makes_each_order_once() -> anyhow::Result<()> {
    run_with_postgres(&mut recipe("pretix")?).await
}

#[tokio::test]
#[ignore = "takes minutes: run `cargo xtask test --test examples recipes:: -- --ignored`"]
async fn a_crash_of_oscar_is_listed_as_a_duplicate() -> anyhow::Result<()> {
    run_with_postgres(recipe("django-oscar")?.arg("--slow")).await
}

#[tokio::test]
#[ignore = "takes minutes: run `cargo xtask test --test examples recipes:: -- --ignored`"]
async fn a_crash_of_vendure_is_listed_as_a_duplicate() -> anyhow::Result<()> {
    run_with_postgres(recipe("Vendure")?.arg("--slow")).await
}

#[tokio::test]
#[ignore = "takes minutes: run `cargo xtask test --test examples recipes:: -- --ignored`"]
async fn a_crash_of_a_webhook_is_listed_as_a_duplicate() -> anyhow::Result<()> {
    run_with_postgres(recipe(WEBHOOK)?.arg("--slow")).await
}

#[test]
#[ignore = "takes a minute: run `cargo xtask test --test examples recipes:: -- --ignored`"]
fn an_equal_request_runs_again_after_a_minute() -> anyhow::Result<()> {
    output(recipe(EQUAL_REQUESTS)?.arg("--slow")).map(drop)
}
