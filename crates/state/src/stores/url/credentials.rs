//! Reads the login and the TLS certificates of a store, from its URL and the files that it names.

use std::path::Path;

use super::StoreUrl;
use crate::StoreError;

/// The credentials for a store.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    /// The user's name.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<String>,
}

/// Certificates in PEM, from the files that the options `ca`, `cert` and `key` name.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Certificates {
    /// The authorities that may have signed the store's certificate; `None` for the public ones.
    pub ca: Option<Vec<u8>>,
    /// Our own certificate and its key.
    pub own: Option<(Vec<u8>, Vec<u8>)>,
}

impl StoreUrl {
    /// The credentials for the store, from the URL or from the files that it names.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn login(&self) -> Result<Login, StoreError> {
        Ok(Login {
            user: self.read_secret("user_file")?.or_else(|| self.user.clone()),
            password: self.read_secret("password_file")?.or_else(|| self.password.clone()),
        })
    }

    /// Reads the file that `option` names, and trims line breaks from its end. `None` if the URL
    /// lacks the option.
    fn read_secret(&self, option: &str) -> Result<Option<String>, StoreError> {
        let Some(path) = self.option(option) else { return Ok(None) };
        let text = String::from_utf8(read(path)?).map_err(|_| cannot_read(path, "not text"))?;
        Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
    }

    /// The certificates for TLS.
    ///
    /// # Errors
    /// If a file cannot be read, or only one of `cert` and `key` is there.
    pub fn certificates(&self) -> Result<Certificates, StoreError> {
        let mut ca_path = self.option_or_alias("ca", "sslrootcert")?;
        // In libpq, `system` is no file, but means the system's authorities.
        if self.option("sslrootcert") == Some("system") {
            ca_path = None;
        }

        let cert_path = self.option_or_alias("cert", "sslcert")?;
        let key_path = self.option_or_alias("key", "sslkey")?;
        let own = match (cert_path, key_path) {
            (Some(cert_path), Some(key_path)) => Some((read(cert_path)?, read(key_path)?)),
            (None, None) => None,
            _ => return Err(StoreError::Unfit("use the options `cert` and `key` together".into())),
        };

        let ca = ca_path.map(read).transpose()?;
        Ok(Certificates { ca, own })
    }

    /// The value of the option `name`, which libpq calls `alias`. Fails if the URL has both.
    fn option_or_alias(&self, name: &str, alias: &str) -> Result<Option<&str>, StoreError> {
        match (self.option(name), self.option(alias)) {
            (Some(_), Some(_)) => Err(StoreError::Unfit(format!(
                "use only one of the options `{name}` and `{alias}`"
            ))),
            (value, alias_value) => Ok(value.or(alias_value)),
        }
    }
}

fn read(path: &str) -> Result<Vec<u8>, StoreError> {
    std::fs::read(path).map_err(|error| cannot_read(path, &error.to_string()))
}

fn cannot_read(path: &str, why: &str) -> StoreError {
    StoreError::Unfit(format!("cannot read {}: {why}", Path::new(path).display()))
}
