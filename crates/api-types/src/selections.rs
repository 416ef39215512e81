//! Changes to many selected keys, which a server makes in the background.

use serde::{Deserialize, Serialize};

use crate::keys::operations::{Selected, SuppliedResponse};

/// The most keys in one selection.
pub const SELECTION_MAX: usize = 50_000;

/// Starts the same change for many keys. It runs as a settlement without a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct StartSelection {
    /// The keys, at most 50,000.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 50000))]
    pub keys: Vec<Selected>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = crate::keys::operations::reason_schema))]
    pub reason: String,
    /// What to do to each key.
    pub change: SelectionChange,
}

/// What happens to each selected key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SelectionChange {
    /// Lets the next retry run.
    Release {
        /// Also if a request is running: the service may then process both.
        #[serde(default)]
        force: bool,
    },
    /// Records the same result.
    Resolve {
        /// Also if a request is running: its own result is then rejected.
        #[serde(default)]
        force: bool,
        /// The status, 200 to 599.
        status: u16,
        /// The response. Without one, retries get 409 `idempotency-replay-unavailable` with the status.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        response: Option<SuppliedResponse>,
    },
    /// Keeps the key longer.
    Keep {
        /// The key stays for at least this many days from now, 1 to 90.
        days: u32,
    },
}
