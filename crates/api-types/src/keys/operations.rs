//! Requests and results of operators' changes to keys, such as release (let the next retry run) and
//! resolve (record the result). Also validates the operator's reason, and limits the keys in a bulk
//! change.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};
#[cfg(feature = "openapi")]
use utoipa::openapi::schema::{Object, ObjectBuilder, Type};

use super::actions::KeyAction;
use super::doubts::{Doubt, DoubtKind};
use super::proposed_change::ProposedChange;
use super::responses::HeaderLine;
use super::summary::KeySummary;
use crate::Open;
use crate::audit::action::Action;

/// The most keys in one bulk operation.
pub const BULK_MAX: usize = 200;

/// The longest reason, in characters.
pub const REASON_MAX: usize = 500;

/// The version of a key that you saw. The server changes the key only if it is still the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SeenKey {
    /// The key's `fence`.
    #[cfg_attr(feature = "openapi", schema(format = "uint64", maximum = 18446744073709551615u64))]
    pub fence: u64,
    /// The key's `revision`.
    #[cfg_attr(feature = "openapi", schema(format = "uint64", maximum = 18446744073709551615u64))]
    pub revision: u64,
}

/// Lets the next retry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// The version of the key that you saw.
    pub seen: SeenKey,
    /// The key's `proposal_id` that you saw. If that has changed, your change does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<String>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
    /// Also if a request is running: the service may then process both.
    #[serde(default)]
    pub force: bool,
    /// The kinds of the key's `doubts` that you override. The audit log records them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<DoubtKind>,
}

/// Records the result. No retry runs from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Resolve {
    /// The version of the key that you saw.
    pub seen: SeenKey,
    /// The key's `proposal_id` that you saw. If that has changed, your change does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<String>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
    /// Also if a request is running: its own result is then rejected.
    #[serde(default)]
    pub force: bool,
    /// The status, 200 to 599.
    #[cfg_attr(feature = "openapi", schema(minimum = 200, maximum = 599))]
    pub status: u16,
    /// The response. Without one, retries get 409 `idempotency-replay-unavailable` with the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<SuppliedResponse>,
    /// The kinds of the key's `doubts` that you override. The audit log records them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<DoubtKind>,
}

/// A response that an operator supplies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SuppliedResponse {
    /// Header lines, with names in lower case. They may describe the result. Cookies, credentials,
    /// CORS, HTML, addresses on other hosts, and orders to browsers or proxies are rejected.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(max_items = 64))]
    pub headers: Vec<HeaderLine>,
    /// The body.
    #[serde(default)]
    pub body: String,
}

/// A change that waits for a second operator. To approve it, send the same change with its `id` as `proposal`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Proposal {
    /// Stands for all that the proposal says. Use it to approve, withdraw or decline exactly this one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// Who proposed it.
    pub actor: String,
    /// Their reason.
    pub reason: String,
    /// `release`, `resolve`, `forget` or `reopen`.
    pub action: Action,
    /// The version of the key that they saw.
    pub seen: SeenKey,
    /// Whether it also applies if a request is running.
    pub force: bool,
    /// The status to record.
    pub status: Option<u16>,
    /// The response to record. Only those who can change the key get it.
    pub response: Option<SuppliedResponse>,
    /// The kinds of doubts that they have overridden. The second operator has to override them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<DoubtKind>,
    /// Whether it lets a stored error run again. An approval then checks the other keys of the order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rerun: bool,
    /// For `reopen`: the upstream key of the try whose payment has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream_key: Option<String>,
}

/// Ends a proposal without changing its key. The response is the [`Proposal`] that has ended.
///
/// Its author sends this to `POST /keys/{identity}/proposal/withdraw`, and another operator to
/// `POST /keys/{identity}/proposal/decline`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct EndProposal {
    /// The `id` of the proposal that you saw. If a different one waits now, the response is 404.
    pub proposal: String,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
}

/// Deletes a finished key. The next request with it runs as a new one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Forget {
    /// The version of the key that you saw.
    pub seen: SeenKey,
    /// The key's `proposal_id` that you saw. If that has changed, your change does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<String>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
    /// The kinds of the key's `doubts` that you override. The audit log records them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<DoubtKind>,
}

