//! Times in which an upstream failed, or Latchkey itself.

use serde::{Deserialize, Serialize};

use crate::keys::KeyQuery;
use crate::time::StoreTime;

/// Which outages are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct OutageQuery {
    /// Only outages of the last minutes, and those whose keys still wait. 1 to 1440, which is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 1440))]
    pub minutes: Option<u64>,
}

/// A time in which at least half of a rule's attempts failed, and at least ten.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Outage {
    /// The rule. Empty if gateways could not reach Latchkey, which they report when it is back.
    pub rule: String,
    /// When it began, in s since the Unix epoch, rounded down to 10 s.
    pub from_s: u64,
    /// When it ended, or when the last attempt failed, rounded up.
    pub to_s: u64,
    /// Whether it goes on. Only a success ends it.
    pub ongoing: bool,
    /// Whether it goes on only because no recovery was seen: attempts have stopped failing, but none has
    /// succeeded.
    #[serde(default)]
    pub is_quiet: bool,
    /// Attempts that the service answered with 429 or 5xx, or not at all.
    pub upstream_errors: u64,
    /// Requests that did not reach the service.
    pub not_sent: u64,
    /// Requests that ran as the first with their key.
    pub first_executions: u64,
    /// Retries that ran.
    pub re_executions: u64,
    /// Retries that a budget rejected.
    pub over_budget: u64,
    /// Its keys that wait for a retry.
    pub waiting: u64,
    /// Its keys that need a decision.
    pub stuck: u64,
    /// With `keys_until_us`, the period in which the last attempts of these keys began. `/keys` takes it as
    /// `from_us` and `until_us`. It begins after each older stuck key, and is None if no key is left.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub keys_from_us: Option<StoreTime>,
    /// The end of that period, in µs since the Unix epoch.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub keys_until_us: Option<StoreTime>,
    /// The ten clients with the most of these keys.
    pub clients: Vec<WaitingClient>,
    /// Whether the rule's budgets still reject retries. Once the outage is over, only clients that still retry
    /// its keys count.
    pub is_limited: bool,
    /// All of this in sentences.
    pub summary: Vec<String>,
}

/// A client with keys that an outage has left without a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WaitingClient {
    /// Its name.
    pub client: String,
    /// How many keys.
    pub keys: u64,
    /// When the oldest was first used, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub since_us: StoreTime,
    /// Whether it has retried one of them in the last two minutes. For rejected retries, this is a sample.
    pub is_retrying: bool,
}

/// The outages of the last 24 hours.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OutageList {
    /// Up to 20. Those that go on come first, then the latest.
    pub outages: Vec<Outage>,
    /// How many there are.
    pub total: usize,
}

impl Outage {
    /// The query for the keys that this outage has left open. `None` if there are none.
    #[must_use]
    pub fn keys_query(&self) -> Option<KeyQuery> {
        Some(KeyQuery {
            rule: Some(self.rule.clone()),
            from_us: Some(self.keys_from_us?),
            until_us: self.keys_until_us,
            ..KeyQuery::default()
        })
    }

    /// What was down and when. `clock` writes a time, which is in s since the Unix epoch.
    #[must_use]
    pub fn title(&self, clock: impl Fn(u64) -> String) -> String {
        let rule = &self.rule;
        let from = clock(self.from_s);
        let to = clock(self.to_s);
        match (rule.is_empty(), self.ongoing) {
            (true, _) => format!("Latchkey was unavailable until {to}"),
            (false, true) if self.is_quiet => {
                format!("No recovery seen: {rule} went down at {from}, and last failed at {to}")
            }
            (false, true) => format!("{rule} has been down since {from}"),
            (false, false) => format!("{rule} was down from {from} to {to}"),
        }
    }
}
