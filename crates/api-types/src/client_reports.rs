//! A report for the developer of a client: what it got, why, and what to change.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::time::StoreTime;

/// The language of a report's example.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Language {
    /// Python.
    #[default]
    Python,
    /// Node.js.
    Javascript,
    /// Java.
    Java,
    /// Go.
    Go,
    /// Rust.
    Rust,
}

/// Which report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct ReportQuery {
    /// The client's name. Empty for anonymous clients, which is the default.
    #[serde(default)]
    pub client: String,
    /// Only its requests in this namespace. By default, those in all namespaces that you can see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The language of the example; `python` by default.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub language: Language,
}

/// What a client got in the last 90 days.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClientReport {
    /// Its requests with a key.
    pub requests: u64,
    /// How many were rejected, by the last part of the error's `type`, the most frequent first.
    pub rejected: Vec<Rejected>,
    /// The report as Markdown.
    pub markdown: String,
    /// The same as a part of a page. What clients wrote is escaped.
    pub html: String,
    /// Your namespaces that have a client with this name, even if you asked for only one of them.
    #[serde(default)]
    pub namespaces: Vec<String>,
}

/// The requests that were rejected for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Rejected {
    /// Such as `idempotency-key-reused`.
    pub reason: String,
    /// How many.
    pub requests: u64,
}

/// Creates a link to a client's report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ShareReport {
    /// The client's name.
    #[cfg_attr(feature = "openapi", schema(max_length = 512))]
    pub client: String,
    /// The client's namespace. You need it if several of your namespaces have a client with this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The language of the example; `python` by default.
    #[serde(default)]
    pub language: Language,
    /// Why, such as a ticket. The audit log has it.
    #[cfg_attr(feature = "openapi", schema(min_length = 1))]
    pub reason: String,
}

/// A link that shows one client's report without an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReportLink {
    /// The id. Use it to revoke the link.
    #[serde(default)]
    pub id: String,
    /// Path and query, below the base path.
    pub path: String,
    /// When it ends, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub expires_at_us: StoreTime,
}

/// A link to a report, without its secret. `POST /report/links/{id}/revoke` with a reason ends it, and
/// returns this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReportLinkInfo {
    /// The id. Use it to revoke the link.
    pub id: String,
    /// The client's name. Empty for anonymous clients.
    pub client: String,
    /// The namespace that the link shows. None if it is not known, as when no gateway had connected yet.
    pub namespace: Option<String>,
    /// Who created it.
    pub actor: String,
    /// Their reason.
    pub reason: String,
    /// When it ends, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub expires_at_us: StoreTime,
}

/// The links that work now, from `GET /report/links`. You need the role `operator` in their namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReportLinkList {
    /// Newest first.
    pub links: Vec<ReportLinkInfo>,
}
