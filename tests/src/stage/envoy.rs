//! Envoy's process.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::service::{Ready, Service};
use super::{SECRET, Stage};
use crate::tools::{Tools, program};

/// Envoy with the configuration in `file`.
pub(super) fn command(envoy: &Path, name: &str, file: &Path) -> Command {
    let mut command = program(envoy);
    command.arg("-c").arg(file).arg("--use-dynamic-base-id");
    // `misc` only warns, ten lines long, that the authentication filter is a young one.
    command.args(["--log-level", "warning"]);
    command.args(["--component-log-level", "wasm:info,misc:error"]);
    // Access logs are read while Envoy runs.
    command.args(["--file-flush-interval-msec", "50"]);
    command.args(["--service-node", name, "--service-cluster", "demo"]);
    command.env("LATCHKEY_SECRET", SECRET);
    command
}

/// A printed configuration with another admin endpoint.
pub(super) fn with_admin(text: &str, admin: SocketAddr) -> String {
    text.replace("port_value: 9901 }", &format!("port_value: {} }}", admin.port()))
}

/// Replaces a file that Envoy watches. Envoy reads it when another one is moved to its name.
pub(super) fn replace(file: &Path, text: &str) -> anyhow::Result<()> {
    let new = file.with_extension("new");
    std::fs::write(&new, text)?;
    Ok(std::fs::rename(new, file)?)
}

impl Stage {
    /// Starts another Envoy with a bootstrap of its own, whose clients connect to `address`.
    ///
    /// # Errors
    /// When it ends, or is not ready in time.
    pub async fn start_envoy(
        &self,
        envoy: &Path,
        name: &str,
        bootstrap: &Value,
        address: SocketAddr,
        admin: SocketAddr,
    ) -> anyhow::Result<Service> {
        let file = self.folder.join(format!("{name}.json"));
        std::fs::write(&file, bootstrap.to_string())?;
        let mut command = command(envoy, name, &file);
        command.args(["--concurrency", "2"]).env("LATCHKEY_TOKEN", SECRET);
        let ready = Ready::Http { at: admin, path: "/ready" };
        Service::start(name, address, ready, command, &self.folder, &self.watchdog).await
    }

    /// Starts another Envoy with one worker in `folder`, from the `envoy.yaml` there.
    ///
    /// # Errors
    /// As [`Self::start_envoy`].
    pub async fn start_envoy_in(
        &self,
        folder: &Path,
        name: &str,
        address: SocketAddr,
        admin: SocketAddr,
    ) -> anyhow::Result<Service> {
        let mut command = command(&Tools::find()?.envoy, name, &folder.join("envoy.yaml"));
        command.args(["--concurrency", "1"]).env("LATCHKEY_TOKEN", SECRET);
        let ready = Ready::Http { at: admin, path: "/ready" };
        Service::start(name, address, ready, command, folder, &self.watchdog).await
    }
}
