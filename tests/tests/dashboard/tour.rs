//! A newcomer's tour: `latchkey up`, its Pay page, and the dashboard in a second tab.

use anyhow::{Context as _, Result};
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::ports;
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::tools::{Tools, program};
use latchkey_tests::wait::until;

use super::looks::is_readable;

const LOSES_RESPONSE: &str = "/commit-then-close";
const LAST_RESPONSE: &str = "#responses li:last-child";
const IN_FLIGHT: &str = "[data-figure=in_flight]";

struct Tour {
    shop: Page,
    /// Empty at first, and not signed in.
    dashboard: Page,
    sign_in_link: String,
    _running: (Browser, Process, Watchdog),
}

impl Tour {
    async fn start() -> Result<Self> {
        let tools = Tools::find()?;
        let home = tempfile::tempdir()?.keep();
        let watchdog = Watchdog::start(&home, false)?;
        let mut command = program(&tools.latchkey);
        command.env("HOME", &home).env_remove("XDG_DATA_HOME");
        command.args(["up", "--envoy"]).arg(&tools.envoy);
        for flag in ["--listen", "--admin-listen"] {
            command.args([flag, &ports::free()?.to_string()]);
        }
        let up = Process::start("up", &mut command, &home, &watchdog)?;
        let is_ready = async || Ok(Some(up.log()?).filter(|log| log.contains("Ctrl-C stops")));
        let log = until("it is ready", is_ready).await.with_context(|| up.log_end())?;
        let link_after = |text| log.split_once(text)?.1.split_whitespace().next();

        let browser = Browser::start().await?;
        let shop = browser.page().await?;
        shop.goto(link_after("press Pay twice at").context("no shop")?).await?;
        shop.sees_named("#total", "Nothing is paid yet.").await?;
        let dashboard = browser.tab(&shop).await?;
        let sign_in_link = link_after("Dashboard").context("no dashboard")?.to_owned();
        Ok(Self { shop, dashboard, sign_in_link, _running: (browser, up, watchdog) })
    }

    async fn pay(&self, response: &str) -> Result<()> {
        self.shop.click("#pay").await?;
        self.shop.sees_text(LAST_RESPONSE, response).await
    }

    /// Double-clicks on a new order whose key gets stuck, and follows the Pay page's link.
    async fn open_stuck_key(&self, behaviour: &str) -> Result<()> {
        self.shop.choose("#behaviour", behaviour).await?;
        self.shop.evaluate("Promise.all([pay.onclick(), pay.onclick()])").await?;
        self.pay("Latchkey blocked this retry").await?;
        self.shop.sees("#decide").await?;
        // As with a click, the dashboard sees that its visitor comes from another site.
        self.dashboard.goto(&self.shop.address().await?).await?;
        let link = self.shop.evaluate("decide.href").await?;
        self.dashboard.evaluate(&format!("setTimeout(() => location.assign({link}))")).await?;
        Ok(())
    }

    async fn confirm(&self, outcome: &str) -> Result<()> {
        self.dashboard.fill("dialog[open] input[list=reasons]", "checked").await?;
        self.dashboard.click("dialog[open] button[type=submit]").await?;
        self.dashboard.sees(&format!("[data-outcome={outcome}]")).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_double_click_is_a_conflict_a_lost_response_is_stuck_and_a_slow_payment_is_in_flight()
-> Result<()> {
    let tour = Tour::start().await?;
    let Tour { shop, dashboard, .. } = &tour;
    dashboard.goto(&tour.sign_in_link).await?;
    shop.choose("#behaviour", "/slow?ms=5000").await?;
    shop.evaluate("pay.click(); pay.click(); true").await?;
    shop.sees_named("#total", "You pressed Pay twice, and paid €12.").await?;
    dashboard.sees_text(".verdict.good", "No problem seen: 1 of 1").await?;
    dashboard.sees_named("[data-figure=conflict_rate] .figure-value", "50 %").await?;
    is_readable(dashboard, "tour-overview").await?;
    dashboard.click("[data-figure=conflict_rate]").await?;
    dashboard.sees_named("#conflicts tbody th", "you").await?;
    dashboard.click(".brand").await?;

    shop.choose("#behaviour", LOSES_RESPONSE).await?;
    tour.pay("its response was lost").await?;
    dashboard.sees_text(IN_FLIGHT, "0 running, 1 stuck").await?;
    dashboard.sees_named("#rules [data-label=Unknown]", "1").await?;
    dashboard.sees_named("#rules [data-label='Not done']", "0").await?;
    dashboard.sees_named("#rules [data-label=Missed]", "0").await?;

    // One slow payment follows the other, however long the dashboard takes to show one.
    shop.choose("#behaviour", "/slow?ms=5000").await?;
    shop.evaluate(
        "(async () => { for (;;) { await pay.onclick(); behaviour.onchange() } })(); true",
    )
    .await?;
    dashboard.sees_text(IN_FLIGHT, "2\nNow: 1 running, 1 stuck").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pay_page_leads_to_its_stuck_key_without_a_token_and_explains_each_decision()
-> Result<()> {
    let tour = Tour::start().await?;
    let Tour { shop, dashboard, .. } = &tour;
    tour.open_stuck_key(LOSES_RESPONSE).await?;
    dashboard.click_named("a", "Sign in with the one-time link").await?;
    dashboard.click("[data-act=resolve]").await?;
    tour.confirm("resolved").await?;
    tour.pay("already paid").await?;
    shop.sees_named("#total", "You pressed Pay 4 times, and paid €12.").await?;

    tour.open_stuck_key(LOSES_RESPONSE).await?;
    dashboard.click("[data-act=resolve]").await?;
    dashboard.fill("input[name=status]", "402").await?;
    dashboard.click("input[name=despite]").await?;
    tour.confirm("resolved").await?;
    tour.pay("declined").await?;

    tour.open_stuck_key(LOSES_RESPONSE).await?;
    dashboard.click("[data-act=release]").await?;
    dashboard.click("input[name=despite]").await?;
    tour.confirm("released").await?;
    tour.pay("The key was released, so the service charged you again").await?;
    shop.sees_named("#total", "You pressed Pay 4 times, and paid €24.").await?;

    tour.open_stuck_key("/flaky?status=500&times=1").await?;
    dashboard.click("[data-act=release]").await?;
    tour.confirm("released").await?;
    tour.pay("The service made payment").await?;
    shop.sees_named("#total", "You pressed Pay 4 times, and paid €12.").await?;
    is_readable(shop, "tour-shop").await
}
