//! What pages in Chromium can read, and the manual's form.

use anyhow::ensure;
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::scenario::{EVERY_MODE, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;

use super::cors::with_cors;
use crate::programs::client_libraries::front::Front;

const FORM: &str = include_str!("../../../../docs/examples/pay.html");

/// A response without a status, so the outcome is unknown.
const LOST: &str = "";

const KEY: &str = "headers: { 'idempotency-key': 'a' }";

/// What allows an origin.
#[derive(Clone, Copy, PartialEq)]
enum Cors {
    Filter,
    Route,
    Service,
}

impl Cors {
    fn set(self, setup: &mut Setup, origin: &str) -> anyhow::Result<()> {
        // A preflight has no headers of the page.
        setup.ingress.replace("{ header: x-api-key }", "{ query: key }")?;
        match self {
            Self::Filter => {
                with_cors(setup)?;
                setup.ingress.replace("suffix: \".example\"", &format!("exact: \"{origin}\""))?;
                setup.ingress.insert_before("allow_methods:", "allow_credentials: true")
            }
            Self::Route => {
                let headers = include_str!("browsers/route.yaml").replace("ORIGIN", origin);
                setup.ingress.insert_before("routes:", &headers)
            }
            Self::Service => Ok(()),
        }
    }

    /// The service's response, to preflights too.
    fn response(self, origin: &str) -> String {
        let origin = format!("access-control-allow-origin: {origin}");
        let mut headers = vec!["access-control-allow-headers: idempotency-key, content-type"];
        if self == Self::Service {
            headers.extend([origin.as_str(), "access-control-allow-credentials: true"]);
        }
        response(201, &headers, "made")
    }
}

/// An empty page with an origin of its own.
async fn open(browser: &Browser) -> anyhow::Result<(Page, String, Front)> {
    // It gets no POST, so it needs no gateway.
    let front = Front::start(latchkey_tests::ports::free()?, "", "<!doctype html>").await?;
    let (page, origin) = (browser.page().await?, format!("http://{}", front.address));
    page.goto(&format!("{origin}/")).await?;
    Ok((page, origin, front))
}

/// Checks the status, `idempotent-replayed` and `x-should-retry`, as the page reads them.
async fn check_reads(page: &Page, url: &str, options: &str, expected: &str) -> anyhow::Result<()> {
    let script = format!(
        "fetch('{url}', {{ method: 'POST', credentials: 'include', {options} }}).then(
           it => [it.status, it.headers.get('idempotent-replayed'), it.headers.get('x-should-retry')].join(),
           () => 'blocked')"
    );
    let read = page.evaluate(&script).await?;
    ensure!(read == expected, "read {read} and not {expected}: {:?}", page.complaints());
    Ok(())
}

