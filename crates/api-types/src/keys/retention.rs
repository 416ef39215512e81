//! When stuck keys expire, and how operators keep them longer.
//!
//! After a key has expired, its next retry runs as a new request. So lists warn before that.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::operations::{SeenKey, Selected};
use super::summary::KeySummary;
use crate::time::DAY;
use crate::time::{HOUR, MINUTE, StoreTime};

/// The most days for which one request keeps a key. You can ask again later.
pub const KEEP_DAYS_MAX: u32 = 90;

/// The days that the command line and the dashboard suggest.
pub const KEEP_DAYS_DEFAULT: u32 = 30;

/// Lists warn of a stuck key that expires within this time. Seven days cover a long weekend.
pub const EXPIRY_WARNING: Duration = Duration::from_hours(7 * 24);

/// Keeps a stuck key longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Keep {
    /// The version of the key that you saw.
    pub seen: SeenKey,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = super::operations::reason_schema))]
    pub reason: String,
    /// The key stays for at least this many days from now, 1 to 90. It never expires earlier than before.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 90))]
    pub days: u32,
}

/// Keeps several stuck keys longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct BulkKeep {
    /// The keys, at most 200.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 200))]
    pub keys: Vec<Selected>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = super::operations::reason_schema))]
    pub reason: String,
    /// Each key stays for at least this many days from now, 1 to 90.
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 90))]
    pub days: u32,
}

/// What the audit log keeps of a key that expired undecided, so that you can still ask your provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExpiredKey {
    /// The client's name. Empty for anonymous clients.
    pub client: String,
    /// The key's rule.
    pub rule: String,
    /// The `Idempotency-Key` that the service got.
    pub upstream_key: String,
    /// The latest request's id in logs and traces. Empty if it has none.
    pub request_id: String,
    /// When the key was first used, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub created_at_us: StoreTime,
}

impl KeySummary {
    /// A warning such as "expires in 2 days", if the key is stuck and expires within
    /// [`EXPIRY_WARNING`] of `now`.
    #[must_use]
    pub fn expiry_warning(&self, now: StoreTime) -> Option<String> {
        if !self.stuck {
            return None;
        }

        let left = self.expires_at_us.since(now);
        if left > EXPIRY_WARNING {
            return None;
        }
        if left < MINUTE {
            return Some("expires now".to_owned());
        }
        Some(format!("expires in {}", rounded_down(left)))
    }
}

/// A duration in words, such as "2 days". It never promises more time than there is.
#[must_use]
pub fn rounded_down(duration: Duration) -> String {
    let (number, unit) = if duration >= 2 * DAY {
        (duration.as_secs() / DAY.as_secs(), "day")
    } else if duration >= 2 * HOUR {
        (duration.as_secs() / HOUR.as_secs(), "hour")
    } else if duration >= MINUTE {
        (duration.as_secs() / MINUTE.as_secs(), "minute")
    } else {
        (duration.as_secs(), "second")
    };
    if number == 1 { format!("1 {unit}") } else { format!("{number} {unit}s") }
}
