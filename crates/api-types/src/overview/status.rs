//! Tells an operator whether to act. A finding is a problem that needs a person, and a note is only
//! information. The overview, notifications and `latchkey status` all show this same status.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::rules::{MissRow, RuleRow};

/// What needs a person, and what else is worth knowing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Status {
    /// Whether there are any `findings`.
    pub must_act: bool,
    /// What needs a person, the worst first. Each pair of a kind and a rule is there at most once.
    pub findings: Vec<Finding>,
    /// What needs nobody, such as an outage that has ended.
    pub notes: Vec<Finding>,
    /// How many requests have succeeded lately, and when the last one did, in words.
    #[serde(default)]
    pub evidence: String,
    /// One row for each rule.
    #[serde(default)]
    pub rules: Vec<RuleRow>,
    /// Why requests were not guarded, the most frequent first. At most 20 paths are named for a rule.
    #[serde(default)]
    pub misses: Vec<MissRow>,
}

/// One line of a [`Status`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Finding {
    /// What it is about.
    pub kind: FindingKind,
    /// The rule that it concerns. Empty if it concerns no single rule.
    #[serde(default)]
    pub rule: String,
    /// Whether a request may have run twice, or requests are failing now.
    pub is_urgent: bool,
    /// What has happened, with times in UTC.
    pub text: String,
    /// What to do, in sentences. Empty in a note.
    pub remedy: String,
    /// The dashboard's page with the details, below the base path.
    pub page: String,
    /// The times in `text`, in s since the Unix epoch.
    pub times_s: Vec<u64>,
}

/// What a [`Finding`] is about. Later versions can add kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum FindingKind {
    /// The store has lost data, and nobody has acknowledged that.
    DataLoss,
    /// Requests may have run twice, and nobody has checked them.
    SuspectedDuplicates,
    /// A rule's service is down, or was.
    Outage,
    /// Gateways could not reach Latchkey, or this server cannot write to the store.
    Unavailable,
    /// An address for questions has given no valid answer for a minute.
    UnansweredQuestions,
    /// Keys need a decision.
    StuckKeys,
    /// Changes wait for a second operator.
    Proposals,
    /// Events did not reach the service.
    RefusedEvents,
    /// Many clients have got one stored error that is no decline.
    StoredErrors,
    /// A rule says `ask`, and the server has no address for it.
    MissingAddress,
    /// Retry budgets reject retries.
    SpentBudgets,
    /// Many requests get 409, because their key is still running. Only a note.
    Conflicts,
    /// A gateway has fallen silent, none calls the server, or the gateways differ.
    Gateways,
    /// Rules that only observe have seen requests run twice.
    ObservedDuplicates,
    /// A rule's or a client's requests fail.
    Errors,
    /// Requests that pass unguarded have taken the place of guarded ones.
    Unguarded,
    /// The store may lose keys, or the server cannot verify that it keeps them.
    StoreAtRisk,
    /// No request was guarded lately. Only a note.
    Idle,
    /// Rules only observe. Only a note.
    Observing,
    /// Nobody has seen the end of a session's request. Only a note.
    UnseenSessions,
    /// A kind that only a later version knows.
    #[serde(other)]
    Other,
}

/// A time as the `text` of a [`Finding`] has it: `14:02:10 UTC`.
#[must_use]
pub fn clock(at_s: u64) -> String {
    format!("{:02}:{:02}:{:02} UTC", at_s / 3_600 % 24, at_s / 60 % 60, at_s % 60)
}

impl Status {
    /// What people read if there is no finding.
    #[must_use]
    pub fn calm_headline(&self) -> String {
        match self.evidence.as_str() {
            "" => "No problem seen".to_owned(),
            evidence => format!("No problem seen: {evidence}"),
        }
    }
}

impl Finding {
    /// Its text, with each time as `local_clock` writes it.
    #[must_use]
    pub fn text_with(&self, local_clock: fn(u64) -> String) -> String {
        let mut text = self.text.clone();
        for &at_s in &self.times_s {
            text = text.replace(&clock(at_s), &local_clock(at_s));
        }
        text
    }
}
