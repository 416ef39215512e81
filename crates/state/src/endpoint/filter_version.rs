//! Refuses the batches of a filter that is too old for this server.
//!
//! The server would misread such a filter without any error. For example, it could take an unknown
//! outcome for a failure that may be retried.

use std::time::Instant;

use latchkey_core::wire::TEXT_BYTES_MAX;
use latchkey_core::wire::state_v1::Gateway;
use parking_lot::Mutex;
use semver::Version;
use tracing::error;

use super::{CallError, is_time_to_log};

/// The oldest filter that this server understands: that of the last release.
pub(super) const FILTER_VERSION_MIN: Version = Version::new(0, 9, 0);

/// Fails if `gateway` has an older filter. Every release reports a version number, so any other
/// text is the name of somebody's own build, and is accepted.
pub(super) fn check(gateway: &Gateway) -> Result<(), CallError> {
    static LOGGED: Mutex<Option<Instant>> = Mutex::new(None);

    let Ok(version) = Version::parse(&gateway.filter_version) else { return Ok(()) };
    let release = Version::new(version.major, version.minor, version.patch);
    if release >= FILTER_VERSION_MIN {
        return Ok(());
    }

    let error = CallError::OldFilter(release);
    if is_time_to_log(&LOGGED) {
        let node: String = gateway.node.chars().take(TEXT_BYTES_MAX).collect();
        error!(gateway = ?node, "rejected a gateway: {}", error.detail());
    }
    Err(error)
}
