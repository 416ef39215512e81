//! Builds Envoy Gateway. Its makers publish the program only in an image, but its source is a Go module.

use std::path::PathBuf;
use std::process::Command;

use super::folder::{filled, step};
use super::go;
use crate::Outcome;
use crate::command::output;

const MODULE: &str = "github.com/envoyproxy/gateway";
const VERSION: &str = "v1.9.0";

/// The module's hash. Its own `go.sum` pins all other modules.
const SUM: &str = "h1:PaOpud15v3kDCl3L5yc1TdYzggCMpRm1yRjNKmLkzHA=";

/// A folder with the program `envoy-gateway`, and with its `charts`.
pub(crate) fn envoy_gateway() -> Outcome<PathBuf> {
    filled("envoy-gateway", go::SOURCE, &format!("{VERSION} {SUM}"), |folder| {
        let program = go::go()?;
        let go = || {
            let mut go = Command::new(&program);
            go.current_dir(folder).env("GOBIN", folder).env("CGO_ENABLED", "0");
            go
        };
        let module = format!("{MODULE}@{VERSION}");
        go::download(go, &module, SUM)?;

        let source =
            output(go().args(["list", "-m", "-f", "{{.Dir}}", &module])).unwrap_or_default();
        let mut copy = Command::new("cp");
        copy.args(["-r", "--no-preserve=mode", &format!("{}/charts", source.trim())]).arg(folder);
        step(&mut copy, "copy the charts of Envoy Gateway")?;

        eprintln!("xtask: building Envoy Gateway, about 10 minutes on two cores");
        // Without optimisation, it builds faster, and is fast enough for a few routes.
        let flags = ["install", "-trimpath", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"];
        let package = format!("{MODULE}/cmd/envoy-gateway@{VERSION}");
        step(go().args(flags).arg(package), "build Envoy Gateway")
    })
}
