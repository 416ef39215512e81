//! The commands that build the filter and the dashboard. `cargo xtask` uses them too, to start
//! early.

use std::env;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A part of the program that is WebAssembly.
pub(crate) struct Module {
    pub(crate) name: &'static str,
    package: &'static str,
    triple: &'static str,
    profile: &'static str,
    file: &'static str,
    /// Cargo's command, with the arguments that only this module needs.
    command: &'static [&'static str],
}

pub(crate) const FILTER: Module = Module {
    name: "the filter",
    package: "latchkey-plugin",
    triple: "wasm32-wasip1",
    profile: "wasm",
    file: "latchkey_plugin.wasm",
    // Not in the manifest. Next to an `rlib`, Cargo would drop the profile's LTO in silence (its
    // issue 4611), and leave the hash out of the library's name, so that the profiles `dev` and
    // `test` overwrite each other.
    command: &["rustc", "--lib", "--crate-type", "cdylib"],
};

pub(crate) const DASHBOARD: Module = Module {
    name: "the dashboard",
    package: "latchkey-dashboard",
    triple: "wasm32-unknown-unknown",
    profile: "dashboard",
    file: "latchkey-dashboard.wasm",
    command: &["build"],
};

/// What Cargo tells its programs about their own package. Another build would take it for a change.
const OF_THE_CALLER: [&str; 5] =
    ["CARGO_CFG_", "CARGO_FEATURE_", "CARGO_MANIFEST_", "CARGO_PKG_", "OUT_DIR"];

/// The Cargo that runs this program.
pub(crate) fn cargo(workspace: &Path) -> Command {
    in_workspace(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()), workspace)
}

/// A `program` that builds in `workspace`, without the variables of this program's own package.
pub(crate) fn in_workspace(program: impl AsRef<OsStr>, workspace: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        if OF_THE_CALLER.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command.current_dir(workspace);
    command
}

/// A command of Cargo that builds, with more flags for the compiler.
pub(crate) fn build(workspace: &Path, arguments: &[&str], flags: &[String]) -> Command {
    let mut command = cargo(workspace);
    with_huge_pages(&mut command).args(arguments);
    if !flags.is_empty() {
        // Cargo adds these to the flags in `.cargo/config.toml`. RUSTFLAGS would replace them.
        command.arg("--config").arg(format!("target.'cfg(all())'.rustflags = {flags:?}"));
    }
    command
}

/// The compiler's allocator is jemalloc. With huge pages it spends a tenth less CPU time.
pub(crate) fn with_huge_pages(command: &mut Command) -> &mut Command {
    if Path::new("/sys/kernel/mm/transparent_hugepage").exists() {
        command.env("MALLOC_CONF", "thp:always,metadata_thp:always");
    }
    command
}

impl Module {
    /// Adds its target to the toolchain, and returns the command that builds it.
    pub(crate) fn command(
        &self,
        workspace: &Path,
        target: &Path,
        flags: &[String],
    ) -> Result<Command, String> {
        self.add_target()?;
        let mut command = build(workspace, self.command, flags);
        command.args(self.selection()).arg("--target-dir").arg(target);
        command.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
        Ok(command)
    }

    /// The arguments that choose this module in any command of Cargo.
    pub(crate) const fn selection(&self) -> [&str; 6] {
        ["--package", self.package, "--target", self.triple, "--profile", self.profile]
    }

    /// Where the build writes it.
    pub(crate) fn file(&self, target: &Path) -> PathBuf {
        target.join(self.triple).join(self.profile).join(self.file)
    }

    pub(crate) fn add_target(&self) -> Result<(), String> {
        let Self { name, triple, .. } = self;
        let mut rustc = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        let folder = rustc.args(["--print", "target-libdir", "--target", triple]).output();
        let folder = folder.map_err(|error| format!("cannot run rustc: {error}"))?.stdout;

        let is_there = || Path::new(String::from_utf8_lossy(&folder).trim()).is_dir();
        let add = || Command::new("rustup").args(["target", "add", triple]).status();
        if is_there() || (add().is_ok() && is_there()) {
            return Ok(());
        }
        Err(format!(
            "{name} needs the Rust target {triple}, which could not be added. Run \
             `rustup target add {triple}`"
        ))
    }
}
