//! Starts Postgres.

mod server;

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::anyhow;
use rustix::process::geteuid;
pub use server::PostgresServer;

use crate::processes::Folder;
use crate::tools::{self, output};

const NOBODY: u32 = 65_534;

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
pub fn write_private(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::write(path, text)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(chown(path, other_user()?, other_user()?)?)
}

fn serve(folder: &Path, port: u16) -> anyhow::Result<Command> {
    let mut command = program("postgres", folder)?;
    command.args(["-h", "127.0.0.1", "-k", ".", "-p", &port.to_string()]);
    Ok(command)
}

/// A program of Postgres that works on `folder/data`. Its user becomes the owner of `folder`.
fn program(name: &str, folder: &Path) -> anyhow::Result<Command> {
    let file = programs()?.join(name);
    let mut command = tools::program(&file);
    if let Some(user) = other_user()? {
        chown(folder, Some(user), Some(user))?;
        command.uid(user).gid(user);
    } else if geteuid().is_root() {
        // In this namespace root has another name, and keeps its files.
        command = tools::program(Path::new("unshare"));
        command.args([format!("--map-user={NOBODY}"), format!("--map-group={NOBODY}")]).arg(file);
    }
    command.current_dir(folder).arg("-D").arg(folder.join("data"));
    Ok(command)
}

/// The folder of Postgres' programs. If `postgres` is a link, the other programs are next to its target.
fn programs() -> anyhow::Result<PathBuf> {
    Ok(fs::canonicalize(tools::postgres()?)?.with_file_name(""))
}

/// Postgres does not run as root. But another user cannot start a download in a private folder, such as `/root`.
fn other_user() -> anyhow::Result<Option<u32>> {
    let is_open =
        |folder: &Path| folder.metadata().is_ok_and(|it| it.permissions().mode() & 1 == 1);
    Ok((geteuid().is_root() && programs()?.ancestors().all(is_open)).then_some(NOBODY))
}
