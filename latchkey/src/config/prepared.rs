//! What `latchkey init` leaves next to `server.toml`. People replace that file, so it must not be the only one that
//! knows the store.
//!
//! | file | has |
//! |---|---|
//! | `server.store` | The store's place and id. |
//! | `server.env` | The server's secrets, as variables. |
//! | `settings-path` in the data directory | The path of `server.toml`, for commands in other folders. |
//! | `last-write-…` in the data directory | The store's last stamp. The server writes this file. |

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use latchkey_core::hex;
use latchkey_state::StoreUrl;
use sha2::{Digest as _, Sha256};

use super::{ConfigError, Flags, Variables, default_data_dir, table};
use crate::environment;

pub(crate) const SETTINGS_FILE: &str = "server.toml";
pub(crate) const PACKAGE_SETTINGS: &str = "/etc/latchkey/server.toml";
pub(crate) const POINTER_FILE: &str = "settings-path";

/// The store that `latchkey init` has prepared for a settings file.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub(crate) file: PathBuf,
    /// Without its password.
    pub(crate) store: String,
    /// A copy of the store has the same id.
    pub(crate) id: String,
    pub(crate) has_token: bool,
}

impl Prepared {
    pub(crate) fn file_for(settings: &Path) -> PathBuf {
        settings.with_extension("store")
    }

    pub(crate) fn read(settings: &Path) -> Result<Option<Self>, ConfigError> {
        let file = Self::file_for(settings);
        let text = match std::fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                return Err(unreadable(&file, &error));
            }
            read => read.unwrap_or_default(),
        };
        let value = |name| environment::value(&text, name).map(str::to_owned);
        let has_token = value("HAS_TOKEN").is_some();
        Ok(value("STORE").zip(value("ID")).map(|(store, id)| Self { file, store, id, has_token }))
    }

    /// What `latchkey init` has prepared in the folder of `settings`, or in this one.
    pub(super) fn nearby(settings: Option<&Path>) -> Option<Self> {
        let beside = settings.map(|file| file.with_file_name(SETTINGS_FILE));
        beside.into_iter().chain([SETTINGS_FILE.into()]).find_map(|file| Self::read(&file).ok()?)
    }

    /// The id does not count here: an old copy has it too.
    pub(crate) fn is_at(&self, url: &StoreUrl) -> bool {
        self.store == url.clone().absolute().to_string()
    }

    pub(crate) fn has_id(&self, id: u64) -> bool {
        self.id == format!("{id:016x}")
    }

    /// A trial with a copy of the store has the same id, and must not share the file. So the name depends on the settings.
    pub(super) fn stamp_file(&self, data_dir: Option<PathBuf>) -> PathBuf {
        let file = self.file.canonicalize().unwrap_or_else(|_| self.file.clone());
        let settings = hex::encode(&Sha256::digest(file.as_os_str().as_encoded_bytes())[..4]);
        let folder = data_dir.unwrap_or_else(|| file.with_file_name(""));
        folder.join(format!("last-write-{}-{settings}", self.id))
    }

    pub(crate) fn advice(&self) -> String {
        format!(
            "`latchkey init` has prepared {} here. On another store, or on an old copy, retries would run again. \
             Run `latchkey init` with the URL of the store that has your keys. To give up these keys, delete {}",
            self.store,
            self.file.display()
        )
    }
}

pub(crate) fn secrets_file(settings: &Path) -> PathBuf {
    settings.with_extension("env")
}

/// The settings that `latchkey init` has written in this folder, or else all that it has written on this machine.
pub(crate) fn find_settings(variables: &Variables) -> Vec<PathBuf> {
    let is_prepared = |settings: &PathBuf| {
        !matches!(Prepared::read(settings), Ok(None)) && Prepared::file_for(settings).exists()
    };
    let here = PathBuf::from(SETTINGS_FILE);
    if is_prepared(&here) {
        return vec![here];
    }
    let pointed = default_data_dir(variables)
        .and_then(|folder| std::fs::read_to_string(folder.join(POINTER_FILE)).ok());
    let places: BTreeSet<_> =
        pointed.iter().flat_map(|paths| paths.lines()).chain([PACKAGE_SETTINGS]).collect();
    places.into_iter().map(PathBuf::from).filter(is_prepared).collect()
}

/// The settings file that is named, or else the one from `init`. Whoever names only a store means no file.
pub(super) fn settings_file(
    named: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<Option<PathBuf>, ConfigError> {
    let names_store =
        [table::STORE, table::DATA_DIR].iter().any(|row| flags.0.contains_key(row.name))
            || variables.contains_key("LATCHKEY_DATA_DIR");
    // The variable for the store may still be set from `init` itself.
    let has_same_store =
        |settings: &PathBuf| match (variables.get("LATCHKEY_STORE"), Prepared::read(settings)) {
            (Some(url), Ok(Some(prepared))) => url.parse().is_ok_and(|url| prepared.is_at(&url)),
            (url, _) => url.is_none(),
        };
    let named =
        named.map(Path::to_owned).or_else(|| variables.get("LATCHKEY_CONFIG").map(PathBuf::from));
    if named.is_some() || names_store {
        return Ok(named);
    }
    let mut found = find_settings(variables).into_iter().filter(has_same_store);
    match (found.next(), found.next()) {
        (Some(one), Some(other)) => Err(ConfigError(format!(
            "`latchkey init` has prepared both {} and {}. Choose one with --config.",
            one.display(),
            other.display()
        ))),
        (only, _) => Ok(only),
    }
}

/// The variables in `server.env`. Under systemd, only root may read that file, and passes them on.
pub(super) fn secrets(settings: &Path, variables: &Variables) -> Result<Variables, ConfigError> {
    let file = secrets_file(settings);
    match std::fs::read_to_string(&file) {
        Ok(text) => Ok(environment::all(&text)),
        Err(error)
            if error.kind() == ErrorKind::NotFound || variables.contains_key("LATCHKEY_SECRET") =>
        {
            Ok(Variables::new())
        }
        Err(error) => Err(unreadable(&file, &error)),
    }
}

fn unreadable(file: &Path, error: &std::io::Error) -> ConfigError {
    ConfigError(format!(
        "cannot read {}: {error}. Run the command as the user who ran `latchkey init`.",
        file.display()
    ))
}