async fn check_only_the_allowed_page_reads(cors: Cors) -> anyhow::Result<()> {
    let browser = Browser::start().await?;
    let (shop, origin, _front) = open(&browser).await?;
    let (other, other_origin, _other_front) = open(&browser).await?;
    let change = |setup: &mut Setup| cors.set(setup, &origin);
    play_scripted(&EVERY_MODE, change, async |act, upstream, _| {
        let url =
            |name| format!("http://{}{}?key=acme-demo-key", act.gateway(), path("payments", name));
        let paid = &url("paid");
        upstream.respond_with("paid", &[cors.response(&origin)]);
        check_reads(&shop, paid, KEY, "201,,").await?;
        check_reads(&shop, paid, KEY, "201,true,").await?;
        check_reads(&shop, paid, &format!("{KEY}, body: 'other'"), "422,,false").await?;
        check_reads(&shop, paid, "headers: { 'content-type': 'application/json' }", "400,,false")
            .await?;

        let responses = [&cors.response(&origin), LOST];
        // Envoy's filter answers the preflight itself.
        upstream.respond_with("lost", &responses[usize::from(cors == Cors::Filter)..]);
        check_reads(&shop, &url("lost"), "headers: { 'idempotency-key': 'b' }", "502,,false")
            .await?;

        // This request needs no preflight.
        check_reads(&other, paid, "", "blocked").await?;
        // A preflight is not enough for a replay.
        upstream.respond_with("paid", &[cors.response(&other_origin)]);
        check_reads(&other, paid, KEY, "blocked").await
    })
    .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_replays_and_errors_with_envoys_filter() -> anyhow::Result<()> {
    check_only_the_allowed_page_reads(Cors::Filter).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_replays_and_errors_with_headers_from_the_route() -> anyhow::Result<()> {
    check_only_the_allowed_page_reads(Cors::Route).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_replays_and_errors_with_headers_from_the_service() -> anyhow::Result<()> {
    check_only_the_allowed_page_reads(Cors::Service).await
}

async fn check_form_shows(page: &Page, card: Option<&str>, text: &str) -> anyhow::Result<()> {
    if let Some(card) = card {
        page.fill("input", card).await?;
    }
    page.click("button").await?;
    let shows = format!("document.querySelector('output').value.includes('{text}')");
    page.until(text, &shows).await.map(drop)
}

/// The form is on another origin than the gateway. `tests/tests/examples/clients/mod.rs` has its retries.
#[tokio::test(flavor = "multi_thread")]
async fn the_form_pays_once_with_a_corrected_card_more_clicks_and_reloads() {
    let change = |setup: &mut Setup| {
        Cors::Filter.set(setup, "")?;
        setup.ingress.replace("exact: \"\"", "prefix: \"http://127.0.0.1:\"")
    };
    play_scripted(&EVERY_MODE[1..2], change, async |act, upstream, _| {
        let browser = Browser::start().await?;
        let (declined, paid) = (response(400, &[], "wrong card"), response(201, &[], "paid"));
        let ambiguous = response(202, &["idempotency-outcome: ambiguous"], "perhaps");
        for (name, second, text, text_for_another_card) in [
            ("paid", &*paid, "Paid", "Paid with the card that you used before"),
            ("lost", LOST, "Try again", "Enter the card that you used before"),
            ("ambiguous", &*ambiguous, "Try again", "Enter the card that you used before"),
        ] {
            upstream.respond_with(name, &[&declined, second]);
            let url =
                format!("http://{}{}?key=acme-demo-key", act.gateway(), path("payments", name));
            let html = FORM.replace("{{ url }}", &url).replace("{{ key }}", name);
            let front = Front::start(act.gateway(), "", &html).await?;
            let (page, shop) = (browser.page().await?, format!("http://{}/", front.address));
            page.goto(&shop).await?;
            check_form_shows(&page, Some("4241"), "Declined").await?;
            page.fill("input", "4242").await?;
            page.evaluate("form.requestSubmit(); form.requestSubmit()").await?;
            check_form_shows(&page, None, text).await?;
            check_form_shows(&page, None, text).await?;

            page.reload().await?;
            check_form_shows(&page, Some("4243"), text_for_another_card).await?;
            if name == "paid" {
                // A form that has paid takes no other card.
                page.reload().await?;
            }
            check_form_shows(&page, Some("4242"), text).await?;

            // Another browser knows nothing of the decline.
            let other = browser.page().await?;
            other.goto(&shop).await?;
            check_form_shows(&other, Some("4242"), "An earlier card was declined").await?;
            check_form_shows(&other, None, text).await?;

            let corrected = upstream.received(name, 2)?.remove(1).body;
            ensure!(String::from_utf8(corrected)?.contains("4242"), "the card is not corrected");
        }
        Ok(())
    })
    .await;
}

/// This shop writes a new key into each page, so only `once_per` can stop the second tab.
#[tokio::test(flavor = "multi_thread")]
async fn two_tabs_of_the_form_pay_an_order_once_and_another_card_works_after_a_decline() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["once_per"] = "body:reference".into();
        Cors::Filter.set(setup, "")?;
        setup.ingress.replace("exact: \"\"", "prefix: \"http://127.0.0.1:\"")
    };
    play_scripted(&EVERY_MODE[1..2], change, async |act, upstream, _| {
        let browser = Browser::start().await?;
        let first = browser.page().await?;
        let second = browser.tab(&first).await?;
        let show_form = async |tab: &Page, order: &str, key: &str| {
            let url =
                format!("http://{}{}?key=acme-demo-key", act.gateway(), path("payments", order));
            let html = FORM.replace("{{ url }}", &url).replace("{{ reference }}", order);
            let html = html.replace("{{ key }}", &format!("{order}-{key}"));
            let front = Front::start(act.gateway(), "", &html).await?;
            tab.goto(&format!("http://{}/", front.address)).await
        };
        let (declined, paid) = (response(402, &[], "wrong card"), response(201, &[], "paid"));

        upstream.respond_with("in-turn", &[&declined, &paid]);
        show_form(&first, "in-turn", "first").await?;
        check_form_shows(&first, Some("4241"), "Declined").await?;
        show_form(&second, "in-turn", "second").await?;
        check_form_shows(&second, Some("4242"), "Paid").await?;
        first.evaluate("form.card.value = '4243'; form.requestSubmit()").await?;
        first.until("the order is completed", "state === 'completed'").await?;
        let text = first.text("output").await?;
        ensure!(text.starts_with("This order is already completed"), "{text}");
        let state = first.evaluate("form.requestSubmit(); state").await?;
        ensure!(state == "completed", "the form sends again");
        upstream.received("in-turn", 2)?;

        upstream.respond_with("at-once", &[&paid]);
        show_form(&first, "at-once", "first").await?;
        show_form(&second, "at-once", "second").await?;
        let pay = async |tab: &Page, card: &str| {
            tab.evaluate(&format!("form.card.value = '{card}'; form.requestSubmit()")).await?;
            tab.until("the tab has a result", "state !== 'sending' && state").await
        };
        let states = tokio::try_join!(pay(&first, "4242"), pay(&second, "4243"))?;
        let mut states = [states.0.as_str(), states.1.as_str()];
        states.sort_unstable();
        ensure!(states == [Some("completed"), Some("paid")], "{states:?}");
        upstream.received("at-once", 1).map(drop)
    })
    .await;
}
