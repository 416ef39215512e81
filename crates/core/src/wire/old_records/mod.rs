//! Reads the records that earlier releases have stored.
//!
//! | file | reads | stored by |
//! |---|---|---|
//! | `first_format` | Records whose outcome is not encrypted. A server migrates them. | The first release |
//! | `attempts` | Records without a list of attempts, or with wrong fates in it. | Up to 0.5.0 |
//! | `results` | Final results without their kind. | Up to 0.5.0 |
//! | `observed` | The placeholders that observe mode stored instead of records. | Up to 0.5.0 |
//!
//! The last three convert a record when it is used, so they need no scan of the store, and they also
//! cover restores and copies. Today's records need `attempts` too: they omit a list that follows
//! from their state. `request::old_keys` finds keys under their old names and fingerprints.

pub(super) mod attempts;
mod first_format;
mod observed;
pub(super) mod results;

pub use first_format::FirstRecord;

use super::record_v1 as wire;

/// The first bytes of records up to 0.9.0, besides today's. They all have today's message.
pub(super) const FORMATS: [u8; 3] = [1, 2, 3];

/// The name of a record's gateway. The first releases stored it inside the `InProgress` state.
pub(super) fn gateway(gateway: String, state: Option<&wire::record::State>) -> String {
    match state {
        Some(wire::record::State::InProgress(state)) if gateway.is_empty() => state.gateway.clone(),
        Some(_) | None => gateway,
    }
}
