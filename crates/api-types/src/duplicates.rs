//! API types for the list that operators check for double payments: requests that may have run
//! twice, and retries that ran after an operator had released (unblocked) their key.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::Open;
use crate::time::StoreTime;

/// Why a request may have run twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum DuplicateCause {
    /// A retry ran after an attempt whose outcome is unknown.
    UnknownOutcome,
    /// A retry ran after the gateway of an attempt was lost.
    GatewayLost,
    /// An attempt got its response after it had lost the key.
    LateResponse,
    /// The service answered "done" after the key had run again, was deleted, or was resolved as failed.
    LateDone,
    /// Another key has paid the same order. After the service's "done", that key may also be running.
    OrderPaidTwice,
    /// An answer of the service contradicts what was the key's result, or its own "not done". A client may
    /// have heard the wrong result.
    Contradiction,
    /// The request ran again because the store had lost its key.
    DataLoss,
    /// A retry ran after an operator's release.
    Release,
    /// A retry ran after the service had answered "not done".
    NotDone,
    /// A retry ran, and its rule is open to unauthenticated senders and has reached its daily limit of entries. For up to a
    /// day, the rule's further retries are only in the server's log.
    DailyLimit,
}

impl DuplicateCause {
    /// The cause, for people.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::UnknownOutcome => "Retried after an unknown outcome",
            Self::GatewayLost => "Retried after its gateway was lost",
            Self::LateResponse => "An earlier attempt responded late",
            Self::LateDone => "The service said done after another decision",
            Self::OrderPaidTwice => "Another key has the same label or order",
            Self::Contradiction => "The service contradicted the result",
            Self::DataLoss => "The store lost the key",
            Self::Release => "Retried after a release",
            Self::NotDone => "Retried after the service said not done",
            Self::DailyLimit => "Daily limit reached: more retries are in the server's log",
        }
    }
}

/// A request that may have run twice. The entry stays as long as the audit log, also after its key has expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DuplicateEntry {
    /// The entry's id.
    pub id: String,
    /// The key's identity.
    pub identity: String,
    /// The key's namespace.
    pub namespace: String,
    /// The key's rule.
    pub rule: String,
    /// The key's client.
    pub client: String,
    /// The key's label. Empty if it has none.
    pub label: String,
    /// The key that the service got.
    pub upstream_key: String,
    /// The id of the latest attempt in the gateway's log.
    pub request_id: String,
    /// Under `one_at_a_time`: the id of the session's request whose outcome is unknown. It began at `created_at_us`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_request_id: Option<String>,
    /// When the key was first used, in µs since the Unix epoch. After a loss of data, its first use since then.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub created_at_us: StoreTime,
    /// When the second attempt began, or when the late answer came, in µs since the Unix epoch.
    /// It equals `created_at_us` if no success has followed a session's unknown outcome.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub at_us: StoreTime,
    /// Why the request may have run twice.
    #[cfg_attr(feature = "openapi", schema(value_type = DuplicateCause))]
    pub cause: Open<DuplicateCause>,
    /// Who has checked the entry, if anybody has.
    pub check: Option<DuplicateCheck>,
    /// Whether the request ran while its rule only observed. The service then got the client's own key.
    #[serde(default)]
    pub observed: bool,
    /// Whether Envoy itself has sent a guarded request again. `latchkey check` names the route that allows it.
    #[serde(default)]
    pub resent: bool,
}

impl DuplicateEntry {
    /// Whether this is a session's request with an unknown outcome, and no success has followed.
    #[must_use]
    pub fn is_single_request(&self) -> bool {
        // Such an entry has no second attempt, so both of its times are equal.
        self.cause == DuplicateCause::UnknownOutcome
            && !self.observed
            && !self.resent
            && self.at_us == self.created_at_us
    }

    /// The cause, for people.
    #[must_use]
    pub fn cause_label(&self) -> &'static str {
        match self.cause.known() {
            _ if self.resent => "Envoy sent the request again",
            Some(DuplicateCause::OrderPaidTwice) if self.observed => {
                "Observe mode: the order succeeded again"
            }
            Some(DuplicateCause::UnknownOutcome) if self.observed => {
                "Observe mode: the client or Envoy retried"
            }
            Some(DuplicateCause::UnknownOutcome) if self.earlier_request_id.is_some() => {
                "A session succeeded after an unknown outcome"
            }
            _ if self.is_single_request() => "A session's request may have paid",
            _ => self.cause.text(DuplicateCause::label),
        }
    }
}

/// An operator's word that they have looked into an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DuplicateCheck {
    /// The operator.
    pub actor: String,
    /// When, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub at_us: StoreTime,
    /// What the operator has found.
    pub note: String,
}

/// A page of entries, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DuplicatePage {
    /// Up to 100 entries. A page can be empty and still have a next page.
    pub entries: Vec<DuplicateEntry>,
    /// Use it as `before` to get the next page. None on the last page.
    pub next: Option<String>,
    /// How many entries are left out, because they are damaged or a newer version wrote them.
    pub unreadable: u64,
}

/// Filters for the entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct DuplicateQuery {
    /// `true` for only the retries that ran after a release, `false` for only the others. Without it, a page
    /// has only the others, and a CSV file has both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_release: Option<bool>,
    /// Only entries that are checked, or only those that are not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<bool>,
    /// Only entries with this label, client, rule or upstream key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<String>,
    /// The first day, in UTC, such as `2026-11-01`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The last day, in UTC. All of this day is included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Only entries that are older than the entry with this id. CSV files ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
}

/// Marks entries as checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CheckDuplicates {
    /// The ids of 1 to 200 entries.
    pub ids: Vec<String>,
    /// What you have found. It becomes the entries' note, and goes to the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = crate::keys::operations::reason_schema))]
    pub reason: String,
}

/// The result of [`CheckDuplicates`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CheckedDuplicates {
    /// The entries that have your note now.
    pub checked: Vec<DuplicateEntry>,
    /// The entries that were checked before. They keep their first note.
    pub checked_before: Vec<DuplicateEntry>,
}

/// How many requests may have run twice, and were not checked yet. Retries after a release do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Unchecked {
    /// How many.
    pub count: u64,
    /// Whether there may be more, because only the newest 5,000 entries were read.
    pub is_cut: bool,
}
