//! The digests of a request, kept until its claim has met the key's record.

use latchkey_core::config::plain_host;
use latchkey_core::fingerprint::{Candidate, Framed, Parts, Recipe, RequestDigest, Secret};
use latchkey_core::identity::Identity;
use latchkey_core::operation::{Claim, Detour};

/// The most that is hashed again for another spelling of the host. One turn does that for a whole batch.
const FRAMED_BYTES_MAX: usize = 16 * 1024;

/// The digests of a request.
#[derive(Debug)]
pub struct Digests {
    /// One for each recipe, with its checksum.
    digests: Vec<(u32, RequestDigest, Option<Framed>)>,
    /// The indexes of the digests for each name, in the claim's order.
    by_name: Vec<Vec<usize>>,
    host: Vec<u8>,
}

impl Digests {
    /// `names` has the recipes for each name.
    pub(super) fn new(request: &Parts<'_>, names: &[Vec<&Recipe>]) -> Self {
        let (mut recipes, mut by_name) = (Vec::new(), Vec::new());
        for name in names {
            let mut indexes = Vec::new();
            for recipe in name {
                if !recipes.contains(recipe) {
                    recipes.push(*recipe);
                }
                indexes.extend(
                    recipes.iter().position(|it| it == recipe).filter(|at| !indexes.contains(at)),
                );
            }
            by_name.push(indexes);
        }
        let digest = |recipe: &Recipe| {
            let framed = recipe.frame(request);
            (
                recipe.checksum(),
                framed.digest(request.authority),
                Some(framed).filter(|it| it.size() <= FRAMED_BYTES_MAX),
            )
        };
        Self {
            digests: recipes.into_iter().map(digest).collect(),
            by_name,
            host: plain_host(request.authority),
        }
    }

    /// For the claim's first name.
    pub(super) fn candidates(&self, identity: &Identity, secrets: &[Secret]) -> Vec<Candidate> {
        let digests = self.by_name.iter().take(1).flatten().filter_map(|at| self.digests.get(*at));
        let candidates = digests.flat_map(|(recipe, digest, _)| {
            secrets
                .iter()
                .map(|secret| Candidate { recipe: *recipe, ..secret.candidate(identity, digest) })
        });
        candidates.collect()
    }

    /// Changes `claim` as the state asks, and returns its name. `None` if it has no such name.
    pub(crate) fn follow(
        &mut self,
        detour: Detour,
        claim: &mut Claim,
        secrets: &[Secret],
    ) -> Option<Identity> {
        match detour {
            Detour::Name(at) => {
                let ((own, others), other) =
                    (self.by_name.split_first_mut()?, claim.previous.get_mut(at)?);
                std::mem::swap(own, others.get_mut(at)?);
                other.host.clone_from(&claim.subject.host);
                std::mem::swap(&mut claim.subject, other);
            }
            Detour::Host(host) => {
                let spelled = if host.is_empty() { &self.host } else { host.as_bytes() };
                // Another host is another request, whatever the state says.
                if plain_host(spelled) == self.host {
                    for (_, digest, framed) in &mut self.digests {
                        *digest = framed.as_ref().map_or(*digest, |it| it.digest(spelled));
                    }
                }
                claim.subject.host = host;
            }
        }
        let identity = Identity::of(&claim.subject);
        claim.candidates = self.candidates(&identity, secrets);
        Some(identity)
    }

    /// Its memory, in bytes.
    pub(super) fn size(&self) -> usize {
        self.digests
            .iter()
            .flat_map(|(.., framed)| framed)
            .map(Framed::size)
            .fold(0, usize::saturating_add)
    }
}
