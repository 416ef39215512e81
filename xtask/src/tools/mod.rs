//! The programs and libraries that the commands and the tests use, and do not build.
//!
//! A suitable program on the path comes first. Otherwise xtask downloads the files that `xtask/pins`
//! lists with their hashes. It only writes to the target folder, so `cargo clean` removes them.
//!
//! In CI, only the downloads count. So CI runs the programs that a newcomer gets, whatever else its machine has.
//!
//! `pixi` would cover conda-forge and Python packages, but not those of npm and Debian, and would itself need a
//! download.

mod browser;
mod conda;
mod debian;
mod envoy;
mod envoy_gateway;
mod folder;
mod go;
mod maven;
mod npm;
mod pocketbase;
mod python;
mod site;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use crate::command::{is_ci, output, workspace};
use crate::{Outcome, fail};
pub(crate) use browser::{axe, chromium};
pub(crate) use envoy::{envoy, exact_envoy};
pub(crate) use envoy_gateway::envoy_gateway;
pub(crate) use site::site;

/// The variable with the program of a Redis or Valkey server.
pub(crate) const REDIS_PROGRAM: &str = "LATCHKEY_REDIS_SERVER";

/// The variable with the program `postgres`.
pub(crate) const POSTGRES_PROGRAM: &str = "LATCHKEY_POSTGRES";

/// The variable with the program `idempotent-proxy-server`.
pub(crate) const PEER_PROGRAM: &str = "LATCHKEY_PEER";

/// Whether every tool has a pinned download for this machine.
const HAS_DOWNLOADS: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// Finds or downloads a tool.
type Fetch = fn() -> Outcome<PathBuf>;

/// The names for `cargo xtask tool`.
const TOOLS: &[(&str, Fetch)] = &[
    ("actionlint", actionlint),
    ("axe", axe),
    ("caddy", || any_version("caddy")),
    ("cargo-deny", || any_version("cargo-deny")),
    ("chromium", chromium),
    ("clients", || packages("clients")),
    ("compose", compose),
    ("control-plane", control_plane),
    ("envoy", envoy),
    ("gitea", || conda::program("gitea", "bin/gitea")),
    ("go", go::go),
    ("grafana-sdk", grafana_sdk),
    ("grpc", || node_modules("grpc")),
    ("gunicorn", || python::modules("gunicorn")),
    ("helm", helm),
    ("helm-3", || conda::program("helm-3", "bin/helm")),
    ("java", java),
    ("jq", || any_version("jq")),
    ("kubernetes", kubernetes),
    ("libraries", || packages("libraries")),
    ("mdbook", mdbook),
    ("mypy", mypy),
    ("nginx", nginx),
    ("node", node),
    ("peer", peer),
    ("playwright", || python::modules("playwright")),
    ("pocketbase", pocketbase::pocketbase),
    ("postgres", postgres),
    ("pretix", || python::modules("pretix")),
    ("promtool", promtool),
    ("redis", redis),
    ("redis-cli", || any_version("redis-cli")),
    ("ruff", ruff),
    ("services", || packages("services")),
    ("shellcheck", shellcheck),
    ("shops", || python::modules("shops")),
    ("site", site),
    ("skopeo", || any_version("skopeo")),
    ("spring", || maven::jars("spring")),
    ("sqlite3", || any_version("sqlite3")),
    ("stripe", || python::modules("stripe")),
    ("valkey", valkey),
    ("vendure", || node_modules("vendure")),
    ("wasmtime", || python::modules("wasmtime")),
];

/// `cargo xtask tool NAME`
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    let unknown = || {
        let names: Vec<_> = TOOLS.iter().map(|(name, _)| *name).collect();
        fail!("name a tool: {}", names.join(", "))
    };
    let path = match arguments {
        [name, version] if name == "envoy" => exact_envoy(version)?,
        [name] => TOOLS.iter().find(|(known, _)| known == name).ok_or_else(unknown)?.1()?,
        _ => return Err(unknown()),
    };
    println!("{}", path.display());
    Ok(ExitCode::SUCCESS)
}

/// A Redis or a Valkey.
pub(crate) fn redis() -> Outcome<PathBuf> {
    chosen(REDIS_PROGRAM)?.or_else(|| on_path("redis-server")).map_or_else(valkey, Ok)
}

fn valkey() -> Outcome<PathBuf> {
    on_path("valkey-server").map_or_else(|| conda::program("valkey", "bin/valkey-server"), Ok)
}

