//! Builds the server's configuration from its settings, and checks them. An invalid setting stops
//! the start.
//!
//! `latchkey init` saves the address and id of its store next to the settings. That is the
//! *prepared* store, and a server starts on no other. With the setting `only`, a process runs just
//! the endpoint for gateways (`state`), or just the admin API.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use latchkey_state::StoreUrl;
use latchkey_state::endpoint::Tokens;

use latchkey_admin_api::{AdminSettings, GatewaySecrets, SecretFile, WebhookSettings};

mod deprecated;
mod deprecated_modules;
pub(crate) mod prepared;
mod settings;
mod sso;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod tls;
mod value;
mod webhooks;

pub use prepared::Prepared;
pub(crate) use settings::written_in;
pub use settings::{Flags, Variables, process_variables, unknown_variables};
use settings::{Setting, Settings};
pub use tls::TlsFiles;
use value::Part;
pub(crate) use value::store as parse_store;
pub(crate) use webhooks::SECRET_VARIABLE as WEBHOOK_SECRET_VARIABLE;

/// The SQLite file in the data directory.
pub(crate) const SQLITE_FILE: &str = "state.sqlite";

/// A valid configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The address for filters, unless another process serves them.
    pub listen: Option<SocketAddr>,
    /// The address for metrics, unless they are off.
    pub metrics_listen: Option<SocketAddr>,
    /// The admin API, unless it is off.
    pub admin: Option<AdminConfig>,
    /// The gateways' secrets, which a migration needs.
    pub secrets: GatewaySecrets,
    /// The server's outgoing calls: asking a service about an unknown outcome, and notifications.
    /// The state endpoint needs to know which rules are asked about.
    pub webhooks: WebhookSettings,
    /// How long the audit log is kept.
    pub audit_retention: Duration,
    /// Whether the server keeps statistics.
    pub statistics: bool,
    /// The store.
    pub store: StoreUrl,
    /// How long to wait at the start for a store that is unavailable.
    pub store_wait: Duration,
    /// Whether a new store is an error.
    pub store_must_exist: bool,
    /// The store that `latchkey init` has prepared. The server starts on no other.
    pub prepared: Option<Prepared>,
    /// Where the server saves the time of the prepared store's last write. Programs for 0.7.0 read
    /// this field. The server itself takes the path from `prepared`.
    pub stamp_file: Option<PathBuf>,
    /// The tokens of filters.
    pub tokens: Tokens,
    /// The file that they are from.
    pub token_file: Option<PathBuf>,
    /// The certificate of all listeners. Without it they serve plain HTTP.
    pub tls: Option<TlsFiles>,
    /// What is logged.
    pub logs: Logs,
}

/// The configuration of the admin API.
#[derive(Clone, Debug)]
pub struct AdminConfig {
    /// Its address.
    pub listen: SocketAddr,
    /// Its settings.
    pub settings: AdminSettings,
}

/// What is logged, and in which format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logs {
    /// A level, or directives of `tracing` such as `info,latchkey_state=debug`.
    pub filter: String,
    /// Whether each line is a JSON object.
    pub json: bool,
    /// The same for standard output. `None` if that depends on where it goes.
    pub json_output: Option<bool>,
}

/// An invalid setting or file. The message says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(String);

