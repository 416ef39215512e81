//! Changes a claim as the server asks. If the server finds a key's record under a previous name, or
//! with a fingerprint in another format, it cannot compare the two. It then replies with a
//! *detour*, and the filter claims again.

use latchkey_core::config::{Rule, plain_host};
use latchkey_core::fingerprint::Secret;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Detour};

use super::Digests;
use crate::request::Send;
use crate::request::parts::with_parts;

impl Digests {
    /// Whether the request has been hashed only as a new record needs it.
    pub(crate) const fn is_brief(&self) -> bool {
        !self.unhashed.is_empty()
    }

    /// Adds the fingerprints that a brief `claim` lacks. Call this before any other change.
    pub fn complete(&mut self, claim: &mut Claim, send: &Send, rule: &Rule, secrets: &[Secret]) {
        if !self.is_brief() {
            return;
        }

        let full = with_parts(&self.unsent.headers(send), self.unsent.body(send), |request| {
            Self::full(request, &self.unhashed, rule)
        });
        *self = Self { unsent: std::mem::take(&mut self.unsent), ..full };
        claim.candidates = self.candidates(&claim.subject, Identity::of(&claim.subject), secrets);
    }

    /// Changes `claim` as the server's reply asks, and computes its candidates again. Returns the
    /// digest of the storage name to claim next, or `None` if the change is impossible.
    pub(crate) fn apply_detour(
        &mut self,
        detour: Detour,
        claim: &mut Claim,
        send: &Send,
        secrets: &[Secret],
    ) -> Option<Identity> {
        match detour {
            // The key is already stored with this order, or with none, so claim it there.
            Detour::Order(order) => {
                for subject in claim.previous.iter_mut().chain([&mut claim.subject]) {
                    subject.move_to(order);
                }
                // Exempt orders from the limit on unauthenticated keys, so that a flood of such
                // keys cannot evict an order.
                claim.terms.strangers = None;
            }
            Detour::Name(index) | Detour::OrderName { index, .. } => {
                self.switch_to_previous_name(index, claim)?;
            }
            // The caller completes the claim.
            Detour::InFull => {}
            Detour::FirstFraming => self.rehash_in_first_format(&claim.subject.host, send)?,
            // If `host` is really another host, the fingerprints stay, and the server then answers
            // that the key was reused.
            Detour::Host(host) => {
                self.rehash_for_host(&host);
                claim.subject.host = host;
            }
        }

        let identity = Identity::of(&claim.subject);
        claim.candidates = self.candidates(&claim.subject, identity, secrets);
        Some(identity)
    }

    /// Swaps the claim's storage name with its previous name at `index`. `None` if there is no
    /// such name.
    fn switch_to_previous_name(&mut self, index: usize, claim: &mut Claim) -> Option<()> {
        let (current_digests, previous_digests) = self.by_name.split_first_mut()?;
        let previous_subject = claim.previous.get_mut(index)?;

        std::mem::swap(current_digests, previous_digests.get_mut(index)?);
        previous_subject.host.clone_from(&claim.subject.host);
        std::mem::swap(&mut claim.subject, previous_subject);
        Some(())
    }

    /// Computes the digests again for a spelling of the host. An empty `host` is the plain
    /// spelling.
    fn rehash_for_host(&mut self, host: &str) {
        let spelling = if host.is_empty() { &self.host } else { host.as_bytes() };
        // Accept only another spelling of the request's own host. A different host makes a
        // different request.
        if plain_host(spelling) != self.host {
            return;
        }

        for digest in self.digests.iter_mut().filter(|digest| digest.can_rehash) {
            digest.value = digest.framed.digest(spelling);
        }
    }

    /// Removes the key's previous storage name at `index` from `claim`. `None` if there is no such
    /// name.
    pub(crate) fn drop_previous(&mut self, index: usize, claim: &mut Claim) -> Option<()> {
        // `by_name` has the current name before the previous ones.
        let name_index = index.checked_add(1)?;
        if name_index >= self.by_name.len() || index >= claim.previous.len() {
            return None;
        }

        claim.previous.remove(index);
        self.by_name.remove(name_index);
        Some(())
    }
}
