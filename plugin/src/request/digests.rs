//! Hashes a request for its *claim*, the message that asks the server whether it may run. The
//! hashes are kept until the server has compared the claim with the key's record.
//!
//! A *fingerprint* shows whether a retry is the same request. A *recipe* is the settings that say
//! which parts of a request it covers. The record may have been stored under older settings, so a
//! request is hashed with each recipe that it may have had. A claim lists the results as
//! *candidates*.
//!
//! A *storage name* (`Subject`) says where the record is: namespace, client, and key or order.
//! After a rule has changed, a key has previous names too, each with its own recipes. If the server
//! finds the record under another name or format, it asks for a changed claim: a *detour*.

use std::borrow::Cow;

use latchkey_core::config::{Execute, Part, Rule, normalized_path, plain_host};
use latchkey_core::fingerprint::{Candidate, Framed, Parts, Recipe, RequestDigest, Secret};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Detour};
use latchkey_core::record::Subject;
use latchkey_core::request::{cookies, find_key};
use latchkey_core::wire::CLAIM_CANDIDATES_MAX;

use super::Send;

/// The largest request whose fingerprint is recomputed if the key's record has another spelling of
/// the request's host name. Kept small, because one callback may rehash a whole batch of requests.
const FRAMED_BYTES_MAX: usize = 16 * 1024;

/// The largest request body that is copied when Envoy's router sends the request (attached mode).
/// The copy is needed to compute a fingerprint in the format of Latchkey's first version.
const COPIED_BYTES_MAX: usize = 64 * 1024;

/// Latchkey's first version stored no checksum of its recipe, so its records have 0 in that place.
const FIRST_VERSION_RECIPE: u32 = 0;

/// The hashes of a request's content, from which its fingerprints are computed.
#[derive(Debug)]
pub struct Digests {
    /// One digest for each way of computing the fingerprint (recipe).
    digests: Vec<Digest>,
    /// The indexes into `digests` for each name under which the key may be stored: the current name
    /// first, and then those from before the rule changed.
    by_name: Vec<Vec<usize>>,
    /// The request's host in its plain spelling: in lower case, and without a port.
    host: Vec<u8>,
    /// A copy of the body if Envoy's router sends the request (attached mode). Needed if the key's
    /// record has a fingerprint in the format of Latchkey's first version.
    body: Option<Vec<u8>>,
    /// The `Cookie` header of a session's request. It is hashed only if the request has to wait.
    cookies: Vec<u8>,
}

#[derive(Debug)]
struct Digest {
    /// The recipe's checksum.
    recipe: u32,
    value: RequestDigest,
    /// The input of the hash (the request's parts), kept to hash it again for another host or
    /// format.
    framed: Framed,
    /// Whether `framed` can still compute the digest for another spelling of the host.
    can_rehash: bool,
}

impl Digest {
    fn new(recipe: &Recipe, mut framed: Framed, host: &[u8]) -> Self {
        let value = framed.digest(host);
        let can_rehash = framed.size() <= FRAMED_BYTES_MAX;
        if !can_rehash {
            framed.drop_body();
        }
        Self { recipe: recipe.checksum(), value, framed, can_rehash }
    }
}

impl Digests {
    /// Hashes `request`. `names` has the fingerprint settings for each name under which the key may
    /// be stored: the current name first, and then those from before the rule changed.
    pub(super) fn new(request: &Parts<'_>, names: &[Vec<&Recipe>], rule: &Rule) -> Self {
        let mut recipes = Vec::new();
        let mut by_name = Vec::new();
        for name in names {
            let variants = recipe_variants(name, rule, request);
            by_name.push(add_recipes(&mut recipes, &variants, rule));
        }

        let mut frames = Recipe::frame_all(&recipes, request);
        // Also hash the normalised path, because Envoy may have normalised that of the first
        // attempt: every Envoy configuration that 0.3.0 generated did so.
        if let Some(path) = normalized_path(request.path) {
            frames.extend(Recipe::frame_all(&recipes, &Parts { path: &path, ..*request }));
            add_second_round(&mut by_name, recipes.len());
        }

        // `frames` has one entry for each recipe, and then perhaps another round for the normalised
        // path.
        let digests: Vec<_> = recipes
            .iter()
            .cycle()
            .zip(frames)
            .map(|(recipe, framed)| Digest::new(recipe, framed, request.authority))
            .collect();

        let body = copy_body_if_needed(request.body, &digests, rule);
        Self { digests, by_name, host: plain_host(request.authority), body, cookies: Vec::new() }
    }

    /// Hashes a `request` under `one_at_a_time`, which locks a customer's login session in place of
    /// a key. `part` says where the request has that session, such as a cookie.
    pub(super) fn of_session(request: &Parts<'_>, part: &Part, rule: &Rule) -> Self {
        let lookup = find_key::Request {
            headers: request.headers,
            body: request.body,
            matches: &rule.matches,
        };

        // The fingerprint also covers the headers that identify the caller.
        let identifying = lookup.identifying_headers(part);
        let stricter: Vec<_> =
            rule.fingerprints.iter().map(|recipe| recipe.with_headers(&identifying)).collect();
        let recipes = stricter
            .iter()
            .zip(&rule.fingerprints)
            .map(|(stricter, configured)| stricter.as_ref().unwrap_or(configured));

        Self { cookies: lookup.cookies(), ..Self::new(request, &[recipes.collect()], rule) }
    }

    /// Adds the request's cookies to its `session`, so that the server can tell whether they are
    /// stale.
    pub(crate) fn add_cookies(&self, session: &mut Subject, secrets: &[Secret]) {
        if !self.cookies.is_empty() {
            session.session.get_or_insert_default().cookies =
                cookies::carried(&self.cookies, secrets);
        }
    }

