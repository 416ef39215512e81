//! The rules of `docs/recipes.md`, in front of real programs (`shops.py`) and of mocks (`vendors.py`).

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use latchkey_harness::postgres::PostgresServer;
use latchkey_tests::browser::Browser;
use latchkey_tests::tools::{Tools, fetched, output, program};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/recipes");

fn script(file: &str) -> anyhow::Result<Command> {
    let tools = Tools::find()?;
    let mut python = program(Path::new("python3"));
    python.args(["-B", "-u"]).arg(Path::new(SCRIPTS).join(file));
    python.env("LATCHKEY", tools.latchkey).env("LATCHKEY_ENVOY", tools.envoy);
    Ok(python)
}

async fn start_postgres_for(shop: &mut Command) -> PostgresServer {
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
    let mut command = script("shops.py")?;
    command.args(["django-oscar", "python3"]).env("PYTHONPATH", fetched(&["shops"])?);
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
    let mut command = script("shops.py")?;
    command.arg("Vendure").arg(fetched(&["node-22"])?);
    command.env("NODE_PATH", fetched(&["vendure"])?.join("node_modules"));
    let _postgres = start_postgres_for(&mut command).await;
    output(&mut command).map(drop)
}

#[test]
fn localstripe_charges_each_order_once() -> anyhow::Result<()> {
    let mut command = script("shops.py")?;
    output(command.args(["Stripe", "python3"]).env("PYTHONPATH", fetched(&["shops"])?)).map(drop)
}

#[test]
fn django_with_signed_cookies_charges_once_for_a_double_click_and_for_a_second_tab()
-> anyhow::Result<()> {
    output(script("signed_cookies.py")?.env("PYTHONPATH", fetched(&["shops"])?)).map(drop)
}

#[test]
fn each_recipe_fits_its_vendors_requests_and_responses() -> anyhow::Result<()> {
    output(&mut script("vendors.py")?).map(drop)
}
