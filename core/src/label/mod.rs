//! Which keys have had the same label, and what became of them.
//!
//! A customer who gets no result may pay order 1001 again with a new key. The first key is still held
//! weeks after the second one has expired. Its [doubts](crate::doubt) need to know that the order was
//! paid, so a label's history outlives each of its keys, and ends with the last one.

pub use crate::record::success::is_success;

use serde::{Deserialize, Serialize};

use crate::key::identity::{Identity, framed_digest};
use crate::operation::Seen;
use crate::record::{CompletedBy, Record, State, Subject};
use crate::time::StoreTime;
use crate::transition::stored_error::{Obstacle, obstacle};

/// How many keys a history names. A label with more keys does not name one operation.
pub const KEYS_MAX: usize = 16;

/// How much longer a history is kept than an open key seems to need it. A running key is held at most
/// some hours after its claim, and the note about that may be lost.
const MARGIN_US: u64 = 86_400_000_000;

/// What a key has done for its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// Its request is running.
    Running,
    /// Its request may have had an effect.
    Unknown,
    /// Its request has had no effect, and its next retry runs.
    WaitsForRetry,
    /// Its request has succeeded.
    Succeeded,
    /// Its request has had no effect, and will not run.
    Declined,
}

impl Standing {
    /// The standing of the key with this `record`, if another key of its order is to run again.
    ///
    /// Nobody looks at these keys. So an error that could not run again itself counts as an unknown outcome.
    #[must_use]
    pub fn before_rerun(record: &Record) -> Self {
        let standing = Self::of(record);
        let may_have_acted =
            matches!(obstacle(record, None), Some(Obstacle::NoRejection | Obstacle::MayHaveActed));
        if standing == Self::Declined && may_have_acted { Self::Unknown } else { standing }
    }

    /// The standing of the key with this `record`.
    #[must_use]
    pub fn of(record: &Record) -> Self {
        // Under `reexecute`, attempt 1 may have paid although attempt 2 was declined.
        let has_unknown_attempt = record.history.iter().any(|past| past.suspected);
        if record.is_said_done && record.unresolved() {
            return Self::Succeeded;
        }
        match &record.state {
            State::InProgress { .. } => Self::Running,
            State::Held { .. } => Self::Unknown,
            State::Retryable { released: true, .. } => Self::WaitsForRetry,
            State::Retryable { unknown, .. } if *unknown || has_unknown_attempt => Self::Unknown,
            State::Retryable { .. } => Self::WaitsForRetry,
            State::Completed { outcome, .. } if is_success(outcome.status) => Self::Succeeded,
            State::Completed { by: CompletedBy::Operator, .. } => Self::Declined,
            State::Completed { outcome, .. } if outcome.status >= 500 || has_unknown_attempt => {
                Self::Unknown
            }
            State::Completed { .. } => Self::Declined,
        }
    }

    /// What this standing becomes when the key's record expires or is deleted.
    #[must_use]
    pub const fn without_record(self) -> Self {
        match self {
            Self::Running | Self::Unknown => Self::Unknown,
            Self::WaitsForRetry | Self::Declined => Self::Declined,
            Self::Succeeded => Self::Succeeded,
        }
    }
}

/// The name of the history of `subject`'s label. `None` without a label. Case does not matter.
#[must_use]
pub fn history_name(subject: &Subject) -> Option<[u8; 32]> {
    if subject.label.is_empty() {
        return None;
    }
    let label = subject.label.to_lowercase();
    Some(framed_digest([subject.namespace.as_bytes(), label.as_bytes()]))
}

/// One key in a label's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelledKey {
    /// The key's identity, in hexadecimal.
    pub identity: String,
    /// The key's client.
    pub client: String,
    /// The key's rule.
    pub rule: String,
    /// What the key has done.
    pub standing: Standing,
    /// When the key got this standing, in µs.
    pub at_us: u64,
    /// With `revision`, this orders the notes about one key.
    pub fence: u64,
    /// The revision of the key's record.
    pub revision: u64,
    /// Until when the key needs the history, in µs.
    pub until_us: u64,
    /// Whether the key is a [stranger's](crate::strangers), and leaves the history if it is dropped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_dropped: bool,
}

