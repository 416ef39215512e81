//! What `latchkey init` leaves next to `server.toml`. People replace that file, so it must not be the only one that
//! knows the store.
//!
//! | file | has |
//! |---|---|
//! | `server.store` | The store's place and id. |
//! | `server.env` | The server's secrets, as variables. |
//! | `settings-path` in the data directory | The path of `server.toml`, for commands in other folders. |

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use latchkey_state::StoreUrl;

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

    /// A store keeps its id at a new address. After a loss, it has a new id at the old one.
    pub(crate) fn is_store(&self, url: &StoreUrl, id: Option<u64>) -> bool {
        self.store == url.clone().absolute().to_string()
            || id.is_some_and(|id| self.id == format!("{id:016x}"))
    }

    pub(crate) fn advice(&self) -> String {
        format!(
            "`latchkey init` has prepared {} for these settings, and on another store all retries would run again. \
             To put it back into the settings, run `latchkey init` with its URL. To give up its keys, delete {}",
            self.store,
            self.file.display()
        )
    }
}

pub(crate) fn secrets_file(settings: &Path) -> PathBuf {
    settings.with_extension("env")
}

/// The settings that `latchkey init` has written on this machine.
pub(crate) fn find_settings(variables: &Variables) -> Option<PathBuf> {
    let pointed = default_data_dir(variables)
        .and_then(|folder| std::fs::read_to_string(folder.join(POINTER_FILE)).ok());
    let pointed = pointed.iter().flat_map(|paths| paths.lines().rev());
    let places = [SETTINGS_FILE].into_iter().chain(pointed).chain([PACKAGE_SETTINGS]);
    places.map(PathBuf::from).find(|settings| {
        !matches!(Prepared::read(settings), Ok(None)) && Prepared::file_for(settings).exists()
    })
}

/// The settings file that is named, or else the one from `init`. Whoever names only a store means no file.
pub(super) fn settings_file(
    named: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Option<PathBuf> {
    let names_store =
        [table::STORE, table::DATA_DIR].iter().any(|row| flags.0.contains_key(row.name))
            || variables.contains_key("LATCHKEY_DATA_DIR");
    // The variable for the store may still be set from `init` itself.
    let has_same_store =
        |settings: &PathBuf| match (variables.get("LATCHKEY_STORE"), Prepared::read(settings)) {
            (Some(url), Ok(Some(prepared))) => {
                url.parse().is_ok_and(|url| prepared.is_store(&url, None))
            }
            (url, _) => url.is_none(),
        };
    let named =
        named.map(Path::to_owned).or_else(|| variables.get("LATCHKEY_CONFIG").map(PathBuf::from));
    named.or_else(|| {
        find_settings(variables).filter(|settings| !names_store && has_same_store(settings))
    })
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
