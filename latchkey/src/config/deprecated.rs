//! Server settings of 0.1.0 that still work. `--help` leaves them out, and `docs/from-0.1.0.md` lists them.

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
    let mut with_option: StoreUrl = setting.parse(|mode| match mode {
        "full" | "normal" => format!("sqlite:?synchronous={mode}").parse().map_err(str::to_owned),
        _ => Err(format!("unknown mode {mode:?}. Write full or normal.")),
    })?;
    with_option.path = url.path;
    Ok(with_option)
}
