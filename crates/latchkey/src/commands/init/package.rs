//! Root runs `init` for the Debian package, whose server has its own user and a sandbox. So a URL
//! that works for `init` can fail for the server. `deploy/systemd/latchkey.service` defines the
//! folders below.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use latchkey_state::StoreUrl;

use super::target::FILE_OPTIONS;
use crate::commands::shared::failure::Failure;
use crate::config::prepared::PACKAGE_SETTINGS;
use crate::output::print_aside;

const UNIT: &str = "/usr/lib/systemd/system/latchkey.service";
/// The unit's sandbox hides these from the server.
const HIDDEN_FOLDERS: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// Fails if the package's server could not open a file that `url` names. Does nothing unless the
/// package is installed.
pub(super) fn check(settings: &Path, url: &StoreUrl) -> Result<(), Failure> {
    if !Path::new(UNIT).exists() {
        return Ok(());
    }
    if settings != Path::new(PACKAGE_SETTINGS) {
        print_aside(&format!(
            "The package's server does not read {}. To prepare that server, use sudo and --config \
             {PACKAGE_SETTINGS}.\n",
            settings.display()
        ));
        return Ok(());
    }

    let options = FILE_OPTIONS.iter().filter_map(|name| url.option(name)).map(Path::new);
    for file in options.chain(url.file()) {
        if is_hidden_from_server(file)
            || file.canonicalize().is_ok_and(|target| is_hidden_from_server(&target))
        {
            return Err(Failure::NotDone(format!(
                "The package's server cannot open {}. Keep passwords and certificates in \
                 /etc/latchkey, and a SQLite file in /var/lib/latchkey. Nothing was changed.",
                file.display()
            )));
        }
    }

    if url.file().is_some_and(|file| !file.starts_with("/var/lib/latchkey")) {
        print_aside(
            "Outside /var/lib/latchkey, the store's folder needs the owner `latchkey`, and \
             `ReadWritePaths` in the unit.\n",
        );
    }
    Ok(())
}

fn is_hidden_from_server(file: &Path) -> bool {
    // The unit gives root's files in these folders to the server.
    if file.starts_with("/etc/latchkey") || file.starts_with("/var/lib/latchkey") {
        return false;
    }

    let mut ancestors = file.ancestors().filter_map(|path| path.metadata().ok());
    let is_only_for_root = ancestors.any(|entry| {
        // The permission bits that can apply to the server's user: those of others, and those of
        // the group unless that is root's.
        let others = if entry.gid() == 0 { 0o007 } else { 0o077 };
        entry.uid() == 0 && entry.mode() & others == 0
    });
    is_only_for_root || HIDDEN_FOLDERS.iter().any(|folder| file.starts_with(folder))
}
