//! An entry of the [lists of duplicates](super::duplicates), and its name in the store.
//!
//! | bytes of the name | content |
//! |---|---|
//! | 0 | The [`List`]. |
//! | 1 to 8 | The time in µs, inverted, so that the latest entry sorts first. |
//! | 9 to 15 | A part of the attempt's digest. |
//! | 16 to 31 | Zeros. |
//!
//! A *session* is the record by which a rule with `one_at_a_time` lets a customer run only one
//! request at a time. A *fence* is the number that tells a key's attempts apart.

use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::{Cause, Finding};
use latchkey_core::transition::session;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Name;

/// How many leading bytes of a suspected duplicate's 32-byte storage name are its id. The other
/// bytes are 0.
const ID_BYTES: usize = 16;

/// The lists of possible duplicates. The discriminant is the first byte of each duplicate's storage
/// name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum List {
    /// Requests that may have run twice.
    Suspected = 0x00,
    /// Retries that ran after their stuck key was released.
    AfterRelease = 0x10,
    /// Entries of sessions (rules with `one_at_a_time`) that raise no alarm, such as a request with
    /// an unknown outcome. They are stored apart, so that a flood of them hides no alarm.
    Sessions = 0x20,
}

impl List {
    /// The cursor from which this list, sorted latest first, returns only duplicates from before
    /// `end`.
    #[must_use]
    pub fn before(self, end: StoreTime) -> Name {
        // The highest name with this time, so that the cursor skips all entries of `end` too.
        let mut name = [0xff; 32];
        name[0] = self as u8;
        name[1..9].copy_from_slice(&(!end.0).to_be_bytes());
        Name(name)
    }

    /// The name that an entry of any list would have in this list.
    #[must_use]
    pub const fn place_of(self, mut name: Name) -> Name {
        name.0[0] = self as u8;
        name
    }

    pub(super) const fn has(self, name: Name) -> bool {
        name.0[0] == self as u8
    }
}

/// A request that may have run twice. It omits the client's key, which can decrypt responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duplicate {
    /// The key's identity, in hexadecimal.
    pub identity: String,
    /// The key's namespace.
    pub namespace: String,
    /// The key's rule.
    pub rule: String,
    /// The key's client.
    pub client: String,
    /// The key's label, such as an order number. Empty if it has none.
    pub label: String,
    /// The key that the service got.
    pub upstream_key: String,
    /// The id of the key's latest execution in the gateway's log.
    pub request_id: String,
    /// In a session: the id of the request whose outcome is unknown, if a success has followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_request_id: Option<String>,
    /// When the key was first used, or when the session's earlier request began.
    pub created_at_us: StoreTime,
    /// When the second attempt began, or when the upstream's late response arrived.
    pub at_us: StoreTime,
    /// The attempt's fencing token, which rises with each attempt of the key.
    pub fence: u64,
    /// Why the request may have run twice.
    pub cause: Cause,
    /// Whether the request ran in observe mode (not enforced).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_observed: bool,
    /// The operator's review of this suspected duplicate, if there is one.
    #[serde(default)]
    pub check: Option<Check>,
    /// The rule's daily limit of suspected duplicates: see [`Finding::daily_limit`]. It only
    /// decides whether this duplicate is stored.
    #[serde(skip)]
    pub daily_limit: Option<u32>,
    /// Whether a session's unknown outcome has become known. [`Duplicates::note`] then removes this
    /// entry, instead of storing it.
    ///
    /// [`Duplicates::note`]: super::Duplicates::note
    #[serde(skip)]
    pub is_withdrawn: bool,
}

/// An operator's confirmation that they have reviewed a suspected duplicate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The operator.
    pub actor: String,
    /// When the operator reviewed the suspected duplicate.
    pub at_us: StoreTime,
    /// What the operator has found.
    pub note: String,
}

