//! Building what the demo and the end-to-end tests run.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use crate::command::{cargo, run as run_to_end, target, workspace};
use crate::dashboard;
use crate::tools::{FILTER_TARGET, wasm_target};
use crate::{Outcome, fail, version};

/// How the native binaries are built. The filter is always optimised: its host is.
#[derive(Clone, Copy)]
pub(crate) enum Profile {
    /// To be tried and tested. `cargo test` uses the same dependencies, with the same features.
    Test,
    /// To be measured.
    Release,
    /// For users: small, and the same bytes in every checkout.
    Shipped,
}

/// Where the dashboard is that goes into the server, when that is built.
const DASHBOARD: &str = "LATCHKEY_DASHBOARD_DIR";

/// What was built.
pub(crate) struct Built {
    /// The folder of the native binaries.
    pub(crate) binaries: PathBuf,
    /// The filter.
    pub(crate) filter: PathBuf,
    /// The folder of the dashboard's files.
    dashboard: PathBuf,
}

/// `cargo xtask build`
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if !arguments.is_empty() {
        return Err(fail!("`build` has no arguments"));
    }
    let built = with_commit(Profile::Test)?;
    println!("filter  {}", built.filter.display());
    println!("server  {}", built.binaries.join("latchkey").display());
    Ok(ExitCode::SUCCESS)
}

/// Builds the filter, the dashboard, and the native binaries with the dashboard in them.
pub(crate) fn everything(profile: Profile) -> Outcome<Built> {
    build(profile, None)
}

/// The same, with the commit in their version. Tests do without it, so a commit rebuilds nothing.
pub(crate) fn with_commit(profile: Profile) -> Outcome<Built> {
    build(profile, version::with_commit().as_deref())
}

fn build(profile: Profile, version: Option<&str>) -> Outcome<Built> {
    let filter = filter(profile, version)?;
    let dashboard = dashboard::build(profile)?;
    let mut native = profile.build()?;
    native.env(DASHBOARD, &dashboard).envs(version.map(|it| (version::VARIABLE, it)));
    native.arg("--bins");
    let shipped = ["-p", "latchkey-admin-api", "-p", "latchkey-dist"];
    let folder = match profile {
        Profile::Test => {
            // With a test among the targets, Cargo adds the features that only tests need.
            native.args(["--workspace", "--test", "language"]);
            "debug"
        }
        Profile::Release => {
            native.args(shipped).args(["-p", "latchkey-tests", "--release"]);
            "release"
        }
        Profile::Shipped => {
            native.args(shipped).args(["--profile", "shipped"]);
            "shipped"
        }
    };
    run_to_end(&mut native, "build the server")?;
    Ok(Built { binaries: target()?.join(folder), filter, dashboard })
}

/// Builds the filter alone.
fn filter(profile: Profile, version: Option<&str>) -> Outcome<PathBuf> {
    wasm_target(FILTER_TARGET, "the filter")?;
    let mut wasm = profile.build()?;
    wasm.envs(version.map(|it| (version::VARIABLE, it)));
    wasm.args(["-p", "latchkey-plugin", "--target", FILTER_TARGET, "--profile", "wasm"]);
    run_to_end(&mut wasm, "build the filter")?;
    Ok(target()?.join(FILTER_TARGET).join("wasm/latchkey_plugin.wasm"))
}

// === impl Profile ===

impl Profile {
    /// `cargo build`. For users, without the paths and the time of this machine in what it builds.
    pub(crate) fn build(self) -> Outcome<Command> {
        let mut command = cargo()?;
        command.arg("build");
        if let Self::Shipped = self {
            let cargo_home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
            let cargo_home = cargo_home.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
            let folders = [(cargo_home.unwrap_or_default(), "/cargo"), (workspace()?, "/latchkey")];
            let flags =
                folders.map(|(from, to)| format!("--remap-path-prefix={}={to}", from.display()));
            // Cargo adds these to the flags in `.cargo/config.toml`. RUSTFLAGS would replace them.
            command.arg("--config").arg(format!("target.'cfg(all())'.rustflags = {flags:?}"));
            // C libraries contain the time of their build.
            command.env("SOURCE_DATE_EPOCH", "0");
        }
        Ok(command)
    }
}

// === impl Built ===

impl Built {
    /// Tells `command` where everything is.
    pub(crate) fn tell<'a>(&self, command: &'a mut Command, envoy: &PathBuf) -> &'a mut Command {
        command
            .env("LATCHKEY_BINARIES", &self.binaries)
            .env("LATCHKEY_FILTER", &self.filter)
            .env(DASHBOARD, &self.dashboard)
            .env("LATCHKEY_ENVOY", envoy)
    }
}
