//! Reads the input of `latchkey check` and `envoy-config` from a file, standard input, or Envoy's
//! admin endpoint.

use std::io::Read;
use std::path::Path;
use std::time::Duration;

use latchkey_core::config::{Config, ConfigError, ConfigErrors};

use crate::finding::Place;
use crate::yaml::Yaml;

/// The largest input. In a large service mesh, Envoy's `/config_dump` has some 10 MB.
const BYTES_MAX: u64 = 128 * 1024 * 1024;

/// How long Envoy may take to send its configuration.
const DUMP_TIMEOUT: Duration = Duration::from_secs(30);

/// A file.
#[derive(Clone, Debug)]
pub struct Document {
    /// Its name in findings.
    pub name: String,
    /// Its content.
    pub text: String,
}

/// Why a file is unusable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, serde::Serialize)]
#[error(
    "{document}{}: {path}{}{reason}{}",
    line.map(|line| format!(":{line}")).unwrap_or_default(),
    if path.is_empty() { "" } else { ": " },
    others.iter().flat_map(|other| ["\n".to_owned(), other.to_string()]).collect::<String>()
)]
pub struct InputError {
    /// The file.
    pub document: String,
    /// The field. Empty for the whole file.
    pub path: String,
    /// The line of the field. If the field is missing, the line of its parent.
    pub line: Option<u64>,
    /// What is wrong.
    pub reason: String,
    /// The other errors of the same file.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Self>,
}

impl Document {
    /// The name of rules that come from flags. Their places are flags, and have no lines.
    pub const COMMAND_LINE: &'static str = "the command line";

    /// Reads a file.
    ///
    /// # Errors
    /// If the file is unreadable, too large, or not UTF-8.
    pub fn read(path: &Path) -> Result<Self, InputError> {
        let name = path.display().to_string();
        match std::fs::File::open(path) {
            Ok(file) => Self::read_from(file, name),
            Err(error) => Err(InputError::whole(&name, error.to_string())),
        }
    }

    /// Reads Envoy's configuration from a file, from standard input (`-`), or from a running Envoy,
    /// by the address of its admin endpoint.
    ///
    /// # Errors
    /// As [`Self::read`], and if Envoy does not respond.
    pub fn read_envoy(source: &Path) -> Result<Self, InputError> {
        match source.to_str() {
            Some("-") => Self::read_from(std::io::stdin().lock(), "standard input".to_owned()),
            Some(address) if address.starts_with("http://") => Self::dump(address),
            Some(_) | None => Self::read(source),
        }
    }

    fn dump(address: &str) -> Result<Self, InputError> {
        let url = format!("{}/config_dump", address.trim_end_matches('/'));
        match admin_client().get(&url).call() {
            Ok(response) => Self::read_from(response.into_body().into_reader(), url),
            Err(error @ ureq::Error::StatusCode(403)) => {
                let reason = format!(
                    "{error}. If Envoy's file has `admin.allow_paths`, add \
                     `{{ prefix: /config_dump }}` there"
                );
                Err(InputError::whole(&url, reason))
            }
            Err(error) => {
                let reason = format!("{error}. Is this the address of Envoy's admin endpoint?");
                Err(InputError::whole(&url, reason))
            }
        }
    }

    fn read_from(source: impl Read, name: String) -> Result<Self, InputError> {
        let mut text = String::new();
        match source.take(BYTES_MAX + 1).read_to_string(&mut text) {
            Err(error) => Err(InputError::whole(&name, error.to_string())),
            Ok(length) if length as u64 > BYTES_MAX => {
                let reason = format!(
                    "it is larger than {} MiB. Pass only the files or the parts of a dump that \
                     have the guarded listeners. See docs/performance.md#envoys-files",
                    BYTES_MAX >> 20
                );
                Err(InputError::whole(&name, reason))
            }
            Ok(_) => Ok(Self { name, text }),
        }
    }

    /// The filter's configuration, read by the filter's own code.
    pub(crate) fn config(&self) -> Result<Config, InputError> {
        let advice = match self.name.rsplit('.').next() {
            Some("yaml" | "yml") => Some("To check Envoy's, use `latchkey check --envoy`"),
            Some("toml") => Some("The server's settings belong to `latchkey serve --config`"),
            Some(_) | None => None,
        };

        if let Some(advice) = advice
            && !self.text.trim_start().starts_with('{')
        {
            let reason = format!("the filter's configuration is JSON. {advice}");
            return Err(InputError::whole(&self.name, reason));
        }

        if self.name.ends_with(".har") {
            return Err(InputError::whole(
                &self.name,
                "this is a recording. Pass it with --requests".to_owned(),
            ));
        }

        if let Some(line) = line_of_comment(&self.text) {
            let reason = "JSON has no comments. Remove this one".to_owned();
            return Err(InputError { line: Some(line), ..InputError::whole(&self.name, reason) });
        }

        Config::from_json(self.text.as_bytes())
            .map_err(|error| InputError::config(self, "", &error))
    }

