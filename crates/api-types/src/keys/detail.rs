//! A key as its own page shows it.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::doubts::KeyDoubts;
use super::operations::Proposal;
use super::orders::OrderTry;
use super::responses::StoredResponse;
use super::summary::{KeyState, KeySummary};
use crate::Open;
use crate::questions::KeyQuestions;
use crate::text::many;
use crate::time::StoreTime;

/// Introduces [`KeyDetail::missing_condition`].
pub const MISSING_CONDITION: &str = "The response leads to another host, so it fits no condition. \
    If that host is your own, add this to the rule's outcomes:";

/// A key with its history and its stored response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyDetail {
    /// The fields that lists have, too.
    #[serde(flatten)]
    pub summary: KeySummary,
    /// The first digits of the request's fingerprint, in hexadecimal.
    pub fingerprint_prefix: String,
    /// What the rule does if the outcome is unknown: `hold`, `ask` or `reexecute`. Once a server has stopped
    /// asking about the key, `ask` becomes `hold`.
    pub on_ambiguous: String,
    /// What the key has done for its order, by all of its attempts: `running`, `unknown`, `waits_for_retry`,
    /// `succeeded` or `declined`. A completed key can be `unknown`, if its refusal may be that of a duplicate.
    /// A key whose gateway is lost is `unknown`.
    #[serde(default)]
    pub standing: String,
    /// With the standing `succeeded`: whether the payment may still fail, as after a 202.
    #[serde(default)]
    pub is_pending: bool,
    /// What the service has answered about the key, also after a decision. None if no server has asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub questions: Option<KeyQuestions>,
    /// Why the key is left to a person although its rule or this server is set up for asking, in sentences.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_asking_because: Option<String>,
    /// The tries of an order, oldest first. An order keeps at most 1,200. Empty for a key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tries: Vec<OrderTry>,
    /// What Latchkey cannot check before a release, in sentences. Unlike a doubt, it refuses nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_note: Option<String>,
    /// If only the host in the response's `Location` kept a condition from fitting: the entry to add to the rule's
    /// `outcomes`, provided that this host is the service's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_condition: Option<String>,
    /// The key's history, oldest first.
    pub timeline: Vec<Happening>,
    /// How many retries got the key's outcome, or only its status. The count is approximate: other servers add
    /// theirs within seconds, a server that crashes or is overloaded loses some, and the count expires once the
    /// rule's retention has passed without a replay. None if the server keeps no statistics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replays: Option<u64>,
    /// When the last of those retries came, in µs since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub last_replayed_at_us: Option<StoreTime>,
    /// How many retries were rejected. For an order, this includes requests with other keys, as from a second
    /// tab. Other servers add theirs within seconds.
    #[serde(default)]
    pub rejected_retries: u64,
    /// How many different requests were rejected because they reused the key. They did not run.
    #[serde(default)]
    pub mismatches: u64,
    /// The parts in which the last of those requests has differed from the key's own, such as `body`.
    /// Empty if that is unknown.
    #[serde(default)]
    pub differences: Vec<String>,
    /// When the service has answered the latest attempt, or else is assumed to stop working on it, in
    /// µs since the Unix epoch.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub attempt_ended_by_us: StoreTime,
    /// When the last rejected request came, in µs since the Unix epoch.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub last_rejected_at_us: Option<StoreTime>,
    /// The stored response. None if there is no final result.
    pub response: Option<StoredResponse>,
    /// What speaks against each decision.
    #[serde(default)]
    pub doubts: KeyDoubts,
    /// A change that waits for a second operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proposal: Option<Proposal>,
    /// The store's time, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
}

/// An entry of a key's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Happening {
    /// When it happened, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub at_us: StoreTime,
    /// What happened.
    #[cfg_attr(feature = "openapi", schema(value_type = What))]
    pub what: Open<What>,
    /// The attempt's id, in hexadecimal. None if the entry is not about an attempt.
    pub execution: Option<String>,
    /// The attempt's fence.
    pub fence: Option<u64>,
    /// The operator. None if the entry is not about an operator's action.
    pub actor: Option<String>,
    /// Details, for example the gateway, the status, or the operator's reason and its result.
    pub detail: String,
    /// The same for people, if `detail` has the API's codes or says less.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentence: Option<String>,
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
    /// An answer of the service contradicts what was the key's result.
    Contradicted,
    /// An operator changed the key, or tried to.
    Operator,
}

impl Happening {
    /// What people read. That is `detail`, unless there is a `sentence`.
    #[must_use]
    pub fn text(&self) -> &str {
        self.sentence.as_deref().unwrap_or(&self.detail)
    }
}

impl KeyDetail {
    /// Whether the key has an outcome, but no response to replay.
    #[must_use]
    pub fn is_status_only(&self) -> bool {
        let Some(response) = &self.response else { return false };
        response.is_status_only || (self.summary.observed && !response.by_operator)
    }

    /// The count of replays, unless it is 0 for a key that has no response to replay.
    #[must_use]
    pub fn replays_to_show(&self) -> Option<u64> {
        let has_response = self.response.is_some() && !self.is_status_only();
        self.replays.filter(|replays| *replays > 0 || has_response)
    }

    /// Why retries got 409, for a key without a cause of its own. `None` if none did.
    #[must_use]
    pub fn why_rejected(&self) -> Option<&'static str> {
        let key = &self.summary;
        let is_resolved = self.response.as_ref().is_some_and(|response| response.by_operator);
        if key.observed && key.state == KeyState::Completed && !is_resolved {
            return Some(
                "The request ran while its rule only observed, so retries cannot get a replay.",
            );
        }
        if key.last_status == Some(409) && !is_resolved {
            return Some("Your service itself answered 409.");
        }

        // An order also rejects requests after its result, and so does a session.
        if !key.is_plain() || self.rejected_retries == 0 {
            return None;
        }
        let is_running_or_done =
            key.state == KeyState::InProgress || key.state == KeyState::Completed;
        Some(if key.attempt == 1 && is_running_or_done && !is_resolved {
            "Retries were rejected because the first request had not finished yet."
        } else {
            "Retries were rejected while the key had no result. The timeline has its attempts."
        })
    }

    /// How many requests for this order were stopped, in sentences. `None` for a key, and if there were none.
    #[must_use]
    pub fn stopped_requests(&self) -> Option<String> {
        let stopped = self.rejected_retries + self.mismatches;
        if !self.summary.is_order || stopped == 0 {
            return None;
        }

        Some(format!(
            "Latchkey stopped {} for this order, such as a retry or one from a second tab.",
            many(stopped, "other request")
        ))
    }
}

impl What {
    /// What people read.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Claimed => "Started",
            Self::Renewed => "Still running",
            Self::Suspected => "May have run twice",
            Self::Retryable => "Waiting for retry",
            Self::Held => "Needs decision",
            Self::Completed => "Completed",
            Self::Contradicted => "Result contradicted",
            Self::Operator => "Operator",
        }
    }
}