impl LabelledKey {
    /// The note about the key with this `record`.
    #[must_use]
    pub fn of(identity: Identity, record: &Record) -> Self {
        let standing = Standing::of(record);
        let until = match standing {
            Standing::Running => {
                let held_until = record.changed_at.plus(record.terms.held_ttl_us);
                held_until.max(record.expires_at()).plus(MARGIN_US)
            }
            Standing::Unknown => record.expires_at().plus(MARGIN_US),
            Standing::WaitsForRetry | Standing::Succeeded | Standing::Declined => {
                record.expires_at()
            }
        };
        Self {
            identity: identity.to_hex(),
            client: record.subject.client.clone(),
            rule: record.subject.rule.clone(),
            standing,
            at_us: record.changed_at.0,
            fence: record.fence.0,
            revision: record.revision,
            until_us: until.0,
            may_be_dropped: record.may_be_dropped(),
        }
    }
}

/// The keys of one label in one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelHistory {
    /// Up to [`KEYS_MAX`] keys, oldest first.
    pub keys: Vec<LabelledKey>,
    /// Set if the label has had more keys than that: until when any of them needs the history, in µs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflows_until_us: Option<u64>,
    /// Whether all notes that the full history has left out were about keys that may be dropped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overflows_by_strangers: bool,
}

impl LabelHistory {
    /// Adds `note`, unless the history has a later note about that key. Returns whether the history has changed.
    ///
    /// A full history changes at most once a day. So a label that all payments share, such as a shop's
    /// name, does not make them wait for each other.
    pub fn add(&mut self, note: &LabelledKey) -> bool {
        if let Some(until_us) = &mut self.overflows_until_us {
            let is_too_short = *until_us < note.until_us;
            if is_too_short {
                *until_us = note.until_us.saturating_add(MARGIN_US);
            }
            let becomes_lasting = self.overflows_by_strangers && !note.may_be_dropped;
            self.overflows_by_strangers &= note.may_be_dropped;
            return is_too_short || becomes_lasting;
        }
        if let Some(known) = self.keys.iter_mut().find(|key| key.identity == note.identity) {
            // When an operator keeps a key longer, only `until_us` rises.
            let is_later = (note.fence, note.revision, note.until_us)
                > (known.fence, known.revision, known.until_us);
            if is_later {
                known.clone_from(note);
            }
            return is_later;
        }
        // The claim has added the key, so the key was dropped while this note waited.
        if note.may_be_dropped && note.standing != Standing::Running {
            return false;
        }
        if self.keys.len() < KEYS_MAX {
            self.keys.push(note.clone());
        } else {
            self.overflows_until_us = Some(note.until_us.saturating_add(MARGIN_US));
            self.overflows_by_strangers = note.may_be_dropped;
        }
        true
    }

    /// Takes out a stranger's key that is gone, unless the history knows of it after `last_seen`. Returns
    /// whether the history has changed.
    pub fn remove_dropped(&mut self, identity: Identity, last_seen: Seen) -> bool {
        // Such a history may have left out that this key has succeeded.
        if self.overflows_until_us.is_some() && !self.overflows_by_strangers {
            return false;
        }
        let (identity, count_before) = (identity.to_hex(), self.keys.len());
        self.keys.retain(|key| {
            let is_later = (key.fence, key.revision) > (last_seen.fence.0, last_seen.revision);
            key.identity != identity || is_later
        });
        if self.keys.len() == count_before {
            return false;
        }
        if !self.keys.iter().any(|key| key.may_be_dropped) {
            self.overflows_until_us = None;
            self.overflows_by_strangers = false;
        }
        true
    }

    /// When no key needs the history any more.
    #[must_use]
    pub fn expires_at(&self) -> StoreTime {
        let ends = self.keys.iter().map(|key| key.until_us).chain(self.overflows_until_us);
        StoreTime(ends.max().unwrap_or(0))
    }
}