    /// The filter's configuration as it is written, without defaults.
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.text).unwrap_or_default()
    }

    /// Returns the place of a field.
    pub(crate) fn places(&self) -> impl Fn(&str) -> Place {
        // The filter accepts some JSON that is not valid YAML. There are no line numbers then.
        let yaml = if self.name == Self::COMMAND_LINE { None } else { self.yaml().ok() };
        move |path| Place {
            document: self.name.clone(),
            path: path.to_owned(),
            line: yaml.as_ref().and_then(|yaml| yaml.line(path)),
            listener: None,
        }
    }

    /// The content as YAML, which includes JSON.
    pub(crate) fn yaml(&self) -> Result<Yaml, InputError> {
        let yaml = Yaml::read_dump(&self.text).map_or_else(|| Yaml::read(&self.text), Ok);
        yaml.map_err(|error| InputError::whole(&self.name, error.reason))
    }
}

impl InputError {
    /// An error about a whole file.
    #[must_use]
    pub fn whole(document: &str, reason: String) -> Self {
        Self {
            document: document.to_owned(),
            path: String::new(),
            line: None,
            reason,
            others: Vec::new(),
        }
    }

    /// The plugin at `path` has no embedded configuration.
    pub(crate) fn unconfigured(document: &Document, path: &str) -> Self {
        let reason = "the filter has no configuration. Pass it as a file".to_owned();
        Self { path: path.to_owned(), ..Self::whole(&document.name, reason) }
    }

    /// An invalid configuration of the filter, embedded at the path `at` or in a file of its own.
    pub(crate) fn config(document: &Document, at: &str, errors: &ConfigErrors) -> Self {
        let yaml = Yaml::read(&document.text).ok();
        let mut placed = errors.iter().map(|error| Self::field(document, yaml.as_ref(), at, error));
        let first = placed.next().unwrap_or_else(|| Self::whole(&document.name, String::new()));
        Self { others: placed.collect(), ..first }
    }

    /// Places one error. `at` is empty if the configuration has its own file, and the error's path
    /// is "." if it concerns the whole configuration.
    fn field(document: &Document, yaml: Option<&Yaml>, at: &str, error: &ConfigError) -> Self {
        let field = Some(error.path.clone()).filter(|path| path != ".");
        if document.name == Document::COMMAND_LINE {
            return Self {
                path: flag(&error.path),
                ..Self::whole(&document.name, error.reason.clone())
            };
        }

        let line = yaml.and_then(|yaml| match (at, &field) {
            ("", None) => None,
            ("", Some(field)) => yaml.line(field),
            (at, _) => yaml.line(at),
        });
        let path = match (at, field) {
            ("", field) => field.unwrap_or_default(),
            (at, None) => at.to_owned(),
            (at, Some(field)) => format!("{at}: {field}"),
        };
        Self { path, line, ..Self::whole(&document.name, error.reason.clone()) }
    }
}

/// A client for Envoy's admin endpoint.
pub(crate) fn admin_client() -> ureq::Agent {
    ureq::Agent::config_builder().proxy(None).timeout_global(Some(DUMP_TIMEOUT)).build().new_agent()
}

/// The line of the first comment in a text that should be JSON.
fn line_of_comment(text: &str) -> Option<u64> {
    let mut line = 1;
    let mut is_in_string = false;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, is_in_string) {
            // A JSON string has no line breaks, so this is another mistake, which the parser
            // reports.
            ('\n', true) => return None,
            ('\n', false) => line += 1,
            ('"', _) => is_in_string = !is_in_string,
            ('\\', true) => drop(characters.next()),
            ('#', false) => return Some(line),
            ('/', false) if matches!(characters.peek(), Some('/' | '*')) => return Some(line),
            _ => {}
        }
    }
    None
}

/// The flag that stands for a field of a rule.
fn flag(field: &str) -> String {
    match field.split_once(".client.") {
        Some((_, name)) => format!("--client-{}", name.replace('_', "-")),
        None if field.contains(".path") => "--path".to_owned(),
        None if field.contains(".once_per") => "--once-per".to_owned(),
        None if field.contains(".one_at_a_time") => "--one-at-a-time".to_owned(),
        None if field.contains(".label") => "--label".to_owned(),
        None => field.to_owned(),
    }
}
