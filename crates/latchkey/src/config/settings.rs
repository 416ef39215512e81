//! Reads settings from flags, variables and the file.
//!
//! A crate such as `figment` would only merge these sources. Our one table of settings also
//! generates the flags, their help and the manual's page.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use toml::Spanned;

use super::ConfigError;
use super::flags::Flags;
use super::prepared::{self, Prepared};
use super::table::{self, Kind, REMOVED, Row, SETTINGS, all_rows};

/// Variables of the environment.
pub type Variables = BTreeMap<String, String>;

/// The variables of this process.
#[must_use]
pub fn process_variables() -> Variables {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
}

/// The variables that look like settings, but are unknown. A misspelt one can turn a protection
/// off.
pub fn unknown_variables(variables: &Variables) -> impl Iterator<Item = &String> {
    variables.keys().filter(|name| is_unknown_variable(name))
}

fn is_unknown_variable(name: &str) -> bool {
    let Some(suffix) = name.strip_prefix("LATCHKEY_") else { return false };

    // Kubernetes sets these for each Service whose name begins with `latchkey`.
    let is_of_kubernetes = suffix.split('_').any(|word| ["PORT", "SERVICE"].contains(&word));
    let is_other_variable = table::OTHER_VARIABLES.iter().any(|(other, _)| *other == suffix);
    let is_setting = all_rows().any(|row| variable(row.name) == name);
    !is_of_kubernetes && !is_other_variable && !is_setting
}

/// The settings that you have set. A flag overrides a variable, and a variable overrides the file.
pub(super) struct Settings {
    set: BTreeMap<&'static str, Setting>,
    /// The store that `latchkey init` has prepared for the settings file.
    pub(super) prepared: Option<Prepared>,
    /// The variables in the file of secrets that `latchkey init` has written. All other sources
    /// override them.
    pub(super) from_init: Variables,
}

/// The value of a setting, and where it comes from.
#[derive(Clone)]
pub(super) struct Setting {
    name: &'static str,
    text: String,
    origin: Origin,
}

#[derive(Clone, PartialEq, Eq)]
enum Origin {
    Flag,
    Variable,
    /// The file's path and the line, such as `server.toml:3`.
    File(String),
    Default,
}

impl Settings {
    pub(super) fn read(
        file: Option<&Path>,
        flags: &Flags,
        variables: &Variables,
    ) -> Result<Self, ConfigError> {
        let mut settings =
            Self { set: BTreeMap::new(), prepared: None, from_init: Variables::new() };
        if let Some(file) = prepared::settings_file(file, flags, variables)? {
            settings.set = read_file(&file)?;
            settings.add_files_of_init(&file, variables)?;
        }

        for Row { name, .. } in all_rows() {
            if let Some(text) = flags.0.get(name) {
                settings
                    .set
                    .insert(name, Setting { name, text: text.clone(), origin: Origin::Flag });
            } else if let Some(text) = variables.get(&variable(name)) {
                let origin = Origin::Variable;
                settings.set.insert(name, Setting { name, text: text.clone(), origin });
            }
        }

        for Row { name, help, .. } in REMOVED {
            if let Some(setting) = settings.set.get(name) {
                return Err(
                    setting.error(format!("this setting was removed, so delete it. {help}"))
                );
            }
        }
        Ok(settings)
    }

    /// Adds the store and the secrets that `latchkey init` has saved next to the settings `file`.
    fn add_files_of_init(&mut self, file: &Path, variables: &Variables) -> Result<(), ConfigError> {
        let Some(mut found) = Prepared::read(file)? else { return Ok(()) };

        self.from_init = prepared::secrets(file, variables)?;
        // A store's URL with a password is among the secrets.
        if let Some(text) = self.from_init.remove("LATCHKEY_STORE") {
            let name = table::STORE.name;
            let origin = Origin::File(prepared::secrets_file(file).display().to_string());
            self.set.entry(name).or_insert(Setting { name, text, origin });
        }

        if let Some(store) = self.set.get(table::STORE.name)
            && let Ok(url) = store.text.parse()
        {
            found.complete(url);
        }
        self.prepared = Some(found);
        Ok(())
    }

