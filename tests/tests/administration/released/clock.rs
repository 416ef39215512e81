//! A wall clock that is set back to the time of a dump, for the programs that read it.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;

use anyhow::Context as _;
use latchkey_tests::tools::output;
use tempfile::TempDir;

pub(super) struct Clock {
    /// A program with these in its environment has this clock.
    pub(super) variables: [(&'static str, String); 2],
    _folder: TempDir,
}

impl Clock {
    /// Shows `time_s` now, and runs on from there.
    pub(super) fn at(time_s: u64) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let library = folder.path().join("clock.so");
        let source =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/administration/released/clock.c");
        output(Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(source))
            .context("cannot build the library that sets the clock back. It needs `cc`")?;
        // Postgres can run as another user.
        for path in [folder.path(), &library] {
            set_permissions(path, Permissions::from_mode(0o755))?;
        }
        let back_s = UNIX_EPOCH.elapsed()?.as_secs().cast_signed() - time_s.cast_signed();
        let variables =
            [("LD_PRELOAD", library.display().to_string()), ("CLOCK_BACK_S", back_s.to_string())];
        Ok(Self { variables, _folder: folder })
    }
}
