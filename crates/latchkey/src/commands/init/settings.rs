//! The server's settings as `init` finds them, and the lines that it adds.
//!
//! The *target* is the store that `--store` names. The *package* is the Debian package, whose
//! settings are in `/etc/latchkey`. The *first operator* is the one whose token `init` creates and
//! prints, so that somebody can sign in to a new store.
//!
//! | file | has |
//! |---|---|
//! | `server.toml` | The settings. The next three files are in its folder. |
//! | `server.env` | The secrets, as variables, and the store's URL if that has a password. |
//! | `server.store` | The only store on which the server starts, and whether a token was printed. |
//! | `environment` | The package's older variables. `init` only comments out a former store. |
//! | `settings-path` in the data directory | Where commands in other folders find `server.toml`. |

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::files::{self, Readers};
use super::target::Target;
use crate::commands::shared::failure::Failure;
use crate::config::prepared::{PACKAGE_SETTINGS, POINTER_FILE, SETTINGS_FILE, secrets_file};
use crate::config::{Prepared, Variables, default_data_dir, table, written_in};
use crate::environment;
use crate::output::print_aside;

const STORE_VARIABLE: &str = "LATCHKEY_STORE";
/// The line in `server.store` which says that the first operator needs no new token.
const HAS_TOKEN: &str = "HAS_TOKEN=true\n";

pub(super) struct Settings {
    pub(super) file: PathBuf,
    /// The settings in `file`, by name.
    pub(super) written: BTreeMap<&'static str, String>,
    /// The variables in `server.env`.
    pub(super) saved_variables: Variables,
    /// The variables in the Debian package's older file `environment`.
    pub(super) package_variables: Variables,
    /// The store that an earlier `init` has saved in `server.store`.
    pub(super) prepared: Option<Prepared>,
}

impl Settings {
    pub(super) fn read(named: Option<&Path>) -> Result<Self, Failure> {
        let file = choose_file(named);
        let file = std::path::absolute(&file).map_err(|error| files::unwritable(&file, &error))?;
        for path in [&file, &secrets_file(&file), &Prepared::file_for(&file)] {
            files::ensure_writable(path)?;
        }

        let written = if file.exists() { written_in(&file)? } else { BTreeMap::new() };
        let saved_variables = environment::all(&files::read(&secrets_file(&file))?);
        let package_file = file.with_file_name("environment");
        let package_variables = if package_file.is_file() {
            environment::all(&files::read(&package_file)?)
        } else {
            Variables::new()
        };

        Ok(Self {
            written,
            saved_variables,
            package_variables,
            prepared: Prepared::read(&file)?,
            file,
        })
    }

    pub(super) fn is_of_package(&self) -> bool {
        self.file == Path::new(PACKAGE_SETTINGS)
    }

    /// The URL of the store that these settings name.
    pub(super) fn store(&self) -> Option<&String> {
        self.package_variables
            .get(STORE_VARIABLE)
            .or(self.written.get(table::STORE.name))
            .or(self.saved_variables.get(STORE_VARIABLE))
    }

    /// Makes the settings name the target, and adds `store_must_exist` and `listen` if they are
    /// missing.
    pub(super) fn save(&self, target: &Target, listen: Option<SocketAddr>) -> Result<(), Failure> {
        let secrets = secrets_file(&self.file);

        let mut lines = String::new();
        if self.store() != Some(&target.text) {
            lines += &self.replace_store(target, &secrets)?;
        }
        if !self.written.contains_key(table::STORE_MUST_EXIST.name) {
            lines += "store_must_exist = true\n";
        }
        match (listen, self.written.get(table::LISTEN.name)) {
            (Some(address), None) => lines += &format!("listen = \"{address}\"\n"),
            (Some(address), Some(kept)) if *kept != address.to_string() => {
                print_aside(&format!("The settings keep their `listen`, {kept}.\n"))
            }
            _ => {}
        }

        files::append(&self.file, &lines, Readers::All)?;
        print_aside(&format!(
            "The settings are in {}, and the secrets in {}.\n",
            self.file.display(),
            secrets.display()
        ));
        Ok(())
    }

