//! Finds the data directory, which has the default SQLite store and the `last-write-…` files.

use std::path::PathBuf;

use super::settings::Settings;
use super::{ConfigError, Variables, table, value};

/// The SQLite file in the data directory.
pub(crate) const SQLITE_FILE: &str = "state.sqlite";

/// The data directory, by the XDG specification, which ignores relative paths.
pub(crate) fn default_data_dir(variables: &Variables) -> Option<PathBuf> {
    let absolute = |name| variables.get(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || Some(absolute("HOME")?.join(".local/share"));
    absolute("XDG_DATA_HOME").or_else(home).map(|data| data.join("latchkey"))
}

/// Whether a command without flags finds a store: the default SQLite file, or the one that
/// `latchkey init` has prepared.
pub(crate) fn has_own_store(variables: &Variables) -> bool {
    default_data_dir(variables).is_some_and(|folder| folder.join(SQLITE_FILE).exists())
        || !super::prepared::find_settings(variables).is_empty()
}

pub(super) fn data_dir(settings: &Settings, variables: &Variables) -> Result<PathBuf, ConfigError> {
    let setting = settings.get(table::DATA_DIR);
    if setting.is_set() {
        return setting.parse(value::path);
    }
    default_data_dir(variables).ok_or_else(|| {
        setting.error(
            "neither XDG_DATA_HOME nor HOME is an absolute path. Set data_dir to a directory for \
             the SQLite file, or set store.",
        )
    })
}
