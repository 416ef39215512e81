//! A user's Envoy file and rules, and an Envoy that runs what `--into` makes of them.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;

use serde_json::{Value, json};

use super::site::Site;
use crate::ports;
use crate::stage::Service;

/// Prints the user's file with Latchkey in it.
pub(super) const INTO: &str = "latchkey envoy-config --into envoy.yaml --config rules.json \
    --client-header-set-by edge --filter \"$FILTER\" --state \"$STATE\"";

/// A running Envoy with one worker.
#[derive(Clone)]
pub(super) struct Gateway {
    /// Where its files are.
    pub(super) folder: PathBuf,
    rules: Vec<Value>,
    process: Rc<Service>,
}

/// A rule for the paths below `/NAME/`, with more fields.
pub(super) fn rule(name: &str, fields: &Value) -> Value {
    let mut rule =
        json!({ "name": name, "paths": [format!("/{name}/")], "client": { "header": "x-client" } });
    for (field, value) in fields.as_object().into_iter().flatten() {
        rule[field] = value.clone();
    }
    rule
}

/// Rules for the paths below `/r0/`, `/r1/` and so on.
pub(super) fn prefix_rules(count: usize) -> Vec<Value> {
    (0..count).map(|number| rule(&format!("r{number}"), &json!({}))).collect()
}

// === impl Gateway ===

impl Gateway {
    pub(super) fn address(&self) -> SocketAddr {
        self.process.address()
    }

    pub(super) fn pid(&self) -> u32 {
        self.process.pid()
    }
}

// === impl Site ===

impl Site {
    /// The gateway with these rules. Without any, it is Envoy alone.
    pub(super) async fn gateway(&mut self, rules: Vec<Value>) -> anyhow::Result<Gateway> {
        if let Some(gateway) = self.gateways.iter().find(|gateway| gateway.rules == rules) {
            return Ok(gateway.clone());
        }

        let (address, admin) = (ports::free()?, ports::free()?);
        let name = format!("envoy-{}", self.gateways.len());
        let folder = self.write_files(&name, &rules, "", (address, admin))?;
        if !rules.is_empty() {
            self.shell(&folder, &format!("{INTO} --write")).await?;
        }
        let process = self.stage.start_envoy_in(&folder, &name, address, admin).await?;
        Ok(self.gateways.push_mut(Gateway { folder, rules, process: Rc::new(process) }).clone())
    }

    /// Writes `rules.json`, and an `envoy.yaml` without Latchkey, into the folder `name`.
    pub(super) fn write_files(
        &self,
        name: &str,
        rules: &[Value],
        routes: &str,
        (listen, admin): (SocketAddr, SocketAddr),
    ) -> anyhow::Result<PathBuf> {
        let folder = self.stage.folder().join(name);
        std::fs::create_dir_all(&folder)?;

        // On a busy machine, a slow call to the server must not fail a request.
        let config = json!({ "state": { "timeout_ms": 2500 }, "rules": rules });
        std::fs::write(folder.join("rules.json"), config.to_string())?;

        let file = include_str!("envoy.yaml")
            .replace("ADMIN_PORT", &admin.port().to_string())
            .replace("LISTEN_PORT", &listen.port().to_string())
            .replace("UPSTREAM_PORT", &self.upstream.address.port().to_string())
            .replace("              # More routes\n", routes);
        std::fs::write(folder.join("envoy.yaml"), file)?;
        Ok(folder)
    }
}
