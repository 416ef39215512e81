//! `cargo xtask dist`: builds a release and packs it into `target/dist`.

use std::process::{Command, ExitCode};

use crate::build::{Profile, with_commit};
use crate::command::{output, run as run_to_end, target, workspace};
use crate::{Outcome, fail, tools};

/// The time of all files in packages, in seconds.
const TIME: &str = "SOURCE_DATE_EPOCH";

/// The registry that the packages name. The compiler and the packer inherit it.
const REGISTRY: &str = "LATCHKEY_BUILD_REGISTRY";

/// Runs it.
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if !arguments.is_empty() {
        return Err(fail!("`dist` has no arguments"));
    }
    let registry = std::env::var_os(REGISTRY).unwrap_or_default();
    if registry.is_empty() {
        eprintln!(
            "xtask: {REGISTRY} is not set, so users of these packages must name their images"
        );
    } else if !registry.to_str().is_some_and(is_registry) {
        return Err(fail!(
            "invalid {REGISTRY}: {registry:?}. Write a host and an optional path, in lower case and \
             without a scheme or tag, such as registry.example.com/team"
        ));
    }
    let time = match std::env::var(TIME) {
        Ok(time) => time,
        Err(_) => commit_time()?,
    };
    let site = tools::site()?;
    eprintln!("xtask: building the release, which takes about 35 minutes on two slow cores");
    let built = with_commit(Profile::Shipped)?;
    let mut pack = Command::new(built.binaries.join("latchkey-dist"));
    pack.arg(built.binaries.join("latchkey")).arg(&built.filter).arg(site);
    pack.arg(target()?.join("dist"));
    run_to_end(pack.env(TIME, time.trim()), "pack the release")?;
    Ok(ExitCode::SUCCESS)
}

fn commit_time() -> Outcome<String> {
    let mut git = Command::new("git");
    output(git.current_dir(workspace()?).args(["log", "-1", "--format=%ct"]))
        .ok_or_else(|| fail!("git does not know this commit's time. Set {TIME}"))
}

/// Whether `text` is `HOST[:PORT][/PATH]`.
fn is_registry(text: &str) -> bool {
    let mut parts = text.split('/');
    let address = parts.next().unwrap_or_default();
    // Container engines take any other first part for an account at Docker Hub.
    let is_host = address.contains(['.', ':']) || address == "localhost";
    let (host, port) = address.split_once(':').unwrap_or((address, "443"));
    let is_port = !port.starts_with(['+', '0']) && port.parse::<u16>().is_ok();
    is_host
        && is_port
        && host.split('.').all(is_label)
        && parts.all(|part| part.replace("__", "_").split(['.', '_']).all(is_label))
}

/// Lower-case letters and digits, with hyphens only between them.
fn is_label(text: &str) -> bool {
    !text.is_empty()
        && text.trim_matches('-') == text
        && text.chars().all(|it| matches!(it, 'a'..='z' | '0'..='9' | '-'))
}

#[cfg(test)]
mod tests {
    use super::is_registry;

    #[test]
    fn a_registry_needs_a_host_and_has_no_scheme_or_tag() {
        for valid in ["127.0.0.1", "127.0.0.1:5000/my-team/a_b.c", "localhost/team"] {
            assert!(is_registry(valid), "{valid}");
        }
        for invalid in [
            "team",
            "team/latchkey",
            "https://127.0.0.1",
            "127.0.0.1/",
            "127.0.0.1/Team",
            "127.0.0.1/team:1",
            "127.0.0.1/-team",
            "127.0.0.1/a b",
            "127.0.0.1:70000",
        ] {
            assert!(!is_registry(invalid), "{invalid}");
        }
    }
}
