//! Builds PocketBase, an application that the tests guard. Its makers publish it as a Go module.

use std::path::PathBuf;
use std::process::Command;

use super::folder::{filled, step};
use super::go;
use crate::Outcome;

const MODULE: &str = "github.com/pocketbase/pocketbase";
const VERSION: &str = "v0.40.4";

/// The module's hash. Its own `go.sum` pins all other modules.
const SUM: &str = "h1:0SvSUreR3NhUMCs9LchE59oEG53efZ3cKiMGyAGBN9U=";

pub(super) fn pocketbase() -> Outcome<PathBuf> {
    let folder = filled("pocketbase", go::SOURCE, &format!("{VERSION} {SUM}"), |folder| {
        let program = go::go()?;
        let go = || {
            let mut go = Command::new(&program);
            go.current_dir(folder).env("GOBIN", folder).env("CGO_ENABLED", "0");
            go
        };
        go::download(go, &format!("{MODULE}@{VERSION}"), SUM)?;

        eprintln!("xtask: building PocketBase, about 3 minutes on two cores");
        let package = format!("{MODULE}/examples/base@{VERSION}");
        step(go().args(["install", "-trimpath"]).arg(package), "build PocketBase")
    })?;
    Ok(folder.join("base"))
}
