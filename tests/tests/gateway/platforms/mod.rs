//! What `latchkey envoy-config` prints, in every supported Envoy. Around manifests are listeners of the shape
//! that the control planes make.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use latchkey_harness::sizes::size;
use latchkey_tests::ports;
use latchkey_tests::stage::{Options, Stage, StoreKind};
use latchkey_tests::tools::{Tools, envoy, program};
use serde_json::Value;

mod envoy_config;
mod envoy_gateway;
mod existing_envoy;
mod failed_vm;
mod istio;
mod istio_gateway;
mod istio_sidecar;
mod patches;
mod published;
mod requests;
mod resources;
mod steps;
mod updates;

use resources::Resources;
use updates::Listeners;

/// The page with the supported versions.
const VERSIONS: &str = include_str!("../../../../docs/platforms.md");

/// What a control plane knows besides the manifests.
pub(crate) struct Surroundings {
    pub(crate) upstream: SocketAddr,
    pub(crate) state: SocketAddr,
    /// Where the guarded listener is.
    pub(crate) listen: SocketAddr,
    /// Where the client connects. In a mesh, this is its own sidecar.
    pub(crate) client: SocketAddr,
    /// Whether Envoy Gateway names listeners and routes after their ports.
    pub(crate) port_names: bool,
}

