//! What the dashboard's first page shows.

pub mod rules;
pub mod setup;
pub mod status;

use serde::{Deserialize, Serialize};

use crate::budgets::BudgetList;
use crate::duplicates::Unchecked;
use crate::gateways::Fleet;
use crate::keys::stored_errors::ReplayedError;
use crate::observations::ObservationList;
use crate::outages::OutageList;
use crate::refused_events::RefusedEventList;
use crate::statistics::{Savings, Statistics};

/// The responses of several endpoints.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Overview {
    /// Whether you must act. It does not depend on the query.
    #[serde(default)]
    pub status: status::Status,
    /// What the query asks for.
    pub statistics: Statistics,
    /// The sums of all gateways.
    pub gateways: Fleet,
    /// The budget that rejects the most, and the totals.
    pub budgets: BudgetList,
    /// Those of the query's rule and client in the last day, with the latest 50 requests.
    pub observations: ObservationList,
    /// The requests that may have run twice, and that nobody has checked yet.
    #[serde(default)]
    pub duplicates: Unchecked,
    /// The refused events.
    pub refused: RefusedEventList,
    /// The stored errors and redirects that clients got again in the last hour, the most frequent first. At most 10.
    #[serde(default)]
    pub replayed_errors: Vec<ReplayedError>,
    /// Those of the query's minutes, but at least of the last hour, and at most of the last day.
    pub outages: OutageList,
    /// The retries that did not run again.
    pub savings: Savings,
    /// Up to 10 rules with keys that need a decision because the rule says `ask`, and this server has no address for it.
    #[serde(default)]
    pub rules_without_address: Vec<String>,
}
