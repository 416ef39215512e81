//! What `latchkey init` leaves next to `server.toml`. People replace that file, so it must not be
//! the only one that knows the store.
//!
//! A store's *stamp* has its id and the time of its last write. If the store's stamp is older than
//! the saved one, somebody has restored an old copy, and keys are lost.
//!
//! | file | has |
//! |---|---|
//! | `server.store` | The store's address and id. `init` appends each change, and the last lines count. |
//! | `server.env` | The server's secrets, as variables. |
//! | `settings-path` in the data directory | The path of `server.toml`, for commands in other folders. |
//! | `last-write-…` in the data directory | The store's last stamp. The server writes this file. |
//! | `address-…` in the data directory | A link to that file, which outlasts a new name of the settings' folder. |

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
    pub(crate) settings: PathBuf,
    pub(crate) url: StoreUrl,
    /// A copy of the store has the same id.
    pub(crate) id: u64,
    /// Whether `init` need not print the first operator's token any more.
    pub(crate) has_token: bool,
    /// Whether `url` has its options. 0.7.0 saved none.
    has_options: bool,
    /// The content of `server.store`.
    text: String,
    data_dir: PathBuf,
}

impl Prepared {
    pub(crate) fn file_for(settings: &Path) -> PathBuf {
        settings.with_extension("store")
    }

    pub(crate) fn file(&self) -> PathBuf {
        Self::file_for(&self.settings)
    }

    /// The lines for a store. `STORE` lacks options such as `schema`, and `URL` has them. A `URL`
    /// counts only next to its `STORE`.
    pub(crate) fn lines(url: &StoreUrl, id: u64) -> String {
        format!("STORE={url}\nURL={}\nID={id:016x}\n", url.without_password())
    }

    pub(crate) fn read(settings: &Path) -> Result<Option<Self>, ConfigError> {
        let file = Self::file_for(settings);
        if is_absent(&file) {
            return Ok(None);
        }

        let bytes = std::fs::read(&file).map_err(|error| unreadable(&file, &error))?;
        let text = String::from_utf8_lossy(&bytes).into_owned();

        let full_url = url_with_options(&text);
        let has_options = full_url.is_some();
        let url = full_url.or_else(|| StoreUrl::at(environment::value(&text, "STORE")?));
        let (Some(url), Some(id)) = (url, saved_id(&text)) else {
            return Err(ConfigError(format!(
                "{} is damaged, so the store cannot be recognised. Restore that file, or delete it \
                 and run `latchkey init` with the store that has your keys.",
                file.display()
            )));
        };

        let has_token = environment::value(&text, "HAS_TOKEN").is_some();
        let data_dir = file.with_file_name(".");
        let settings = settings.to_owned();
        Ok(Some(Self { settings, url, id, has_token, has_options, text, data_dir }))
    }

    /// What `latchkey init` has prepared in the folder of `settings`, or in this one.
    pub(super) fn nearby(settings: Option<&Path>) -> Result<Option<Self>, ConfigError> {
        if let Some(settings) = settings
            && let Some(prepared) = Self::read(&settings.with_file_name(SETTINGS_FILE))?
        {
            return Ok(Some(prepared));
        }
        Self::read(Path::new(SETTINGS_FILE))
    }

    /// Without a data directory, the stamp file is next to the settings.
    pub(crate) fn with_data_dir(self, folder: Option<PathBuf>) -> Self {
        Self { data_dir: folder.unwrap_or(self.data_dir), ..self }
    }

    /// Whether `url` leads to the prepared store: the same server or file, and the same options that
    /// choose a store, such as `schema`. The id does not count here: an old copy has it too.
    ///
    /// `latchkey init` saves a file's absolute path, but `url` may have a relative one.
    pub(crate) fn is_at(&self, url: &StoreUrl) -> bool {
        self.url.to_string() == url.clone().absolute().to_string()
            && (!self.has_options || self.url.address() == url.address())
    }

    /// Takes the options that 0.7.0 did not save from the settings file's `url`, so that no flag
    /// leads to another schema.
    pub(super) fn complete(&mut self, url: StoreUrl) {
        if !self.has_options && self.is_at(&url) {
            self.url = url.absolute();
            self.has_options = true;
        }
    }

    /// The `last-write-…` file. A server that runs on a copy of the store, for a drill, has the
    /// same id, and must not share the file. So the name depends on the path of the settings.
    pub(crate) fn stamp_file(&self) -> PathBuf {
        let file = self.file();
        let file = file.canonicalize().unwrap_or(file);
        self.data_file("last-write", file.as_os_str().as_encoded_bytes())
    }

    /// The `address-…` link for the store at `url`.
    pub(crate) fn stamp_link(&self, url: &StoreUrl) -> PathBuf {
        self.data_file("address", url.address().as_bytes())
    }

    fn data_file(&self, kind: &str, owner: &[u8]) -> PathBuf {
        let digest = hex::encode(&Sha256::digest(owner)[..4]);
        self.data_dir.join(format!("{kind}-{:016x}-{digest}", self.id))
    }