/// Records the same result for several keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BulkResolve {
    /// The keys, at most 200.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 200))]
    pub keys: Vec<Selected>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
    /// Also if a request is running: its own result is then rejected.
    #[serde(default)]
    pub force: bool,
    /// The status, 200 to 599.
    #[cfg_attr(feature = "openapi", schema(minimum = 200, maximum = 599))]
    pub status: u16,
    /// The response. Without one, retries get 409 `idempotency-replay-unavailable` with the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<SuppliedResponse>,
    /// Only `still_working` is allowed: you know that the service has stopped working on all of these keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<DoubtKind>,
}

/// Releases several keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BulkRelease {
    /// The keys, at most 200.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 200))]
    pub keys: Vec<Selected>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = reason_schema))]
    pub reason: String,
    /// Also if a request is running: the service may then process both.
    #[serde(default)]
    pub force: bool,
    /// Only `still_working` is allowed: you know that the service has stopped working on all of these keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub despite: Vec<DoubtKind>,
}

/// A selected key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Selected {
    /// The key's identity: 64 hexadecimal digits.
    #[cfg_attr(feature = "openapi", schema(pattern = "^[0-9a-fA-F]{64}$"))]
    pub identity: String,
    /// The version of the key that you saw.
    pub seen: SeenKey,
    /// The key's `proposal_id` that you saw. If that has changed, your change does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<String>,
}

/// The result of an operation on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Operated {
    /// The key's identity.
    pub identity: String,
    /// The key's label, or else the key as it was before the change. Empty if it has neither.
    #[serde(default)]
    pub name: String,
    /// The outcome.
    #[cfg_attr(feature = "openapi", schema(value_type = OperationOutcome))]
    pub outcome: Open<OperationOutcome>,
    /// What the outcome means, in a sentence.
    pub detail: String,
    /// The key as it is now; none if it does not exist, or could not be read.
    pub key: Option<KeySummary>,
    /// The doubts that were not overridden. If there are any, the outcome is `refused`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<Doubt>,
    /// What Latchkey could not check before a release, in sentences.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The results of a bulk operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BulkOperated {
    /// In the order of the selection.
    pub results: Vec<Operated>,
}

/// The outcomes of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum OperationOutcome {
    /// The next retry runs.
    Released,
    /// It was already released.
    AlreadyReleased,
    /// The operator's result is recorded.
    Resolved,
    /// The key already had a result; nothing was changed.
    AlreadyCompleted,
    /// The key is deleted.
    Forgotten,
    /// The key stays for at least the days that you asked for.
    Kept,
    /// A request is running, and `force` was not given; nothing was changed.
    Live,
    /// A warning speaks against it, the key's state does not allow it, or its record is damaged; nothing was changed.
    Refused,
    /// The key has just changed, and can be deleted in a few seconds; nothing was changed.
    TooSoon,
    /// The key or its proposal has changed since it was seen; nothing was changed.
    Changed,
    /// The key does not exist.
    NotFound,
    /// The key's rule asks for a second person, who has to send the same change; nothing was changed.
    NeedsApproval,
    /// The store did not answer. The key may have been changed, or not.
    Unknown,
    /// The try counts as declined.
    Reopened,
    /// The try was reopened before, or has run again after a release; nothing was changed.
    AlreadyReopened,
    /// No order with this try was found, but a search can miss a new one; nothing was changed.
    NotFoundYet,
}

/// The reason in `text`, if it is valid: 1 to [`REASON_MAX`] characters on one line.
#[must_use]
pub fn reason(text: &str) -> Option<&str> {
    let text = text.trim();
    let length = text.chars().count();
    let is_valid = (1..=REASON_MAX).contains(&length) && !text.chars().any(char::is_control);
    is_valid.then_some(text)
}

#[cfg(feature = "openapi")]
pub(crate) fn reason_schema() -> Object {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .description(Some("Why, for the audit log; 1 to 500 characters."))
        .min_length(Some(1))
        .max_length(Some(REASON_MAX))
        // On one line, and more than spaces.
        .pattern(Some(concat!(
            r"^[^\u0000-\u001f\u007f-\u009f]*",
            r"[^\s\u0000-\u001f\u007f-\u009f]",
            r"[^\u0000-\u001f\u007f-\u009f]*$",
        )))
        .build()
}

