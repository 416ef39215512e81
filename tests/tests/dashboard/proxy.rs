//! Two servers on one store, behind an Envoy that ends TLS.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Context as _, ensure};
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::certificates::Authority;
use latchkey_tests::ports;
use latchkey_tests::scenario::check_status;
use latchkey_tests::stage::{Options, Service, Setup, Side, Stage, StoreKind};
use latchkey_tests::tools::Tools;
use rcgen::SanType;
use serde_json::{Value, json};

use super::stand::held_once;

/// The proxy's host. Servers do not know it as one of loopback's names, so it is like a public one.
const PUBLIC_HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

const FLAGS: [&str; 2] = ["--admin-hosts=127.0.0.2", "--admin-trusted-proxies=127.0.0.1"];

/// With this cookie, the proxy takes a browser to the second server.
const TO_SECOND_SERVER: &str = "server=second";

fn envoy_address(address: SocketAddr) -> Value {
    json!({ "socket_address": { "address": address.ip(), "port_value": address.port() } })
}

fn cluster(name: &str, server: SocketAddr) -> Value {
    let endpoints =
        json!([{ "lb_endpoints": [{ "endpoint": { "address": envoy_address(server) } }] }]);
    json!({ "name": name, "load_assignment": { "cluster_name": name, "endpoints": endpoints } })
}

/// A route whose responses name its cluster in `x-server`.
fn route(cluster: &str, headers: &[Value]) -> Value {
    json!({
        "match": { "prefix": "/", "headers": headers },
        "route": { "cluster": cluster, "timeout": "0s" },
        "response_headers_to_add": [{ "header": { "key": "x-server", "value": cluster } }],
    })
}

/// Starts a proxy as the manual describes it, in front of the stage's server and of `second`.
async fn start_proxy(stage: &Stage, second: SocketAddr) -> anyhow::Result<Service> {
    let kind = |name: &str| format!("type.googleapis.com/envoy.extensions.{name}");
    let issued = Authority::new()?.issue("proxy", vec![SanType::IpAddress(PUBLIC_HOST)])?;
    let tls = json!({
        "@type": kind("transport_sockets.tls.v3.DownstreamTlsContext"),
        "common_tls_context": { "tls_certificates": [{
            "certificate_chain": { "inline_string": issued.certificate },
            "private_key": { "inline_string": issued.key },
        }] },
    });

    let has_cookie = json!({ "name": "cookie", "string_match": { "contains": TO_SECOND_SERVER } });
    let routes = [route("second", &[has_cookie]), route("first", &[])];
    let router = json!({ "@type": kind("filters.http.router.v3.Router") });
    let manager = json!({
        "@type": kind("filters.network.http_connection_manager.v3.HttpConnectionManager"),
        "stat_prefix": "dashboard",
        "use_remote_address": true,
        "route_config": { "virtual_hosts": [{ "name": "all", "domains": ["*"], "routes": routes }] },
        "http_filters": [{ "name": "router", "typed_config": router }],
    });
    let chain = json!({
        "transport_socket": { "name": "tls", "typed_config": tls },
        "filters": [{ "name": "http", "typed_config": manager }],
    });

    let (address, admin) = (SocketAddr::new(PUBLIC_HOST, ports::free()?.port()), ports::free()?);
    let bootstrap = json!({
        "admin": { "address": envoy_address(admin) },
        "static_resources": {
            "listeners": [{ "address": envoy_address(address), "filter_chains": [chain] }],
            "clusters": [cluster("first", stage.admin()), cluster("second", second)],
        },
    });
    stage.start_envoy(&Tools::find()?.envoy, "proxy", &bootstrap, address, admin).await
}

/// Checks that the session works at `server`, which knows that the browser uses TLS. Then follows
/// that server's events in the page's variable of the same name.
async fn listen_to(page: &Page, server: &str) -> anyhow::Result<()> {
    let me = "fetch('/api/v1/me').then(({ status, headers }) => \
              [status, headers.get('x-server'), headers.has('strict-transport-security')])";
    let me = page.evaluate(me).await?;
    ensure!(me == json!([200, server, true]), "{me}");

    let listen = format!(
        "{{ const seen = window.{server} = {{}}, events = new EventSource('/api/v1/events');
            events.addEventListener('state', it => seen.stuck = JSON.parse(it.data).open.stuck);
            events.onerror = () => {{ seen.hasEnded = true; events.close() }}; 0 }}"
    );
    page.evaluate(&listen).await?;
    page.until("the first event arrives", &format!("{server}.stuck === 0")).await.map(drop)
}

/// Signs in at the first server, and releases a key and signs out at the second.
async fn work_across_servers(stage: &Stage, store_url: &str) -> anyhow::Result<()> {
    let flags = FLAGS.map(str::to_owned);
    let mut second =
        Side::start_with_flags(stage, "second", store_url, &flags, Setup::be_patient).await?;
    let gateway = second.gateway().address();
    let proxy = start_proxy(stage, second.admin).await?;

    let browser = Browser::start().await?;
    let page = browser.page().await?;
    page.goto(&format!("https://{}/in-flight", proxy.address())).await?;
    page.fill("form input[name=token]", &stage.token("operator")?).await?;
    page.click_named("button", "Sign in").await?;
    page.sees("nav[aria-label=Pages]").await?;
    listen_to(&page, "first").await?;
    page.evaluate(&format!("document.cookie = '{TO_SECOND_SERVER}; path=/'")).await?;
    listen_to(&page, "second").await?;

    // No gateway calls the first server, so it learns everything from the store.
    let payment = held_once("payments", "across-servers");
    check_status(&payment.send(gateway).await?, 500)?;
    page.until("both servers report the key", "first.stuck === 1 && second.stuck === 1").await?;

    page.click("#keys a.key-link").await?;
    page.click("button[data-act=release]").await?;
    page.fill("dialog[open] input[list=reasons]", "not at the bank").await?;
    page.click_named("dialog[open] button", "Release").await?;
    page.sees("[data-outcome=released]").await?;
    page.click_named("dialog[open] button", "Close").await?;
    page.until("both servers report the release", "first.stuck + second.stuck === 0").await?;
    check_status(&payment.send(gateway).await?, 201)?;

    ensure!(page.evaluate("!first.hasEnded").await? == true, "the stream has ended too early");
    page.click_named("button", "Sign out").await?;
    page.sees("form input[name=token]").await?;
    page.until("the first server ends the session's stream", "first.hasEnded").await?;
    ensure!(page.complaints().is_empty(), "{:#?}", page.complaints());
    Ok(())
}

async fn prove_on(store: StoreKind, url_of: fn(SocketAddr) -> String) {
    let options = Options { flags: &FLAGS, gateways: 0, durable: false, ..Options::on(store) };
    Stage::prove(options, async |stage: &mut Stage| {
        let store = stage.store().context("no store")?.address();
        work_across_servers(stage, &url_of(store)).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_on_redis_share_a_session_its_events_and_its_end_behind_tls() {
    prove_on(StoreKind::Redis, |address| format!("redis://{address}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_on_postgres_share_a_session_its_events_and_its_end_behind_tls() {
    let url_of = |address| format!("postgres://postgres@{address}/postgres?sslmode=disable");
    prove_on(StoreKind::Postgres, url_of).await;
}
