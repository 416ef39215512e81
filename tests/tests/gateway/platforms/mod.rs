//! What `latchkey envoy-config` prints, in every supported Envoy. For manifests, that is what the real control
//! planes have made of them in `tests/platforms`.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use latchkey_harness::sizes::size;
use latchkey_tests::ports;
use latchkey_tests::stage::{Options, Stage, StoreKind};
use latchkey_tests::tools::{Tools, envoy, program};
use serde_json::Value;

mod envoy_config;
mod existing_envoy;
mod failed_vm;
mod gone_hosts;
mod live;
mod recorded;
mod requests;
mod resources;
mod updates;

use resources::Resources;
use updates::Listeners;

/// The page with the supported versions.
const VERSIONS: &str = include_str!("../../../../docs/kubernetes.md");

/// The form without a control plane. The others are the values of `--for`.
const ALONE: &str = "envoy";

/// The addresses of one test.
pub(crate) struct Surroundings {
    pub(crate) upstream: SocketAddr,
    pub(crate) state: SocketAddr,
    /// Where the guarded listener is.
    pub(crate) listen: SocketAddr,
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_guards_payments() {
    on_supported_envoys(ALONE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_gateway_guards_payments_after_late_patches_and_with_new_secrets() {
    on_supported_envoys("envoy-gateway").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_istio_gateway_guards_payments_with_the_server_in_the_mesh() {
    on_supported_envoys("istio-gateway").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_istio_sidecar_guards_payments_with_the_server_in_the_mesh() {
    on_supported_envoys("istio-sidecar").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn check_does_not_say_guarded_if_the_filter_reaches_no_server() {
    with_tokens(false, async |stage| {
        let (listen, admin) = (ports::free()?, ports::free()?);
        let surroundings =
            Surroundings { upstream: stage.payments.address(), state: ports::free()?, listen };
        let bootstrap = alone(&surroundings)?.write(stage.folder(), admin)?;
        let _envoy =
            stage.start_envoy(&Tools::find()?.envoy, "lonely", &bootstrap, listen, admin).await?;
        let (passes, report) = check(admin, &[])?;
        ensure!(
            !passes
                && report.contains("error[state-unreachable]")
                && !report.contains("  guarded  "),
            "{report}"
        );
        Ok(())
    })
    .await;
}

/// Without a control plane, the output is Envoy's bootstrap.
fn alone(surroundings: &Surroundings) -> anyhow::Result<Resources> {
    let Surroundings { upstream, state, listen } = surroundings;
    let tools = Tools::find()?;
    let mut print = program(&tools.latchkey);
    print.args(["envoy-config", "--filter"]).arg(tools.filter.canonicalize()?);
    print.args([
        format!("--listen={listen}"),
        format!("--upstream={upstream}"),
        format!("--state={state}"),
    ]);
    let printed = print.output()?;
    let stderr = without_suggestion(&printed.stderr);
    let is_known = stderr.is_empty()
        || stderr.starts_with("warning[api-key-public]") && stderr.matches("at: ").count() == 1;
    ensure!(printed.status.success() && is_known, "envoy-config: {stderr}");
    let mut bootstrap: Value = serde_saphyr::from_str(&String::from_utf8(printed.stdout)?)?;
    let manager = bootstrap
        .pointer_mut("/static_resources/listeners/0/filter_chains/0/filters/0/typed_config");
    resources::add_authorisation(manager.context("no listener")?)?;
    Ok(Resources { bootstrap, ..Resources::default() })
}

/// Whether `latchkey check` passes for the running Envoy, and what it prints.
fn check(admin: SocketAddr, flags: &[&str]) -> anyhow::Result<(bool, String)> {
    let mut check = program(&Tools::find()?.latchkey);
    let checked =
        check.args(["check", "--envoy", &format!("http://{admin}")]).args(flags).output()?;
    Ok((checked.status.success(), String::from_utf8([checked.stdout, checked.stderr].concat())?))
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

async fn on_supported_envoys(form: &str) {
    // Without a control plane, a filter sends no token to a server on its own machine.
    with_tokens(form != ALONE, async |stage| {
        let versions = versions();
        ensure!(!versions.is_empty(), "docs/kubernetes.md has no versions");
        for version in versions {
            let played = play(stage, form, version).await;
            played.with_context(|| format!("with Envoy {version}"))?;
        }
        Ok(())
    })
    .await;
}

/// The oldest and the newest version in the last column of the table. All of them at full size.
fn versions() -> Vec<&'static str> {
    let section = VERSIONS.split("\n## ").find(|it| it.starts_with("Supported versions")).unwrap();
    let rows = section.lines().filter_map(|it| it.strip_suffix(" |")?.rsplit("| ").next());
    let all: Vec<_> =
        rows.filter(|it| it.starts_with(|first: char| first.is_ascii_digit())).collect();
    size(all.first().into_iter().chain(all.last()).copied().collect(), all)
}

async fn play(stage: &Stage, form: &str, version: &str) -> anyhow::Result<()> {
    let (listen, admin) = (ports::free()?, ports::free()?);
    let surroundings =
        Surroundings { upstream: stage.payments.address(), state: stage.server.address(), listen };
    let name = format!("{form}-{version}");
    let folder = stage.folder().join(&name);
    std::fs::create_dir(&folder)?;
    let resources = if form == ALONE {
        alone(&surroundings)?
    } else {
        recorded::resources(form, &surroundings)?
    };
    let bootstrap = resources.write(&folder, admin)?;
    let listeners =
        (form == "envoy-gateway").then(|| Listeners::unpatched(&folder, admin)).transpose()?;
    let envoy = stage.start_envoy(&envoy(version)?, &name, &bootstrap, listen, admin).await?;
    if let Some(listeners) = &listeners {
        listeners.patch().await.with_context(|| envoy.log_end())?;
    }
    requests::is_guarded(stage, listen, &name).await.with_context(|| envoy.log_end())?;
    if form.ends_with("-gateway") {
        let verified = requests::have_verified_headers(stage, listen, &name).await;
        verified.with_context(|| envoy.log_end())?;
    }
    let rule = if form == ALONE { "payments" } else { "default" };
    requests::are_logged(&envoy, rule).await.with_context(|| envoy.log_end())?;

    // Istio's defaults cause warnings.
    let (passes, report) =
        check(admin, if form.starts_with("istio") { &[] } else { &["--strict"] })?;
    ensure!(passes && !report.contains("[not-judged]"), "latchkey check: {report}");
    if let Some(listeners) = &listeners {
        let replaced = listeners.replace_token_and_secret(stage, listen, &name).await;
        replaced.with_context(|| envoy.log_end())?;
        if versions().last() == Some(&version) {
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
