//! Rows of the overview that show whether each rule protects its traffic: its requests of the last
//! 15 minutes, and its misses, which are requests that almost matched the rule and passed
//! unguarded.

use serde::{Deserialize, Serialize};

use crate::statistics::Outcomes;

/// One rule's requests of the last 15 minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RuleRow {
    /// The rule. Empty for the requests that come close to no rule.
    pub rule: String,
    /// `enforce`, `observe`, or `mixed` during a rollout. Empty if no live gateway of this server has the rule.
    pub mode: String,
    /// What the clients of guarded requests got.
    pub outcomes: Outcomes,
    /// Requests that the rule only observed.
    pub observed: u64,
    /// Requests that came close to the rule, and were not guarded.
    pub missed: u64,
    /// When a client last got a success, to 10 s, in s since the Unix epoch. None if none did in the last day.
    pub last_success_s: Option<u64>,
}

/// The requests of the last 15 minutes that have missed a rule in one way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MissRow {
    /// The rule that comes close. Empty if none does.
    pub rule: String,
    /// `method`, `host`, `path`, `condition`, `undecided_body`, `no_session`, `no_key`, `no_client` or `no_server`.
    /// Later versions can add reasons.
    pub reason: String,
    /// The reason in words.
    pub why: String,
    /// The method, and the path without its ids. Empty for all rare paths together, and if the rule stores no requests.
    pub request: String,
    /// The number of requests.
    pub requests: u64,
}
