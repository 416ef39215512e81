//! Which keys have had the same label, such as an order number, and their outcomes.
//!
//! A customer who gets no result may pay order 1001 again with a new key. The first key stays
//! blocked weeks after the second one has expired. The [warnings for operators](crate::doubt) need
//! to know that the order was paid, so a label's list of keys (its *history*) outlives each of
//! them, and ends with the last one.

mod history;
pub mod recheck;
pub mod second_success;

pub use crate::record::key_standing::Standing;
pub use history::{LabelGroup, LabelHistory};

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::key::identity::{Identity, framed_digest};
use crate::record::{Record, Subject};
use crate::time::StoreTime;
use crate::transition::stored_error::{Obstacle, obstacle};

/// The most keys in one stored list for a label. A label with more keys does not identify one
/// operation.
pub const KEYS_MAX: usize = 16;

/// Extra retention in the index of keys by label, for a key without a result. A running key's
/// outcome can become unknown some hours after its claim, and the update of the index may be lost.
const MARGIN: Duration = Duration::from_hours(24);

impl Standing {
    /// Whether the key with this `record` has taken effect, judged before another key with its
    /// label runs again.
    ///
    /// No operator reviews this check. So a stored error response that may have had an effect
    /// counts as unknown.
    #[must_use]
    pub fn before_rerun(record: &Record) -> Self {
        let standing = Self::of(record);
        // `obstacle` says why a key's stored error must not be deleted. With these two reasons, the
        // error does not prove that nothing was done.
        let may_have_acted =
            matches!(obstacle(record, None), Some(Obstacle::NoRejection | Obstacle::MayHaveActed));
        if standing == Self::Declined && may_have_acted { Self::Unknown } else { standing }
    }
}

/// The store's name for the list of keys with `subject`'s label, in any letter case. `None` without
/// a label.
#[must_use]
pub fn history_name(subject: &Subject) -> Option<[u8; 32]> {
    (!subject.label.is_empty()).then(|| name_of(&subject.namespace, &subject.label))
}

/// For each of the subject's [aliases](Subject::aliases): the store's name for that label's list,
/// and the client's name.
///
/// A label or a client that is a credential is stored as a digest, and so has one alias for each
/// secret. A key is entered in all of these lists too, so that the keys from before a new secret
/// find it.
pub fn alias_histories(subject: &Subject) -> impl Iterator<Item = ([u8; 32], &String)> {
    let labelled = subject.aliases().iter().filter(|alias| !alias.label.is_empty());
    labelled.map(|alias| (name_of(&subject.namespace, &alias.label), &alias.client))
}

fn name_of(namespace: &str, label: &str) -> [u8; 32] {
    framed_digest([namespace.as_bytes(), label.to_lowercase().as_bytes()])
}

/// The storage key for the list of `client`'s keys with one label. That list is used once the
/// label's list for all clients, stored under `shared`, is full.
#[must_use]
pub fn client_history_name(shared: &[u8; 32], client: &str) -> [u8; 32] {
    framed_digest([b"client".as_slice(), shared, client.as_bytes()])
}

/// One key's entry in the index that maps a label, such as an order number, to its keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelledKey {
    /// The key's identity, in hexadecimal.
    pub identity: String,
    /// The key's client.
    pub client: String,
    /// The client's names under the gateways' other secrets, if its name is a credential. Older
    /// servers drop them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client_aliases: Vec<String>,
    /// The key's rule.
    pub rule: String,
    /// Whether the key's request has taken effect.
    pub standing: Standing,
    /// When the key entered its current state, such as running or succeeded.
    pub at_us: StoreTime,
    /// The record's fencing token. Together with `revision`, it shows which of two updates of a key
    /// is newer.
    pub fence: u64,
    /// The revision of the key's record.
    pub revision: u64,
    /// Until when the list of keys with the same label must be retained for this key.
    pub until_us: StoreTime,
    /// Whether the key is [unauthenticated](crate::retention::strangers), so that evicting its
    /// record also removes it from the index of keys by label.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_dropped: bool,
    /// Whether the record stands for a whole [order](crate::record::order) and not one idempotency
    /// key. Two such records with the same label are different operations, such as a payment and
    /// its refund.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_order: bool,
    /// The method and path of the key's successful request, which distinguish a payment from its
    /// capture. Empty in an old entry.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub request: String,
}

impl LabelledKey {
    /// Whether `name` is the key's client, under any secret.
    fn has_client(&self, name: &String) -> bool {
        self.client == *name || self.client_aliases.contains(name)
    }

    fn has_client_of(&self, other: &Self) -> bool {
        self.has_client(&other.client)
            || other.client_aliases.iter().any(|alias| self.has_client(alias))
    }

    /// Whether this snapshot of a key is newer than `known`. When an operator extends the key's
    /// retention, only `until_us` rises.
    fn is_later_than(&self, known: &Self) -> bool {
        (self.fence, self.revision, self.until_us) > (known.fence, known.revision, known.until_us)
    }

    /// Builds the key's entry for the index of keys by label, from its `record`.
    #[must_use]
    pub fn of(identity: Identity, record: &Record) -> Self {
        let standing = Standing::of(record);
        let until = match standing {
            Standing::Running => {
                let held_until = record.changed_at.plus(record.terms.held_ttl);
                held_until.max(record.expires_at()).plus(MARGIN)
            }
            Standing::Unknown => record.expires_at().plus(MARGIN),
            Standing::WaitsForRetry | Standing::Succeeded | Standing::Declined => {
                record.expires_at()
            }
        };

        let subject = &record.subject;
        let client_aliases = subject.clients().filter(|alias| **alias != subject.client);
        let request =
            if standing == Standing::Succeeded { subject.request.clone() } else { String::new() };

        Self {
            identity: identity.to_hex(),
            client: subject.client.clone(),
            client_aliases: client_aliases.cloned().collect(),
            rule: subject.rule.clone(),
            standing,
            at_us: record.standing_since(),
            fence: record.latest_fence().0,
            revision: record.revision,
            until_us: until,
            may_be_dropped: record.may_be_dropped(),
            is_order: record.is_order(),
            request,
        }
    }
}
