//! Where the programs under test are.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, bail, ensure};
use parking_lot::Mutex;

/// The programs under test. `cargo xtask` builds or downloads them. Plain `cargo test` uses the
/// last `cargo xtask build`.
#[derive(Clone, Debug)]
pub struct Tools {
    /// Envoy.
    pub envoy: PathBuf,
    /// The filter.
    pub filter: PathBuf,
    /// The server.
    pub latchkey: PathBuf,
    /// The payments service.
    pub payments: PathBuf,
    /// The folder of the native binaries.
    binaries: PathBuf,
}

// === impl Tools ===

impl Tools {
    /// Finds them.
    ///
    /// # Errors
    /// When one is missing; the error says how to get it.
    pub fn find() -> anyhow::Result<Self> {
        let binaries = binaries()?;
        let filter =
            variable("LATCHKEY_FILTER").unwrap_or_else(|| binaries.join("latchkey_plugin.wasm"));
        Ok(Self {
            envoy: external("LATCHKEY_ENVOY", "envoy")?,
            filter: existing(filter, "the filter")?,
            latchkey: existing(binaries.join("latchkey"), "the server")?,
            payments: existing(binaries.join("payments"), "the payments service")?,
            binaries,
        })
    }

    /// Uses the server, the filter and the Envoy in `folder`, if they exist.
    pub fn prefer(&mut self, folder: &Path) {
        let known = [
            ("latchkey", &mut self.latchkey),
            ("latchkey_plugin.wasm", &mut self.filter),
            ("envoy", &mut self.envoy),
        ];
        for (name, path) in known {
            let other = folder.join(name);
            if other.is_file() {
                *path = other;
            }
        }
    }

    /// Another program of the workspace.
    ///
    /// # Errors
    /// When it is not built.
    pub fn binary(&self, name: &str) -> anyhow::Result<PathBuf> {
        existing(self.binaries.join(name), name)
    }
}

/// Another version of Envoy, which is downloaded if it is missing.
///
/// # Errors
/// When it cannot be downloaded.
pub fn envoy(version: &str) -> anyhow::Result<PathBuf> {
    fetched(&["envoy", version])
}

/// Whether the Envoy under test is older than 1.`minor`.
///
/// # Errors
/// When it does not print its version.
pub fn envoy_is_before(minor: u32) -> anyhow::Result<bool> {
    static MINOR: OnceLock<u32> = OnceLock::new();
    if let Some(known) = MINOR.get() {
        return Ok(*known < minor);
    }
    // It prints `… version: HASH/1.40.0/Clean/RELEASE/BoringSSL`.
    let text = output(Command::new(Tools::find()?.envoy).arg("--version"))?;
    let version = text.split_once("version: ").and_then(|(_, it)| it.split('.').nth(1));
    let found = version.context("Envoy has no version")?.parse()?;
    Ok(*MINOR.get_or_init(|| found) < minor)
}

/// What `cargo xtask tool` has for these arguments.
///
/// # Errors
/// When it cannot be downloaded.
pub fn fetched(tool: &[&str]) -> anyhow::Result<PathBuf> {
    // Some tests ask each time that they start a program.
    static KNOWN: Mutex<BTreeMap<String, PathBuf>> = Mutex::new(BTreeMap::new());
    let known = || KNOWN.lock();
    if let Some(path) = known().get(&tool.join(" ")) {
        return Ok(path.clone());
    }
    let mut command = xtask()?;
    command.arg("tool").args(tool).stdin(Stdio::null());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut stderr = String::new();
    for line in BufReader::new(child.stderr.take().context("xtask has no output")?).split(b'\n') {
        let line = format!("{}\n", String::from_utf8_lossy(&line?));
        // A download can take minutes, and the output of `eprintln!` would be hidden.
        let _closed = std::io::stderr().write_all(line.as_bytes());
        stderr += &line;
    }
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "no {tool:?}: {stderr}");
    let path = PathBuf::from(String::from_utf8(output.stdout)?.trim());
    known().insert(tool.join(" "), path.clone());
    Ok(path)
}