    pub(super) fn get(&self, Row { name, default, .. }: Row) -> Setting {
        match self.set.get(name) {
            Some(setting) => setting.clone(),
            None => Setting { name, text: default.to_owned(), origin: Origin::Default },
        }
    }
}

impl Setting {
    pub(super) fn is_set(&self) -> bool {
        self.origin != Origin::Default
    }

    pub(super) fn is_blank(&self) -> bool {
        self.text.trim().is_empty()
    }

    pub(super) fn is_flag(&self) -> bool {
        self.origin == Origin::Flag
    }

    pub(super) const fn is_in_file(&self) -> bool {
        matches!(self.origin, Origin::File(_))
    }

    pub(super) fn parse<T>(
        &self,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<T, ConfigError> {
        parse(&self.text).map_err(|reason| self.error(reason))
    }

    pub(super) fn parse_if_set<T>(
        &self,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, ConfigError> {
        if !self.is_set() {
            return Ok(None);
        }
        self.parse(parse).map(Some)
    }

    pub(super) fn error(&self, reason: impl Display) -> ConfigError {
        let origin = match &self.origin {
            Origin::Flag => flag(self.name),
            Origin::Variable => variable(self.name),
            Origin::File(location) => location.clone(),
            Origin::Default => "the default".to_owned(),
        };
        ConfigError(format!("{} (from {origin}): {reason}", self.name))
    }
}

pub(super) fn flag(name: &str) -> String {
    format!("--{}", name.replace('_', "-"))
}

pub(super) fn variable(name: &str) -> String {
    format!("LATCHKEY_{}", name.to_uppercase())
}

/// The values that the file at `path` itself sets.
pub(crate) fn written_in(path: &Path) -> Result<BTreeMap<&'static str, String>, ConfigError> {
    Ok(read_file(path)?.into_iter().map(|(name, setting)| (name, setting.text)).collect())
}

/// The settings in the file at `path`, by name.
fn read_file(path: &Path) -> Result<BTreeMap<&'static str, Setting>, ConfigError> {
    let path = path.display();
    let text = std::fs::read_to_string(path.to_string())
        .map_err(|error| ConfigError(format!("cannot read {path}: {error}. Check the path.")))?;
    if text.trim_start().starts_with('{') {
        return Err(ConfigError(format!(
            "{path} is JSON, and the server's settings are TOML. If it has rules, pass it to \
             `latchkey envoy-config` or `latchkey up`."
        )));
    }

    let location = |start: usize| format!("{path}:{}", text[..start].matches('\n').count() + 1);
    // The error's own text quotes the line, which may contain a password.
    let fields: BTreeMap<String, Spanned<toml::Value>> =
        toml::from_str(&text).map_err(|error| {
            let start = error.span().unwrap_or_default().start;
            ConfigError(format!("{}: {}", location(start), error.message()))
        })?;

    let mut settings = BTreeMap::new();
    for (name, value) in fields {
        let location = location(value.span().start);
        let Some(row) = all_rows().find(|row| row.name == name) else {
            let known: Vec<_> = SETTINGS.iter().map(|row| row.name).collect();
            let known = known.join(", ");
            return Err(ConfigError(format!("{location}: unknown field `{name}`. Use {known}.")));
        };
        let Some(text) = as_text(value.into_inner(), row.kind) else {
            return Err(ConfigError(format!("{location}: `{name}` must be a string in quotes.")));
        };
        let origin = Origin::File(location);
        settings.insert(row.name, Setting { name: row.name, text, origin });
    }
    Ok(settings)
}

/// A TOML value as a flag would give it. `None` if a setting of this `kind` cannot have its type.
fn as_text(value: toml::Value, kind: Kind) -> Option<String> {
    match (value, kind) {
        (toml::Value::String(text), _) => Some(text),
        (toml::Value::Integer(number), Kind::Seconds | Kind::Days | Kind::Count) => {
            Some(number.to_string())
        }
        (toml::Value::Array(items), Kind::List(_)) => {
            let texts: Option<Vec<_>> = items.iter().map(toml::Value::as_str).collect();
            Some(texts?.join(" "))
        }
        (toml::Value::Boolean(boolean), Kind::Boolean) => Some(boolean.to_string()),
        _ => None,
    }
}
