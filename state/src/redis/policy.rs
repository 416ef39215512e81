//! Redis must not drop entries to make room, and should keep them in a crash.

use std::sync::Once;

use super::connection::Connection;
use crate::StoreError;

const NEEDED: &str = "noeviction";

/// Refuses a server with another eviction policy.
pub(super) async fn check(server: &Connection) -> Result<(), StoreError> {
    // Managed services that forbid CONFIG allow INFO.
    let answer = server.send(&redis::cmd("INFO")).await;
    if let Err(error) = &answer
        && (error.is_io_error() || matches!(error.code(), Some("NOAUTH")))
    {
        return Err(server.explain(error));
    }
    let info = answer.ok().and_then(|info| redis::from_redis_value::<String>(info).ok());
    let (info, address) = (info.unwrap_or_default(), server.address());
    if field(&info, "aof_enabled") == Some("0") {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!(
                %address,
                "Redis has no append-only file, so requests can run again after it crashes. Run \
                 `CONFIG SET appendonly yes` before you change its configuration file, or it starts empty"
            );
        });
    }
    match field(&info, "maxmemory_policy") {
        Some(NEEDED) => Ok(()),
        Some(policy) => Err(StoreError::Unfit(format!(
            "Redis at {address} has the maxmemory-policy `{policy}`, which deletes keys when memory \
             is full. Set it to `{NEEDED}`"
        ))),
        None => {
            tracing::warn!(
                %address,
                "cannot read the maxmemory-policy of Redis. Check that it is `{NEEDED}`"
            );
            Ok(())
        }
    }
}

/// A value in the answer to `INFO`.
pub(super) fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
