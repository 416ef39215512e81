//! Commands as a user types them, with their CPU time.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};

use super::site::Site;
use crate::stage::{SECRET, StoreKind};
use crate::tools::{Tools, fetched, postgres, program};

/// A script that has succeeded.
pub(super) struct Ran {
    /// The CPU time of its commands.
    cpu: Duration,
    output: String,
}

// === impl Site ===

impl Site {
    /// Runs a script for bash in `folder`. Its variables name this site's programs and addresses.
    pub(super) async fn shell(&self, folder: &Path, script: &str) -> anyhow::Result<Ran> {
        let tools = Tools::find()?;
        let mut bash = program(Path::new("bash"));
        // Rust has no safe `getrusage`, and `/proc` counts ended processes in steps of 10 ms.
        bash.arg("-c").arg(format!("set -eo pipefail\n{script}\necho\ntimes"));
        bash.current_dir(folder).env("PATH", search_path(&tools)?).env("LC_ALL", "C");
        bash.env("ENVOY", &tools.envoy).env("FILTER", tools.filter.canonicalize()?);
        bash.env("STATE", self.stage.server.address().to_string()).env("STORE", self.store_url());
        bash.env("LATCHKEY_SERVER", format!("http://{}", self.stage.admin()));
        bash.env("LATCHKEY_ADMIN_TOKEN", &self.token);
        bash.env("LATCHKEY_SECRET", SECRET).env("LATCHKEY_TOKEN", SECRET);

        let mut bash = tokio::process::Command::from(bash);
        let ended = bash.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        let [stdout, stderr] = [&ended.stdout, &ended.stderr].map(|it| String::from_utf8_lossy(it));
        let output = format!("{stderr}{stdout}");
        ensure!(ended.status.success(), "`{script}` failed: {output:.2000}");

        let cpu = stdout.lines().next_back().and_then(cpu_time).context("bash printed no times")?;
        Ok(Ran { cpu, output })
    }

    fn store_url(&self) -> String {
        match (self.store, self.stage.store().map(|store| store.address())) {
            (StoreKind::Redis, Some(address)) => format!("redis://{address}"),
            (_, Some(address)) => format!("postgres://postgres@{address}/postgres?sslmode=disable"),
            (_, None) => format!("sqlite:{}/state/state.sqlite", self.stage.folder().display()),
        }
    }
}

// === impl Ran ===

impl Ran {
    /// Its CPU time, if it has printed `expected`.
    pub(super) fn cpu_if_printed(&self, expected: &str) -> anyhow::Result<Duration> {
        ensure!(self.output.contains(expected), "expected `{expected}` in: {:.2000}", self.output);
        Ok(self.cpu)
    }
}

/// The folders of `latchkey` and of the programs that it is compared with, and then the usual ones.
fn search_path(tools: &Tools) -> anyhow::Result<std::ffi::OsString> {
    let mut programs = vec![std::path::absolute(&tools.latchkey)?, postgres()?.canonicalize()?];
    for name in ["redis-cli", "sqlite3", "jq"] {
        programs.push(fetched(&[name])?);
    }
    let folders = programs.iter().filter_map(|program| program.parent()).map(Path::to_path_buf);
    let usual = std::env::var_os("PATH").unwrap_or_default();
    Ok(std::env::join_paths(folders.chain(std::env::split_paths(&usual)))?)
}

/// The sum of a line of `times`, such as `0m1.250s 0m0.031s`.
fn cpu_time(line: &str) -> Option<Duration> {
    let parse = |time: &str| {
        let (minutes, seconds) = time.strip_suffix('s')?.split_once('m')?;
        let seconds = Duration::from_secs_f64(seconds.parse().ok()?);
        Some(Duration::from_mins(minutes.parse().ok()?) + seconds)
    };
    line.split(' ').map(parse).sum()
}
