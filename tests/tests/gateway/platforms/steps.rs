//! Installs and removes Latchkey in Envoy Gateway as the manual says, and pays after each resource.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Output;

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::ports;
use latchkey_tests::scenario::{check_replay, check_status, pay};
use latchkey_tests::stage::{Service, Stage};
use latchkey_tests::tools::{Tools, envoy, program};
use latchkey_tests::wait::until;
use serde_json::Value;

use crate::keys::clients::jwt;
use crate::platforms::envoy_gateway::{ATTACK, CREDENTIAL, Gateway};
use crate::platforms::istio_gateway::token;
use crate::platforms::resources::{self, DENIED, claims};
use crate::platforms::{Surroundings, requests, with_tokens};

/// The Envoys of Envoy Gateway 1.7 and 1.9.
const OLDEST: &str = "1.37.0";
const NEWEST: &str = "1.39.3";

#[tokio::test(flavor = "multi_thread")]
async fn payments_pass_at_each_step_with_the_old_names_and_a_plain_route() {
    play(OLDEST, false, Gateway::default()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_pass_at_each_step_with_the_old_names_and_a_route_that_sets_headers() {
    play(OLDEST, false, Gateway { sets_headers: true, ..Gateway::default() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_pass_at_each_step_with_the_new_names_and_a_plain_route() {
    play(NEWEST, true, Gateway { has_firewall: true, ..Gateway::default() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_pass_at_each_step_with_the_new_names_and_a_route_that_sets_headers() {
    let gateway = Gateway { has_firewall: true, sets_headers: true, ..Gateway::default() };
    play(NEWEST, true, gateway).await;
}

async fn play(version: &str, port_names: bool, gateway: Gateway) {
    with_tokens(true, async |stage| {
        let gateway = Gateway { provider: "shop", ..gateway };
        let mut cluster = Cluster::start(stage, version, port_names, gateway).await?;
        let played = cluster.install_and_remove().await;
        played.with_context(|| cluster.pod.as_ref().map(Service::log_end).unwrap_or_default())
    })
    .await;
}

/// Kubernetes, with one Gateway and its pod.
struct Cluster<'a> {
    stage: &'a Stage,
    envoy: PathBuf,
    folder: PathBuf,
    admin: SocketAddr,
    surroundings: Surroundings,
    gateway: Gateway,
    pod: Option<Service>,
    steps: usize,
    /// The names of the headers that the service got before Latchkey.
    usual_headers: Option<Vec<String>>,
}

impl<'a> Cluster<'a> {
    async fn start(
        stage: &'a Stage,
        version: &str,
        port_names: bool,
        gateway: Gateway,
    ) -> anyhow::Result<Self> {
        let (listen, admin) = (ports::free()?, ports::free()?);
        let (upstream, state) = (stage.payments.address(), stage.server.address());
        let folder = stage.folder().join("resources");
        std::fs::create_dir(&folder)?;
        let mut cluster = Self {
            stage,
            envoy: envoy(version)?,
            folder,
            admin,
            surroundings: Surroundings { upstream, state, listen, client: listen, port_names },
            gateway,
            pod: None,
            steps: 0,
            usual_headers: None,
        };
        cluster.replace_pod(false).await?;
        Ok(cluster)
    }

    async fn install_and_remove(&mut self) -> anyhow::Result<()> {
        let whole = self.manifests(&[])?;
        ensure!(!whole.contains("CHANGE"), "{whole}");
        ensure!(whole.contains("internal_listener") == self.gateway.sets_headers, "{whole}");
        let first = resources::read(&self.manifests(&["--stage", "1"])?)?;
        for resource in &first {
            ensure!(self.print(&["--stage", "2"])?.stdout.is_empty(), "stage 2 came too early");
            self.apply(resource).await?;
        }
        self.replace_pod(true).await?;
        let second = resources::read(&self.manifests(&["--stage", "2"])?)?;
        for resource in &second {
            self.apply(resource).await?;
        }
        self.check_installed(&whole).await?;
        for resource in &second {
            self.delete(resource).await?;
        }
        self.replace_pod(false).await?;
        for resource in &first {
            self.delete(resource).await?;
        }
        Ok(())
    }

    async fn check_installed(&self, manifests: &str) -> anyhow::Result<()> {
        let (_, failed) = self.gateway.translate(&self.surroundings)?;
        ensure!(failed.is_empty(), "{failed:#?}");
        let to = self.surroundings.listen;
        requests::is_guarded(self.stage, to, "installed").await?;
        if self.gateway.sets_headers {
            requests::have_verified_headers(self.stage, to, "installed").await?;
        }
        let mut check = program(&Tools::find()?.latchkey);
        let checked = check.args(["check", "--strict", "--envoy", &self.source()]).output()?;
        ensure!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stdout));
        let again = self.manifests(&[])?;
        ensure!(again == manifests, "the manifests changed after they were applied:\n{again}");
        Ok(())
    }

    fn source(&self) -> String {
        format!("http://{}", self.admin)
    }

    fn print(&self, flags: &[&str]) -> anyhow::Result<Output> {
        let mut print = program(&Tools::find()?.latchkey);
        print.args(["envoy-config", "--for", "envoy-gateway", "--envoy", &self.source()]);
        print.args(["--state", &self.surroundings.state.to_string(), "--filter", "filter:1"]);
        Ok(print.args(flags).output()?)
    }

    fn manifests(&self, flags: &[&str]) -> anyhow::Result<String> {
        let printed = self.print(flags)?;
        ensure!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
        Ok(String::from_utf8(printed.stdout)?)
    }

    async fn apply(&mut self, resource: &Value) -> anyhow::Result<()> {
        self.gateway.applied.push(resource.clone());
        self.push().await?;
        self.pay().await.with_context(|| format!("after applying the {}", resource["kind"]))
    }

    async fn delete(&mut self, resource: &Value) -> anyhow::Result<()> {
        self.gateway.applied.retain(|it| it != resource);
        self.push().await?;
        self.pay().await.with_context(|| format!("after deleting the {}", resource["kind"]))
    }

    /// Changes the Gateway's `parametersRef`. The old pod gets the new resources until the new one is ready.
    async fn replace_pod(&mut self, has_proxy: bool) -> anyhow::Result<()> {
        self.gateway.has_proxy = has_proxy;
        if self.pod.is_some() {
            self.push().await?;
            self.pay().await.context("in the old pod")?;
        }
        if let Some(mut old) = self.pod.take() {
            old.kill();
        }
        let (resources, _) = self.gateway.translate(&self.surroundings)?;
        let bootstrap = resources.write(&self.folder, self.admin)?;
        let (name, listen) = (format!("pod-{}", self.steps), self.surroundings.listen);
        self.pod =
            Some(self.stage.start_envoy(&self.envoy, &name, &bootstrap, listen, self.admin).await?);
        self.pay().await.context("in a new pod")
    }

    /// Sends what has changed, in the order that control planes use.
    async fn push(&self) -> anyhow::Result<()> {
        let next = tempfile::tempdir_in(&self.folder)?;
        let (resources, _) = self.gateway.translate(&self.surroundings)?;
        resources.write(next.path(), self.admin)?;
        for service in ["cds", "lds", "rds"] {
            let [new, old] =
                [next.path(), &self.folder].map(|it| it.join(format!("{service}.json")));
            let text = std::fs::read_to_string(&new)?;
            let text =
                text.replace(&*next.path().to_string_lossy(), &self.folder.to_string_lossy());
            if text == std::fs::read_to_string(&old)? {
                continue;
            }
            let updates = format!(r"\.{service}\..*update_(success|rejected|failure)$");
            let before = self.sum(&updates).await?;
            std::fs::write(&new, text)?;
            std::fs::rename(new, old)?;
            until("Envoy uses the new resources", async || {
                let is_read = self.sum(&updates).await? > before;
                Ok((is_read && self.sum("_warming$|warming_clusters$").await? == 0).then_some(()))
            })
            .await?;
        }
        Ok(())
    }

    async fn sum(&self, names: &str) -> anyhow::Result<u64> {
        let names = names.replace('\\', "%5C").replace('|', "%7C");
        let path = format!("/stats?format=json&filter={names}");
        let stats = Request::new(Method::GET, &path).send(self.admin).await?.json();
        Ok(stats["stats"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it["value"].as_u64())
            .sum())
    }

    /// Pays twice with one key, and tries each way past the user's own protection.
    async fn pay(&mut self) -> anyhow::Result<()> {
        self.steps += 1;
        let (name, to) = (format!("step-{}", self.steps), self.surroundings.listen);
        let anonymous = pay("/payments", &name);
        let request = anonymous.clone().header("authorization", token());
        let (first, again) = (request.send(to).await?, request.send(to).await?);
        check_status(&first, 201)?;
        check_status(&again, 201)?;
        let is_enforced =
            self.gateway.applied.iter().any(|it| it["kind"] == "EnvoyExtensionPolicy");
        if is_enforced {
            check_replay(&first, &again)?;
        }
        let forged =
            anonymous.clone().header("authorization", format!("Bearer {}", jwt::forged(&claims())));
        check_status(&anonymous.send(to).await?, 401)?;
        check_status(&forged.send(to).await?, 401)?;
        check_status(&request.clone().header(DENIED, "true").send(to).await?, 403)?;
        if self.gateway.has_firewall {
            check_status(&request.header(ATTACK, "true").send(to).await?, 406)?;
        }
        let executions = self.stage.executions(&name).await?;
        ensure!(
            executions.len() == if is_enforced { 1 } else { 2 },
            "{} executions",
            executions.len()
        );
        let mut headers: Vec<String> =
            executions[0].headers.iter().map(|(name, _)| name.clone()).collect();
        headers.sort();
        let has = |name: &str| headers.iter().any(|it| it == name);
        ensure!(has(CREDENTIAL) && !has("x-envoy-internal"), "the service got {headers:?}");
        let usual = self.usual_headers.get_or_insert_with(|| headers.clone());
        ensure!(is_enforced || *usual == headers, "the service got {headers:?}, not {usual:?}");
        Ok(())
    }
}
