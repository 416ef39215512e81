//! Retry budgets.

use serde::{Deserialize, Serialize};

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
    /// Allowed retries for each first execution.
    pub ratio: f64,
    /// Retries a second that are always allowed.
    pub min_per_s: u32,
    /// First executions in the window.
    pub first_executions: u64,
    /// Retries that ran in the window.
    pub spent: u64,
    /// Retries that can run in the window.
    pub quota: u64,
    /// Retries that can still run.
    pub left: u64,
    /// Retries that this budget rejected in the last minute.
    pub shed_in_a_minute: u64,
}

/// The retry budgets that this server used in the last hour.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BudgetList {
    /// The budgets, sorted by rule and client. Budgets of whole rules come first.
    pub budgets: Vec<BudgetView>,
}
