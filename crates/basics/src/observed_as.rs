//! What observe mode says about a request. Stores keep these names, and the admin API shows them.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// What a rule would have done with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum ObservedAs {
    /// The request repeats an earlier one, or pays its order again. The rule would have prevented that.
    Prevented,
    /// The request ran twice. The rule would have allowed that, because the first result was unknown.
    Allowed,
    /// The request is no known duplicate, but would have got an error because of an earlier request.
    Blocked,
    /// The request has a new key or none, and looks like a retry.
    Alike,
    /// The key was already used for a different request. The rule would have rejected the request.
    KeyReused,
    /// The rule would have rejected the request for another reason.
    Rejected,
}