/// `cargo test --package NAME` does not build xtask, so Cargo may have to.
fn xtask() -> anyhow::Result<Command> {
    let built = variable("LATCHKEY_XTASK").unwrap_or(binaries()?.join("xtask"));
    if built.is_file() {
        return Ok(Command::new(built));
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo.arg("xtask").current_dir(env!("CARGO_MANIFEST_DIR"));
    Ok(cargo)
}

/// The same for a tool that not every machine can get. Without it, `test` is skipped.
#[must_use]
pub fn fetched_or_skip(tool: &str, test: &str) -> Option<PathBuf> {
    fetched(&[tool]).inspect_err(|error| skip(test, &format!("{error:#}"))).ok()
}

/// A Redis or Valkey server.
///
/// # Errors
/// When it is missing. The error says how to get it.
pub fn redis_server() -> anyhow::Result<PathBuf> {
    external("LATCHKEY_REDIS_SERVER", "redis")
}

/// An `idempotent-proxy-server`.
///
/// # Errors
/// When it is missing. The error says how to get it.
pub fn peer() -> anyhow::Result<PathBuf> {
    external("LATCHKEY_PEER", "peer")
}

/// A Postgres server.
///
/// # Errors
/// When it is missing. The error says how to get it.
pub fn postgres() -> anyhow::Result<PathBuf> {
    external("LATCHKEY_POSTGRES", "postgres")
}

/// A Chromium.
///
/// # Errors
/// When it is missing. The error says how to get it.
pub fn chromium() -> anyhow::Result<PathBuf> {
    external("LATCHKEY_CHROMIUM", "chromium")
}

/// The script of axe, which checks accessibility.
///
/// # Errors
/// When it is not there; the error says how to get it.
pub fn axe() -> anyhow::Result<String> {
    let path = external("LATCHKEY_AXE", "axe")?;
    std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
}

/// A command without the `LATCHKEY_` variables of the tests, which the server would read as settings.
#[must_use]
pub fn program(path: &Path) -> Command {
    let mut command = Command::new(path);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("LATCHKEY_") {
            command.env_remove(name);
        }
    }
    command
}

/// What a program prints, if it succeeds.
///
/// # Errors
/// If it does not, with all that it printed.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = command.get_program().to_owned();
    let output = command.output().with_context(|| format!("cannot start {name:?}"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name:?}: {}\n{text}\n{errors}", output.status);
    Ok(text)
}

/// Whether this machine can run a command. If not, says which test is skipped.
pub fn can_run(command: &[&str], test: &str) -> bool {
    let can = output(Command::new(command[0]).args(&command[1..]));
    if let Err(error) = &can {
        skip(test, &format!("{error:#}"));
    }
    can.is_ok()
}

/// Says that the running test leaves out `what`. `cargo xtask test` then counts the test as skipped
/// and not as passed, and in CI as failed. A test must never leave out anything in another way.
///
/// Call it on the test's own thread, which has the test's name.
pub fn skip(what: &str, why: &str) {
    let thread = std::thread::current();
    let line = format!("\nSKIPPED {}: {what}: {why}\n", thread.name().unwrap_or("a test"));
    // The output of `eprintln!` would be hidden. One write keeps other output out of the line.
    let _closed = std::io::stderr().write_all(line.as_bytes());
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// If this program is a test, the folder of its profile. Cargo puts a test into
/// `PROFILE/build/PACKAGE/HASH/out`.
#[must_use]
pub fn profile_of_test() -> Option<PathBuf> {
    let here = std::env::current_exe().ok()?;
    let is_test = here.parent()?.ends_with("out");
    here.ancestors().nth(5).filter(|_| is_test).map(Path::to_path_buf)
}

/// The folder with the programs that were built with this one.
pub(crate) fn binaries() -> anyhow::Result<PathBuf> {
    if let Some(binaries) = variable("LATCHKEY_BINARIES").or_else(profile_of_test) {
        return Ok(binaries);
    }
    let here = std::env::current_exe()?;
    here.parent().map(Path::to_path_buf).context("this program is in no folder")
}

fn existing(path: PathBuf, what: &str) -> anyhow::Result<PathBuf> {
    if !path.is_file() {
        bail!("{what} is not built ({} is missing): run `cargo xtask build`", path.display());
    }
    Ok(path)
}

fn external(variable_name: &str, tool: &str) -> anyhow::Result<PathBuf> {
    variable(variable_name).map_or_else(|| fetched(&[tool]), Ok)
}