    /// The files that may have this installation's last stamp. If the settings' folder was renamed,
    /// only the links lead there. A SQLite file in that folder then has a new address too.
    ///
    /// The newest stamp counts. So a missed file can hide a restore, and a file of another
    /// installation can report a loss that did not happen.
    pub(crate) fn stamp_files(&self) -> Vec<PathBuf> {
        let stamp_file = self.stamp_file();
        let has_stamp_file = stamp_file.exists();
        let mut files = vec![stamp_file, self.stamp_link(&self.url)];
        if has_stamp_file {
            return files;
        }

        for url in self.all_values("URL") {
            if let Ok(url) = url.parse() {
                files.push(self.stamp_link(&url));
            }
        }

        // 0.7.0 wrote `STORE` without `URL`.
        let has_old_lines = self.all_values("STORE").count() > self.all_values("URL").count();
        if has_old_lines && !files.iter().any(|file| file.exists()) {
            files.extend(stamp_files_with_id(&self.data_dir, self.id));
        }
        files
    }

    /// Each value that `name` has had in the file, from the oldest to the current one.
    fn all_values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let assignments = environment::assignments(&self.text);
        assignments.filter(move |(other, _)| *other == name).map(|(_, value)| value)
    }
}

/// All stamp files of the store `id` in `data_dir`. In a *stamp file*, a server saves the time of
/// its store's last write.
///
/// An installation usually finds its own file by the `URL` in `server.store`, through a link in
/// `data_dir`. 0.7.0 wrote neither, so any of these files may be this installation's.
fn stamp_files_with_id(data_dir: &Path, id: u64) -> Vec<PathBuf> {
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

/// A broken link, or a file in a closed folder, is unreadable and not absent.
fn is_absent(file: &Path) -> bool {
    let error_kind = file.symlink_metadata().err().map(|error| error.kind());
    let is_missing = matches!(error_kind, Some(ErrorKind::NotFound | ErrorKind::NotADirectory));
    // `sudo -u` keeps a working directory that its user may not enter. No server of that user has
    // its files there.
    let is_foreign_folder = file.is_relative() && !Path::new("./.").exists();
    is_missing || is_foreign_folder
}

/// The `ID` in the `text` of `server.store`, if it is valid.
fn saved_id(text: &str) -> Option<u64> {
    let digits = environment::value(text, "ID")?;
    if digits.len() != 16 {
        return None;
    }
    u64::from_str_radix(digits, 16).ok()
}

/// The `URL` in the `text` of `server.store`, if it is valid and current. After a rollback, 0.7.0
/// may have added a newer `STORE`.
fn url_with_options(text: &str) -> Option<StoreUrl> {
    let url: StoreUrl = environment::value(text, "URL")?.parse().ok()?;
    let store = environment::value(text, "STORE")?;
    let is_current = url.to_string().as_str() == store;
    is_current.then_some(url)
}

pub(crate) fn secrets_file(settings: &Path) -> PathBuf {
    settings.with_extension("env")
}

/// The settings that `latchkey init` has written in this folder, or else all that it has written on
/// this machine.
pub(crate) fn find_settings(variables: &Variables) -> Vec<PathBuf> {
    let is_prepared = |settings: &PathBuf| !matches!(Prepared::read(settings), Ok(None));
    let here = PathBuf::from(SETTINGS_FILE);
    if is_prepared(&here) {
        return vec![here];
    }

    let pointer_text = default_data_dir(variables)
        .and_then(|folder| std::fs::read_to_string(folder.join(POINTER_FILE)).ok())
        .unwrap_or_default();
    let paths: BTreeSet<_> = pointer_text.lines().chain([PACKAGE_SETTINGS]).collect();
    paths.into_iter().map(PathBuf::from).filter(is_prepared).collect()
}

/// The settings file that is named, or else the one from `init`. `None` if only a store or a data
/// directory is named.
pub(super) fn settings_file(
    named: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<Option<PathBuf>, ConfigError> {
    let named =
        named.map(Path::to_owned).or_else(|| variables.get("LATCHKEY_CONFIG").map(PathBuf::from));
    let names_store = flags.0.contains_key(table::STORE.name)
        || flags.0.contains_key(table::DATA_DIR.name)
        || variables.contains_key("LATCHKEY_DATA_DIR");
    if named.is_some() || names_store {
        return Ok(named);
    }

    let mut found = find_settings(variables)
        .into_iter()
        .filter(|settings| !is_for_another_store(settings, variables));
    match (found.next(), found.next()) {
        (Some(one), Some(other)) => Err(ConfigError(format!(
            "`latchkey init` has prepared both {} and {}. Choose one with --config.",
            one.display(),
            other.display()
        ))),
        (only, _) => Ok(only),
    }
}

/// Whether `LATCHKEY_STORE` names another store than the one prepared for `settings`. The variable
/// alone proves nothing, because it may still be set from `init` itself.
fn is_for_another_store(settings: &Path, variables: &Variables) -> bool {
    let Some(url) = variables.get("LATCHKEY_STORE") else { return false };
    let Ok(Some(prepared)) = Prepared::read(settings) else { return false };
    !url.parse().is_ok_and(|url| prepared.is_at(&url))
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
