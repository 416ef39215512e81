//! The types of the admin plane's settings, and the default list of fields to redact.

use std::time::Duration;

use ipnet::IpNet;
use latchkey_api::access::{LinkTemplate, Role};
use serde::{Deserialize, Serialize};

use crate::secrets::GatewaySecrets;
use crate::webhooks::WebhookSettings;

/// The default of [`AdminSettings::redact`]. `othr` is no typo: ISO 20022 messages have an account
/// number that is not an IBAN in the element `Othr`.
pub const REDACTED: &str = "account_number,authorization,card,card_number,cvc,cvv,iban,number,othr,pan,password,secret,token";

/// What a user may do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    /// The role.
    pub role: Role,
    /// Whether they may see stored bodies.
    pub may_see_bodies: bool,
    /// The namespaces in which the user has these rights. Empty for all namespaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
}

impl Rights {
    /// Rights that hold in all namespaces.
    #[must_use]
    pub const fn everywhere(role: Role, may_see_bodies: bool) -> Self {
        Self { role, may_see_bodies, namespaces: Vec::new() }
    }
}

/// Single sign-on.
#[derive(Clone, Debug)]
pub struct SsoSettings {
    /// The URL of the identity provider.
    #[cfg(feature = "sso")]
    pub issuer: openidconnect::IssuerUrl,
    /// This server's id at the provider.
    pub client_id: String,
    /// The file with the secret for `client_id`.
    pub client_secret_file: std::path::PathBuf,
    /// Who may have signed the provider's certificate.
    pub authorities: crate::http::client::PrivateAuthorities,
    /// The groups that may sign in.
    pub groups: Vec<(String, Rights)>,
}

/// The files of the manual's site, by their paths. A path that ends with `.gz` is sent compressed.
pub type ManualFiles = std::collections::BTreeMap<String, Vec<u8>>;

/// The files of the dashboard.
#[derive(Clone, Copy)]
pub struct Dashboard {
    /// The page, with placeholders.
    pub index: &'static str,
    /// The other files by name, compressed with gzip.
    pub assets: &'static [(&'static str, &'static [u8])],
    /// Returns the manual that it links to. Only packaged servers have any files.
    pub manual: fn() -> &'static ManualFiles,
}

impl std::fmt::Debug for Dashboard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dashboard").finish_non_exhaustive()
    }
}

/// How the admin plane is set up.
#[derive(Clone, Debug)]
pub struct AdminSettings {
    /// The prefix of every path: empty, or `/` and at least one segment, without a final `/`.
    pub base_path: String,
    /// Whether all changes are disabled.
    pub read_only: bool,
    /// The hosts that requests may be for, without ports, in lower case, besides loopback's names.
    /// A page of another name that resolves here gets nothing (DNS rebinding).
    pub hosts: Vec<String>,
    /// Proxies whose `X-Forwarded-For` counts.
    pub trusted_proxies: Vec<IpNet>,
    /// The name of the deployment. Empty if it is not set.
    pub environment: String,
    /// An execution that is in progress for longer counts as stuck.
    pub stuck_after: Duration,
    /// Links from a key to other tools, such as traces and logs.
    pub tool_links: Vec<LinkTemplate>,
    /// The gateways' secrets.
    pub secrets: GatewaySecrets,
    /// Names in bodies whose values are not shown, in lower case.
    pub redact: Vec<String>,
    /// The dashboard's files, which the server sends to browsers.
    pub dashboard: Dashboard,
    /// Whether browsers use TLS.
    pub secure: bool,
    /// Single sign-on, if there is any.
    pub sso: Option<SsoSettings>,
    /// The server's outgoing calls: asking a service about an unknown outcome, and notifications.
    pub webhooks: WebhookSettings,
}