/// A Postgres, with its other programs in the same folder.
pub(crate) fn postgres() -> Outcome<PathBuf> {
    // Debian keeps servers off the path, in a folder for each version.
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let debian = versions.map(|version| version.path().join("bin/postgres"));
    let found = chosen(POSTGRES_PROGRAM)?.or_else(|| on_path("postgres"));
    let found = found.or_else(|| debian.filter(|file| is_usable(file)).max());
    found.map_or_else(|| conda::program("postgres", "bin/postgres"), Ok)
}

/// The proxy that `bench --compare` measures too. Its makers publish it as source only.
pub(crate) fn peer() -> Outcome<PathBuf> {
    const NAME: &str = "idempotent-proxy-server";
    const VERSION: &str = "1.2.2";
    // Its Redis client does not compile with Rust 1.100, where `!` no longer falls back to `()`.
    const TOOLCHAIN: &str = "1.95.0";
    if let Some(found) = chosen(PEER_PROGRAM)?.or_else(|| on_path(NAME)) {
        return Ok(found);
    }
    // Cargo compares the crate with the hash in the registry's index, which never changes for a
    // version. `--locked` pins the hashes of its dependencies.
    let folder = folder::filled(&format!("{NAME}-{VERSION}"), "crates.io", VERSION, |folder| {
        let mut install = crate::wasm::in_workspace("rustup", &workspace()?);
        install.args(["run", "--install", TOOLCHAIN, "cargo"]);
        install.args(["install", "--locked", "--version", VERSION, "--root"]).arg(folder).arg(NAME);
        folder::step(&mut install, &format!("install {NAME} {VERSION}"))
    })?;
    Ok(folder.join("bin").join(NAME))
}

/// The folder for `PYTHONPATH` with Grafana's SDK, which knows what Grafana understands.
fn grafana_sdk() -> Outcome<PathBuf> {
    python::modules("grafana-sdk")
}

/// The folder for `PYTHONPATH` with the schemas of Kubernetes.
fn kubernetes() -> Outcome<PathBuf> {
    python::modules("kubernetes")
}

/// A folder with libraries for both Python and Node.js.
fn packages(name: &str) -> Outcome<PathBuf> {
    let requirements = python::requirements(name)?;
    let source = format!("{} and {}", python::SOURCE, npm::SOURCE);
    folder::filled(name, &source, &format!("{requirements}{}", npm::lock(name)?), |folder| {
        python::install(&requirements, folder)?;
        npm::install(name, folder).map(drop)
    })
}

/// A folder with libraries for Node.js only.
fn node_modules(name: &str) -> Outcome<PathBuf> {
    folder::filled(name, npm::SOURCE, &npm::lock(name)?, |folder| {
        npm::install(name, folder).map(drop)
    })
}

/// Docker's Compose, which reads files without a container engine.
fn compose() -> Outcome<PathBuf> {
    let found = chosen("LATCHKEY_COMPOSE")?
        .or_else(|| suitable("docker-compose", "version", |it| is_at_least(it, [2, 40])));
    found.map_or_else(|| conda::program("compose", "bin/docker-compose"), Ok)
}

pub(crate) fn helm() -> Outcome<PathBuf> {
    let found = suitable("helm", "version", |version| is_at_least(version, [4, 0]));
    found.map_or_else(|| conda::program("helm", "bin/helm"), Ok)
}

/// The folder with `etcd`, `kube-apiserver` and `kubectl`.
pub(crate) fn control_plane() -> Outcome<PathBuf> {
    conda::program("control-plane", "bin")
}

/// The program `java`, with `javac` next to it.
fn java() -> Outcome<PathBuf> {
    let javac = suitable("javac", "--version", |version| is_at_least(version, [25, 0]));
    let found = javac.map(|javac| javac.with_file_name("java")).filter(|java| java.is_file());
    found.map_or_else(|| conda::program("java", "lib/jvm/bin/java"), Ok)
}

fn node() -> Outcome<PathBuf> {
    node_on_path().map_or_else(|| conda::program("node", "bin/node"), Ok)
}

fn node_on_path() -> Option<PathBuf> {
    suitable("node", "--version", |version| is_at_least(version, [26, 0]))
}

/// Always the pinned one, since the modules of a build decide which configuration it accepts.
fn nginx() -> Outcome<PathBuf> {
    conda::program("nginx", "sbin/nginx")
}

/// Only the pinned version, since `xtask/site` adapts its theme, and a release must have the same bytes.
fn mdbook() -> Outcome<PathBuf> {
    let found = suitable("mdbook", "--version", |version| version.trim() == "mdbook v0.5.2");
    found.map_or_else(|| conda::program("mdbook", "bin/mdbook"), Ok)
}

