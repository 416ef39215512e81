//! `cargo xtask docs`: builds the manual's site with mdBook. `xtask/site` has its settings.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use crate::command::{run as run_to_end, target, workspace};
use crate::{Outcome, fail, tools};

/// Runs it.
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if !arguments.is_empty() {
        return Err(fail!("`docs` has no arguments"));
    }
    println!("{}", build()?.join("index.html").display());
    Ok(ExitCode::SUCCESS)
}

/// Builds the site, and returns its folder.
pub(crate) fn build() -> Outcome<PathBuf> {
    let site = target()?.join("site");
    let mut python = Command::new("python3");
    python.arg(workspace()?.join("xtask/site/build.py")).arg(tools::mdbook()?).arg(&site);
    run_to_end(python.stdout(std::io::stderr()), "build the manual's site")?;
    Ok(site)
}
