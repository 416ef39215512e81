//! Finds or makes the secret and the token for `latchkey init`. The server needs the same ones as
//! its gateways, so `init` makes new ones only if nobody has any.
//!
//! The first of these places that has a value wins: the file that `secret_file` or `token_file`
//! names, `server.env`, the package's `environment`, this terminal, and the gateways'
//! `latchkey.env`.

use std::path::{Path, PathBuf};

use super::files::{self, Readers};
use super::settings::Settings;
use crate::commands::shared::failure::Failure;
use crate::config::{Variables, has_secrets, prepared, table};
use crate::environment;
use crate::output::print_aside;

pub(super) struct Secrets {
    gateways_file: PathBuf,
    secret: Secret,
    token: Secret,
}

struct Secret {
    variable: &'static str,
    value: Option<String>,
    /// Whether the value is already in `server.env`, or in the file that the settings name.
    is_saved: bool,
}

/// The places that can have a secret.
struct Sources<'a> {
    settings: &'a Settings,
    /// The variables of this terminal.
    variables: &'a Variables,
    gateways_file: &'a Path,
    /// The variables in `gateways_file`.
    of_gateways: Variables,
}

impl Sources<'_> {
    /// Finds the secret in `variable`, or in the file that `setting` names.
    fn find(&self, variable: &'static str, setting: table::Row) -> Result<Secret, Failure> {
        let settings = self.settings;
        let in_file = match settings.written.get(setting.name) {
            Some(path) => Some(files::read(Path::new(path))?),
            None => None,
        };
        let saved = in_file.as_ref().or(settings.saved_variables.get(variable));
        let of_server =
            saved.or(settings.package_variables.get(variable)).or(self.variables.get(variable));
        let of_gateways = self.of_gateways.get(variable);

        if let Some(of_server) = of_server
            && let Some(of_gateways) = of_gateways
            && !has_secrets(of_server, of_gateways)
        {
            return Err(Failure::NotDone(format!(
                "{} has another {variable} than this server's settings or this terminal. Keep the \
                 one that your gateways use, and remove the other. Nothing was changed.",
                self.gateways_file.display()
            )));
        }

        let value = of_server.or(of_gateways).cloned();
        if value.as_ref().is_some_and(|value| value.trim().len() < 16) {
            return Err(Failure::Usage(format!(
                "{variable} has fewer than 16 characters. Correct it, or remove it to get a new \
                 one. Nothing was changed."
            )));
        }
        Ok(Secret { variable, value, is_saved: saved.is_some() })
    }
}

impl Secrets {
    pub(super) fn find(settings: &Settings, variables: &Variables) -> Result<Self, Failure> {
        let beside = settings.file.with_file_name(environment::FILE);
        let here = Path::new(environment::FILE);
        let gateways_file =
            if !beside.exists() && here.exists() { here.to_owned() } else { beside };
        let of_gateways = environment::all(&files::read(&gateways_file)?);

        let sources = Sources { settings, variables, gateways_file: &gateways_file, of_gateways };
        let secret = sources.find("LATCHKEY_SECRET", table::SECRET_FILE)?;
        let token = sources.find("LATCHKEY_TOKEN", table::TOKEN_FILE)?;
        Ok(Self { gateways_file, secret, token })
    }

    /// Fails if no secret was found. Call this for a store that has been used: a new secret would
    /// fit neither its keys nor its gateways.
    pub(super) fn ensure_known(&self) -> Result<(), Failure> {
        if self.secret.value.is_some() {
            return Ok(());
        }
        Err(Failure::NotDone(format!(
            "This store is in use, and its keys need your gateways' secret. Copy their \
             latchkey.env to {}, and run the command again. Nothing was changed.",
            self.gateways_file.display()
        )))
    }

    /// Gives each missing variable a random value, saves all for the server, and returns the
    /// secret.
    pub(super) fn save(mut self, settings: &Settings) -> Result<String, Failure> {
        let file = &self.gateways_file;
        let mut lines = String::new();
        for Secret { variable, value, is_saved } in [&mut self.secret, &mut self.token] {
            if value.is_none() {
                let made = files::create(file)
                    .and_then(|()| environment::keep(file, &[(*variable).to_owned()]));
                *value = made.map_err(|error| files::unwritable(file, &error))?.pop();
                print_aside(&format!(
                    "Made a new {variable} in {}. Your gateways need it too.\n",
                    file.display()
                ));
            }

            if !*is_saved && let Some(value) = value {
                let on_one_line = value.split_whitespace().collect::<Vec<_>>().join(" ");
                lines += &format!("{variable}='{on_one_line}'\n");
            }
        }

        files::append(&prepared::secrets_file(&settings.file), &lines, Readers::Owner)?;
        Ok(self.secret.value.unwrap_or_default())
    }
}