impl Open<OperationOutcome> {
    /// An outcome of a newer version does not tell us whether the key was changed.
    #[must_use]
    pub fn or_unknown(self) -> OperationOutcome {
        self.known().unwrap_or(OperationOutcome::Unknown)
    }
}

// === impl Proposal ===

impl Proposal {
    /// What it does to the key. Reopening an order is no [`KeyAction`], and gives `Release`.
    #[must_use]
    pub fn key_action(&self) -> KeyAction {
        let name = <&str>::from(self.action);
        let action = KeyAction::ALL.into_iter().find(|action| action.name() == name);
        action.unwrap_or(KeyAction::Release)
    }

    /// What lists say about it.
    #[must_use]
    pub const fn change(&self) -> ProposedChange {
        let has_response = self.response.is_some();
        ProposedChange { action: self.action, status: self.status, has_response, force: self.force }
    }

    /// What it is about, in a sentence.
    #[must_use]
    pub fn sentence(&self) -> String {
        if let Some(upstream_key) = &self.upstream_key {
            return format!(
                "{} wants to reopen the order, because its try {upstream_key} has failed. Reason: \
                 {}",
                self.actor, self.reason
            );
        }

        format!("{} wants to {}. Reason: {}", self.actor, self.change().phrase(), self.reason)
    }

    /// The response as HTTP has it, if there is one.
    #[must_use]
    pub fn response_text(&self) -> Option<String> {
        let SuppliedResponse { headers, body } = self.response.as_ref()?;
        let lines: String =
            headers.iter().map(|header| format!("{}: {}\n", header.name, header.value)).collect();
        Some(format!("{lines}\n{body}"))
    }
}

// === impl SeenKey ===

impl SeenKey {
    /// The version of `key`.
    #[must_use]
    pub const fn of(key: &KeySummary) -> Self {
        Self { fence: key.fence, revision: key.revision }
    }
}

// === impl Selected ===

impl Selected {
    /// Selects `key` as you saw it.
    #[must_use]
    pub fn of(key: &KeySummary) -> Self {
        Self {
            identity: key.identity.clone(),
            seen: SeenKey::of(key),
            proposal: key.proposal_id.clone(),
        }
    }
}

// === impl Operated ===

impl Operated {
    /// What people call the key: its name, or else the start of its identity.
    #[must_use]
    pub fn shown_name(&self) -> &str {
        let start = self.identity.get(..12).unwrap_or(&self.identity);
        if self.name.is_empty() { start } else { &self.name }
    }
}

// === impl OperationOutcome ===

impl OperationOutcome {
    /// What people read.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Released => "Released",
            Self::AlreadyReleased => "Already released",
            Self::Resolved => "Resolved",
            Self::AlreadyCompleted => "Already completed",
            Self::Forgotten => "Deleted",
            Self::Kept => "Kept longer",
            Self::Live => "Skipped: still running",
            Self::Refused => "Refused",
            Self::TooSoon => "Skipped: it has just changed",
            Self::Changed => "Skipped: changed since you looked",
            Self::NotFound => "Key not found",
            Self::NeedsApproval => "Needs approval",
            Self::Unknown => "Result unknown: reload the key",
            Self::Reopened => "Reopened",
            Self::AlreadyReopened => "Already reopened",
            Self::NotFoundYet => "Order not found yet",
        }
    }

    /// The HTTP status: 200 if the key is as you wanted it, now or before.
    #[must_use]
    pub const fn status(self) -> u16 {
        match self {
            Self::Released
            | Self::AlreadyReleased
            | Self::Resolved
            | Self::AlreadyCompleted
            | Self::Forgotten
            | Self::Kept
            | Self::Reopened
            | Self::AlreadyReopened => 200,
            Self::Live
            | Self::Refused
            | Self::TooSoon
            | Self::Changed
            | Self::NeedsApproval
            | Self::NotFoundYet => 409,
            Self::NotFound => 404,
            Self::Unknown => 504,
        }
    }
}