/// Reads the configuration from flags, variables and the file.
///
/// # Errors
/// If the file or a setting is invalid.
pub fn resolve(
    file: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<Config, ConfigError> {
    let settings = Settings::read(file, flags, variables)?;
    let prepared = prepared_store(&settings, file, variables)?;
    let tokens = tokens(&settings, variables)?;
    let tls = TlsFiles::resolve(&settings)?;

    let only = settings.get(table::ONLY).parse(value::only)?;
    let listen = settings.get(table::LISTEN).parse(value::address)?;
    let listen = (only != Some(Part::Admin)).then_some(listen);
    check_gateway_authentication(&settings, listen, &tokens, tls.as_ref())?;

    let metrics = settings.get(table::METRICS_LISTEN);
    let mut metrics_listen = metrics.parse(value::address_or_off)?;
    // With the default, two processes on one machine would use the same port.
    if listen.is_none() && !metrics.is_set() {
        metrics_listen = None;
    }

    let secrets = secrets(&settings, variables)?;
    let webhooks = webhooks::resolve(&settings, variables)?;
    let admin = admin(&settings, secrets.clone(), webhooks.clone(), tls.is_some())?;
    let admin = if only == Some(Part::State) { None } else { admin };
    if only == Some(Part::Admin) && admin.is_none() {
        return Err(settings.get(table::ONLY).error("the admin API is off. Set admin_listen."));
    }
    if only != Some(Part::State) {
        webhooks::check_can_call(&settings, admin.as_ref())?;
    }

    Ok(Config {
        listen,
        metrics_listen,
        admin,
        secrets,
        webhooks,
        audit_retention: audit_retention(&settings)?,
        statistics: settings.get(table::STATISTICS).parse(value::boolean)?,
        store: deprecated::with_synchronous(store(&settings, variables)?, &settings)?,
        store_wait: settings.get(table::STORE_WAIT_S).parse(value::seconds(0..=3600))?,
        store_must_exist: must_exist(&settings, variables)? || prepared.is_some(),
        stamp_file: prepared.as_ref().map(Prepared::stamp_file),
        prepared,
        tokens,
        token_file: settings.get(table::TOKEN_FILE).parse_if_set(value::path)?,
        tls,
        logs: logs(&settings)?,
    })
}

/// Gateways on other machines must show a token or a certificate.
fn check_gateway_authentication(
    settings: &Settings,
    listen: Option<SocketAddr>,
    tokens: &Tokens,
    tls: Option<&TlsFiles>,
) -> Result<(), ConfigError> {
    let has_mutual_tls = tls.is_some_and(|tls| tls.caller_authority.is_some());
    if has_mutual_tls {
        return Ok(());
    }

    if tokens.need_certificates() {
        return Err(settings.get(table::TOKEN_FILE).error(
            "it names certificates, and gateways show none. Set gateway_ca_file to the authority \
             that issued them.",
        ));
    }

    if let Some(listen) = listen
        && !listen.ip().is_loopback()
        && tokens.is_none()
    {
        return Err(settings.get(table::LISTEN).error(format!(
            "other machines can reach {listen}, and there is no token. Set LATCHKEY_TOKEN, \
             token_file or gateway_ca_file, or listen on 127.0.0.1."
        )));
    }
    Ok(())
}

fn logs(settings: &Settings) -> Result<Logs, ConfigError> {
    let filter = settings.get(table::LOG).parse(value::log_filter)?;
    Ok(Logs {
        filter: deprecated_modules::with_new_modules(&filter),
        json: settings.get(table::LOG_FORMAT).parse(value::is_json)?,
        json_output: settings.get(table::OUTPUT_FORMAT).parse(value::is_json_or_auto)?,
    })
}

/// The store that `latchkey init` has prepared for the settings file, or else in its folder or the
/// current one.
///
/// A flag or a second settings file must not lead a server past that store. Whoever means another
/// store there sets `store_must_exist` to false.
fn prepared_store(
    settings: &Settings,
    file: Option<&Path>,
    variables: &Variables,
) -> Result<Option<Prepared>, ConfigError> {
    let must_exist = settings.get(table::STORE_MUST_EXIST);
    let wants_another_store = must_exist.is_set() && must_exist.parse(value::boolean) == Ok(false);

    let mut prepared = settings.prepared.clone();
    if prepared.is_none() && !wants_another_store {
        prepared = Prepared::nearby(file.or(variables.get("LATCHKEY_CONFIG").map(Path::new)))?;
    }
    Ok(prepared.map(|prepared| prepared.with_data_dir(data_dir(settings, variables).ok())))
}

/// Whether a missing or empty store is an error.
///
/// `store_must_exist` decides if it is set, if `store` is set, or if the settings file names a data
/// directory. Otherwise the store must exist once `latchkey init` has run on this machine, so that
/// a server creates no second store by accident.
fn must_exist(settings: &Settings, variables: &Variables) -> Result<bool, ConfigError> {
    let chosen = settings.get(table::STORE_MUST_EXIST);
    let directory = settings.get(table::DATA_DIR);
    if chosen.is_set() || settings.get(table::STORE).is_set() || directory.is_in_file() {
        return chosen.parse(value::boolean);
    }

    if directory.is_set() {
        // People also name a data directory only to give the `last-write` file a new place.
        let file = directory.parse(value::path)?.join(SQLITE_FILE);
        let has_store = file.metadata().is_ok_and(|metadata| metadata.len() > 0);
        if has_store {
            return Ok(false);
        }
        if !prepared::find_settings(variables).is_empty() {
            return Ok(true);
        }
    }

    // The pointer file shows that `init` has run here, even if the settings' folder was renamed.
    let default_directory = default_data_dir(variables);
    Ok(default_directory.is_some_and(|folder| folder.join(prepared::POINTER_FILE).exists()))
}

/// The store of a server with these settings.
///
/// # Errors
/// If the file or a setting of the store is invalid.
pub fn resolve_store(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<StoreUrl, ConfigError> {
    store(&Settings::read(config, flags, variables)?, variables)
}

/// A command's store, with what protects the command from opening a wrong one.
pub(crate) struct GuardedStore {
    pub(crate) url: StoreUrl,
    pub(crate) must_exist: bool,
    /// What `latchkey init` has prepared at `url`.
    pub(crate) prepared: Option<Prepared>,
}

pub(crate) fn resolve_guards(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<GuardedStore, ConfigError> {
    let settings = Settings::read(config, flags, variables)?;
    let url = store(&settings, variables)?;
    let prepared =
        prepared_store(&settings, config, variables)?.filter(|prepared| prepared.is_at(&url));
    let must_exist = must_exist(&settings, variables)? || prepared.is_some();
    Ok(GuardedStore { url, must_exist, prepared })
}

/// What `latchkey init` has prepared for a settings file, even if that file names another store by
/// now.
pub(crate) fn resolve_prepared(
    config: &Path,
    variables: &Variables,
) -> Result<Option<Prepared>, ConfigError> {
    let settings = Settings::read(Some(config), &Flags::default(), variables)?;
    prepared_store(&settings, Some(config), variables)
}

/// The gateways' secrets of a server with these settings.
///
/// # Errors
/// If the file or a setting is invalid.
pub fn resolve_secrets(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<GatewaySecrets, ConfigError> {
    secrets(&Settings::read(config, flags, variables)?, variables)
}

/// How a server with these settings signs its questions, and whom it trusts.
pub(crate) fn resolve_webhooks(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<WebhookSettings, ConfigError> {
    webhooks::resolve(&Settings::read(config, flags, variables)?, variables)
}

/// How long a server with these settings keeps the audit log.
///
/// # Errors
/// If the file or the setting is invalid.
pub fn resolve_audit_retention(
    config: Option<&Path>,
    flags: &Flags,
    variables: &Variables,
) -> Result<Duration, ConfigError> {
    audit_retention(&Settings::read(config, flags, variables)?)
}

fn audit_retention(settings: &Settings) -> Result<Duration, ConfigError> {
    settings.get(table::AUDIT_RETENTION_DAYS).parse(value::days(1..=36_500))
}

fn admin(
    settings: &Settings,
    secrets: GatewaySecrets,
    webhooks: WebhookSettings,
    secure: bool,
) -> Result<Option<AdminConfig>, ConfigError> {
    let listen = settings.get(table::ADMIN_LISTEN).parse(value::address_or_off)?;
    let mut hosts = settings.get(table::ADMIN_HOSTS).parse(value::names)?;
    match listen {
        Some(SocketAddr::V4(address)) => hosts.push(address.ip().to_string()),
        Some(SocketAddr::V6(address)) => hosts.push(format!("[{}]", address.ip())),
        None => {}
    }

    let settings = AdminSettings {
        secrets,
        base_path: settings.get(table::ADMIN_BASE_PATH).parse(value::base_path)?,
        read_only: settings.get(table::ADMIN_READ_ONLY).parse(value::boolean)?,
        hosts,
        trusted_proxies: settings.get(table::ADMIN_TRUSTED_PROXIES).parse(value::networks)?,
        environment: settings.get(table::ADMIN_ENVIRONMENT).parse(value::environment)?,
        stuck_after: settings.get(table::ADMIN_STUCK_AFTER_S).parse(value::seconds(1..=86_400))?,
        tool_links: settings.get(table::ADMIN_LINKS).parse(value::tool_links)?,
        redact: settings.get(table::ADMIN_REDACT).parse(value::names)?,
        secure,
        dashboard: crate::embedded::DASHBOARD,
        sso: sso::resolve(settings)?,
        webhooks,
    };
    Ok(listen.map(|listen| AdminConfig { listen, settings }))
}

fn secrets(settings: &Settings, variables: &Variables) -> Result<GatewaySecrets, ConfigError> {
    let file = settings.get(table::SECRET_FILE);
    match secret_from_variable("LATCHKEY_SECRET", &file, settings, variables)? {
        Some(text) => Ok(GatewaySecrets::Text(text.clone())),
        None if file.is_set() => {
            file.parse(value::readable_file).map(SecretFile::open).map(GatewaySecrets::File)
        }
        None => Ok(GatewaySecrets::None),
    }
}

fn tokens(settings: &Settings, variables: &Variables) -> Result<Tokens, ConfigError> {
    let file = settings.get(table::TOKEN_FILE);
    match secret_from_variable("LATCHKEY_TOKEN", &file, settings, variables)? {
        Some(text) => parse_tokens(text)
            .map_err(|error| ConfigError(format!("token (from LATCHKEY_TOKEN): {error}"))),
        None if file.is_set() => file.parse(|path| read_tokens(Path::new(path))),
        None => Ok(Tokens::none()),
    }
}

/// The secret in the variable `name`, or in what `latchkey init` has saved. `None` if there is
/// none, or if the setting `file` names a file, which the caller then reads.
///
/// Having both the variable and the file is an error only if the file lacks the variable's value,
/// because a terminal that also starts Envoy has the variable anyway.
fn secret_from_variable<'a>(
    name: &str,
    file: &Setting,
    settings: &'a Settings,
    variables: &'a Variables,
) -> Result<Option<&'a String>, ConfigError> {
    let value = variables.get(name);
    if !file.is_set() {
        return Ok(value.or(settings.from_init.get(name)));
    }
    if let Some(value) = value {
        let in_file = std::fs::read_to_string(file.parse(value::path)?);
        if !in_file.is_ok_and(|text| has_secrets(&text, value)) {
            return Err(file.error(format!("{name} is set too. Remove one of them.")));
        }
    }
    Ok(None)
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

fn store(settings: &Settings, variables: &Variables) -> Result<StoreUrl, ConfigError> {
    let store = settings.get(table::STORE);
    if !store.is_set() {
        let url = StoreUrl::sqlite(&data_dir(settings, variables)?.join(SQLITE_FILE));
        return match &settings.prepared {
            Some(prepared) if !prepared.is_at(&url) => Err(ConfigError(format!(
                "the settings name no store, and `latchkey init` has prepared {} here. Run \
                 `latchkey init` with that store again.",
                prepared.url
            ))),
            Some(_) | None => Ok(url),
        };
    }

    let url = store.parse(value::store)?;
    if url.has_password() && store.is_flag() {
        return Err(store.error(
            "the URL contains a password, and other users can read flags. Set LATCHKEY_STORE, use \
             the configuration file, or add ?password_file= to the URL.",
        ));
    }
    Ok(url)
}

/// The data directory, by the XDG specification, which ignores relative paths.
pub(crate) fn default_data_dir(variables: &Variables) -> Option<PathBuf> {
    let absolute = |name| variables.get(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || Some(absolute("HOME")?.join(".local/share"));
    absolute("XDG_DATA_HOME").or_else(home).map(|data| data.join("latchkey"))
}

/// Whether the SQLite file exists that a server without settings uses.
pub(crate) fn has_default_store(variables: &Variables) -> bool {
    default_data_dir(variables).is_some_and(|folder| folder.join(SQLITE_FILE).exists())
}

fn data_dir(settings: &Settings, variables: &Variables) -> Result<PathBuf, ConfigError> {
    let setting = settings.get(table::DATA_DIR);
    if setting.is_set() {
        return setting.parse(value::path);
    }
    default_data_dir(variables).ok_or_else(|| {
        setting.error(
            "neither XDG_DATA_HOME nor HOME is an absolute path. Set data_dir to a directory for \
             the SQLite file, or set store.",
        )
    })
}
