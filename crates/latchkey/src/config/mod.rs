//! Builds the server's configuration from its settings, and checks them. An invalid setting stops
//! the start.
//!
//! With the setting `only`, a process runs just the endpoint for gateways (`state`), or just the
//! admin API. `store_choice` decides which store may be opened, and `secrets` loads the secrets.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use latchkey_state::StoreUrl;
use latchkey_state::endpoint::Tokens;

use latchkey_admin_api::{AdminSettings, GatewaySecrets, WebhookSettings};

mod data_dir;
mod flags;
pub(crate) mod prepared;
mod secrets;
mod settings;
mod sso;
mod store_choice;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod tls;
mod value;
mod webhooks;

pub(crate) use data_dir::{SQLITE_FILE, default_data_dir, has_own_store};
pub use flags::Flags;
pub use prepared::Prepared;
pub(crate) use secrets::has_secrets;
pub use secrets::read_tokens;
use secrets::{secrets, tokens};
use settings::Settings;
pub(crate) use settings::written_in;
pub use settings::{Variables, process_variables, unknown_variables};
pub use store_choice::resolve_store;
pub(crate) use store_choice::{GuardedStore, resolve_guards, resolve_prepared};
use store_choice::{must_exist, prepared_store, store};
pub use tls::TlsFiles;
use value::Part;
pub(crate) use value::store as parse_store;
pub(crate) use webhooks::SECRET_VARIABLE as WEBHOOK_SECRET_VARIABLE;

// `tests/compatibility/commands.rs` looks for the names of these variables in this file.
const CONFIG_VARIABLE: &str = "LATCHKEY_CONFIG";
const SECRET_VARIABLE: &str = "LATCHKEY_SECRET";
const TOKEN_VARIABLE: &str = "LATCHKEY_TOKEN";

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
        store: store(&settings, variables)?,
        store_wait: settings.get(table::STORE_WAIT_S).parse(value::seconds(0..=3600))?,
        store_must_exist: must_exist(&settings, variables)? || prepared.is_some(),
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
    Ok(Logs {
        filter: settings.get(table::LOG).parse(value::log_filter)?,
        json: settings.get(table::LOG_FORMAT).parse(value::is_json)?,
        json_output: settings.get(table::OUTPUT_FORMAT).parse(value::is_json_or_auto)?,
    })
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
