//! Listing and finding keys.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::requests::LeftOutByPath;
use super::stuck_groups::StuckGroup;
use super::summary::{Cause, KeyState, KeySummary};
use crate::Named as _;
use crate::text::{count, quoted};

/// The maximum of keys on a page.
pub const PAGE_MAX: usize = 10_000;

/// The most texts and identities that one request finds, together.
pub const FIND_MANY_MAX: usize = 200;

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
    pub from_us: Option<u64>,
    /// Only keys whose last attempt began at this time or earlier.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub until_us: Option<u64>,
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

/// A page of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyPage {
    /// The keys.
    pub keys: Vec<KeySummary>,
    /// How many keys match, on all pages.
    pub total: usize,
    /// The numbers of matching keys by cause, rule, client and gateway.
    pub groups: Groups,
    /// The matching stuck keys by endpoint, status or cause, and period. Up to 50 groups, the largest first.
    #[serde(default)]
    pub stuck_groups: Vec<StuckGroup>,
    /// How many such groups there are.
    #[serde(default)]
    pub stuck_groups_total: usize,
    /// The keys that would match if `{id}` in `path` stood for words too.
    #[serde(default)]
    pub left_out_by_path: LeftOutByPath,
    /// Whether the store has more open keys than the server looked at. Stuck keys come first, up to 50,000.
    /// To see more keys that wait for a retry, ask for their `state`.
    pub more: bool,
    /// The store's time, in µs since the Unix epoch. Ages are counted from it.
    pub now_us: u64,
}

/// Numbers of keys, the largest first. Each group counts the keys that match all other filters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Groups {
    /// By cause.
    pub causes: Vec<Group>,
    /// By rule.
    pub rules: Vec<Group>,
    /// By client.
    pub clients: Vec<Group>,
    /// By gateway.
    pub gateways: Vec<Group>,
}

/// The number of keys that have something in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Group {
    /// The value that the keys have in common. Use it in a query.
    pub name: String,
    /// How many there are.
    pub keys: usize,
}

/// Finds keys by any of their names. Sent in a body, since addresses get into logs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct FindKeys {
    /// A label, the client's key, the key that the service gets, a request id, an identity, or a client's name.
    #[cfg_attr(
        feature = "openapi",
        schema(min_length = 1, max_length = 1024, pattern = r"^[^\x00-\x1f\x7f-\x9f]+$")
    )]
    pub text: String,
    /// Only keys of this client. Empty for anonymous clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Only keys of this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The keys that were found, the best matches first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FoundKeys {
    /// The keys, at most 50.
    pub keys: Vec<KeySummary>,
    /// Whether the text is a whole name of these keys, or 8 and more digits of their identity. Otherwise
    /// it is a part of their names, their client's name, or the id of a request that was rejected.
    pub exact: bool,
    /// Whether the text is the id of a request that was rejected, and `keys` has that request's key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rejected_request: bool,
    /// The client that has the text as its name. `keys` then has its open keys and its latest ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Whether other keys may match too. Name a client, or type more of the name.
    #[serde(default)]
    pub more: bool,
    /// The store's time, in µs since the Unix epoch.
    pub now_us: u64,
}

/// Finds the keys for several names at once: up to 200 texts and identities together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct FindManyKeys {
    /// Texts to search for, each like the `text` of `POST /keys/find`.
    #[cfg_attr(feature = "openapi", schema(max_items = 200))]
    pub texts: Vec<String>,
    /// Whole identities, which need no search. `client` and `namespace` do not apply to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "openapi", schema(max_items = 200))]
    pub identities: Vec<String>,
    /// Search only the keys of this client. Empty for anonymous clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Search only the keys of this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// The keys that were found for several names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FoundManyKeys {
    /// One result for each of `texts`, in their order.
    pub results: Vec<FoundKeys>,
    /// The keys of those `identities` that exist.
    pub keys: Vec<KeySummary>,
    /// The store's time, in µs since the Unix epoch.
    pub now_us: u64,
}

// === impl KeyQuery ===

impl KeyQuery {
    /// The filters that `latchkey keys list` and `release` share, as flags for a shell. Each flag
    /// follows a space. `time` writes a time as the commands read it, to the microsecond.
    pub fn filter_flags(&self, time: impl Fn(u64) -> String) -> String {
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

// === impl KeyPage ===

impl KeyPage {
    /// What `stuck_groups` leaves out, in sentences. `None` if the groups are complete.
    #[must_use]
    pub fn missing_from_groups(&self) -> Option<String> {
        let mut sentences = Vec::new();
        if self.stuck_groups.len() < self.stuck_groups_total {
            sentences.push(format!(
                "These are the {} largest of {} groups. Filter the list to see the others.",
                self.stuck_groups.len(),
                count(self.stuck_groups_total as u64)
            ));
        }
        if self.more {
            let cut = "The store has more open keys than were read, so the groups may be larger.";
            sentences.push(cut.to_owned());
        }
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }
}
