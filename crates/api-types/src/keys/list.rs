//! Listing and finding keys.

use serde::{Deserialize, Serialize};

use super::requests::LeftOutByPath;
use super::stuck_groups::StuckGroup;
use super::summary::KeySummary;
use crate::text::count;
use crate::time::StoreTime;

/// The maximum of keys on a page.
pub const PAGE_MAX: usize = 10_000;

/// The most texts and identities that one request finds, together.
pub const FIND_MANY_MAX: usize = 200;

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
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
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
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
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
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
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
