//! Starts Postgres.

mod server;

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use anyhow::anyhow;
pub use server::PostgresServer;

use crate::processes::Folder;
use crate::tools::{self, output};

/// Creates an empty database in `folder`, and returns the command that serves it on a loopback port.
///
/// # Errors
/// If Postgres is missing, or `folder` is not writable.
pub fn create(folder: &Path, port: u16) -> anyhow::Result<Command> {
    // Copying is much cheaper than `initdb`. All copies have the same system identifier.
    static TEMPLATE: LazyLock<anyhow::Result<Folder>> = LazyLock::new(|| {
        let folder = Folder::new()?;
        let mut initdb = program("initdb", folder.path())?;
        initdb.args(["--username=postgres", "--auth=trust", "--no-sync"]);
        output(initdb.args(["--encoding=UTF8", "--locale=C"]))?;
        Ok(folder)
    });
    let template = TEMPLATE.as_ref().map_err(|error| anyhow!("{error:#}"))?;
    fs::create_dir_all(folder)?;
    output(Command::new("cp").arg("-Rp").arg(template.path().join("data")).arg(folder))?;
    serve(folder, port)
}

/// Writes a file that only Postgres can read, as it requires for private keys.
///
/// # Errors
/// If `path` is not writable.
pub fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    fs::write(path, text)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    chown(path, other_user(), other_user())
}

fn serve(folder: &Path, port: u16) -> anyhow::Result<Command> {
    let mut command = program("postgres", folder)?;
    command.args(["-h", "127.0.0.1", "-k", ".", "-p", &port.to_string()]);
    Ok(command)
}

/// A program of Postgres that works on `folder/data`. Its user becomes the owner of `folder`.
fn program(name: &str, folder: &Path) -> anyhow::Result<Command> {
    // If `postgres` is a link, the other programs are next to its target.
    let mut command = tools::program(&fs::canonicalize(tools::postgres()?)?.with_file_name(name));
    if let Some(user) = other_user() {
        chown(folder, Some(user), Some(user))?;
        command.uid(user).gid(user);
    }
    command.current_dir(folder).arg("-D").arg(folder.join("data"));
    Ok(command)
}

/// Postgres does not run as root.
fn other_user() -> Option<u32> {
    rustix::process::geteuid().is_root().then_some(65534)
}
