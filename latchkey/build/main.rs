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
const SOURCES: [&str; 7] =
    [".cargo", "Cargo.lock", "Cargo.toml", "admin-api/types", "core", "dashboard", "plugin"];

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
        println!("cargo::rerun-if-changed=../{source}");
    }

    let workspace = Path::new("..").canonicalize()?;
    // `out` is TARGET/PROFILE/build/PACKAGE/out. Each profile has its own lock, so TARGET can be
    // shared.
    let target = out.ancestors().nth(4).ok_or("OUT_DIR is not in a target folder")?;
    // The other flags are for this machine's processor and linker.
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS")?;
    let flags = flags.split('\x1f').filter(|flag| flag.starts_with("--remap-path-prefix="));
    let flags: Vec<_> = flags.map(str::to_owned).collect();

    let build = |module: &wasm::Module| -> Result<PathBuf> {
        let built = module.command(&workspace, target, &flags)?.arg("--quiet").output()?;
        if !built.status.success() {
            return Err(format!(
                "cannot build {}:\n{}",
                module.name,
                String::from_utf8_lossy(&built.stderr)
            )
            .into());
        }
        Ok(module.file(target))
    };

    let linked = fs::read(build(&wasm::FILTER)?)?;
    fs::write(out.join("filter.wasm"), filter::for_envoy(&linked)?)?;
    dashboard::write(&build(&wasm::DASHBOARD)?, &workspace.join("dashboard/static"), &out)
}
