//! Loads the gateways' secrets and tokens from a file, a variable, or what `latchkey init` saved.

use std::path::Path;

use latchkey_admin_api::{GatewaySecrets, SecretFile};
use latchkey_state::endpoint::Tokens;

use super::settings::{Setting, Settings};
use super::{ConfigError, SECRET_VARIABLE, TOKEN_VARIABLE, Variables, table, value};

/// Where a secret or a token comes from.
enum SecretSource<'a> {
    /// The value of the variable, or else the value that `latchkey init` has saved.
    Text(&'a str),
    /// The file that the setting names. The caller reads it.
    File,
    Missing,
}

pub(super) fn secrets(
    settings: &Settings,
    variables: &Variables,
) -> Result<GatewaySecrets, ConfigError> {
    let file = settings.get(table::SECRET_FILE);
    match find_source(SECRET_VARIABLE, &file, settings, variables)? {
        SecretSource::Text(text) => Ok(GatewaySecrets::Text(text.to_owned())),
        SecretSource::File => {
            file.parse(value::readable_file).map(SecretFile::open).map(GatewaySecrets::File)
        }
        SecretSource::Missing => Ok(GatewaySecrets::None),
    }
}

pub(super) fn tokens(settings: &Settings, variables: &Variables) -> Result<Tokens, ConfigError> {
    let file = settings.get(table::TOKEN_FILE);
    match find_source(TOKEN_VARIABLE, &file, settings, variables)? {
        SecretSource::Text(text) => parse_tokens(text)
            .map_err(|error| ConfigError(format!("token (from LATCHKEY_TOKEN): {error}"))),
        SecretSource::File => file.parse(|path| read_tokens(Path::new(path))),
        SecretSource::Missing => Ok(Tokens::none()),
    }
}

/// Chooses between the variable `name` and the file that the setting `file` names.
///
/// Having both the variable and the file is an error only if the file lacks the variable's value,
/// because a terminal that also starts Envoy has the variable anyway.
fn find_source<'a>(
    name: &str,
    file: &Setting,
    settings: &'a Settings,
    variables: &'a Variables,
) -> Result<SecretSource<'a>, ConfigError> {
    let value = variables.get(name);
    if !file.is_set() {
        return match value.or(settings.from_init.get(name)) {
            Some(text) => Ok(SecretSource::Text(text)),
            None => Ok(SecretSource::Missing),
        };
    }
    if let Some(value) = value {
        let in_file = std::fs::read_to_string(file.parse(value::path)?);
        if !in_file.is_ok_and(|text| has_secrets(&text, value)) {
            return Err(file.error(format!("{name} is set too. Remove one of them.")));
        }
    }
    Ok(SecretSource::File)
}

/// Whether `all` has each of the `wanted` secrets or tokens. White space separates them.
pub(crate) fn has_secrets(all: &str, wanted: &str) -> bool {
    wanted.split_whitespace().all(|secret| all.split_whitespace().any(|known| known == secret))
}

/// Reads the tokens of gateways from a file.
///
/// # Errors
/// If it is unreadable or invalid.
pub fn read_tokens(path: &Path) -> Result<Tokens, String> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| format!("cannot read {}: {error}. Check the path.", path.display()))?;
    parse_tokens(&text)
}

fn parse_tokens(text: &str) -> Result<Tokens, String> {
    Tokens::parse(text).map_err(|error| {
        format!(
            "{error}. A token has at least 16 visible ASCII characters, for example from `openssl \
             rand -hex 32`."
        )
    })
}
