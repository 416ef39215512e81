//! *Masks* a credential that serves as a client's name or as an idempotency key: the store gets
//! only its keyed digest.
//!
//! A record's *identity*, its name in the store, is made of the client's name and its key, and must
//! never change. A server computes it itself, so that no gateway can write into another namespace.
//! So a gateway sends both the credential and its keyed digest. On decoding the message, the server
//! computes the identities, and swaps the credential for its digest.

use super::Subject;
use crate::key::identity::Identity;

/// The keyed digests that replace a client's name or a key that is a credential.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mask {
    /// Sent by a gateway: the digest that replaces the client's name. Empty if that name is not a
    /// credential.
    pub client: String,
    /// Sent by a gateway: the digest that replaces the key. Empty if the key is not a credential.
    pub key: String,
    /// Set by the server: pairs of storage names. The first is computed with digests in place of
    /// the credentials. The second is the real storage name, computed from the credentials
    /// themselves.
    pub identities: Vec<[Identity; 2]>,
    /// The other names of the client and the label. A digest changes with the gateways' first
    /// secret, so a key from before a rotation has one of these.
    pub aliases: Vec<Alias>,
}

/// The most aliases of a subject: three spellings of a cookie under eight secrets.
pub const ALIASES_MAX: usize = 24;

/// A client and a label under another secret, or in another spelling.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alias {
    /// Stands for [`Subject::client`].
    pub client: String,
    /// Stands for [`Subject::label`].
    pub label: String,
}

impl Subject {
    /// Replaces credentials with their digests, and remembers the real identities. Ignores
    /// identities that a gateway has supplied.
    ///
    /// Hashing the masked fields gives another identity than the real one. So [`Mask::identities`]
    /// pairs the two, and `Identity::of` still returns the real one.
    pub fn apply_mask(&mut self) {
        let Some(mask) = self.mask.take() else { return };
        let real_identities = self.compute_identities();

        replace_with_digest(&mut self.client, mask.client);
        replace_with_digest(&mut self.key, mask.key);
        let masked_identities = self.compute_identities();

        let pairs = masked_identities.zip(real_identities);
        let identities = pairs.map(|(masked, real)| [masked, real]).collect();
        self.mask = Some(Box::new(Mask { identities, aliases: mask.aliases, ..Mask::default() }));
    }

    /// The identity of the record, and for an order also that of the client's key. Both are
    /// computed from the fields as they are now.
    fn compute_identities(&self) -> impl Iterator<Item = Identity> + use<> {
        let of_record = Identity::of(self);
        let of_key = if self.is_order() { Identity::of_key(self) } else { None };
        [of_record].into_iter().chain(of_key)
    }

    /// See [`Mask::aliases`].
    #[must_use]
    pub fn aliases(&self) -> &[Alias] {
        self.mask.as_ref().map_or(&[], |mask| &mask.aliases)
    }

    /// The client's name, and then its aliases.
    pub fn clients(&self) -> impl Iterator<Item = &String> {
        [&self.client].into_iter().chain(self.aliases().iter().map(|alias| &alias.client))
    }

    /// The label, and then its aliases.
    pub fn labels(&self) -> impl Iterator<Item = &String> {
        [&self.label].into_iter().chain(self.aliases().iter().map(|alias| &alias.label))
    }

    /// Whether both have the same client, under any secret.
    #[must_use]
    pub fn has_client_of(&self, other: &Self) -> bool {
        self.clients().any(|own| other.clients().any(|client| client == own))
    }

    /// Whether both have the same label, under any secret and in any letter case.
    #[must_use]
    pub fn has_label_of(&self, other: &Self) -> bool {
        self.labels()
            .any(|own| other.labels().any(|label| label.to_lowercase() == own.to_lowercase()))
    }

    /// Maps an identity that was computed from the masked client and key to the real identity.
    pub(crate) fn unmasked(&self, computed: Identity) -> Identity {
        let Some(mask) = &self.mask else { return computed };
        match mask.identities.iter().find(|[masked, _]| *masked == computed) {
            Some([_, real]) => *real,
            None => computed,
        }
    }
}

/// An empty `digest` means that `text` is no credential.
fn replace_with_digest(text: &mut String, digest: String) {
    if !digest.is_empty() && !text.is_empty() {
        *text = digest;
    }
}
