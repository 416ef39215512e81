//! Tokens, roles and the current user.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::Open;
use crate::time::StoreTime;

/// What a token allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Role {
    /// Read only.
    Viewer,
    /// Read, and change keys.
    Operator,
}

/// The current user and their permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Me {
    /// The token's name, as in the audit log.
    pub actor: String,
    /// The role.
    pub role: Role,
    /// Whether you can read stored bodies.
    pub may_see_bodies: bool,
    /// The namespaces that you can see. Empty if you can see all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// Whether this server rejects all changes.
    pub read_only: bool,
    /// Why you cannot resolve keys, whatever your role: the server or your token lacks the gateways' secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot_resolve_because: Option<String>,
    /// The name of this deployment, for example "production". Empty if it has none.
    pub environment: String,
    /// The server's version.
    pub version: String,
    /// Links from a key to other tools, for example to its traces and logs.
    #[serde(default)]
    pub links: Vec<LinkTemplate>,
}

/// A link from a key to another tool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LinkTemplate {
    /// The link's label.
    pub name: String,
    /// The rule that the link is for. Without it, all keys have the link.
    #[serde(default)]
    pub rule: Option<String>,
    /// The address. [`LINK_FIELDS`] in braces are replaced with the key's values.
    pub address: String,
}

/// The fields that a link's address can contain. The client's key is not one of them, because
/// addresses get into logs.
pub const LINK_FIELDS: [&str; 8] =
    ["identity", "namespace", "rule", "client", "gateway", "upstream_key", "request_id", "label"];

/// A token without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TokenInfo {
    /// The id. Use it to revoke the token.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub id: String,
    /// The token's name: who or what uses it.
    pub name: String,
    /// The role.
    pub role: Role,
    /// Whether the token can read stored bodies.
    pub may_see_bodies: bool,
    /// The namespaces that it is limited to. Empty if it has all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// When it was created, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub created_at_us: StoreTime,
    /// When it expires, in µs since the Unix epoch. Without it, the token never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub expires_at_us: Option<StoreTime>,
    /// In lists: why the token cannot do all that its role allows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<TokenWarning>))]
    pub warning: Option<Open<TokenWarning>>,
}

/// Why a token cannot do all that its role allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum TokenWarning {
    /// It has expired, and servers reject it.
    Expired,
    /// It was created without the gateways' secret, so it cannot resolve keys or open responses.
    NoSecret,
    /// It is signed with a secret that the server does not have, so it cannot resolve keys or open responses.
    UnknownSecret,
    /// It is signed with an older secret. It works, and a server that has both secrets signs it again.
    OlderSecret,
}

impl TokenWarning {
    /// The words that people see.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Expired => "Expired",
            Self::NoSecret => "Created without the secret",
            Self::UnknownSecret => "Signed with an unknown secret",
            Self::OlderSecret => "Signed with an older secret",
        }
    }
}

/// All tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TokenList {
    /// The tokens, sorted by id.
    pub tokens: Vec<TokenInfo>,
}

/// A browser that is signed in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionInfo {
    /// The id. Use it to end the session.
    pub id: String,
    /// The user, as in the audit log.
    pub actor: String,
    /// The role that it has now.
    pub role: Role,
    /// The IP address from which the user signed in.
    pub address: String,
    /// When the user last did something, up to two minutes early, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub used_at_us: StoreTime,
}

/// All sessions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SessionList {
    /// The sessions, the one that was used last first.
    pub sessions: Vec<SessionInfo>,
}

/// Revokes a token or a report's link, or ends a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct EndAccess {
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = crate::keys::operations::reason_schema))]
    pub reason: String,
}

/// Signs a browser in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignIn {
    /// The token.
    pub token: String,
}

/// Keeps tokens out of logs.
impl std::fmt::Debug for SignIn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SignIn")
    }
}
