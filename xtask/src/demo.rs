//! `cargo xtask demo`: downloads tools, builds, and runs the demo.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use crate::build::{Profile, everything};
use crate::tools::{POSTGRES_PROGRAM, REDIS_PROGRAM, envoy, postgres, redis};
use crate::{Outcome, fail};

/// The stores that it can use.
const STORES: [&str; 3] = ["sqlite", "redis", "postgres"];

/// Becomes the demo program, so that a signal to this process reaches the one that cleans up.
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    let server = match store(arguments)? {
        "redis" => Some((REDIS_PROGRAM, redis()?)),
        "postgres" => Some((POSTGRES_PROGRAM, postgres()?)),
        _ => None,
    };
    // First, so that you hear what this machine lacks before the build.
    let envoy = envoy()?;
    eprintln!("xtask: building the demo, 6 to 12 minutes on two cores for the first time");
    let built = everything(Profile::Demo)?;
    if arguments.iter().any(|it| it == "--no-run") {
        return Ok(ExitCode::SUCCESS);
    }
    let mut demo = Command::new(built.binaries.join("latchkey-demo"));
    demo.args(arguments).envs(server);
    let error = built.tell(&mut demo).env("LATCHKEY_ENVOY", envoy).exec();
    Err(fail!("cannot start the demo: {error}"))
}

/// Which store to use. It is checked here too, so you see a mistake before the build.
fn store(arguments: &[String]) -> Outcome<&str> {
    let mut chosen = "sqlite";
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let store = match argument.as_str() {
            "--check" | "--no-run" => continue,
            "--store" => rest.next().map(String::as_str),
            other => other.strip_prefix("--store="),
        };
        chosen = store.filter(|it| STORES.contains(it)).ok_or_else(|| {
            fail!(
                "unknown arguments {arguments:?}. Use --check, --no-run and --store {}",
                STORES.join("|")
            )
        })?;
    }
    Ok(chosen)
}
