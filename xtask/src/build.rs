//! Building what the demo and the end-to-end tests run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crate::command::{target, workspace};
use crate::{Failure, Outcome, fail, progress, version, wasm};

/// The folder in `target` with the programs that the tests run.
const TESTED: &str = "tested";

const FILTER_FILE: &str = "latchkey_plugin.wasm";

/// How the native binaries are built. The filter is always optimised.
#[derive(Clone, Copy)]
pub(crate) enum Profile {
    /// The part of [`Self::Test`] that the demo runs.
    Demo,
    /// To be tested. `cargo test` uses the same dependencies, with the same features.
    Test,
    /// To be measured.
    Release,
    /// For users: small, and the same bytes in every checkout.
    Shipped,
}

/// What was built.
pub(crate) struct Built {
    /// The folder of the native binaries.
    pub(crate) binaries: PathBuf,
    /// The filter.
    pub(crate) filter: PathBuf,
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

/// The same as [`everything`], with the commit in their version. Tests do without it, so a commit rebuilds nothing.
pub(crate) fn with_commit(profile: Profile) -> Outcome<Built> {
    build(profile, version::with_commit().as_deref())
}

fn build(profile: Profile, version: Option<&str>) -> Outcome<Built> {
    let (workspace, target, flags) = (workspace()?, target()?, profile.flags()?);
    // With a test among the targets, Cargo adds the features that only tests need.
    let (folder, arguments) = match profile {
        Profile::Demo => {
            ("debug", "--workspace --test help --bin latchkey --bin latchkey-demo --bin payments")
        }
        Profile::Test => ("debug", "--workspace --test help --bins"),
        Profile::Release => (
            "release",
            "-p latchkey -p latchkey-tests --bin latchkey --bin latchkey-bench --bin payments --release",
        ),
        Profile::Shipped => ("shipped", "--bins -p latchkey -p latchkey-dist --profile shipped"),
    };
    let mut native = wasm::build(&workspace, &["build"], &flags);
    native.args(arguments.split(' '));
    if let Profile::Shipped = profile {
        // C libraries contain the time of their build.
        native.env("SOURCE_DATE_EPOCH", "0");
    }
    // The server's build would start the other two late, and show no progress.
    let mut builds = Vec::new();
    for module in [wasm::FILTER, wasm::DASHBOARD] {
        builds.push((module.name, module.command(&workspace, &target, &flags).map_err(Failure)?));
    }
    builds.push(("the server", native));
    for (_, command) in &mut builds {
        command.envs(version.map(|it| (version::VARIABLE, it)));
    }
    progress::build_together(builds)?;
    let binaries = target.join(folder);
    Ok(Built { filter: unpack_filter(&binaries)?, binaries })
}

/// The program's build finishes the filter. This writes it next to the program, so tests run what users get.
pub(crate) fn unpack_filter(binaries: &Path) -> Outcome<PathBuf> {
    let (folder, filter) =
        (binaries.join(format!("filter-{}", std::process::id())), binaries.join(FILTER_FILE));
    let unwritable = |error| fail!("cannot write to {}: {error}", binaries.display());
    fs::create_dir_all(&folder).map_err(unwritable)?;
    let mut print = Command::new(binaries.join("latchkey"));
    let printed = print.env_clear().args(["envoy-config", "--files"]).arg(&folder).output();
    let printed = printed.map_err(|error| fail!("cannot run the server's program: {error}"))?;
    if !printed.status.success() {
        return Err(fail!("cannot get the filter: {}", String::from_utf8_lossy(&printed.stderr)));
    }
    // In one step, because an Envoy may be reading the old file.
    fs::rename(folder.join(FILTER_FILE), &filter).map_err(unwritable)?;
    fs::remove_dir_all(&folder).map_err(unwritable)?;
    Ok(filter)
}

// === impl Profile ===

impl Profile {
    /// The compiler's flags. What users get has no paths of this machine in it.
    fn flags(self) -> Outcome<Vec<String>> {
        let Self::Shipped = self else { return Ok(Vec::new()) };
        let cargo_home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let cargo_home = cargo_home.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
        let folders = [(cargo_home.unwrap_or_default(), "/cargo"), (workspace()?, "/latchkey")];
        Ok(folders.map(|(from, to)| format!("--remap-path-prefix={}={to}", from.display())).into())
    }
}

// === impl Built ===

impl Built {
    /// Links the programs and the filter into a folder of their own, where another build does not replace them.
    pub(crate) fn set_aside(self) -> Outcome<Self> {
        let binaries = target()?.join(TESTED);
        let link = |file| {
            let _missing = fs::remove_file(binaries.join(file));
            fs::hard_link(self.binaries.join(file), binaries.join(file))
        };
        let programs =
            ["latchkey", "latchkey-bench", "latchkey-demo", "latchkey-dist", "payments", "xtask"];
        let mut files = programs.into_iter().chain([FILTER_FILE]);
        let linked = fs::create_dir_all(&binaries).and_then(|()| files.try_for_each(link));
        linked.map_err(|error| fail!("cannot write to {}: {error}", binaries.display()))?;
        Ok(Self { filter: binaries.join(FILTER_FILE), binaries })
    }

    /// Tells `command` where the programs and the filter are.
    pub(crate) fn tell<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.env("LATCHKEY_BINARIES", &self.binaries).env("LATCHKEY_FILTER", &self.filter)
    }
}
