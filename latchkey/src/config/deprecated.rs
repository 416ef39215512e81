//! Settings and files of earlier releases that still work. `--help` leaves the settings out, and
//! `docs/from-0.1.0.md` lists them.

use std::path::{Path, PathBuf};

use latchkey_state::StoreUrl;

use super::settings::Settings;
use super::{ConfigError, table};

/// Adds `sqlite_synchronous` to the URL of a SQLite file, unless the URL has this option.
pub(super) fn with_synchronous(
    url: StoreUrl,
    settings: &Settings,
) -> Result<StoreUrl, ConfigError> {
    let setting = settings.get(table::SQLITE_SYNCHRONOUS);
    if !setting.is_set() || url.file().is_none() || url.option("synchronous").is_some() {
        return Ok(url);
    }

    // Parse a URL that has only the option, and then give it the path of the real file.
    let mut with_option: StoreUrl = setting.parse(|mode| match mode {
        "full" | "normal" => format!("sqlite:?synchronous={mode}").parse().map_err(str::to_owned),
        _ => Err(format!("unknown mode {mode:?}. Write full or normal.")),
    })?;
    with_option.path = url.path;
    Ok(with_option)
}

/// All stamp files of the store `id` in `data_dir`. In a *stamp file*, a server saves the time of
/// its store's last write.
///
/// An installation usually finds its own file by the `URL` in `server.store`, through a link in
/// `data_dir`. 0.7.0 wrote neither, so any of these files may be this installation's.
pub(super) fn stamp_files_with_id(data_dir: &Path, id: u64) -> Vec<PathBuf> {
    let Ok(entries) = data_dir.read_dir() else { return Vec::new() };
    let prefix = format!("last-write-{id:016x}-");

    let mut files = Vec::new();
    for entry in entries.flatten() {
        let file = entry.path();
        if entry.file_name().to_string_lossy().starts_with(&prefix) && file.extension().is_none() {
            files.push(file);
        }
    }
    files
}
