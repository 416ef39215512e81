//! The digests of a request, kept until its claim has been compared with the key's record.

use std::borrow::Cow;

use latchkey_core::config::{Execute, Part, Rule, normalized_path, plain_host};
use latchkey_core::fingerprint::{Candidate, Framed, Parts, Recipe, RequestDigest, Secret};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Detour};
use latchkey_core::record::Subject;
use latchkey_core::request::{cookies, find_key};
use latchkey_core::wire::CLAIM_CANDIDATES_MAX;

use super::Send;

/// The largest request whose fingerprint is recomputed if the key's record has another spelling of the
/// request's host name. Kept small, because one callback may rehash a whole batch of requests.
const FRAMED_BYTES_MAX: usize = 16 * 1024;

/// The largest request body that is copied when Envoy's router sends the request (attached mode). The copy is
/// needed to compute a fingerprint in the format of Latchkey's first version.
const COPIED_BYTES_MAX: usize = 64 * 1024;

/// The hashes of a request's content, from which its fingerprints are computed.
#[derive(Debug)]
pub struct Digests {
    /// One digest for each way of computing the fingerprint (recipe).
    digests: Vec<Digest>,
    /// The indexes into `digests` for each name under which the key may be stored: the current name
    /// first, and then those from before the rule changed.
    by_name: Vec<Vec<usize>>,
    host: Vec<u8>,
    /// A copy of the body if Envoy's router sends the request (attached mode). Needed if the key's record has a
    /// fingerprint in the format of Latchkey's first version.
    body: Option<Vec<u8>>,
    /// The `Cookie` header of a session's request. It is hashed only if the request has to wait.
    cookies: Vec<u8>,
}

#[derive(Debug)]
struct Digest {
    recipe: u32,
    value: RequestDigest,
    framed: Framed,
    has_body: bool,
}

