//! Tests the browser on a page with deliberate mistakes.

use anyhow::ensure;
use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::Html;
use axum::routing::get;
use latchkey_tests::browser::{Browser, Scheme};
use latchkey_tests::wait::{until, within};
use serde_json::json;
use tokio::io::AsyncReadExt as _;

const PAGE: &str = "<!doctype html><title>A page</title>
<input id=field><select id=list><option>a<option>b</select>
<button onclick=\"0\">First</button><button>Second</button><p id=said></p>
<div style='position:fixed;inset:auto 0 0 0;height:50px' id=cover></div>
<script src=/script></script>";

const SCRIPT: &str = "
const said = text => document.querySelector('#said').textContent += text + ';';
for (const button of document.querySelectorAll('button'))
    button.addEventListener('click', event => said(event.isTrusted + ' ' + button.textContent));
addEventListener('keydown', event => { if (event.target === document.body) said(event.key); });
document.querySelector('#list').addEventListener('change', event => said(event.target.value));
setTimeout(() => said('later'), 200);";

async fn serve() -> std::net::SocketAddr {
    let policy = [(CONTENT_SECURITY_POLICY, "default-src 'self'; style-src 'unsafe-inline'")];
    let script = [("content-type", "text/javascript")];
    let routes = Router::new()
        .route("/", get(async move || (policy, Html(PAGE))))
        .route("/script", get(async move || (script, SCRIPT)))
        .route("/missing", get(async || StatusCode::NOT_FOUND));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, routes).await });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn a_click_reaches_a_button_that_moves_between_the_press_and_the_release() {
    let address = serve().await;
    let browser = Browser::start().await.unwrap();
    let page = browser.page().await.unwrap();
    page.goto(&format!("http://{address}/")).await.unwrap();
    let move_on_press =
        "addEventListener('mousedown', () => document.body.style.paddingTop = '200px')";
    page.evaluate(move_on_press).await.unwrap();

    page.click_named("button", "Second").await.unwrap();

    page.sees_text("#said", "true Second").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn it_clicks_types_and_reads_the_console() {
    let address = serve().await;
    let browser = Browser::start().await.unwrap();
    let page = browser.page().await.unwrap();
    page.goto(&format!("http://{address}/")).await.unwrap();

    page.click_named("button", "Second").await.unwrap();
    page.until(
        "it was clicked",
        "document.querySelector('#said').textContent.includes('true Second')",
    )
    .await
    .unwrap();
    for key in ["j", "?", "Enter", "Escape"] {
        page.evaluate("document.activeElement.blur()").await.unwrap();
        page.press(key).await.unwrap();
    }
    page.choose("#list", "b").await.unwrap();
    assert!(page.choose("#list", "c").await.is_err());
    page.fill("#field", "one").await.unwrap();
    page.fill("#field", "two").await.unwrap();
    assert_eq!(page.evaluate("document.querySelector('#field').value").await.unwrap(), "two");
    page.until("later", "document.querySelector('#said').textContent.includes('later')")
        .await
        .unwrap();
    let said = page.text("#said").await.unwrap().replace("later;", "");
    assert!(said.contains("j;?;Enter;Escape;b;"), "{said}");

    // The handler in the page's text is against its policy, and so is this.
    page.evaluate("fetch('http://127.0.0.1:1/out').catch(() => 0)").await.unwrap();
    page.evaluate("console.error('oh', 7)").await.unwrap();
    page.evaluate("setTimeout(() => { throw new Error('thrown') })").await.unwrap();
    page.evaluate("fetch('/missing').then(answer => answer.status)").await.unwrap();
    until("the page has reported all its mistakes", async || {
        let complaints = page.complaints();
        let says = |source: &str, text: &str| {
            complaints.iter().any(|it| it.source == source && it.text.contains(text))
        };
        ensure!(
            says("security", "script-src") && says("security", "127.0.0.1:1"),
            "{complaints:#?}"
        );
        ensure!(says("console", "oh 7") && says("exception", "thrown"), "{complaints:#?}");
        ensure!(page.responses().iter().any(|it| it.status == 404 && it.url.ends_with("/missing")));
        Ok(Some(()))
    })
    .await
    .unwrap();
    assert!(page.requests().iter().any(|it| it.ends_with("/script")));
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_are_separate_and_follow_the_preferred_colour_scheme() {
    let address = serve().await;
    let browser = Browser::start().await.unwrap();
    let (one, other) = (browser.page().await.unwrap(), browser.page().await.unwrap());
    for page in [&one, &other] {
        page.goto(&format!("http://{address}/")).await.unwrap();
    }
    one.evaluate("document.cookie = 'a=1'; localStorage.setItem('a', '1')").await.unwrap();
    one.reload().await.unwrap();
    let kept = "document.cookie + localStorage.getItem('a')";
    assert_eq!(one.evaluate(kept).await.unwrap(), "a=11");
    assert_eq!(other.evaluate(kept).await.unwrap(), "null");

    one.size(360, 700).await.unwrap();
    one.prefers(Scheme::Dark).await.unwrap();
    let seen = "[innerWidth, matchMedia('(prefers-color-scheme: dark)').matches,
        matchMedia('(prefers-reduced-motion: reduce)').matches]";
    assert_eq!(one.evaluate(seen).await.unwrap(), json!([360, true, true]));
    assert_eq!(other.evaluate(seen).await.unwrap(), json!([1280, false, true]));
    for page in [&one, &other] {
        let both = "[document.hasFocus(), document.visibilityState]";
        assert_eq!(page.evaluate(both).await.unwrap(), json!([true, "visible"]));
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    one.screenshot(file.path()).await.unwrap();
    assert!(std::fs::read(file.path()).unwrap().starts_with(b"\x89PNG"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_click_finds_a_button_that_moves() {
    let address = serve().await;
    let browser = Browser::start().await.unwrap();
    let page = browser.page().await.unwrap();
    page.goto(&format!("http://{address}/")).await.unwrap();
    // Moves away the first time the mouse comes near, so the first click would hit its neighbour.
    let moves = "for (const button of document.querySelectorAll('button')) \
                 button.addEventListener('pointermove', () => \
                 button.parentNode.insertBefore(button, button.parentNode.firstChild), \
                 { once: true })";
    page.evaluate(moves).await.unwrap();

    page.click_named("button", "Second").await.unwrap();

    let clicked = "document.querySelector('#said').textContent.includes('true Second')";
    page.until("it was clicked", clicked).await.unwrap();
    assert!(!page.text("#said").await.unwrap().contains("First"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_closes_the_pages_and_the_next_test_inherits_nothing() -> anyhow::Result<()> {
    // Without the page's policy, scripts may call another port.
    let url = format!("http://{}/script", serve().await);
    let browser = Browser::start().await?;
    let page = browser.page().await?;
    page.goto(&url).await?;
    page.evaluate("document.cookie = 'a=1'; localStorage.setItem('a', '1')").await?;
    // This request gets no response, so it lasts as long as its page.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    page.evaluate(&format!("void fetch('http://{}/')", listener.local_addr()?)).await?;
    let (mut request, _) = within("the request", async { Ok(listener.accept().await?) }).await?;

    let test = std::thread::spawn(move || {
        let _browser = browser;
        panic!("a deliberate failure");
    });
    ensure!(test.join().is_err());

    within("closing the page", async { Ok(request.read_to_end(&mut Vec::new()).await?) }).await?;
    let browser = Browser::start().await?;
    let next = browser.page().await?;
    next.goto(&url).await?;
    ensure!(next.evaluate("document.cookie + localStorage.getItem('a')").await? == "null");
    Ok(())
}
