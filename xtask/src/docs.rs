//! `cargo xtask docs`: builds the manual's site, and prints the path of its first page.

use std::process::ExitCode;

use crate::{Outcome, fail, tools};

/// Runs it.
pub(crate) fn run(arguments: &[String]) -> Outcome<ExitCode> {
    if !arguments.is_empty() {
        return Err(fail!("`docs` has no arguments"));
    }
    println!("{}", tools::site()?.join("index.html").display());
    Ok(ExitCode::SUCCESS)
}
