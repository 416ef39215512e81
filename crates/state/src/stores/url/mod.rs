//! Where a store is, and how to log in: one URL format for SQLite, Postgres and Redis.
//!
//! `scheme://user:password@host:port,host:port/path?option=value`. Secrets can be in files, which
//! the options `user_file` and `password_file` name. Errors and logs never show a secret.

mod credentials;
mod parse;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub use self::credentials::{Certificates, Login};
use crate::StoreError;

/// The URL of a store.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct StoreUrl {
    /// What kind of store it is.
    pub scheme: String,
    /// The hosts, each with its port if the URL has one.
    pub hosts: Vec<(String, Option<u16>)>,
    /// The URL's path after the hosts, without the first slash.
    pub path: String,
    user: Option<String>,
    password: Option<String>,
    options: BTreeMap<String, String>,
    /// Whether opening fails, instead of creating the store, if its file or tables are missing.
    pub(super) must_exist: bool,
}

/// The options that every store on a network has.
pub(super) const COMMON: [&str; 5] = ["user_file", "password_file", "ca", "cert", "key"];

/// The shortest timeout of a [patient](StoreUrl::patient) URL.
const COMMAND_TIMEOUT_MS: u32 = 30_000;

/// The options that choose a store, with their defaults.
const ADDRESS_OPTIONS: [(&str, &str); 4] =
    [("schema", "latchkey"), ("host", ""), ("port", "5432"), ("db", "0")];

/// The characters that are percent-encoded when a URL is printed.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'_').remove(b'-');

// === impl StoreUrl ===

impl StoreUrl {
    /// The same URL, with a SQLite file's whole path.
    #[must_use]
    pub fn absolute(mut self) -> Self {
        if let Some(path) = self.file().and_then(|file| std::path::absolute(file).ok()) {
            self.path = path.to_string_lossy().into_owned();
        }
        self
    }

    /// The same URL, which opens a store only if its file or tables exist.
    #[must_use]
    pub const fn existing(mut self) -> Self {
        self.must_exist = true;
        self
    }

    /// Where the store is, without how to log in.
    #[must_use]
    pub fn address(&self) -> String {
        let url = self.clone().absolute().only_address();
        if url.file().is_some() { url.path } else { url.without_password() }
    }

    /// The store at an [address](Self::address).
    #[must_use]
    pub fn at(address: &str) -> Option<Self> {
        if address.starts_with('/') {
            return Some(Self::sqlite(address.as_ref()));
        }
        address.parse().ok().map(Self::only_address)
    }

    /// This URL without the login, and with only the options that choose a store.
    fn only_address(mut self) -> Self {
        self.options.retain(|name, value| is_part_of_address(name, value));
        Self { user: None, password: None, ..self }
    }

    /// The whole URL but its password, for a command that a message prints.
    #[must_use]
    pub fn without_password(&self) -> String {
        let mut text = if self.file().is_some() {
            format!("sqlite:{self}")
        } else if let Some(user) = &self.user {
            let with_user = format!("//{}@", utf8_percent_encode(user, ESCAPED));
            self.to_string().replacen("//", &with_user, 1)
        } else {
            self.to_string()
        };

        // No store takes a password as an option, but this URL may not have been opened yet.
        let options = self
            .options
            .iter()
            .filter(|(name, _)| !name.contains("pass") || name.ends_with("_file"));
        for (index, (name, value)) in options.enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            text += &format!("{separator}{name}={}", utf8_percent_encode(value, ESCAPED));
        }
        text
    }

    /// The store in the SQLite file at `path`.
    #[must_use]
    pub fn sqlite(path: &Path) -> Self {
        let path = path.to_string_lossy().into_owned();
        Self { scheme: "sqlite".to_owned(), path, ..Self::default() }
    }

    /// The path of the SQLite file. `None` for other stores.
    #[must_use]
    pub fn file(&self) -> Option<&Path> {
        (self.scheme == "sqlite").then(|| Path::new(&self.path))
    }

    /// Whether the URL contains a password. A URL in a command-line flag must not, because other
    /// users can see flags.
    #[must_use]
    pub const fn has_password(&self) -> bool {
        self.password.is_some()
    }

    /// The value of the option `name`.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    /// This URL with a timeout of at least 30 s, for commands that no gateway waits for.
    #[must_use]
    pub fn patient(mut self) -> Self {
        // An invalid timeout stays, so that the store reports it.
        let is_shorter =
            |text: &str| text.parse().is_ok_and(|ms| (1..COMMAND_TIMEOUT_MS).contains(&ms));
        if self.file().is_none() && self.option("timeout_ms").is_none_or(is_shorter) {
            self.options.insert("timeout_ms".to_owned(), COMMAND_TIMEOUT_MS.to_string());
        }
        self
    }

    /// Rejects options other than the common ones and `known`.
    ///
    /// # Errors
    /// If the URL has an unknown option.
    pub fn allow(&self, known: &[&str]) -> Result<(), StoreError> {
        let allowed = || COMMON.iter().chain(known);
        let unknown = self.options.keys().find(|name| !allowed().any(|option| option == name));
        let Some(name) = unknown else { return Ok(()) };

        let known = allowed().copied().collect::<Vec<_>>().join(", ");
        Err(StoreError::Unfit(format!("unknown option `{name}`. Use {known}")))
    }

    /// The error that rejects this URL.
    pub(super) fn invalid(&self, why: &str) -> StoreError {
        StoreError::Unfit(format!("invalid URL {self}: {why}"))
    }

    /// Warns about each of `options` that the URL has, since it has no effect for this `reason`.
    pub(super) fn warn_about(&self, options: &[&str], reason: &str) {
        for option in options.iter().filter(|option| self.option(option).is_some()) {
            tracing::warn!(store = %self, "the option `{option}` has no effect, because {reason}");
        }
    }
}

