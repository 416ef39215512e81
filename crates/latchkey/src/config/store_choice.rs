//! Decides which store a server or a command may open. On a wrong or new store, earlier keys are
//! missing, and their retries would run again.
//!
//! `latchkey init` saves the address and id of its store next to the settings. That is the
//! *prepared* store, and a server starts on no other. The decision has three parts:
//!
//! 1. `store` gives the address that the settings name.
//! 2. `prepared_store` finds the prepared store, if there is one.
//! 3. `must_exist` says whether a new store is an error even without a prepared store.
//!
//! `config::resolve` combines them for a server, and `resolve_guards` for a command.
//! `crate::store` enforces the result.

use std::path::Path;

use latchkey_state::StoreUrl;

use super::data_dir::{SQLITE_FILE, data_dir, default_data_dir};
use super::prepared::{self, Prepared};
use super::settings::Settings;
use super::{CONFIG_VARIABLE, ConfigError, Flags, Variables, table, value};

/// The setting `store`, or else the SQLite file in the data directory.
pub(super) fn store(settings: &Settings, variables: &Variables) -> Result<StoreUrl, ConfigError> {
    let store = settings.get(table::STORE);
    if !store.is_set() {
        let url = StoreUrl::sqlite(&data_dir(settings, variables)?.join(SQLITE_FILE));
        return match &settings.prepared {
            Some(prepared) if !prepared.is_at(&url) => Err(ConfigError(format!(
                "the settings name no store, and `latchkey init` has prepared {} here. Run \
                 `latchkey init` with that store again.",
                prepared.url
            ))),
            Some(_) | None => Ok(url),
        };
    }

    let url = store.parse(value::store)?;
    if url.has_password() && store.is_flag() {
        return Err(store.error(
            "the URL contains a password, and other users can read flags. Set LATCHKEY_STORE, use \
             the configuration file, or add ?password_file= to the URL.",
        ));
    }
    Ok(url)
}

/// The store that `latchkey init` has prepared for the settings file. If that file has none, this
/// looks for `server.store` in the file's folder, and then in the current folder.
///
/// Without that search, `--store OTHER` or `--config other.toml` would start a server on another
/// store in a folder where `init` has run. `store_must_exist = false` turns the search off.
pub(super) fn prepared_store(
    settings: &Settings,
    file: Option<&Path>,
    variables: &Variables,
) -> Result<Option<Prepared>, ConfigError> {
    let must_exist = settings.get(table::STORE_MUST_EXIST);
    let wants_another_store = must_exist.is_set() && must_exist.parse(value::boolean) == Ok(false);

    let mut prepared = settings.prepared.clone();
    if prepared.is_none() && !wants_another_store {
        prepared = Prepared::nearby(file.or(variables.get(CONFIG_VARIABLE).map(Path::new)))?;
    }
    Ok(prepared.map(|prepared| prepared.with_data_dir(data_dir(settings, variables).ok())))
}

/// Whether a missing or empty store is an error, so that nobody creates a second store by accident.
/// A prepared store must always exist, which the callers add. The first case that applies decides:
///
/// 1. `store_must_exist` or `store` is set, or the settings file has `data_dir`: the value of
///    `store_must_exist`, which is false by default.
/// 2. A flag or a variable sets `data_dir`: false if that directory already has a store, or else
///    true if settings from `latchkey init` are found.
/// 3. Otherwise: true if `latchkey init` has left its pointer file in the default data directory.
pub(super) fn must_exist(settings: &Settings, variables: &Variables) -> Result<bool, ConfigError> {
    let chosen = settings.get(table::STORE_MUST_EXIST);
    let directory = settings.get(table::DATA_DIR);
    if chosen.is_set() || settings.get(table::STORE).is_set() || directory.is_in_file() {
        return chosen.parse(value::boolean);
    }

    if directory.is_set() {
        // `--data-dir` without `--config` skips the settings from `init`. A user who only wants to
        // move the server's `last-write-…` file would then get a new SQLite store there.
        let file = directory.parse(value::path)?.join(SQLITE_FILE);
        let has_store = file.metadata().is_ok_and(|metadata| metadata.len() > 0);
        if has_store {
            return Ok(false);
        }
        if !prepared::find_settings(variables).is_empty() {
            return Ok(true);
        }
    }

    // The pointer file shows that `init` has run here, even if the settings' folder was renamed.
    let default_directory = default_data_dir(variables);
    Ok(default_directory.is_some_and(|folder| folder.join(prepared::POINTER_FILE).exists()))
}

/// The store of a server with these settings.
///
/// # Errors
/// If the file or a setting of the store is invalid.
pub fn resolve_store(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<StoreUrl, ConfigError> {
    store(&Settings::read(config, flags, variables)?, variables)
}

/// A command's store, with what protects the command from opening a wrong one.
pub(crate) struct GuardedStore {
    pub(crate) url: StoreUrl,
    pub(crate) must_exist: bool,
    /// What `latchkey init` has prepared at `url`.
    pub(crate) prepared: Option<Prepared>,
}

/// The store of a command. A prepared store counts only if it is at the address that is named.
pub(crate) fn resolve_guards(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<GuardedStore, ConfigError> {
    let settings = Settings::read(config, flags, variables)?;
    let url = store(&settings, variables)?;
    let prepared =
        prepared_store(&settings, config, variables)?.filter(|prepared| prepared.is_at(&url));
    let must_exist = must_exist(&settings, variables)? || prepared.is_some();
    Ok(GuardedStore { url, must_exist, prepared })
}

/// What `latchkey init` has prepared for a settings file, even if that file names another store by
/// now.
pub(crate) fn resolve_prepared(
    config: &Path,
    variables: &Variables,
) -> Result<Option<Prepared>, ConfigError> {
    let settings = Settings::read(Some(config), &Flags::default(), variables)?;
    prepared_store(&settings, Some(config), variables)
}
