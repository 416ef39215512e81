//! The audit log: who did what, why, and the result.

pub(crate) mod action;

use serde::{Deserialize, Serialize};

use crate::Open;
use crate::keys::HeaderLine;
use crate::keys::operations::{OperationOutcome, SeenKey};
use crate::time::StoreTime;
pub use action::Action;

/// The header with the filter `subject`, if the query has `subject_in_header`.
pub const SUBJECT_HEADER: &str = "latchkey-subject";

/// The value of [`SUBJECT_HEADER`] for `subject`.
#[must_use]
pub fn subject_header(subject: &str) -> String {
    subject.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

/// Whether an entry was written before or after the action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Before the action. If no outcome follows, the result is unknown.
    Intent,
    /// After the action.
    Outcome,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditEntry {
    /// The entry's number. Later entries have higher numbers.
    #[serde(default)]
    pub number: u64,
    /// When it was written, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub at_us: StoreTime,
    /// Whether the entry was written before or after the action.
    pub phase: Phase,
    /// For an outcome: the number of its intent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<u64>,
    /// The action.
    #[cfg_attr(feature = "openapi", schema(value_type = Action))]
    pub action: Open<Action>,
    /// The name of the token that was used.
    pub actor: String,
    /// Who proposed the change, if `actor` approved or declined it as the second person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposed_by: Option<String>,
    /// The key's namespace, or else those that the actor is limited to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
    /// The IP address of the client.
    pub address: String,
    /// The request's id. The server's logs have it too.
    pub request: String,
    /// The reason that the operator gave.
    pub reason: String,
    /// The key's identity, or the id of the token or settlement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The key's label, or the name of the settlement's file. Never the key itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Whose key it is. Old entries can lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<AuditedKey>,
    /// The version of the key that the operator saw.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<SeenKey>,
    /// Whether the operator used `force`.
    #[serde(default)]
    pub force: bool,
    /// The doubts that the operator overrode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<crate::keys::doubts::Doubt>,
    /// The status that the operator recorded, if the key was resolved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The response that the operator recorded, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<RecordedResponse>,
    /// For how many days the operator kept the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_days: Option<u32>,
    /// The names of the key, if it expired undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_key: Option<crate::keys::retention::ExpiredKey>,
    /// The result of a change to a key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<OperationOutcome>))]
    pub outcome: Option<Open<OperationOutcome>>,
    /// Whether the key was changed together with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bulk: bool,
    /// With `grouped`, if the entry stands for a bulk change: how many keys had each result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<(OperationOutcome, usize)>))]
    pub outcomes: Vec<(Open<OperationOutcome>, usize)>,
    /// With `outcomes`: use it as the filter `bulk_change` to get the entries of those keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bulk_change: Option<String>,
}

impl AuditEntry {
    /// The actor, and whose change they approved or declined.
    #[must_use]
    pub fn who(&self) -> String {
        let verb = if self.action == Action::DeclineProposal { "declining" } else { "approving" };
        match &self.proposed_by {
            Some(author) => format!("{}, {verb} {author}", self.actor),
            None => self.actor.clone(),
        }
    }
}

/// The names by which an auditor recognises a key after it has expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditedKey {
    /// The key's client.
    pub client: String,
    /// The key's rule.
    pub rule: String,
    /// The key that the service got.
    pub upstream_key: String,
}

/// What an operator recorded for a client's retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecordedResponse {
    /// Its headers, with up to 256 characters of each value.
    pub headers: Vec<HeaderLine>,
    /// The digest of its body, as `sha256sum` prints it.
    pub body_sha256: String,
}

/// A page of the audit log, newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AuditPage {
    /// The entries.
    pub entries: Vec<AuditEntry>,
    /// Use it as `before` to get the next page. None on the last page.
    pub next: Option<u64>,
}

/// Filters for the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct AuditQuery {
    /// Only entries of this actor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// If true, only people's decisions: no answers of services, no expiries, no sign-ins and no reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub people: Option<bool>,
    /// Only entries with this action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub action: Option<Action>,
    /// Only entries about this key or token. The first 8 digits are enough. The client's key, the key
    /// that the service got, a key's label, or a word of that label work too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// If true, the header `Latchkey-Subject` has the `subject`, percent-encoded. Use it for a client's key,
    /// because proxies log addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject_in_header: Option<bool>,
    /// Only the entries of one bulk change. A `grouped` list has this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bulk_change: Option<String>,
    /// The first day, in UTC, such as `2026-11-01`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The last day, in UTC. All of this day is included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Lists only the latest entry of each bulk change, with `outcomes`. Exports ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grouped: Option<bool>,
    /// Only entries with numbers below this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub before: Option<u64>,
    /// Entries per page, 1 to 500; 100 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 500))]
    pub limit: Option<usize>,
}

/// Filters for the audit log's CSV file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct AuditCsvQuery {
    /// Only decisions of this actor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// If true, only people's decisions: no answers of services, no expiries, no sign-ins and no reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub people: Option<bool>,
    /// Only decisions with this action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub action: Option<Action>,
    /// Only decisions about this key, label or token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// If true, the header `Latchkey-Subject` has the `subject`, percent-encoded. Use it for a client's key,
    /// because proxies log addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject_in_header: Option<bool>,
    /// Only the decisions of one bulk change. A `grouped` list of the audit log has this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bulk_change: Option<String>,
    /// The first day, in UTC, such as `2026-11-01`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The last day, in UTC. All of this day is included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

impl From<AuditQuery> for AuditCsvQuery {
    fn from(query: AuditQuery) -> Self {
        Self {
            actor: query.actor,
            people: query.people,
            action: query.action,
            subject: query.subject,
            subject_in_header: query.subject_in_header,
            bulk_change: query.bulk_change,
            from: query.from,
            to: query.to,
        }
    }
}