/// Whether the option is one of [`ADDRESS_OPTIONS`], and differs from its default.
fn is_part_of_address(name: &str, value: &str) -> bool {
    ADDRESS_OPTIONS.iter().any(|(option, default)| *option == name && *default != value)
}

/// Shows the URL without user, password and options.
impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.scheme == "sqlite" {
            return write!(f, "{}", PathBuf::from(&self.path).display());
        }

        write!(f, "{}://", self.scheme)?;
        for (index, (host, port)) in self.hosts.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let (open, close) = if host.contains(':') { ("[", "]") } else { ("", "") };
            write!(f, "{comma}{open}{host}{close}")?;
            if let Some(port) = port {
                write!(f, ":{port}")?;
            }
        }

        let slash = if self.path.is_empty() { "" } else { "/" };
        write!(f, "{slash}{}", self.path)
    }
}

impl fmt::Debug for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> StoreUrl {
        text.parse().unwrap()
    }

    #[test]
    fn an_address_has_only_what_chooses_the_store() {
        let whole = url("postgres://a%40b:secret@db/pay?schema=two&ca=/a%20b&password=secret");
        assert_eq!(whole.without_password(), "postgres://a%40b@db/pay?ca=/a%20b&schema=two");
        assert_eq!(whole.address(), "postgres://db/pay?schema=two");
        assert_eq!(url("postgres://db/pay?schema=latchkey").address(), "postgres://db/pay");
        assert_eq!(url("sqlite:/a/./b?synchronous=full").address(), "/a/b");
        // A store's mark must not make us send a file to the host that it names.
        assert_eq!(StoreUrl::at("redis://me@db?password_file=/secret"), Some(url("redis://db")));
    }

    #[test]
    fn a_password_in_a_store_url_is_not_parsed_as_a_host_or_a_path() {
        for text in [
            "rediss://127.0.0.1:6380,password=secret=,ssl=True",
            "postgres://user@127.0.0.1/latchkey&password=secret",
            "postgres://127.0.0.1/latchkey;Password=secret",
        ] {
            assert!(text.parse::<StoreUrl>().unwrap_err().contains("password_file"), "{text}");
        }
    }

    #[test]
    fn a_url_is_read_and_shown_without_its_secrets() {
        let it = url("postgres://me:p%40ss@db1:5432,[::1]:6/keys?ca=/a%20b&password_file=/x");
        assert_eq!(it.hosts, [("db1".to_owned(), Some(5432)), ("::1".to_owned(), Some(6))]);
        assert_eq!((it.path.as_str(), it.option("ca")), ("keys", Some("/a b")));
        assert!(it.has_password());
        assert_eq!(it.to_string(), "postgres://db1:5432,[::1]:6/keys");
        let sqlite = url("sqlite:/data/100%.sqlite?synchronous=normal");
        assert_eq!((sqlite.path.as_str(), sqlite.hosts.len()), ("/data/100%.sqlite", 0));
        assert_eq!(sqlite.option("synchronous"), Some("normal"));
        let login = url("redis://:a@b/c@host").login().unwrap();
        assert_eq!((login.user, login.password.as_deref()), (None, Some("a@b/c")));
    }

    #[test]
    fn an_invalid_store_url_is_an_error() {
        for text in
            ["localhost", "redis:/a", "redis://host:port", "redis://host?a", "redis://host/%ff"]
        {
            assert!(text.parse::<StoreUrl>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_question_mark_in_a_password_is_an_error_that_shows_no_part_of_it() {
        for password in ["12?secret=x", "12?secret", "12?a=b&secret", "1@2?secret=x"] {
            let parsed = format!("redis://me:{password}@host/1?ca=/a").parse::<StoreUrl>();
            assert!(parsed.is_err_and(|why| why.contains("%3F")), "{password}");
        }
        let it = url("redis://me:12%3Fsecret=x@host?ca=/run/latchkey@1/ca.pem");
        assert_eq!(it.login().unwrap().password.as_deref(), Some("12?secret=x"));
        assert_eq!(it.option("ca"), Some("/run/latchkey@1/ca.pem"));
    }

    #[test]
    fn a_store_password_is_read_from_its_file_without_the_last_line_break() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("password");
        std::fs::write(&file, "secret\r\n").unwrap();
        let it = url(&format!("redis://me@host?password_file={}", file.display()));
        let login = Login { user: Some("me".into()), password: Some("secret".into()) };
        assert!(it.login().unwrap() == login);
        let missing = url("redis://host?password_file=/no/such/file").login();
        assert!(matches!(missing, Err(StoreError::Unfit(why)) if why.contains("/no/such/file")));
    }

    #[test]
    fn unknown_options_and_a_certificate_without_its_key_are_errors() {
        let it = url("redis://host?colour=red&cert=/x");
        assert!(it.allow(&["color"]).is_err_and(|error| error.to_string().contains("`colour`")));
        assert!(it.allow(&["colour"]).is_ok() && it.certificates().is_err());
    }
}
