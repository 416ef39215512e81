//! Checks the environment variables that a configuration names. The filter does not start without
//! them.

use super::Config;

/// A secret shorter than this can be guessed.
const SECRET_BYTES_MIN: usize = 16;

/// Returns the value of an environment variable.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The secret in the variable `name`.
///
/// # Errors
/// Why it is unusable, and what to do.
pub fn read_secret(name: &str, environment: Environment<'_>) -> Result<String, String> {
    let secret = environment(name).ok_or_else(|| not_set(name))?;
    if secret.len() < SECRET_BYTES_MIN {
        let length = secret.len();
        return Err(format!(
            "the secret in {name} has {length} bytes. Use at least {SECRET_BYTES_MIN}"
        ));
    }
    Ok(secret)
}

/// The token in the variable `name`. `None` if that is not set, and `is_optional`.
///
/// # Errors
/// Why it is unusable, and what to do.
pub fn read_token(
    name: &str,
    is_optional: bool,
    environment: Environment<'_>,
) -> Result<Option<String>, String> {
    match environment(name) {
        None if is_optional => Ok(None),
        None => Err(not_set(name)),
        Some(token) if token.contains(['\r', '\n']) => Err(format!(
            "the token in {name} has a line end. Remove it, or save its file with Unix line ends"
        )),
        Some(token) => Ok(Some(token)),
    }
}

impl Config {
    /// The token for calls to the server, if there is one.
    ///
    /// # Errors
    /// As [`read_token`].
    pub fn token(&self, environment: Environment<'_>) -> Result<Option<String>, String> {
        let Some(name) = &self.state.token_env else { return Ok(None) };
        read_token(name, self.state.token_optional, environment)
    }
}

fn not_set(name: &str) -> String {
    format!(
        "the environment variable {name} is not set. Set it where Envoy starts, and list it in \
         vm_config.environment_variables"
    )
}