    /// The request's possible fingerprints and upstream keys, one for each fingerprint
    /// configuration and secret. `identity` is the digest under which the record of `subject` is
    /// stored.
    pub(super) fn candidates(
        &self,
        subject: &Subject,
        identity: Identity,
        secrets: &[Secret],
    ) -> Vec<Candidate> {
        // Derive the idempotency key for the upstream from the client's key and not from the order,
        // so that enabling `once_per` does not change the derived key.
        let key_identity = if subject.order.is_some() {
            Identity::of_key(subject).unwrap_or(identity)
        } else {
            identity
        };
        let Some(current_indexes) = self.by_name.first() else { return Vec::new() };

        let mut candidates = Vec::new();
        for digest in current_indexes.iter().filter_map(|index| self.digests.get(*index)) {
            for secret in secrets {
                if candidates.len() == CLAIM_CANDIDATES_MAX {
                    return candidates;
                }
                let candidate = secret.candidate(&key_identity, &digest.value);
                candidates.push(Candidate { recipe: digest.recipe, ..candidate });
            }
        }
        candidates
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
                    subject.order = order;
                }
                // Exempt orders from the limit on unauthenticated keys, so that a flood of such
                // keys cannot evict an order.
                claim.terms.strangers = None;
            }
            Detour::Name(index) | Detour::OrderName { index, .. } => {
                self.switch_to_previous_name(index, claim)?;
            }
            // The server asks for the digests that recognise a followed HTTP redirect. The caller
            // adds them.
            Detour::Deliveries => {}
            Detour::FirstFraming => self.rehash_in_first_format(&claim.subject.host, send)?,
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

    /// Computes the digests again in the format of Latchkey's first version. `None` if that is
    /// impossible, as without the body.
    fn rehash_in_first_format(&mut self, claimed_host: &str, send: &Send) -> Option<()> {
        let body = match send {
            Send::Detached { body, .. } => body,
            Send::Attached { .. } => self.body.as_ref()?,
        };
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

    /// The memory that the digests and the copied body use, in bytes.
    pub(super) fn size(&self) -> usize {
        let mut bytes = self.body.as_ref().map_or(0, Vec::len);
        for digest in &self.digests {
            bytes = bytes.saturating_add(digest.framed.size());
        }
        bytes.saturating_add(self.cookies.len())
    }
}

/// A copy of `body`, if it may have to be hashed again in the format of Latchkey's first version.
/// Only attached mode needs the copy, because there only Envoy keeps the body.
fn copy_body_if_needed(body: &[u8], digests: &[Digest], rule: &Rule) -> Option<Vec<u8>> {
    if rule.execute != Execute::Attached || body.len() > COPIED_BYTES_MAX {
        return None;
    }

    let differs_in_first_format = digests.iter().any(|digest| digest.framed.has_changed());
    if differs_in_first_format { Some(body.to_vec()) } else { None }
}

/// The variants of one storage name's `recipes`, in the order in which they are tried.
fn recipe_variants<'r>(
    recipes: &[&'r Recipe],
    rule: &Rule,
    request: &Parts<'_>,
) -> Vec<Cow<'r, Recipe>> {
    let mut variants: Vec<_> = recipes.iter().flat_map(|recipe| recipe.variants(request)).collect();

    // Under `once_per`, the fingerprint leaves out the idempotency key. Rules without `once_per`
    // try such a fingerprint last, to recognise requests that were stored under `once_per`.
    let without_key = without_key(recipes, rule, request);
    if !without_key.is_empty() {
        let index = if rule.once_per.is_some() { 0 } else { variants.len() };
        variants.splice(index..index, without_key);
    }

    variants
}

/// Adds each of the `variants` to `recipes` unless it is there, first with the rule's account
/// headers and then without them. Returns their indexes in `recipes`.
fn add_recipes<'r>(
    recipes: &mut Vec<Cow<'r, Recipe>>,
    variants: &[Cow<'r, Recipe>],
    rule: &Rule,
) -> Vec<usize> {
    // New keys are stored with the first fingerprint variant. Other variants omit the request
    // headers that select an account, to match keys whose stored fingerprint did not cover those
    // headers.
    let with_account = variants.iter().map(|variant| {
        variant.with_headers(rule.account_headers).map_or_else(|| variant.clone(), Cow::Owned)
    });

    let mut indexes = Vec::new();
    for recipe in with_account.chain(variants.iter().cloned()) {
        let index = find_or_add(recipes, recipe);
        if !indexes.contains(&index) {
            indexes.push(index);
        }
    }
    indexes
}

/// The index of `recipe` in `recipes`, to which it is added unless it is there.
fn find_or_add<'r>(recipes: &mut Vec<Cow<'r, Recipe>>, recipe: Cow<'r, Recipe>) -> usize {
    if let Some(index) = recipes.iter().position(|known| *known == recipe) {
        return index;
    }

    let index = recipes.len();
    recipes.push(recipe);
    index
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

/// The variants of `recipes` that leave the idempotency key out of the fingerprint, for the key's
/// current and previous locations.
fn without_key(recipes: &[&Recipe], rule: &Rule, request: &Parts<'_>) -> Vec<Cow<'static, Recipe>> {
    if rule.is_for_events() {
        return Vec::new();
    }

    let mut variants = Vec::new();
    for key in rule.keys() {
        for recipe in recipes.iter().filter_map(|recipe| key.left_out_of(recipe)) {
            let borrowed = recipe.variants(request).into_iter();
            variants.extend(borrowed.map(|variant| Cow::Owned(variant.into_owned())));
        }
    }
    variants
}
