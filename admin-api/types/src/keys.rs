//! Keys, as operators see them.

pub mod actions;
pub mod doubts;
pub mod list;
pub mod operations;
pub mod retention;

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

/// The state of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum KeyState {
    /// The request is running.
    InProgress,
    /// The gateway that ran the request stopped renewing its lease.
    Lost,
    /// The next retry runs.
    Retryable,
    /// The key has no attempts left. Retries are rejected until you release it.
    Exhausted,
    /// The outcome is unknown. Retries are rejected until you release or resolve the key.
    Held,
    /// The key has its final result. Retries get the stored response.
    Completed,
}

/// Why an attempt ended without a final result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Cause {
    /// The gateway stopped renewing its lease.
    GatewayLost,
    /// The upstream did not respond in time, or the connection to it ended.
    NoResponse,
    /// The upstream returned an error status that leaves the result open.
    ErrorStatus,
    /// The request did not reach the upstream.
    NotSent,
}

/// A key in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeySummary {
    /// The key's name in the store: SHA-256 of namespace, client and key, in hexadecimal.
    pub identity: String,
    /// The deployment's namespace.
    pub namespace: String,
    /// The rule of the first request with this key.
    pub rule: String,
    /// The client's name. Empty for anonymous clients.
    pub client: String,
    /// The key that the client sent. Empty once the key is completed.
    pub key: String,
    /// Your own number for the operation, from the rule's `label`. Empty if it has none.
    #[serde(default)]
    pub label: String,
    /// The `Idempotency-Key` that the upstream gets.
    pub upstream_key: String,
    /// Method and path of the request. Empty if the rule does not store them.
    pub request: String,
    /// The latest request's id in logs and traces. Empty if it has none.
    pub request_id: String,
    /// The state.
    pub state: KeyState,
    /// Why the last attempt ended without a result. None while it runs, and after a release.
    pub cause: Option<Cause>,
    /// Whether the key needs you: it is held, lost, exhausted, or running for too long.
    pub stuck: bool,
    /// Who has proposed a change that waits for a second operator. Lists have it for stuck keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposed_by: Option<String>,
    /// Whether the request may have run twice.
    pub suspected_duplicate: bool,
    /// The number of the latest execution, from 1.
    pub attempt: u32,
    /// Executions that may have reached the upstream since the last release.
    pub sent: u32,
    /// The maximum of `sent`. Further retries are rejected.
    pub attempts_max: u32,
    /// The gateway that runs the request, or was the last to do so.
    pub gateway: String,
    /// The last status that the upstream returned. None if it has not returned any.
    pub last_status: Option<u16>,
    /// When the key was first used, in µs since the Unix epoch.
    pub created_at_us: u64,
    /// When the key last changed, in µs since the Unix epoch.
    pub changed_at_us: u64,
    /// When the key expires, in µs since the Unix epoch. After that, a retry runs as a new request.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(required))]
    pub expires_at_us: u64,
    /// If you resolve the key, retries get your result for at least this long, in µs.
    #[serde(default)]
    pub resolved_retention_us: u64,
    /// The time left until the lease ends, in µs. None if no request is running.
    pub lease_left_us: Option<u64>,
    /// After a timeout: until when a gateway listens for the upstream's late answer, in µs since the
    /// Unix epoch. The upstream may still be working. None if no gateway listens.
    #[serde(default)]
    pub listening_until_us: Option<u64>,
    /// A number that increases with every claim. Send it with a change, in `seen`.
    pub fence: u64,
    /// A number that increases with every change of the key, except renewals. Send it with a
    /// change, in `seen`.
    pub revision: u64,
    /// Deprecated: use `key`. Its first characters.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(deprecated, required))]
    pub key_prefix: String,
}

/// A key with its history and its stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyDetail {
    /// The fields that lists have, too.
    #[serde(flatten)]
    pub summary: KeySummary,
    /// The first digits of the request's fingerprint, in hexadecimal.
    pub fingerprint_prefix: String,
    /// What the rule does if the outcome is unknown: `hold` or `reexecute`.
    pub on_ambiguous: String,
    /// The key's history, oldest first.
    pub timeline: Vec<Happening>,
    /// How many retries were rejected. Other servers add theirs within seconds.
    #[serde(default)]
    pub rejected_retries: u64,
    /// How many different requests were rejected because they reused the key. They did not run.
    #[serde(default)]
    pub mismatches: u64,
    /// When the last rejected request came, in µs since the Unix epoch.
    #[serde(default)]
    pub last_rejected_at_us: Option<u64>,
    /// The stored response. None if there is no final result.
    pub response: Option<StoredResponse>,
    /// What speaks against each decision.
    #[serde(default)]
    pub doubts: doubts::KeyDoubts,
    /// A change that waits for a second operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<operations::Proposal>,
    /// The store's time, in µs since the Unix epoch.
    pub now_us: u64,
    /// Deprecated: use `upstream_key`.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(deprecated, required))]
    pub derived_key: String,
}

