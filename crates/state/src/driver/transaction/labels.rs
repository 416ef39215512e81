//! What one key's transaction (its compare-and-swap loop) reads and writes about the keys that
//! share its label, such as an order number. A label is the user's own name for the operation.
//!
//! The label's *history* is the stored list of these keys, and a *note* is an update for that list.
//! A key is *released* if it may run again after an unknown outcome. Before it does, the server
//! checks that no other key with its label has paid meanwhile.

use latchkey_core::key::identity::Identity;
use latchkey_core::label::recheck::{self, LabelPeer};
use latchkey_core::operation::Reply;
use latchkey_core::record::{Record, Subject};
use latchkey_core::transition::OtherKeysVerdict;

use super::{Status, Transaction};
use crate::driver::decision;
use crate::labels::groups::LabelGroups;
use crate::labels::{LabelNote, SeenHistories};
use crate::{Addition, StoreError};

/// What is known about the other keys of this key's label.
pub(super) enum OtherKeys {
    /// The usual case. The other keys are only needed to rerun a key that was blocked after an
    /// unknown outcome, because one of them may have paid meanwhile.
    NotNeeded,
    /// The next decision waits for the other keys of this request's label.
    Needed(Box<Subject>),
    /// The label's other keys, or `None` if they are unreadable.
    Read(Option<Vec<LabelPeer>>),
}

impl OtherKeys {
    /// Whether the other keys have not been asked for yet, although a new attempt of `record` would
    /// need them.
    pub(super) fn may_be_needed_for(&self, record: Option<&Record>) -> bool {
        matches!(self, Self::NotNeeded) && record.is_some_and(Record::looks_at_other_keys)
    }

    /// If `replies` would run a released key before its label's other keys were read, changes to
    /// [`Self::Needed`] and returns true. The caller must then discard these replies.
    pub(super) fn mark_needed_if_required(
        &mut self,
        record: Option<&Record>,
        replies: &[Reply],
    ) -> bool {
        if self.may_be_needed_for(record)
            && decision::begins_attempt(replies)
            && let Some(record) = record
        {
            *self = Self::Needed(Box::new(record.subject.clone()));
            return true;
        }
        false
    }

    /// Whether the other keys let this key run. `Run` if they have not been read.
    pub(super) fn verdict(&self, record: Option<&Record>) -> OtherKeysVerdict {
        match (self, record) {
            (Self::Read(keys), Some(record)) => recheck::verdict(record, keys.as_deref()),
            (Self::NotNeeded | Self::Needed(_), _) | (_, None) => OtherKeysVerdict::Run,
        }
    }
}

impl Transaction<'_> {
    /// Reads the other keys of the key's label, if the next decision needs them.
    pub(in crate::driver) async fn read_other_keys(
        &mut self,
        groups: &LabelGroups,
        seen: &SeenHistories,
    ) {
        let OtherKeys::Needed(subject) = &self.other_keys else { return };
        match Box::pin(groups.other_keys(Identity(self.name.0), subject, seen)).await {
            Ok(keys) => self.other_keys = OtherKeys::Read(Some(keys)),
            Err(StoreError::Unreadable(_)) => self.other_keys = OtherKeys::Read(None),
            Err(error) => self.fail(error),
        }
    }

    pub(in crate::driver) const fn needs_other_keys(&self) -> bool {
        matches!(self.other_keys, OtherKeys::Needed(_)) && !self.is_finished()
    }

    /// A new list of the keys used for this key's label, to be stored together with the write at
    /// `write_index`. `None` unless that write grants a claim of a new key: the label of an older
    /// key already has such a list.
    pub(in crate::driver) fn new_history(&self, write_index: usize) -> Option<Addition> {
        let note = self.updates.label.as_ref()?;
        let sent = self.sent.as_ref()?;
        if !sent.is_new_key || !self.grants_claim() {
            return None;
        }
        note.to_addition(write_index)
    }

    /// Drops the update for the label's [list of keys](Self::new_history), because the store has
    /// just created that list with this key in it.
    pub(in crate::driver) fn drop_label_note(&mut self) {
        self.updates.label = None;
    }

    /// The update for the list of keys used for this key's label. `None` unless the store has
    /// written or confirmed the record.
    pub(in crate::driver) fn take_label_note(&mut self) -> Option<LabelNote> {
        match self.status {
            Status::Succeeded => self.updates.label.take(),
            Status::Unfinished | Status::Failed(_) => None,
        }
    }
}
