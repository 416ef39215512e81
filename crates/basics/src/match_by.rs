//! The names by which a line of a payment provider's file can mean a key.

use serde::{Deserialize, Serialize};

/// The name of a key that the file has.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MatchBy {
    /// The key's `label`.
    #[default]
    Label,
    /// The key that the client sent.
    Key,
    /// The `Idempotency-Key` that the service got. Prefer it: it names exactly one request.
    UpstreamKey,
}
