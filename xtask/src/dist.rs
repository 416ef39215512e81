//! `cargo xtask dist`: builds a release and packs it into `target/dist`.

use std::process::{Command, ExitCode};

use crate::build::{Profile, with_commit};
use crate::command::{output, run as run_to_end, target, workspace};
use crate::{Outcome, fail, tools};

/// The time of all files in packages, in seconds.
const TIME: &str = "SOURCE_DATE_EPOCH";

/// Runs it.
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if !arguments.is_empty() {
        return Err(fail!("`dist` has no arguments"));
    }
    let time = match std::env::var(TIME) {
        Ok(time) => time,
        Err(_) => commit_time()?,
    };
    let site = tools::site()?;
    eprintln!("xtask: building the release, up to 20 minutes for the first time");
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