/// A way to configure Envoy.
struct Platform {
    name: &'static str,
    /// The flags of `latchkey envoy-config`.
    flags: &'static [&'static str],
    /// Makes Envoy's resources from the output, as the control plane does.
    translate: fn(&[Value], &Surroundings) -> anyhow::Result<Resources>,
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_guards_payments() {
    let flags = &["--listen", "LISTEN", "--upstream", "UPSTREAM", "--filter", "FILTER"];
    on_supported_envoys(Platform { name: "envoy", flags, translate: alone }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_gateway_guards_payments_after_late_patches_and_with_new_secrets() {
    let flags = &["--for", "envoy-gateway", "--target", "default/eg/http"];
    let translate = envoy_gateway::translate;
    on_supported_envoys(Platform { name: "envoy-gateway", flags, translate }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_istio_gateway_guards_payments() {
    let flags = &["--for", "istio-gateway", "--target", "istio-ingress/ingress/PORT"];
    let translate = istio_gateway::translate;
    on_supported_envoys(Platform { name: "istio-gateway", flags, translate }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_istio_sidecar_guards_payments() {
    let flags = &["--for", "istio-sidecar", "--target", "payments/payments/PORT"];
    let translate = istio_sidecar::translate;
    on_supported_envoys(Platform { name: "istio-sidecar", flags, translate }).await;
}

/// Without a control plane, the output is Envoy's bootstrap.
fn alone(printed: &[Value], _: &Surroundings) -> anyhow::Result<Resources> {
    let mut bootstrap = printed[0].clone();
    let chain = "/static_resources/listeners/0/filter_chains/0/filters/0/typed_config/http_filters";
    let filters = bootstrap.pointer_mut(chain).and_then(Value::as_array_mut);
    let authorisation = resources::filter("rbac", "rbac.v3.RBAC", resources::authorisation());
    filters.context("no filters")?.insert(1, authorisation);
    Ok(Resources { bootstrap, ..Resources::default() })
}

/// Runs a server without gateways. If it `needs_token`, it has those of [`updates::tokens`].
async fn with_tokens(needs_token: bool, test: impl AsyncFnOnce(&mut Stage) -> anyhow::Result<()>) {
    let tokens = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(tokens.path(), updates::tokens()).unwrap();
    let flag = &*format!("--token-file={}", tokens.path().display()).leak();
    let flags: &[&str] = if needs_token { vec![flag].leak() } else { &[] };
    let options = Options { gateways: 0, flags, ..Options::on(StoreKind::Sqlite) };
    Stage::prove(options, test).await;
}

async fn on_supported_envoys(platform: Platform) {
    // Without a control plane, a filter sends no token to a server on its own machine.
    with_tokens(platform.name != "envoy", async |stage| {
        let versions = versions();
        ensure!(!versions.is_empty(), "docs/platforms.md has no versions");
        for version in versions {
            let played = play(stage, &platform, version).await;
            played.with_context(|| format!("with Envoy {version}"))?;
        }
        Ok(())
    })
    .await;
}

/// The oldest and the newest version in the last column of the table. All of them at full size.
fn versions() -> Vec<&'static str> {
    let rows = VERSIONS.lines().filter_map(|it| it.strip_suffix(" |")?.rsplit("| ").next());
    let all: Vec<_> =
        rows.filter(|it| it.starts_with(|first: char| first.is_ascii_digit())).collect();
    size(all.first().into_iter().chain(all.last()).copied().collect(), all)
}

async fn play(stage: &Stage, platform: &Platform, version: &str) -> anyhow::Result<()> {
    let Platform { name, flags, translate } = platform;
    let (listen, admin) = (ports::free()?, ports::free()?);
    let client = if *name == "istio-sidecar" { ports::free()? } else { listen };
    let (upstream, state) = (stage.payments.address(), stage.server.address());
    let tools = Tools::find()?;
    let filter = tools.filter.canonicalize()?;
    let values = [
        ("LISTEN", listen.to_string()),
        ("UPSTREAM", upstream.to_string()),
        ("FILTER", filter.display().to_string()),
        ("PORT", listen.port().to_string()),
    ];
    let fill = |flag: &&str| values.iter().fold((*flag).to_owned(), |it, (a, b)| it.replace(a, b));
    let mut print = program(&tools.latchkey);
    print.arg("envoy-config").args(flags.iter().map(fill)).args(["--state", &state.to_string()]);
    let is_envoy_gateway = *name == "envoy-gateway";
    let is_newest = versions().last() == Some(&version);
    let port_names = is_envoy_gateway && is_newest;
    if port_names {
        print.args(["--xds-listener", "tcp-80", "--xds-routes", "http-80"]);
    }
    let printed = print.output()?;
    let stderr = without_suggestion(&printed.stderr);
    let is_known = if *name == "istio-sidecar" {
        stderr.contains("only one Sidecar applies") && stderr.lines().count() == 1
    } else {
        stderr.is_empty()
            || stderr.starts_with("warning[api-key-public]") && stderr.matches("at: ").count() == 1
    };
    ensure!(printed.status.success() && is_known, "envoy-config: {stderr}");
    let printed = resources::read(&String::from_utf8(printed.stdout)?)?;

    let name = format!("{name}-{version}");
    let folder = stage.folder().join(&name);
    std::fs::create_dir(&folder)?;
    let surroundings = Surroundings { upstream, state, listen, client, port_names };
    let bootstrap = translate(&printed, &surroundings)?.write(&folder, admin)?;
    let unpatched = || Listeners::unpatched(&folder, admin, envoy_gateway::plugin(&printed)?);
    let listeners = is_envoy_gateway.then(unpatched).transpose()?;
    let envoy = envoy(version)?;
    let envoy = stage.start_envoy(&envoy, &name, &bootstrap, client, admin).await?;
    if let Some(listeners) = &listeners {
        listeners.patch().await.with_context(|| envoy.log_end())?;
    }
    let guarded = requests::is_guarded(stage, client, &name).await.with_context(|| envoy.log_end());
    guarded?;
    if platform.name.ends_with("-gateway") {
        let verified = requests::have_verified_headers(stage, client, &name).await;
        verified.with_context(|| envoy.log_end())?;
    }
    requests::are_logged(&envoy).await.with_context(|| envoy.log_end())?;

    let source = format!("http://{admin}");
    let checked =
        program(&tools.latchkey).args(["check", "--strict", "--envoy", &source]).output()?;
    let findings = String::from_utf8_lossy(&checked.stdout);
    ensure!(
        checked.status.success(),
        "latchkey check: {findings}{}",
        String::from_utf8_lossy(&checked.stderr)
    );
    if platform.name.starts_with("istio") && is_newest {
        istio::check_dump(platform.name, &source, state)?;
    }
    if let Some(listeners) = &listeners {
        let replaced = listeners.replace_token_and_secret(stage, client, &name).await;
        replaced.with_context(|| envoy.log_end())?;
        if is_newest {
            listeners.close_idle_connections().await?;
        }
    }
    Ok(())
}

/// What `latchkey envoy-config` says, apart from its suggestion for a rule that names no order.
fn without_suggestion(stderr: &[u8]) -> String {
    let stderr = String::from_utf8_lossy(stderr);
    stderr.split_inclusive('\n').filter(|line| !line.contains("body:order.id")).collect()
}