/// No source has one build for all distributions, so even CI takes the machine's own.
fn promtool() -> Outcome<PathBuf> {
    match in_path_folders("promtool").into_iter().find(|file| file.is_file()) {
        Some(found) => Ok(found),
        // Debian 12 has it in the server's package.
        None => debian::program("promtool", &["promtool", "prometheus"]),
    }
}

/// Each line of a linter's versions has other rules, so only the pinned line agrees with CI.
pub(crate) fn ruff() -> Outcome<PathBuf> {
    let found = suitable("ruff", "--version", |version| version.starts_with("ruff 0.17."));
    found.map_or_else(|| Ok(python::modules("ruff")?.join("bin/ruff")), Ok)
}

pub(crate) fn shellcheck() -> Outcome<PathBuf> {
    // Any version is better than none where there is no download.
    let suits = |version: &str| !HAS_DOWNLOADS || version.contains("version: 0.11.");
    let found = suitable("shellcheck", "--version", suits);
    found.map_or_else(|| conda::program("shellcheck", "bin/shellcheck"), Ok)
}

pub(crate) fn actionlint() -> Outcome<PathBuf> {
    let suits = |version: &str| !HAS_DOWNLOADS || version.lines().next() == Some("1.7.12");
    let found = suitable("actionlint", "--version", suits);
    found.map_or_else(|| conda::program("actionlint", "bin/actionlint"), Ok)
}

pub(crate) fn mypy() -> Outcome<PathBuf> {
    const START: &str = "#!/bin/sh\nPYTHONPATH=$(dirname \"$0\") exec python3 -m mypy \"$@\"\n";
    if let Some(found) = suitable("mypy", "--version", |version| version.starts_with("mypy 2.5.")) {
        return Ok(found);
    }
    let requirements = python::requirements("mypy")?;
    let folder = folder::filled("mypy", python::SOURCE, &requirements, |folder| {
        python::install(&requirements, folder)?;
        folder::write_script(&folder.join("mypy.sh"), START)
    })?;
    Ok(folder.join("mypy.sh"))
}

/// The program `name` from the path, or else from conda-forge.
fn any_version(name: &str) -> Outcome<PathBuf> {
    let found = suitable(name, "--version", |_| true);
    found.map_or_else(|| conda::program(name, &format!("bin/{name}")), Ok)
}

/// The binary that an environment variable names, which must exist.
fn chosen(variable: &str) -> Outcome<Option<PathBuf>> {
    let Some(path) = std::env::var_os(variable).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    let path = PathBuf::from(path);
    if path.is_file() {
        Ok(Some(path))
    } else {
        Err(fail!("{variable} names {}, which is not a file", path.display()))
    }
}

/// Whether the machine has this program, and it may take the place of a download.
fn is_usable(program: &Path) -> bool {
    program.is_file() && !(is_ci() && HAS_DOWNLOADS)
}

fn in_path_folders(name: &str) -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|folder| folder.join(name)).collect()
}

fn all_on_path(name: &str) -> Vec<PathBuf> {
    in_path_folders(name).into_iter().filter(|file| is_usable(file)).collect()
}

fn on_path(name: &str) -> Option<PathBuf> {
    all_on_path(name).into_iter().next()
}

/// The first program `name` on the path whose version `suits`. It prints the version for `argument`.
fn suitable(name: &str, argument: &str, suits: impl Fn(&str) -> bool) -> Option<PathBuf> {
    let version = |program: &PathBuf| output(Command::new(program).arg(argument));
    all_on_path(name).into_iter().find(|program| version(program).is_some_and(|it| suits(&it)))
}

/// Whether the first version in `text` has at least this major and minor number.
fn is_at_least(text: &str, oldest: [u32; 2]) -> bool {
    let mut numbers = text.split(|it: char| !it.is_ascii_digit()).flat_map(str::parse::<u32>);
    [numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)] >= oldest
}

#[cfg(test)]
mod tests {
    use super::is_at_least;

    #[test]
    fn versions_are_compared_as_numbers() {
        assert!(is_at_least("go version go1.19.8 linux/amd64", [1, 19]));
        assert!(!is_at_least("go version go1.9.2 linux/amd64", [1, 19]));
        assert!(is_at_least("javac 21\n", [17, 0]));
        assert!(!is_at_least("version.BuildInfo{Version:\"v3.15.1\"}", [4, 0]));
        assert!(!is_at_least("", [2, 40]));
    }
}
