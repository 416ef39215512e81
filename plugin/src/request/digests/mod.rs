//! Hashes a request into *fingerprints*, which show the server whether a retry is the same request.
//!
//! A claim asks the server for the right to run a request, and carries its fingerprints. The key's
//! record may be from older settings of the rule, which hashed other parts ([`recipes`]), or gave
//! the record another name in the store. So a full claim has one [`Candidate`] for each such way.
//!
//! Most keys have no record, so the first claim is *brief*: it has only the hash for a new record.
//! The hashes stay in memory until the server has replied, because it can ask for the full claim,
//! or for a changed one ([`detour`]).

mod detour;
mod old_keys;
mod recipes;

use latchkey_core::config::{Owner, Part, Rule, plain_host};
use latchkey_core::fingerprint::{
    Candidate, Framed, PartDigests, Parts, Recipe, RequestDigest, Secret,
};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Subject, SubjectKind};
use latchkey_core::request::{cookies, find_key};
use latchkey_core::wire::CLAIM_CANDIDATES_MAX;

pub(super) use self::recipes::Version;
use self::recipes::{Configured, Recipes};
use super::guarded::Unsent;

/// The largest request whose fingerprint is recomputed if the key's record has another spelling of
/// the request's host name. Kept small, because one callback may rehash a whole batch of requests.
const FRAMED_BYTES_MAX: usize = 16 * 1024;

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
    /// The versions of the rule for each name, for a later full claim. Empty if the claim is full.
    unhashed: Vec<Vec<Version>>,
    /// The headers and the body that the upstream does not get, to hash the request again.
    pub(super) unsent: Unsent,
    /// The `Cookie` header of a session's request. It is hashed only if the session is busy.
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
    /// Hashes `request` in all ways. `names` has the versions of `rule` for each name under which the
    /// key may be stored: the current name first, and then those from before the rule changed.
    pub(super) fn full(request: &Parts<'_>, names: &[Vec<Version>], rule: &Rule) -> Self {
        let names: Vec<_> = names.iter().map(|name| recipes::configured(name, rule)).collect();
        Self::hash(request, &names, rule)
    }

    /// As [`Self::full`], but hashes `request` only as a new record needs it.
    pub(super) fn brief(request: &Parts<'_>, names: Vec<Vec<Version>>, rule: &Rule) -> Self {
        let configured = recipes::configured(names.first().map_or(&[], Vec::as_slice), rule);
        let Some(recipe) = recipes::for_new_record(&configured, rule, request) else {
            return Self::full(request, &names, rule);
        };

        let digest = Digest::new(&recipe, recipe.framed(request), request.authority);
        Self { unhashed: names, ..Self::from_digests(vec![digest], vec![vec![0]], request) }
    }

    fn from_digests(digests: Vec<Digest>, by_name: Vec<Vec<usize>>, request: &Parts<'_>) -> Self {
        Self {
            digests,
            by_name,
            host: plain_host(request.authority),
            unhashed: Vec::new(),
            unsent: Unsent::default(),
            cookies: Vec::new(),
        }
    }

    fn hash(request: &Parts<'_>, names: &[Vec<Configured<'_>>], rule: &Rule) -> Self {
        let Recipes { distinct: recipes, mut by_name } = Recipes::new(request, names, rule);

        let mut frames = Recipe::frame_all(&recipes, request);
        frames.extend(old_keys::frames_with_normalized_path(request, &recipes, &mut by_name));

        // `frames` has one entry for each recipe, and then perhaps another round for the normalised
        // path.
        let digests: Vec<_> = recipes
            .iter()
            .cycle()
            .zip(frames)
            .map(|(recipe, framed)| Digest::new(recipe, framed, request.authority))
            .collect();
        Self::from_digests(digests, by_name, request)
    }

    /// Hashes a `request` under `one_at_a_time`, which locks a customer's login session in place of
    /// a key. `part` says where the request has that session, such as a cookie.
    pub(super) fn of_session(request: &Parts<'_>, part: &Part, rule: &Rule) -> Self {
        let lookup = find_key::Request::new(rule, request.headers, request.body);

        // The fingerprint also covers the headers that identify the caller.
        let identifying = lookup.identifying_headers(part);
        let stricter: Vec<_> =
            rule.fingerprints.iter().map(|recipe| recipe.with_headers(&identifying)).collect();
        let owner = Owner { client: &rule.client, key: &rule.key, is_shared: false };
        let recipes = stricter
            .iter()
            .zip(&rule.fingerprints)
            .map(|(stricter, configured)| (stricter.as_ref().unwrap_or(configured), owner));

        Self { cookies: lookup.cookies(), ..Self::hash(request, &[recipes.collect()], rule) }
    }

    /// Adds the request's cookies to its session, so that the server can tell whether they are
    /// stale.
    pub(crate) fn add_cookies(&self, subject: &mut Subject, secrets: &[Secret]) {
        if let SubjectKind::Session(session) = &mut subject.kind
            && !self.cookies.is_empty()
        {
            session.cookies = cookies::carried(&self.cookies, secrets);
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
        // so that enabling `once_per` does not change the upstream key.
        let key_identity = if subject.is_order() {
            Identity::of_key(subject).unwrap_or(identity)
        } else {
            identity
        };
        let Some(current_indexes) = self.by_name.first() else { return Vec::new() };

        let upstream_keys: Vec<_> =
            secrets.iter().map(|secret| secret.upstream_key(&key_identity)).collect();

        let mut candidates = Vec::new();
        for digest in current_indexes.iter().filter_map(|index| self.digests.get(*index)) {
            for (secret, upstream_key) in secrets.iter().zip(&upstream_keys) {
                if candidates.len() == CLAIM_CANDIDATES_MAX {
                    return candidates;
                }
                // A session's requests are never rejected for their differences.
                let parts = if candidates.is_empty() && !subject.is_session() {
                    digest.framed.part_digests(&self.host, digest.recipe, &identity.0, secret)
                } else {
                    PartDigests::default()
                };
                candidates.push(Candidate {
                    parts,
                    fingerprint: secret.fingerprint_of(&digest.value),
                    upstream_key: upstream_key.clone(),
                    recipe: digest.recipe,
                });
            }
        }
        candidates
    }

    /// The memory that the digests and the unsent parts use, in bytes.
    pub(super) fn size(&self) -> usize {
        let mut bytes = self.unsent.size();
        for digest in &self.digests {
            bytes = bytes.saturating_add(digest.framed.size());
        }
        bytes.saturating_add(self.cookies.len())
    }
}