impl Digests {
    /// Hashes `request`. `names` has the fingerprint settings for each name under which the key may
    /// be stored: the current name first, and then those from before the rule changed.
    pub(super) fn new(request: &Parts<'_>, names: &[Vec<&Recipe>], rule: &Rule) -> Self {
        let (mut recipes, mut by_name) = (Vec::<Cow<'_, Recipe>>::new(), Vec::new());
        for name in names {
            let mut indexes = Vec::new();
            // New keys are stored with the first fingerprint variant. Other variants omit the request headers
            // that select an account, to match keys whose stored fingerprint did not cover those headers.
            let mut variants: Vec<_> =
                name.iter().flat_map(|recipe| recipe.variants(request)).collect();
            // Under `once_per`, the fingerprint leaves out the idempotency key. Rules without `once_per` try
            // such a fingerprint last, to recognise requests that were stored under `once_per`.
            let without_key = without_key(name, rule, request);
            if !without_key.is_empty() {
                let place = if rule.once_per.is_some() { 0 } else { variants.len() };
                variants.splice(place..place, without_key);
            }
            let with_account = variants.iter().map(|variant| {
                variant
                    .with_headers(rule.account_headers)
                    .map_or_else(|| variant.clone(), Cow::Owned)
            });
            for recipe in with_account.chain(variants.iter().cloned()) {
                let at = recipes.iter().position(|known| *known == recipe).unwrap_or(recipes.len());
                if at == recipes.len() {
                    recipes.push(recipe);
                }
                if !indexes.contains(&at) {
                    indexes.push(at);
                }
            }
            by_name.push(indexes);
        }
        let digest = |(recipe, mut framed): (&Cow<'_, Recipe>, Framed)| {
            let (value, has_body) =
                (framed.digest(request.authority), framed.size() <= FRAMED_BYTES_MAX);
            if !has_body {
                framed.drop_body();
            }
            Digest { recipe: recipe.checksum(), value, framed, has_body }
        };
        let mut frames = Recipe::frame_all(&recipes, request);
        // Also hash the normalised path, because Envoy may have normalised that of the first
        // attempt: every Envoy configuration that 0.3.0 generated did so.
        if let Some(path) = normalized_path(request.path) {
            frames.extend(Recipe::frame_all(&recipes, &Parts { path: &path, ..*request }));
            for indexes in &mut by_name {
                let normalized: Vec<_> =
                    indexes.iter().map(|at| at.saturating_add(recipes.len())).collect();
                indexes.extend(normalized);
            }
        }
        let digests: Vec<_> = recipes.iter().cycle().zip(frames).map(digest).collect();
        let is_attached = rule.execute == Execute::Attached;
        let needs_body = is_attached && digests.iter().any(|digest| digest.framed.has_changed());
        let body =
            (needs_body && request.body.len() <= COPIED_BYTES_MAX).then(|| request.body.to_vec());
        Self { digests, by_name, host: plain_host(request.authority), body, cookies: Vec::new() }
    }

    /// Hashes a `request` whose session is in `part`.
    pub(super) fn of_session(request: &Parts<'_>, part: &Part, rule: &Rule) -> Self {
        let found = find_key::Request {
            headers: request.headers,
            body: request.body,
            matches: &rule.matches,
        };
        let of_caller = found.identifying_headers(part);
        let stricter: Vec<_> =
            rule.fingerprints.iter().map(|recipe| recipe.with_headers(&of_caller)).collect();
        let recipes = stricter
            .iter()
            .zip(&rule.fingerprints)
            .map(|(stricter, own)| stricter.as_ref().unwrap_or(own));
        Self { cookies: found.cookies(), ..Self::new(request, &[recipes.collect()], rule) }
    }

    /// Adds the request's cookies to its `session`, so that the server can tell whether they are stale.
    pub(crate) fn add_cookies(&self, session: &mut Subject, secrets: &[Secret]) {
        if !self.cookies.is_empty() {
            session.session.get_or_insert_default().cookies =
                cookies::carried(&self.cookies, secrets);
        }
    }

    /// The request's possible fingerprints and upstream keys, one for each fingerprint configuration and secret.
    /// `identity` is the digest under which the record of `subject` is stored.
    pub(super) fn candidates(
        &self,
        subject: &Subject,
        identity: Identity,
        secrets: &[Secret],
    ) -> Vec<Candidate> {
        // Derive the idempotency key for the upstream from the client's key and not from the order, so that
        // enabling `once_per` does not change the derived key.
        let identity = &subject.order.and_then(|_| Identity::of_key(subject)).unwrap_or(identity);
        let digests = self.by_name.iter().take(1).flatten().filter_map(|at| self.digests.get(*at));
        let candidates = digests.flat_map(|Digest { recipe, value, .. }| {
            secrets
                .iter()
                .map(|secret| Candidate { recipe: *recipe, ..secret.candidate(identity, value) })
        });
        candidates.take(CLAIM_CANDIDATES_MAX).collect()
    }

    /// Changes `claim` as the server's reply asks, for example to use the key's previous storage name. Returns
    /// the key's digest for the next claim, or `None` if the change is impossible.
    pub(crate) fn follow(
        &mut self,
        detour: Detour,
        claim: &mut Claim,
        send: &Send,
        secrets: &[Secret],
    ) -> Option<Identity> {
        match detour {
            Detour::Order(order) => {
                for subject in claim.previous.iter_mut().chain([&mut claim.subject]) {
                    subject.order = order;
                }
                // Exempt orders from the limit on unauthenticated keys, so that a flood of such
                // keys cannot evict an order.
                claim.terms.strangers = None;
            }
            Detour::Name(at) | Detour::OrderName { index: at, .. } => {
                let ((own, others), other) =
                    (self.by_name.split_first_mut()?, claim.previous.get_mut(at)?);
                std::mem::swap(own, others.get_mut(at)?);
                other.host.clone_from(&claim.subject.host);
                std::mem::swap(&mut claim.subject, other);
            }
            // The server asks for the digests that recognise a followed HTTP redirect. The caller adds them.
            Detour::Deliveries => {}
            Detour::FirstFraming => {
                let body = if let Send::Detached { body, .. } = send {
                    body
                } else {
                    self.body.as_ref()?
                };
                let spelled = Some(claim.subject.host.as_bytes())
                    .filter(|host| plain_host(host) == self.host);
                for digest in self.digests.iter_mut().filter(|digest| digest.framed.has_changed()) {
                    digest.value =
                        digest.framed.as_at_first(body)?.digest(spelled.unwrap_or(&self.host));
                    (digest.recipe, digest.has_body) = (0, false);
                }
            }
            Detour::Host(host) => {
                let spelled = if host.is_empty() { &self.host } else { host.as_bytes() };
                // Accept only another spelling of the request's own host. A different host makes a different request.
                if plain_host(spelled) == self.host {
                    for digest in self.digests.iter_mut().filter(|digest| digest.has_body) {
                        digest.value = digest.framed.digest(spelled);
                    }
                }
                claim.subject.host = host;
            }
        }
        let identity = Identity::of(&claim.subject);
        claim.candidates = self.candidates(&claim.subject, identity, secrets);
        Some(identity)
    }

    /// Removes the key's previous storage name at `index` from `claim`. `None` if there is no such name.
    pub(crate) fn drop_previous(&mut self, index: usize, claim: &mut Claim) -> Option<()> {
        let place = index.checked_add(1).filter(|place| *place < self.by_name.len())?;
        claim.previous.get(index)?;
        claim.previous.remove(index);
        self.by_name.remove(place);
        Some(())
    }

    /// The memory that the digests and the copied body use, in bytes.
    pub(super) fn size(&self) -> usize {
        self.digests
            .iter()
            .map(|digest| digest.framed.size())
            .chain([self.cookies.len()])
            .fold(self.body.as_ref().map_or(0, Vec::len), usize::saturating_add)
    }
}

/// The variants of `recipes` that leave the idempotency key out of the fingerprint, for the key's
/// current and previous locations.
fn without_key(recipes: &[&Recipe], rule: &Rule, request: &Parts<'_>) -> Vec<Cow<'static, Recipe>> {
    let mut variants = Vec::new();
    for key in rule.keys().filter(|_| !rule.is_for_events()) {
        for recipe in recipes.iter().filter_map(|recipe| key.left_out_of(recipe)) {
            variants.extend(
                recipe
                    .variants(request)
                    .into_iter()
                    .map(|variant| Cow::Owned(variant.into_owned())),
            );
        }
    }
    variants
}
