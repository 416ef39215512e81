//! Downloads from the Go module proxy, where Go's makers also publish Go itself.

use std::path::PathBuf;
use std::process::Command;

use super::folder::{filled, step};
use super::{HAS_DOWNLOADS, conda, is_at_least, suitable};
use crate::command::output;
use crate::{Outcome, fail};

pub(super) const SOURCE: &str = "the Go module proxy";

const VERSION: &str = "go1.27.5";

/// The hash of the module `golang.org/toolchain` with this Go for `linux-amd64`.
const SUM: &str = "h1:sPYjVmg/vHAi/rEghTfQ5CSKqd8QbAv6L5gH4KGPkms=";

pub(super) fn go() -> Outcome<PathBuf> {
    if let Some(found) = suitable("go", "version", |version| is_at_least(version, [1, 27])) {
        return Ok(found);
    }
    if !HAS_DOWNLOADS {
        return Err(fail!(
            "no suitable go is on the path, and its download is only pinned for Linux on x86_64. \
             Install {VERSION}"
        ));
    }

    let module = format!("golang.org/toolchain@v0.0.1-{VERSION}.linux-amd64");
    let folder = filled("go", SOURCE, &format!("{module} {SUM}"), |folder| {
        // conda-forge's Go is too old for our programs, but can download a newer one.
        let program = conda::program("go-bootstrap", "go/bin/go")?;
        let bootstrap = || {
            let mut go = Command::new(&program);
            go.current_dir(folder).env("GOMODCACHE", folder).env("GOTOOLCHAIN", "local");
            // By default, modules are read-only, and `cargo clean` could not remove them.
            go.env("GOFLAGS", "-modcacherw");
            go
        };
        download(bootstrap, &module, SUM)?;
        // A module has no executable files until Go first switches to it.
        step(bootstrap().env("GOTOOLCHAIN", VERSION).arg("version"), "start the downloaded Go")
    })?;
    Ok(folder.join(module).join("bin/go"))
}

/// Lets `go` download `module`, and fails unless the module has the hash `sum`.
pub(super) fn download(go: impl Fn() -> Command, module: &str, sum: &str) -> Outcome<()> {
    step(go().args(["mod", "download", module]), &format!("download {module}"))?;
    // `go list` shows a hash only within a module whose `go.sum` has it.
    let found = output(go().args(["mod", "download", "-json", module])).unwrap_or_default();
    if !found.contains(&format!("\"Sum\": \"{sum}\"")) {
        return Err(fail!("{module} does not have the pinned hash {sum}: {found}"));
    }
    Ok(())
}
