//! The filters and the order of a list of keys.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::summary::{Cause, KeyState};
use crate::Named as _;
use crate::text::quoted;
use crate::time::StoreTime;

/// Which keys are listed, and in which order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields, default)]
pub struct KeyQuery {
    /// Only keys in this state.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub state: Option<KeyState>,
    /// Only keys that run or are stuck, or only those that wait for a retry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<bool>,
    /// Only keys that need you, or only the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stuck: Option<bool>,
    /// Only stuck keys with a change that waits for a second operator, or only the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs_approval: Option<bool>,
    /// Only keys that wait for the service's answer to a question, or only the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asking: Option<bool>,
    /// Only keys whose last attempt ended for this reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub cause: Option<Cause>,
    /// Only keys of this rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// Only keys of this client. Empty for anonymous clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Only keys whose latest request ran on this gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<String>,
    /// Only keys that were first used at least so many seconds ago.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub age_min_s: Option<u64>,
    /// Only keys with at least so many attempts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint32", maximum = 4294967295u32))]
    pub attempt_min: Option<u32>,
    /// Only keys of this namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Only requests with this method. Empty for rules that do not store requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Only requests with this whole path. `{id}` stands for any id, as in `/users/{id}/messages`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Only requests to this host, without its port. Empty for keys that have not stored theirs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Only keys whose last attempt got this status.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(maximum = 65535))]
    pub status: Option<u16>,
    /// Only keys whose last attempt began at this time or later, in µs since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    #[cfg_attr(feature = "openapi", param(value_type = Option<u64>))]
    pub from_us: Option<StoreTime>,
    /// Only keys whose last attempt began at this time or earlier.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    #[cfg_attr(feature = "openapi", param(value_type = Option<u64>))]
    pub until_us: Option<StoreTime>,
    /// Only keys with an earlier attempt that may have had an effect, or only the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_unknown: Option<bool>,
    /// The order. By default stuck keys come first, the oldest at the top.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub sort: Option<SortBy>,
    /// Whether the order is reversed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reverse: Option<bool>,
    /// The page, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 10_000))]
    pub page: Option<usize>,
    /// Keys per page, 1 to 10,000; 50 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 10_000))]
    pub limit: Option<usize>,
}

/// What keys are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, EnumIter)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum SortBy {
    /// The label, or else the client's key.
    Key,
    /// State, then cause.
    State,
    /// The oldest first.
    Age,
    /// The most attempts first.
    Attempts,
    /// The rule's name.
    Rule,
    /// The client's name.
    Client,
    /// The gateway's name.
    Gateway,
}

impl KeyQuery {
    /// The filters that `latchkey keys list` and `release` share, as flags for a shell. Each flag
    /// follows a space. `time` writes a time as the commands read it, to the microsecond.
    pub fn filter_flags(&self, time: impl Fn(StoreTime) -> String) -> String {
        let flags = [
            ("state", self.state.map(|state| state.name().to_owned())),
            ("namespace", self.namespace.clone()),
            ("rule", self.rule.clone()),
            ("client", self.client.clone()),
            ("gateway", self.gateway.clone()),
            ("method", self.method.clone()),
            ("path", self.path.clone()),
            ("host", self.host.clone()),
            ("status", self.status.map(|status| status.to_string())),
            ("cause", self.cause.map(|cause| cause.name().to_owned())),
            ("since", self.from_us.map(&time)),
            ("until", self.until_us.map(&time)),
            ("older-than", self.age_min_s.map(|seconds| format!("{seconds}s"))),
            ("earlier-unknown", self.earlier_unknown.map(|wanted| wanted.to_string())),
        ];

        let mut line = String::new();
        for (name, value) in flags {
            if let Some(value) = value {
                line += &format!(" --{name} {}", quoted(&value));
            }
        }
        line
    }
}
