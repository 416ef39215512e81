//! API types to list and raise retry budgets, which limit how many retries reach a service in a
//! window of time.

use serde::{Deserialize, Serialize};

use crate::time::StoreTime;

/// Which budgets are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
pub struct BudgetQuery {
    /// Budgets per page, 1 to 1024, which is the default. With it, those that reject the most come first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 1024))]
    pub limit: Option<usize>,
    /// The page, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 20_000))]
    pub page: Option<usize>,
    /// Only the budgets of this rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// Only the budgets of this client, and so none of a whole rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

/// Raises the budgets of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RaiseBudget {
    /// The rule, in all namespaces.
    pub rule: String,
    /// How many more retries a second each budget allows, up to 10,000. 0 ends a raise.
    #[cfg_attr(feature = "openapi", schema(maximum = 10_000))]
    pub per_s: u32,
    /// For how long, 1 to 1440.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 1440))]
    pub minutes: u32,
    /// Why. The audit log has it.
    #[cfg_attr(feature = "openapi", schema(min_length = 1))]
    pub reason: String,
}

/// What an operator has added to a budget.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BudgetRaise {
    /// Retries a second.
    pub per_s: u32,
    /// When it ends, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub until_us: StoreTime,
}

/// A retry budget in its current window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BudgetView {
    /// The deployment's namespace.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The client. None if all clients of the rule share the budget.
    pub client: Option<String>,
    /// The length of the window, in s.
    pub window_s: u32,
    /// Allowed retries for each first attempt.
    pub ratio: f64,
    /// Retries a second that are always allowed.
    pub min_per_s: u32,
    /// First attempts in the window.
    pub first_executions: u64,
    /// Retries that ran in the window.
    pub spent: u64,
    /// Retries that can run in the window, including those that ran.
    pub quota: u64,
    /// Retries that can still run.
    pub left: u64,
    /// Retries of this rule or client that ran in the last minute.
    #[serde(default)]
    pub allowed_in_a_minute: u64,
    /// Retries that this budget rejected in the last minute.
    pub shed_in_a_minute: u64,
    /// What an operator has added to `min_per_s`. `quota` includes it.
    #[serde(default)]
    pub raise: Option<BudgetRaise>,
}

/// The retry budgets that were used in the last day.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BudgetList {
    /// The budgets, sorted by rule and client. Budgets of whole rules come first.
    pub budgets: Vec<BudgetView>,
    /// How many there are on all pages. A server lists up to 20,000 clients a day.
    #[serde(default)]
    pub total: usize,
    /// How many of them rejected retries in the last minute.
    #[serde(default)]
    pub rejecting: usize,
}
