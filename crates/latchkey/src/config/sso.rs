//! The settings for single sign-on.

use latchkey_api::Named as _;
use latchkey_api::access::Role;
#[cfg(feature = "sso")]
use openidconnect::IssuerUrl;

use super::ConfigError;
use super::settings::Settings;
use super::table::{self, Row};
use latchkey_admin_api::{Rights, SsoSettings};

/// The settings that single sign-on needs besides the issuer.
const OTHERS: [Row; 3] =
    [table::ADMIN_OIDC_CLIENT_ID, table::ADMIN_OIDC_CLIENT_SECRET_FILE, table::ADMIN_OIDC_GROUPS];

pub(super) fn resolve(settings: &Settings) -> Result<Option<SsoSettings>, ConfigError> {
    let issuer = settings.get(table::ADMIN_OIDC_ISSUER);
    if !issuer.is_set() {
        let unused =
            OTHERS.map(|row| settings.get(row)).into_iter().find(|setting| setting.is_set());
        return match unused {
            Some(setting) => Err(setting.error("set admin_oidc_issuer, too.")),
            None => Ok(None),
        };
    }

    if !cfg!(feature = "sso") {
        return Err(issuer.error("this build has no single sign-on. Use `cargo xtask build`."));
    }
    if let Some(missing) = OTHERS.into_iter().find(|row| !settings.get(*row).is_set()) {
        return Err(issuer.error(format!("set {}, too.", missing.name)));
    }

    let [client_id, secret, groups] = OTHERS.map(|row| settings.get(row));
    Ok(Some(SsoSettings {
        #[cfg(feature = "sso")]
        issuer: issuer.parse(issuer_url)?,
        client_id: client_id.parse(|text| Ok(text.to_owned()))?,
        client_secret_file: secret.parse(super::value::readable_file)?,
        authorities: super::webhooks::authorities(settings, table::ADMIN_OIDC_CA_FILE)?,
        groups: groups.parse(|text| text.split(',').map(group).collect())?,
    }))
}

/// Only on this machine can the provider do without TLS.
#[cfg(feature = "sso")]
fn issuer_url(text: &str) -> Result<IssuerUrl, String> {
    let example = "Write its issuer, for example https://login.example/realms/bank";
    let url = IssuerUrl::new(text.to_owned()).map_err(|error| format!("{error}. {example}."))?;

    let is_local =
        ["127.0.0.1", "localhost", "[::1]"].contains(&url.url().host_str().unwrap_or(""));
    let is_safe = url.url().scheme() == "https" || (url.url().scheme() == "http" && is_local);
    if is_safe { Ok(url) } else { Err(format!("invalid address {text:?}. {example}.")) }
}

/// Parses a group with its rights, such as `sre=operator+bodies@cards`. The name of a group can
/// contain `=`, as in LDAP.
fn group(text: &str) -> Result<(String, Rights), String> {
    let invalid = || {
        format!(
            "invalid group {text:?}. Write GROUP=viewer or GROUP=operator, then +bodies and \
             @NAMESPACE if needed."
        )
    };

    let (group, rights) = text.trim().rsplit_once('=').ok_or_else(invalid)?;
    let (rights, namespaces) = match rights.split_once('@') {
        Some((_, "")) => return Err(invalid()),
        Some((rights, namespace)) => (rights, vec![namespace.to_owned()]),
        None => (rights, Vec::new()),
    };
    let (role, may_see_bodies) = match rights.split_once('+') {
        Some((role, "bodies")) => (role, true),
        Some(_) => return Err(invalid()),
        None => (rights, false),
    };

    let role = Role::all().find(|known| known.name() == role).ok_or_else(invalid)?;
    if group.is_empty() {
        return Err(invalid());
    }
    Ok((group.to_owned(), Rights { role, may_see_bodies, namespaces }))
}
