//! A running deployment for benchmarks, and its workloads.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::cpu::CpuTime;
use super::load::{Keys, LABEL_HEADER, Load};
use super::{Case, Deployment, Proxy, Sample, Size};
use crate::stage::{Gateway, Options, Service, Setup, Stage};

/// A running deployment and its loads.
pub(super) struct Site {
    deployment: Deployment,
    stage: Stage,
    cases: Vec<Case>,
}

/// Adds rules like `direct` for [`Proxy::AtOnce`] and [`Proxy::Observed`].
fn add_rules(setup: &mut Setup) -> anyhow::Result<()> {
    let like_direct = setup.rule("direct").clone();
    let rules = setup.filter["rules"].as_array_mut().context("no rules")?;
    for (proxy, field, value) in [
        (Proxy::AtOnce, "store", json!({ "answer": "at_once" })),
        (Proxy::Observed, "mode", json!("observe")),
    ] {
        let mut rule = like_direct.clone();
        rule["name"] = json!(proxy.path().trim_start_matches('/'));
        rule["match"]["path_prefix"] = json!(proxy.path());
        rule[field] = value;
        rules.push(rule);
    }
    Ok(())
}

// === impl Site ===

impl Site {
    pub(super) async fn start(
        deployment: Deployment,
        cases: Vec<Case>,
        workers: u32,
    ) -> anyhow::Result<Self> {
        let Deployment { store, build, tls, http, labels, once_per } = deployment;
        let has = |proxy| cases.contains(&Case::first(proxy));
        let options =
            Options { bench: true, build, peer: has(Proxy::Peer), tls, ..Options::on(store) };
        let set_up = |setup: &mut Setup| {
            setup.workers = workers;
            if http {
                setup.filter["state"]["stream"] = false.into();
            }
            if labels {
                setup.rule("direct")["label"] = LABEL_HEADER.into();
            }
            if once_per {
                setup.rule("direct")["once_per"] = LABEL_HEADER.into();
            }
            if has(Proxy::Asking) {
                setup.rule("direct")["client"] = json!({ "path": "/me", "field": "id" });
            }
            if has(Proxy::AtOnce) { add_rules(setup) } else { Ok(()) }
        };
        let stage = Stage::start_with(options, set_up).await?;
        Ok(Self { deployment, stage, cases })
    }

    /// Every load once. `run` counts loads, so that each has keys of its own.
    pub(super) async fn measure(
        &self,
        round: u32,
        size: Size,
        duration: Duration,
        run: &mut u32,
    ) -> anyhow::Result<Vec<Sample>> {
        let (mut samples, mut executed) = (Vec::new(), Vec::new());
        for &case in self.cases.iter().filter(|it| it.is_possible(size)) {
            let keys = if case.replayed {
                Keys::Known { run: *run, counts: std::mem::take(&mut executed) }
            } else {
                *run += 1;
                Keys::New { run: *run }
            };
            let gateway = self.gateway(case.proxy);
            let processes = self.processes(case.proxy, gateway);
            let calls_before = self.stage.counted("batches").await?;
            let before = CpuTime::of(&processes);
            let (to, has_labels) =
                (gateway.address(), self.deployment.labels || self.deployment.once_per);
            let load = Load { to, proxy: case.proxy, keys, has_labels, body: size.body };
            let measured = load.run(size.connections, duration).await;
            let measured = measured.with_context(|| format!("{case:?}, {size}"))?;
            let cpu = CpuTime::of(&processes).since(&before);
            ensure!(
                measured.requests() > 0,
                "{case:?} on {:?}: no response at all",
                self.deployment.store
            );
            if !case.replayed {
                executed.clone_from(&measured.by_connection);
            }
            let state_calls = self.stage.counted("batches").await? - calls_before;
            let deployment = self.deployment;
            samples.push(Sample { round, size, deployment, case, measured, state_calls, cpu });
        }
        Ok(samples)
    }

    fn gateway(&self, proxy: Proxy) -> &Gateway {
        match proxy {
            Proxy::Bare => self.stage.bare(),
            Proxy::Direct | Proxy::AtOnce | Proxy::Asking | Proxy::Listener | Proxy::Observed => {
                self.stage.first_gateway()
            }
            Proxy::Peer => &self.stage.peer().gateway,
        }
    }

    /// The processes whose time a request costs.
    fn processes(&self, proxy: Proxy, gateway: &Gateway) -> Vec<(&'static str, u32)> {
        let mut processes = vec![("envoy", gateway.process().pid())];
        let server: &Service = match proxy {
            Proxy::Bare => return processes,
            Proxy::Direct | Proxy::AtOnce | Proxy::Asking | Proxy::Listener | Proxy::Observed => {
                &self.stage.server
            }
            Proxy::Peer => &self.stage.peer().server,
        };
        processes.push(("server", server.pid()));
        processes.extend(self.stage.store().map(|store| ("store", store.pid())));
        processes
    }
}
