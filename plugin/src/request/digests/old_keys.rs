//! Hashes a request as earlier releases did, so that the keys which they have stored still match
//! their retries. The module `request::old_keys` of `latchkey_core` has the formats.

use latchkey_core::config::{normalized_path, plain_host};
use latchkey_core::fingerprint::{Framed, Parts, Recipe};

use super::Digests;
use crate::request::Send;

/// Latchkey's first version stored no checksum of its recipe, so its records have 0 in that place.
const FIRST_VERSION_RECIPE: u32 = 0;

impl Digests {
    /// Computes the digests again in the format of Latchkey's first version. `None` if that is
    /// impossible.
    pub(super) fn rehash_in_first_format(&mut self, claimed_host: &str, send: &Send) -> Option<()> {
        let body = self.unsent.body(send);
        let claimed_host = claimed_host.as_bytes();
        // Keep the claim's spelling of the host only if it names the request's own host.
        let host = if plain_host(claimed_host) == self.host { claimed_host } else { &self.host };

        for digest in self.digests.iter_mut().filter(|digest| digest.framed.has_changed()) {
            digest.value = digest.framed.as_at_first(body)?.digest(host);
            digest.recipe = FIRST_VERSION_RECIPE;
            // `framed` has the current format, so a later change of the host must not use it.
            digest.can_rehash = false;
        }
        Some(())
    }
}

/// A second round of hash inputs if normalising changes the request's path, because every Envoy
/// configuration that 0.3.0 generated normalised paths. Adds their indexes to `by_name`.
pub(super) fn frames_with_normalized_path(
    request: &Parts<'_>,
    recipes: &[Recipe],
    by_name: &mut [Vec<usize>],
) -> Vec<Framed> {
    let Some(path) = normalized_path(request.path) else { return Vec::new() };
    add_second_round(by_name, recipes.len());
    Recipe::frame_all(recipes, &Parts { path: &path, ..*request })
}

/// Extends each name's indexes to a second round of digests, which follows the `round_length`
/// digests of the first. With three recipes, `[0, 2]` becomes `[0, 2, 3, 5]`.
fn add_second_round(by_name: &mut [Vec<usize>], round_length: usize) {
    for indexes in by_name {
        let second: Vec<_> =
            indexes.iter().map(|index| index.saturating_add(round_length)).collect();
        indexes.extend(second);
    }
}
