//! What is wrong with a configuration.

use std::fmt;

/// The path of an error that concerns no single field.
pub(super) const WHOLE: &str = ".";

/// The most errors that are reported at once. More than this usually means that the file is
/// something else.
pub(super) const ERRORS_MAX: usize = 50;

/// What is wrong with a field, and where it is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {reason}")]
pub struct ConfigError {
    /// The field's path, such as `rules[0].lease_ms`, or `.` for the whole configuration.
    pub path: String,
    /// What is wrong, and what would be right.
    pub reason: String,
}

/// All errors of a configuration, at least one. Each is displayed on its own line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ConfigErrors(Vec<ConfigError>);

impl ConfigErrors {
    pub(super) fn new(mut errors: Vec<ConfigError>) -> Self {
        if errors.len() > ERRORS_MAX {
            errors.truncate(ERRORS_MAX);
            let reason = format!("has more errors than these {ERRORS_MAX}");
            errors.push(ConfigError { path: WHOLE.to_owned(), reason });
        }
        Self(errors)
    }

    /// Each error. Unknown and mistyped fields come first.
    pub fn iter(&self) -> impl Iterator<Item = &ConfigError> {
        self.0.iter()
    }
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<_> = self.iter().map(ConfigError::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl From<serde_json::Error> for ConfigErrors {
    fn from(error: serde_json::Error) -> Self {
        Self(vec![ConfigError { path: WHOLE.to_owned(), reason: error.to_string() }])
    }
}
