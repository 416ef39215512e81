//! The server needs the same secret and token as its gateways. `init` makes new ones only if nobody has any.
//!
//! The first of these places that has a value wins: the file that `secret_file` or `token_file` names, `server.env`,
//! the package's `environment`, this terminal, and the gateways' `latchkey.env`.

use std::path::{Path, PathBuf};

use super::files::{self, Readers};
use super::settings::Settings;
use crate::commands::shared::failure::Failure;
use crate::config::{Variables, has_secrets, prepared, table};
use crate::environment;
use crate::output::print_aside;

pub(super) struct Secrets {
    gateways_file: PathBuf,
    secret: Found,
    token: Found,
}

struct Found {
    variable: &'static str,
    value: Option<String>,
    /// Whether the server finds the value without help.
    is_saved: bool,
}

impl Secrets {
    pub(super) fn find(settings: &Settings, variables: &Variables) -> Result<Self, Failure> {
        let (beside, here) =
            (settings.file.with_file_name(environment::FILE), Path::new(environment::FILE));
        let gateways_file =
            if !beside.exists() && here.exists() { here.to_owned() } else { beside };
        let of_gateways = environment::all(&files::read(&gateways_file)?);
        let find = |variable: &'static str, setting: table::Row| {
            let in_file = settings
                .written
                .get(setting.name)
                .map(|path| files::read(Path::new(path)))
                .transpose()?;
            let saved = in_file.as_ref().or(settings.saved_variables.get(variable));
            let value =
                saved.or(settings.package_variables.get(variable)).or(variables.get(variable));
            let needed = of_gateways.get(variable);
            if value.zip(needed).is_some_and(|(value, needed)| !has_secrets(value, needed)) {
                return Err(Failure::NotDone(format!(
                    "{} has another {variable} than this server's settings or this terminal. Keep the one that your \
                     gateways use, and remove the other. Nothing was changed.",
                    gateways_file.display()
                )));
            }
            let value = value.or(needed).cloned();
            if value.as_ref().is_some_and(|value| value.trim().len() < 16) {
                return Err(Failure::Usage(format!(
                    "{variable} has fewer than 16 characters. Correct it, or remove it to get a new one. Nothing was changed."
                )));
            }
            Ok(Found { variable, value, is_saved: saved.is_some() })
        };
        let secret = find("LATCHKEY_SECRET", table::SECRET_FILE)?;
        let token = find("LATCHKEY_TOKEN", table::TOKEN_FILE)?;
        Ok(Self { gateways_file, secret, token })
    }

    /// For a store that has been used: a new secret would fit neither its keys nor its gateways.
    pub(super) fn ensure_known(&self) -> Result<(), Failure> {
        self.secret.value.as_ref().map(drop).ok_or_else(|| {
            Failure::NotDone(format!(
                "This store is in use, and its keys need your gateways' secret. Copy their latchkey.env to {}, and \
                 run the command again. Nothing was changed.",
                self.gateways_file.display()
            ))
        })
    }

    /// Gives each missing variable a random value, saves all for the server, and returns the secret.
    pub(super) fn save(mut self, settings: &Settings) -> Result<String, Failure> {
        let (file, mut lines) = (&self.gateways_file, String::new());
        for Found { variable, value, is_saved } in [&mut self.secret, &mut self.token] {
            if value.is_none() {
                let made = files::create(file)
                    .and_then(|()| environment::keep(file, &[(*variable).to_owned()]));
                *value = made.map_err(|error| files::unwritable(file, &error))?.pop();
                print_aside(&format!(
                    "Made a new {variable} in {}. Your gateways need it too.\n",
                    file.display()
                ));
            }
            if let Some(value) = value.as_ref().filter(|_| !*is_saved) {
                lines += &format!(
                    "{variable}='{}'\n",
                    value.split_whitespace().collect::<Vec<_>>().join(" ")
                );
            }
        }
        files::append(&prepared::secrets_file(&settings.file), &lines, Readers::Owner)?;
        Ok(self.secret.value.unwrap_or_default())
    }
}
