//! Reads settings from flags, variables and the file.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use toml::Spanned;

use super::ConfigError;
use super::table::{DEPRECATED, SETTINGS};

/// Variables of the environment.
pub type Variables = BTreeMap<String, String>;

/// The variables of this process.
#[must_use]
pub fn process_variables() -> Variables {
    let text = |it: std::ffi::OsString| it.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
}

/// The variables that other commands and gateways read, or that hold secrets.
const OTHER_VARIABLES: [&str; 8] =
    ["ADMIN_TOKEN", "API_KEYS", "CA_FILE", "CONFIG", "ENVOY", "SECRET", "SERVER", "TOKEN"];

/// The variables that look like settings, but are unknown. A misspelt one can turn a protection off.
pub fn unknown_variables(variables: &Variables) -> impl Iterator<Item = &String> {
    let is_unknown = |name: &str| {
        // Kubernetes sets these for each Service whose name begins with `latchkey`.
        let is_link = name.split('_').any(|word| ["PORT", "SERVICE"].contains(&word));
        !is_link && !OTHER_VARIABLES.contains(&name)
    };
    let is_setting =
        |name: &String| SETTINGS.iter().chain(&DEPRECATED).any(|it| variable(it.0) == *name);
    variables
        .keys()
        .filter(move |it| it.strip_prefix("LATCHKEY_").is_some_and(is_unknown) && !is_setting(it))
}

/// The settings on the command line, by name.
#[derive(Clone, Debug, Default)]
pub struct Flags(pub BTreeMap<&'static str, String>);

impl FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let names = SETTINGS.iter().chain(&DEPRECATED).map(|(name, ..)| *name);
        let flag = |name| Some((name, matches.get_one::<String>(name)?.clone()));
        Ok(Self(names.filter_map(flag).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

impl Args for Flags {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.into_iter().chain(DEPRECATED).map(|(name, kind, default, help)| {
            let default =
                if default.is_empty() { String::new() } else { format!(" [default: {default}]") };
            let arg = Arg::new(name).long(name.replace('_', "-")).value_name(kind);
            let arg = arg.help(format!("{help}{default}")).hide(help.is_empty());
            if kind == "BOOLEAN" { arg.num_args(0..=1).default_missing_value("true") } else { arg }
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// All settings. A flag overrides a variable, and a variable overrides the file.
pub(super) struct Settings(BTreeMap<&'static str, Setting>);

/// The value of a setting, and where it comes from.
pub(super) struct Setting {
    name: &'static str,
    text: String,
    origin: String,
}

/// The origin of settings that are not set.
const DEFAULT: &str = "the default";

impl Settings {
    pub(super) fn read(
        file: Option<&Path>,
        flags: &Flags,
        variables: &Variables,
    ) -> Result<Self, ConfigError> {
        let file = file.or_else(|| variables.get("LATCHKEY_CONFIG").map(Path::new));
        let mut file = file.map(read_file).transpose()?.unwrap_or_default();
        let setting = |(name, _, default, _): (&'static str, _, &str, _)| {
            let flag = flags.0.get(name).map(|it| (it.clone(), flag(name)));
            let variable = variable(name);
            let variable = variables.get(&variable).map(|it| (it.clone(), variable));
            let set = flag.or(variable).or(file.remove(name));
            let (text, origin) = set.unwrap_or_else(|| (default.to_owned(), DEFAULT.to_owned()));
            (name, Setting { name, text, origin })
        };
        Ok(Self(SETTINGS.into_iter().chain(DEPRECATED).map(setting).collect()))
    }

    pub(super) fn get(&self, name: &str) -> &Setting {
        &self.0[name]
    }
}

impl Setting {
    pub(super) fn is_set(&self) -> bool {
        self.origin != DEFAULT
    }

    pub(super) fn is_flag(&self) -> bool {
        self.origin.starts_with("--")
    }

    pub(super) fn parse<T>(
        &self,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Result<T, ConfigError> {
        parse(&self.text).map_err(|reason| self.error(reason))
    }

    pub(super) fn error(&self, reason: impl Display) -> ConfigError {
        ConfigError(format!("{} (from {}): {reason}", self.name, self.origin))
    }
}

pub(super) fn flag(name: &str) -> String {
    format!("--{}", name.replace('_', "-"))
}

pub(super) fn variable(name: &str) -> String {
    format!("LATCHKEY_{}", name.to_uppercase())
}

/// The values in the file at `path`, each with its line.
fn read_file(path: &Path) -> Result<BTreeMap<String, (String, String)>, ConfigError> {
    let path = path.display();
    let text = std::fs::read_to_string(path.to_string())
        .map_err(|error| ConfigError(format!("cannot read {path}: {error}. Check the path.")))?;
    let place = |start: usize| format!("{path}:{}", text[..start].matches('\n').count() + 1);
    // The error's own text quotes the line, which may contain a password.
    let fields: BTreeMap<String, Spanned<toml::Value>> =
        toml::from_str(&text).map_err(|error| {
            let start = error.span().unwrap_or_default().start;
            ConfigError(format!("{}: {}", place(start), error.message()))
        })?;
    let field = |(name, value): (String, Spanned<toml::Value>)| {
        let place = place(value.span().start);
        let Some((_, kind, ..)) =
            SETTINGS.iter().chain(&DEPRECATED).find(|(known, ..)| *known == name)
        else {
            let known = SETTINGS.map(|(known, ..)| known).join(", ");
            return Err(ConfigError(format!("{place}: unknown field `{name}`. Use {known}.")));
        };
        let text = match (value.into_inner(), *kind) {
            (toml::Value::String(text), _) => text,
            (toml::Value::Integer(number), "SECONDS" | "DAYS") => number.to_string(),
            (toml::Value::Boolean(yes), "BOOLEAN") => yes.to_string(),
            _ => return Err(ConfigError(format!("{place}: `{name}` must be a string in quotes."))),
        };
        Ok((name, (text, place)))
    };
    fields.into_iter().map(field).collect()
}
