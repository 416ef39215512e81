//! Builds Envoy Gateway. Its makers publish the program only in an image, but its source is a Go module.

use std::path::PathBuf;
use std::process::Command;

use super::folder::{filled, step};
use super::recent_go;
use crate::command::output;
use crate::{Outcome, fail};

const MODULE: &str = "github.com/envoyproxy/gateway";
const VERSION: &str = "v1.9.0";

/// The module's hash. Its own `go.sum` pins all other modules.
const SUM: &str = "h1:PaOpud15v3kDCl3L5yc1TdYzggCMpRm1yRjNKmLkzHA=";

/// The module needs a newer Go than conda-forge has, so Go downloads this one as a module.
const TOOLCHAIN: &str = "go1.26.8";

/// A folder with the program `envoy-gateway`, and with its `charts`.
pub(crate) fn envoy_gateway() -> Outcome<PathBuf> {
    filled(
        "envoy-gateway",
        "the Go module proxy",
        &format!("{VERSION} {SUM} {TOOLCHAIN}"),
        |folder| {
            let program = recent_go()?;
            let go = |arguments: &[&str]| {
                let mut go = Command::new(&program);
                go.current_dir(folder).args(arguments).env("GOBIN", folder);
                go.envs([("GOTOOLCHAIN", TOOLCHAIN), ("CGO_ENABLED", "0")]);
                go
            };
            let module = format!("{MODULE}@{VERSION}");
            step(&mut go(&["mod", "download", &module]), "download Envoy Gateway")?;
            // `go list` shows a hash only within a module whose `go.sum` has it.
            let found = output(&mut go(&["mod", "download", "-json", &module])).unwrap_or_default();
            if !found.contains(&format!("\"Sum\": \"{SUM}\"")) {
                return Err(fail!("{module} does not have the pinned hash {SUM}: {found}"));
            }
            let source =
                output(&mut go(&["list", "-m", "-f", "{{.Dir}}", &module])).unwrap_or_default();
            let mut copy = Command::new("cp");
            copy.args(["-r", "--no-preserve=mode", &format!("{}/charts", source.trim())])
                .arg(folder);
            step(&mut copy, "copy the charts of Envoy Gateway")?;
            eprintln!("xtask: building Envoy Gateway, about 10 minutes on two cores");
            // Without optimisation, it builds faster, and is fast enough for a few routes.
            let flags =
                ["install", "-trimpath", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"];
            step(
                go(&flags).arg(format!("{MODULE}/cmd/envoy-gateway@{VERSION}")),
                "build Envoy Gateway",
            )
        },
    )
}