/// An entry of a key's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Happening {
    /// When it happened, in µs since the Unix epoch.
    pub at_us: u64,
    /// What happened.
    pub what: What,
    /// The execution's id, in hexadecimal. None if the entry is not about an execution.
    pub execution: Option<String>,
    /// The execution's fence.
    pub fence: Option<u64>,
    /// The operator. None if the entry is not about an operator's action.
    pub actor: Option<String>,
    /// Details, for example the gateway, the status, or the operator's reason and its result.
    pub detail: String,
}

/// The kinds of [`Happening`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum What {
    /// A request started to run.
    Claimed,
    /// The gateway renewed the lease of the running request.
    Renewed,
    /// The request may have run twice.
    Suspected,
    /// The last attempt ended, and the next retry runs.
    Retryable,
    /// The outcome is unknown, and the key needs a decision.
    Held,
    /// The final result was stored.
    Completed,
    /// An operator changed the key, or tried to.
    Operator,
}

/// A stored response. To read it, you need the client's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoredResponse {
    /// The HTTP status.
    pub status: u16,
    /// The length of the encrypted response, in bytes.
    pub bytes: u64,
    /// Whether an operator recorded this response.
    pub by_operator: bool,
}

/// A header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct HeaderLine {
    /// The name, in lower case.
    #[cfg_attr(feature = "openapi", schema(pattern = "^[!#$%&'*+.^_`|~0-9a-z-]+$"))]
    pub name: String,
    /// The value. Bytes that are not UTF-8 are replaced.
    pub value: String,
}

/// Opens a stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OpenResponse {
    /// The key that the client sent.
    pub key: String,
}

/// What is in a stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OpenedResponse {
    /// The headers. Values that may contain secrets are redacted.
    pub headers: Vec<HeaderLine>,
    /// The body. None if only the status and `Location` were stored.
    pub body: Option<StoredBody>,
}

/// The body of a stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StoredBody {
    /// The media type. None if the response has no `Content-Type`.
    pub content_type: Option<String>,
    /// The redacted text. None if the body is compressed or not UTF-8.
    pub text: Option<String>,
    /// The length of the whole body, in bytes.
    pub bytes: u64,
    /// Whether `text` has only the beginning of the body.
    pub truncated: bool,
}

/// Whether `text` can be a key's identity: 64 hexadecimal digits.
#[must_use]
pub fn is_identity(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

// === impl KeyState ===

impl KeyState {
    /// The name that people see, in the dashboard and on the command line.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::InProgress => "Running",
            Self::Lost => "Gateway lost",
            Self::Retryable => "Waiting for retry",
            Self::Exhausted => "Out of attempts",
            Self::Held => "Needs decision",
            Self::Completed => "Completed",
        }
    }
}

// === impl Cause ===

impl Cause {
    /// The name that people see.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::GatewayLost => "Gateway lost",
            Self::NoResponse => "No response",
            Self::ErrorStatus => "Error status",
            Self::NotSent => "Not sent",
        }
    }
}

// === impl KeySummary ===

impl KeySummary {
    /// What people call it: its label, the client's key, or else the start of its identity.
    #[must_use]
    pub fn name(&self) -> &str {
        let start = self.identity.get(..12).unwrap_or(&self.identity);
        [&self.label, &self.key].into_iter().find(|it| !it.is_empty()).map_or(start, String::as_str)
    }

    /// What happened to the last attempt, in a sentence.
    #[must_use]
    pub fn why(&self) -> Option<String> {
        let status = self.last_status.map_or_else(String::new, |status| format!(" {status}"));
        Some(match self.cause? {
            Cause::GatewayLost if self.gateway.is_empty() => {
                "The gateway stopped while the request was running.".to_owned()
            }
            Cause::GatewayLost => {
                format!("The gateway {} stopped while the request was running.", self.gateway)
            }
            Cause::NoResponse if self.listening_until_us.is_some() => {
                "The request was sent, and the upstream did not respond in time.".to_owned()
            }
            Cause::NoResponse => {
                "The request was sent, but the upstream did not respond.".to_owned()
            }
            Cause::ErrorStatus => {
                format!("The upstream returned{status} after it got the request.")
            }
            Cause::NotSent => "The request did not reach the upstream.".to_owned(),
        })
    }
}