impl Duplicate {
    /// Builds a suspected duplicate from a key's `record` and the `finding` that its request may
    /// have run twice.
    #[must_use]
    pub fn new(identity: Identity, record: &Record, finding: Finding) -> Self {
        // An order's record has a *try* for each key that has tried to pay it. Describe the one
        // that the finding is about.
        let record = record.try_with_fence(finding.fence);
        let subject = &record.subject;
        Self {
            identity: identity.to_hex(),
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            label: subject.label.clone(),
            upstream_key: record.loggable_upstream_key().to_owned(),
            request_id: subject.request_id.clone(),
            earlier_request_id: None,
            created_at_us: record.created_at,
            at_us: finding.at,
            fence: finding.fence.0,
            cause: finding.cause,
            is_observed: record.is_observed(),
            check: None,
            daily_limit: finding.daily_limit(record),
            is_withdrawn: false,
        }
    }

    /// Builds the entry for a request of a session.
    pub(crate) fn in_session(identity: Identity, record: &Record, entry: session::Entry) -> Self {
        Self {
            rule: entry.rule,
            upstream_key: String::new(),
            request_id: entry.request_id,
            earlier_request_id: entry.earlier_request_id,
            // In a session, the fence is the time at which the earlier request began.
            created_at_us: StoreTime(entry.finding.fence.0),
            is_withdrawn: entry.is_withdrawn,
            ..Self::new(identity, record, entry.finding)
        }
    }

    /// Which list has the entry.
    #[must_use]
    pub fn list(&self) -> List {
        let is_of_session = matches!(
            self.cause,
            Cause::SessionUnknown | Cause::SessionRetried | Cause::SessionLimit
        );

        if is_of_session {
            List::Sessions
        } else if self.cause.is_release() {
            List::AfterRelease
        } else {
            List::Suspected
        }
    }

    /// The name of the stored entry that this one makes obsolete, if there is one.
    ///
    /// A session's request with an unknown outcome gets an entry of its own. That entry goes once
    /// the outcome is known, or once a success follows and one entry lists both requests.
    pub(super) fn outdated(&self) -> Option<Name> {
        if !self.is_withdrawn && self.earlier_request_id.is_none() {
            return None;
        }

        // Rebuild the entry that the earlier request got alone, to find its name. That entry has
        // the time at which the request began, which a session uses as its fence.
        let single =
            Self { cause: Cause::SessionUnknown, at_us: StoreTime(self.fence), ..self.clone() };
        Some(single.name())
    }

    pub(super) fn name(&self) -> Name {
        let mut digest =
            Sha256::new().chain_update(&self.identity).chain_update(self.fence.to_be_bytes());
        // Store this duplicate under a separate name: one attempt can be both a second run of its
        // key and a second payment with its label or order.
        if self.cause == Cause::OrderPaidTwice {
            digest.update(b"order");
        }

        // The cursor has the right list and time. Replace its other bytes.
        let mut name = self.list().before(self.at_us);
        name.0[9..ID_BYTES].copy_from_slice(&digest.finalize()[9..ID_BYTES]);
        name.0[ID_BYTES..].fill(0);
        name
    }
}

/// The id that operators see for the suspected duplicate that is stored under `name`.
#[must_use]
pub fn id_of(name: Name) -> String {
    hex::encode(&name.0[..ID_BYTES])
}

/// The storage name of the suspected duplicate with this `id`, if the id is valid.
#[must_use]
pub fn name_of(id: &str) -> Option<Name> {
    let bytes = hex::decode(id).filter(|bytes| bytes.len() == ID_BYTES)?;
    let mut name = [0; 32];
    name[..ID_BYTES].copy_from_slice(&bytes);
    Some(Name(name))
}

/// When the duplicate that is stored under `name` occurred.
pub(super) fn time_in_name(name: Name) -> u64 {
    let mut inverted = [0; 8];
    inverted.copy_from_slice(&name.0[1..9]);
    !u64::from_be_bytes(inverted)
}
