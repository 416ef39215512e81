//! What a key's record contributes to the history of its label. A *label* is the user's own name
//! for an operation, such as an order number, and its *history* lists the keys that have had it.

use std::collections::BTreeSet;

use latchkey_core::key::identity::Identity;
use latchkey_core::label::{self, LabelledKey, Standing};
use latchkey_core::record::Record;

use super::stored::new_history;
use crate::{Addition, Collection, Name};

/// An update about one key, for the list of keys that share its label.
#[derive(Clone, Debug)]
pub(crate) struct LabelNote {
    /// The name under which the store keeps the label's history.
    pub(super) history: Name,
    /// A label that is a credential is stored as a digest with the gateways' secret. These are its
    /// histories under their other secrets. The key goes into these too, so that the keys from
    /// before a change of the secret find it.
    aliases: BTreeSet<Name>,
    pub(super) key: LabelledKey,
    /// Whether different operations have this label on purpose, as instalments do.
    pub(super) label_repeats: bool,
}

impl LabelNote {
    /// The update for the key's label. `None` if the key has no label.
    pub(crate) fn of(identity: Name, record: &Record) -> Option<Self> {
        let history = Name(label::history_name(&record.subject)?);
        let key = LabelledKey::of(Identity(identity.0), record);
        let aliases = label::alias_histories(&record.subject)
            .map(|(alias, _)| Name(alias))
            .filter(|alias| *alias != history)
            .collect();

        Some(Self { history, aliases, key, label_repeats: record.terms.label_repeats })
    }

    pub(super) fn histories(&self) -> impl Iterator<Item = &Name> {
        [&self.history].into_iter().chain(&self.aliases)
    }

    /// The key, if the server must check whether another key with its label has paid too. `None` if
    /// its request has not succeeded, or if the label repeats on purpose.
    pub(crate) fn success_to_compare(&self) -> Option<Identity> {
        if self.key.standing != Standing::Succeeded || self.label_repeats {
            return None;
        }
        Identity::from_hex(&self.key.identity)
    }

    /// A new key history for the label, with only this key. The store creates it together with the
    /// record's write at index `write`. `None` if the key belongs in several histories.
    pub(crate) fn to_addition(&self, write: usize) -> Option<Addition> {
        if !self.aliases.is_empty() {
            return None;
        }

        let (value, end) = new_history(&self.key)?;
        Some(Addition { write, collection: Collection::Labels, name: self.history, value, end })
    }
}
