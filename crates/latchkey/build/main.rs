//! Builds the filter and the dashboard, so that every `latchkey` has both in it.
//!
//! They are WebAssembly. Cargo's dependencies on other targets are not stable, so this runs Cargo
//! again: <https://doc.rust-lang.org/cargo/reference/unstable.html#artifact-dependencies>

mod dashboard;
mod filter;
mod wasm;

use std::path::{Path, PathBuf};
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// What both are made of, in the workspace.
const SOURCES: [&str; 9] = [
    ".cargo",
    "Cargo.lock",
    "Cargo.toml",
    "crates/api-types",
    "crates/basics",
    "crates/core",
    "crates/statistics",
    "dashboard",
    "plugin",
];

fn main() {
    if let Err(error) = embed() {
        for line in error.to_string().lines() {
            println!("cargo::error={line}");
        }
    }
}

fn embed() -> Result<()> {
    let out = PathBuf::from(env::var("OUT_DIR")?);
    println!("cargo::rerun-if-env-changed=CLIPPY_ARGS");
    // Clippy makes no program.
    if env::var_os("CLIPPY_ARGS").is_some() {
        for (name, text) in [("filter.wasm", ""), ("index.html", ""), ("assets.rs", "[]")] {
            fs::write(out.join(name), text)?;
        }
        return Ok(());
    }

    println!("cargo::rerun-if-env-changed=LATCHKEY_BUILD_VERSION");
    for source in SOURCES {
        println!("cargo::rerun-if-changed=../../{source}");
    }

    let workspace = Path::new("../..").canonicalize()?;
    // `out` is TARGET/PROFILE/build/PACKAGE/HASH/out. Each profile has its own lock, so TARGET can
    // be shared.
    let target = out.ancestors().nth(5).ok_or("OUT_DIR is not in a target folder")?;
    // The other flags are for this machine's processor and linker.
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS")?;
    let flags = flags.split('\x1f').filter(|flag| flag.starts_with("--remap-path-prefix="));
    let flags: Vec<_> = flags.map(str::to_owned).collect();

    let linked = fs::read(build(&wasm::FILTER, &workspace, target, &flags)?)?;
    fs::write(out.join("filter.wasm"), filter::for_envoy(&linked)?)?;

    let module = build(&wasm::DASHBOARD, &workspace, target, &flags)?;
    dashboard::write(&module, &workspace.join("dashboard/static"), &out)
}

/// Returns the path of the built module.
fn build(
    module: &wasm::Module,
    workspace: &Path,
    target: &Path,
    flags: &[String],
) -> Result<PathBuf> {
    let built = module.command(workspace, target, flags)?.arg("--quiet").output()?;
    if !built.status.success() {
        let errors = String::from_utf8_lossy(&built.stderr);
        return Err(format!("cannot build {}:\n{errors}", module.name).into());
    }
    Ok(module.file(target))
}
