//! A pool of Envoys that tests reuse, because a new one compiles the filter for two seconds.
//!
//! A test has its Envoy alone. It gets new listeners, clusters, VMs, counters and logs. One more VM stays,
//! so V8 keeps the compiled code. `LATCHKEY_OWN_ENVOYS=1` starts an Envoy for each test instead.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;

use super::envoy;
use super::service::{Ready, Service};
use super::setup::Resources;
use crate::client::Request;
use crate::ports;
use crate::processes::Watchdog;
use crate::tools::Tools;
use crate::wait::until;

/// Their watchdogs end them with this process.
static IDLE: Mutex<Vec<(Place, Service)>> = Mutex::new(Vec::new());

/// What a running Envoy cannot change.
#[derive(PartialEq)]
struct Kind {
    name: String,
    workers: u32,
}

/// Where an Envoy of the pool is configured.
pub(super) struct Place {
    pub(super) admin: SocketAddr,
    kind: Kind,
    folder: PathBuf,
    /// How long this Envoy took to start. If the last test's VMs need longer to end, a new Envoy is faster.
    start_time: Duration,
}

fn idle() -> MutexGuard<'static, Vec<(Place, Service)>> {
    IDLE.lock()
}

/// Whether this program is a test. The demo and the benchmarks start Envoy as users do.
pub(super) fn is_used() -> bool {
    let is_test = crate::tools::profile_of_test().is_some();
    is_test && std::env::var_os("LATCHKEY_OWN_ENVOYS").is_none()
}

/// An Envoy with these resources, whose clients connect to `address`.
pub(super) async fn take(
    name: &str,
    workers: u32,
    resources: &Resources<'_>,
    address: SocketAddr,
) -> Result<(Place, Service)> {
    let kind = Kind { name: name.to_owned(), workers };
    let (place, mut service) = loop {
        let found = idle().extract_if(.., |(place, _)| place.kind == kind).next();
        match found {
            Some((place, service)) if place.clean().await.is_ok() => break (place, service),
            Some(_) => {}
            None => break start(kind, resources.head).await?,
        }
    };
    service.reuse(address)?;
    let configured = place.configure(resources).await;
    configured.with_context(|| format!("{name}: {}", service.log_end()))?;
    Ok((place, service))
}

async fn start(kind: Kind, head: &str) -> Result<(Place, Service)> {
    let tools = Tools::find()?;
    let folder = tempfile::Builder::new().prefix("latchkey-envoy-").tempdir()?.keep();
    let watchdog = Watchdog::start(&folder, false)?;
    let started = Instant::now();
    let place = Place { admin: ports::free()?, kind, folder, start_time: Duration::ZERO };
    let Place { admin, kind, folder, .. } = &place;
    ["listeners", "clusters"].iter().try_for_each(|it| place.write(it, "resources: []"))?;
    place.write("bootstrap", &envoy::with_admin(head, *admin))?;
    let mut command = envoy::command(&tools.envoy, &kind.name, &folder.join("bootstrap.yaml"));
    command.args(["--concurrency", &kind.workers.to_string(), "--drain-time-s", "0"]);
    // With hot restarts, Envoy ends with the thread that started it.
    command.arg("--disable-hot-restart");
    command.args(["--config-yaml", &additions(folder, &tools.filter.canonicalize()?)]);
    let ready = Ready::Http { at: *admin, path: "/ready" };
    let service = Service::start(&kind.name, *admin, ready, command, folder, &watchdog).await?;
    Ok((Place { start_time: started.elapsed(), ..place }, service))
}

/// The files to watch, and the VM that stays.
fn additions(folder: &Path, filter: &Path) -> String {
    let watch = |file| json!({ "path_config_source": { "path": folder.join(file) } });
    let vm = json!({ "vm_id": "keeps-the-code", "code": { "local": { "filename": filter } } });
    // Envoy then calls none of its callbacks, so it logs and counts nothing.
    let idle = json!({ "allowed_capabilities": { "random_get": {} } });
    let service = json!({
        "@type": "type.googleapis.com/envoy.extensions.wasm.v3.WasmService",
        "singleton": true,
        "config": { "vm_config": vm, "capability_restriction_config": idle },
    });
    json!({
        "dynamic_resources": { "lds_config": watch("listeners.yaml"), "cds_config": watch("clusters.yaml") },
        "bootstrap_extensions": [{ "name": "envoy.bootstrap.wasm", "typed_config": service }],
    })
    .to_string()
}

impl Place {
    /// Removes the listeners, and offers the Envoy to the next test.
    pub(super) fn give_back(self, mut service: Service) {
        let is_alive = service.check_alive().and_then(|()| service.thaw());
        if is_alive.and_then(|()| self.write("listeners", "resources: []")).is_ok() {
            idle().push((self, service));
        }
    }

    /// Fails if something of the last test stays, such as a VM that cannot store an outcome.
    async fn clean(&self) -> Result<()> {
        let started = Instant::now();
        let left = "total_listeners_(active|draining|warming)|latchkey_executions_in_flight";
        // The VM that stays counts twice, with the one that it was copied from.
        while self.sum(left).await? > 0 || self.sum("wasm_vm_count").await? > 2 {
            ensure!(started.elapsed() < self.start_time, "it is still busy");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.write("clusters", "resources: []")?;
        self.wait_for("cluster_manager.active_clusters", 0).await?;
        Request::post("/reset_counters").send(self.admin).await.map(drop)
    }

    async fn configure(&self, Resources { listeners, clusters, .. }: &Resources<'_>) -> Result<()> {
        let count = |text: &str| text.matches("\n  - ").count();
        self.write("clusters", clusters)?;
        self.wait_for("cluster_manager.active_clusters", count(clusters)).await?;
        self.write("listeners", listeners)?;
        self.wait_for("listener_create_success", count(listeners) * self.kind.workers as usize)
            .await
    }

    async fn wait_for(&self, statistic: &str, value: usize) -> Result<()> {
        let look = async || {
            let is_rejected = self.sum("[cl]ds.update_(rejected|failure)").await? > 0;
            Ok((is_rejected || self.sum(statistic).await? == value).then_some(is_rejected))
        };
        ensure!(
            !until(&format!("{statistic} is {value}"), look).await?,
            "Envoy rejects the configuration"
        );
        Ok(())
    }

    async fn sum(&self, names: &str) -> Result<usize> {
        let response =
            Request::new(Method::GET, &format!("/stats?filter={names}")).send(self.admin).await?;
        let text = String::from_utf8_lossy(&response.body);
        Ok(text.lines().filter_map(|it| it.rsplit(' ').next()?.parse::<usize>().ok()).sum())
    }

    fn write(&self, name: &str, text: &str) -> Result<()> {
        envoy::replace(&self.folder.join(format!("{name}.yaml")), text)
    }
}
