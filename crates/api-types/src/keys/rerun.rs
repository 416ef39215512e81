//! A rerun: after fixing the cause of stored errors, an operator deletes their keys, so that their
//! requests run again.

use serde::{Deserialize, Serialize};

use super::actions::ONLY_PROPOSAL;
use super::operations::Selected;
use super::requests::{LeftOutByPath, RequestCount};
use crate::Open;
use crate::text::many;
use crate::time::StoreTime;

/// The most keys in one preview, and in one change.
pub const RERUN_MAX: usize = 1_000;

/// The longest `Location`, in bytes.
pub const LOCATION_BYTES_MAX: usize = 2_048;

/// What an operator must know before the change.
pub const WARNING: &str = "Latchkey deletes these keys, so the next retry of each runs once, as a \
    new request. Fix the cause first, and make sure that your service did nothing before it sent \
    this status. Only a label shows that two keys are for the same operation.";

/// Selects stored errors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct StoredErrors {
    /// The rule.
    pub rule: String,
    /// The stored status: a 4xx, or a redirect.
    pub status: u16,
    /// Only this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Only keys of this client. Empty for anonymous clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    /// Only requests with this method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Only requests with this whole path. `{id}` stands for any id, as in `/users/{id}/messages`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Only requests to this host, without its port. Empty for keys that have not stored theirs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The exact `Location`. A redirect needs it, because services answer successes with redirects too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// Only responses that were stored at this time or later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub from_us: Option<StoreTime>,
    /// Only responses that were stored at this time or earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub until_us: Option<StoreTime>,
    /// The `next` of the preview before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// Why a key keeps its stored response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum SkipReason {
    /// An operator or the service has resolved the key.
    Resolved,
    /// An attempt may have had an effect, or the stored key does not rule that out.
    MayHaveActed,
    /// The redirect has another `Location`.
    OtherLocation,
    /// The redirect has no `Location`, or several.
    LocationUnknown,
    /// Another key of the same order has succeeded, may have had an effect, or is open.
    OtherKey,
    /// Another key of the same order has failed later, or was deleted. Only one key of an order runs again.
    OtherKeyFailed,
    /// The key or the other keys of its order could not be checked.
    CannotCheck,
    /// You cannot change the key's namespace.
    Forbidden,
    /// The key has changed since the preview.
    Changed,
}

/// The keys that are left out for one reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SkippedKeys {
    /// Why.
    #[cfg_attr(feature = "openapi", schema(value_type = SkipReason))]
    pub reason: Open<SkipReason>,
    /// How many.
    pub keys: u64,
}

/// What a change would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RerunPreview {
    /// The keys that can run again, at most 1,000.
    pub keys: Vec<Selected>,
    /// When the first of their responses was stored.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub first_at_us: Option<StoreTime>,
    /// When the last of their responses was stored.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub last_at_us: Option<StoreTime>,
    /// The labels of up to five of these keys.
    pub labels: Vec<String>,
    /// The hosts and paths of all of these keys.
    #[serde(default)]
    pub requests: Vec<RequestCount>,
    /// The keys that would be selected if `{id}` in `path` stood for words too.
    #[serde(default)]
    pub left_out_by_path: LeftOutByPath,
    /// The selected keys that keep their response.
    pub skipped: Vec<SkippedKeys>,
    /// Set if there are more keys to look at. Send it as `after`.
    pub next: Option<String>,
}

/// Deletes the keys of a preview, so that their next retries run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Rerun {
    /// What you sent for the preview.
    pub errors: StoredErrors,
    /// The preview's `keys`. The server checks each of them again.
    #[cfg_attr(feature = "openapi", schema(min_items = 1, max_items = 1000))]
    pub keys: Vec<Selected>,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = super::operations::reason_schema))]
    pub reason: String,
}

/// What a change has done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RerunResult {
    /// How many keys were deleted. Their next retries run.
    pub deleted: u64,
    /// How many keys wait for a second operator, who has to make the same change.
    pub needs_approval: u64,
    /// For how many keys the store did not confirm the change.
    pub unknown: u64,
    /// The keys that keep their response.
    pub skipped: Vec<SkippedKeys>,
}

impl SkippedKeys {
    /// How many keys are left out and why, in a sentence.
    #[must_use]
    pub fn sentence(&self) -> String {
        let why = self.reason.text(|reason| match reason {
            SkipReason::Resolved => "an operator or your service has recorded the result",
            SkipReason::MayHaveActed => "an attempt may have had an effect",
            SkipReason::OtherLocation => "the redirect has another Location",
            SkipReason::LocationUnknown => "the Location is unknown",
            SkipReason::OtherKey => {
                "another key with the same label may have gone through, or is still open"
            }
            SkipReason::OtherKeyFailed => "the same label has a later key, or one that was deleted",
            SkipReason::CannotCheck => "Latchkey could not check all keys with the same label",
            SkipReason::Forbidden => "you can read the namespace, but not change its keys",
            SkipReason::Changed => "changed since the preview. Preview again",
        });
        format!("{} left out: {why}.", many(self.keys, "key"))
    }
}

impl RerunPreview {
    /// What would happen. `time` writes a time for people.
    #[must_use]
    pub fn sentences(&self, time: fn(StoreTime) -> String) -> Vec<String> {
        let summary = match (self.first_at_us, self.last_at_us) {
            (Some(first_at), Some(last_at)) => format!(
                "{} can run again, stored from {} to {}.",
                many(self.keys.len() as u64, "key"),
                time(first_at),
                time(last_at)
            ),
            _ if self.next.is_some() => "No key in this part can run again.".to_owned(),
            _ => "No key can run again.".to_owned(),
        };

        let mut sentences = vec![summary];
        if !self.labels.is_empty() {
            sentences.push(format!("For example: {}.", self.labels.join(", ")));
        }
        let has_proposal = |key: &&Selected| key.proposal.as_ref().is_some_and(|id| !id.is_empty());
        let proposed = self.keys.iter().filter(has_proposal).count();
        if proposed > 0 {
            sentences.push(format!(
                "A proposal waits for {}. If another operator has proposed to delete or rerun a \
                 key, your change approves that, and takes effect at once.",
                many(proposed as u64, "key")
            ));
        }
        let undecided = self.keys.iter().filter(|key| key.proposal.as_deref() == Some("")).count();
        if undecided > 0 {
            sentences.push(format!("{}: {ONLY_PROPOSAL}", many(undecided as u64, "key")));
        }
        sentences.extend(self.skipped.iter().map(SkippedKeys::sentence));
        sentences.extend(self.left_out_by_path.sentence());
        if self.next.is_some() {
            sentences.push("More keys follow in the next preview.".to_owned());
        }
        sentences
    }
}

impl RerunResult {
    /// What has happened.
    #[must_use]
    pub fn sentences(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.deleted > 0 {
            sentences.push(format!(
                "Deleted {}. The next retry of each runs.",
                many(self.deleted, "key")
            ));
        }
        if self.needs_approval > 0 {
            let keys = many(self.needs_approval, "key");
            sentences.push(format!("Another operator must make the same change for {keys}."));
        }
        if self.unknown > 0 {
            let keys = many(self.unknown, "key");
            sentences
                .push(format!("The store did not confirm the change of {keys}. Preview again."));
        }
        sentences.extend(self.skipped.iter().map(SkippedKeys::sentence));
        sentences
    }
}