    /// Comments out the former store, and returns the line for the settings file. A URL with a
    /// password goes into the file `secrets` instead.
    fn replace_store(&self, target: &Target, secrets: &Path) -> Result<String, Failure> {
        files::comment_out(&self.file, table::STORE.name)?;
        files::comment_out(secrets, STORE_VARIABLE)?;
        if self.package_variables.contains_key(STORE_VARIABLE) {
            files::comment_out(&self.file.with_file_name("environment"), STORE_VARIABLE)?;
        }

        if !target.url.has_password() {
            return Ok(format!("store = {}\n", toml::Value::from(target.text.as_str())));
        }

        let escaped = target.text.replace('\'', "%27").replace(' ', "%20");
        files::append(secrets, &format!("{STORE_VARIABLE}='{escaped}'\n"), Readers::Owner)?;
        Ok(format!(
            "# The store is {}. Its URL has a password, so it stands in {}.\n",
            target.url,
            secrets.display()
        ))
    }

    /// Saves the target's address and `id` in `server.store`, unless that file has both already.
    /// With `has_token`, a new file also says that the first operator needs no token.
    ///
    /// A new file is written as `server.store.partial`, and then renamed. An existing one gets more
    /// lines, of which the last count. Either way, this then calls [`Self::save_pointer`], which
    /// writes `settings-path`.
    pub(super) fn save_store(
        &self,
        target: &Target,
        id: u64,
        has_token: bool,
        variables: &Variables,
    ) -> Result<(), Failure> {
        let file = Prepared::file_for(&self.file);
        let lines = Prepared::lines(&target.url, id);
        match &self.prepared {
            Some(old)
                if old.id == id && old.url.without_password() == target.url.without_password() => {}
            Some(_) => files::append(&file, &lines, Readers::All)?,
            None => {
                // A killed run must leave no empty file, which would count as damaged.
                let partial = file.with_extension("store.partial");
                let token = if has_token { HAS_TOKEN } else { "" };
                let heading = "# From `latchkey init`: the server starts only on this store.";
                files::append(&partial, &format!("{heading}\n{lines}{token}"), Readers::All)?;
                std::fs::rename(partial, &file)
                    .map_err(|error| files::unwritable(&file, &error))?;
            }
        }

        self.save_pointer(variables);
        Ok(())
    }

    /// Saves the path of the settings in the data directory, for commands in other folders.
    fn save_pointer(&self, variables: &Variables) {
        // Commands know the package's path anyway.
        if self.is_of_package() {
            return;
        }
        let Some(data_dir) = default_data_dir(variables) else { return };

        let pointer = data_dir.join(POINTER_FILE);
        let line = format!("{}\n", self.file.display());
        if files::read(&pointer).is_ok_and(|paths| paths.ends_with(&line)) {
            return;
        }
        if files::append(&pointer, &line, Readers::Owner).is_err() {
            print_aside("In other folders, pass these settings with --config.\n");
        }
    }

    /// Notes in `server.store` that the first operator's token has been printed, so that the next
    /// `init` does not create another.
    pub(super) fn note_token(&self) -> Result<(), Failure> {
        files::append(&Prepared::file_for(&self.file), HAS_TOKEN, Readers::All)
    }
}

/// The `named` file, or the one in this folder, or else the package's if this user may write it.
fn choose_file(named: Option<&Path>) -> PathBuf {
    let here = Path::new(SETTINGS_FILE);
    if let Some(named) = named {
        return if named.is_dir() { named.join(here) } else { named.to_owned() };
    }

    let package = Path::new(PACKAGE_SETTINGS);
    if !here.exists() && package.exists() && files::ensure_writable(package).is_ok() {
        return package.to_owned();
    }
    here.to_owned()
}
