//! Encodes and decodes a key's standing, such as running, succeeded or declined, in the server's
//! replies.

use super::checks::optional_status;
use super::state_v1 as wire;
use crate::record::key_standing::{KeyStanding, Standing};

/// Adds the key's standing, such as running or succeeded, and its HTTP status to `result`.
#[must_use]
pub fn with_key_standing(result: wire::Result, key: Option<KeyStanding>) -> wire::Result {
    let Some(KeyStanding { standing, status }) = key else { return result };
    let standing = match standing {
        Standing::Running => wire::Standing::Running,
        Standing::Unknown => wire::Standing::Unknown,
        Standing::WaitsForRetry => wire::Standing::WaitsForRetry,
        Standing::Succeeded => wire::Standing::Succeeded,
        Standing::Declined => wire::Standing::Declined,
    };
    wire::Result { standing: standing.into(), key_status: status.map_or(0, u32::from), ..result }
}

/// Reads the key's standing, such as running or succeeded. `None` if the server has sent none.
pub(super) fn decode_key_standing(result: &wire::Result) -> Option<KeyStanding> {
    let standing = match result.standing() {
        wire::Standing::Unspecified => return None,
        wire::Standing::Running => Standing::Running,
        wire::Standing::Unknown => Standing::Unknown,
        wire::Standing::WaitsForRetry => Standing::WaitsForRetry,
        wire::Standing::Succeeded => Standing::Succeeded,
        wire::Standing::Declined => Standing::Declined,
    };
    Some(KeyStanding { standing, status: optional_status(result.key_status).ok()? })
}
