//! Computes the fingerprint by which requests are compared, and the derived key that the upstream gets.
//!
//! A fingerprint is SHA-256 over a version byte and the length-framed parts of a request, then HMAC
//! with the deployment's secret. So people who can read the store cannot confirm a guess at a short
//! body. Large bodies count by their BLAKE3 digest. A rule can compare JSON by its value
//! (`json`).
//!
//! Mistakes can only cause a false "reused key", never a replay to a different request.
//!
//! A rule has several [`Recipe`]s. New keys use the first. The others are recognised, so that a
//! rule can change while its keys are in use.

mod cookie;
mod first;
mod format;
mod json;
pub(crate) mod multipart;
mod query;

pub(crate) use cookie::{cookie_pairs, cookie_values};
pub use format::Format;
pub(crate) use json::steps_in;
pub use query::without as query_without;
pub(crate) use query::{decoded, in_brackets};

use std::borrow::Cow;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use siphasher::sip::SipHasher24;
use subtle::ConstantTimeEq;

use crate::hex;
use crate::key::identity::{Identity, framed_digest};

/// The version of a fingerprint with the body's bytes in it. A change of parts or framing needs
/// a new number.
const VERSION_RAW: u32 = 1;

/// The version of a fingerprint with the body's JSON value in it. Version 2 was the first release's way to hash JSON.
const VERSION_JSON: u32 = 3;

/// The version of a fingerprint with the BLAKE3 digest of a large body in it.
const VERSION_LARGE: u32 = 4;

/// The fingerprint format version for JSON bodies whose numbers are compared by value, so `1.0` equals `1`.
const VERSION_VALUES: u32 = 5;

/// The fingerprint format version under [`BodyMode::Ignore`], where all requests have the same fingerprint.
const VERSION_IGNORE: u32 = 6;

/// From this size on, the bytes of a body are hashed with BLAKE3. In WebAssembly it is four times as fast
/// as SHA-256.
const LARGE_BYTES: usize = 4096;

/// Shows whether two requests are the same.
#[derive(Clone, Debug)]
pub struct Fingerprint {
    /// The fingerprint's format: which parts of the request were hashed, and how.
    pub version: u32,
    /// The id of the secret that keyed the digest.
    pub secret: String,
    /// The request's digest, keyed with the deployment's secret (HMAC-SHA-256).
    pub digest: [u8; 32],
}

/// Digests are compared in constant time.
impl PartialEq for Fingerprint {
    fn eq(&self, other: &Self) -> bool {
        self.version == other.version
            && self.secret == other.secret
            && bool::from(self.digest.ct_eq(&other.digest))
    }
}

impl Eq for Fingerprint {}

/// A request's fingerprint, and the upstream's idempotency key that is derived with the same secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The request's fingerprint.
    pub fingerprint: Fingerprint,
    /// What every execution of the key sends to the upstream as `Idempotency-Key`.
    pub derived_key: String,
    /// The [`Recipe::checksum`] of the fingerprint's settings, or 0 if an older version made the fingerprint.
    pub recipe: u32,
}

impl Candidate {
    /// Whether both fingerprints belong to the same key, and were made with the same secret and
    /// settings (recipe). An unknown recipe matches any.
    pub(crate) fn is_comparable(&self, other: &Self) -> bool {
        // Also compare the upstream keys derived from the secrets, to detect different secrets with one id.
        (&self.fingerprint.secret, &self.derived_key)
            == (&other.fingerprint.secret, &other.derived_key)
            && (self.recipe == other.recipe || self.recipe == 0 || other.recipe == 0)
    }
}

/// How bodies are compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BodyMode {
    /// By their bytes.
    #[default]
    Raw,
    /// By their JSON values, so spaces and the order of members can differ. Numbers count as they are
    /// written. Bodies that are not JSON are compared by their bytes.
    Json,
    /// As `json`, but `1.0` is `1`, and parameters of the content type do not count.
    JsonValues,
    /// Latchkey compares nothing, so all requests with one key count as the same. This needs
    /// `key.scope: url`.
    Ignore,
}

/// Whether a retry needs the same host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HostMode {
    /// A request to another host is a different request.
    #[default]
    Compare,
    /// All hosts of the rule are one service.
    Ignore,
}

/// The settings of a fingerprint: what has to be the same in a retry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recipe {
    /// How the body is compared.
    pub body: BodyMode,
    /// Headers to compare, in lower case. `cookie:NAME` stands for one cookie.
    pub headers: Vec<String>,
    /// Query parameters that the fingerprint leaves out, so that they can differ in a retry.
    pub query_exclude: Vec<String>,
    /// Whether the host is compared.
    pub host: HostMode,
    /// Fields of the body that can differ in a retry, sorted.
    pub body_exclude: Vec<String>,
    /// Body formats that are normalized before hashing, so that their encoding can differ in a retry. Sorted.
    pub normalize: Vec<Format>,
    /// How `body_exclude` treats member names with a dot. Only [`Self::variants`] sets this field.
    pub dotted_names: DottedNames,
}

/// Whether `body_exclude: ["meta.ts"]` also excludes a JSON member with a dot in its name: `{"meta.ts": 1}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DottedNames {
    /// Whether the fingerprint leaves out an excluded JSON member whose name has a dot.
    are_excluded: bool,
    /// Whether excluding JSON members with a dot in their name changes the checksum of the fingerprint
    /// settings. Latchkey 0.5.0 excluded such members, but stored the same checksum as 0.4.0.
    is_in_checksum: bool,
}

/// The parts of a request that a fingerprint can cover.
#[derive(Clone, Copy, Debug)]
pub struct Parts<'a> {
    /// `:method`.
    pub method: &'a [u8],
    /// `:authority`.
    pub authority: &'a [u8],
    /// `:path` up to the first `?`.
    pub path: &'a [u8],
    /// `:path` after the first `?`; empty without one.
    pub query: &'a [u8],
    /// `content-type`, as sent.
    pub content_type: &'a [u8],
    /// `content-encoding`, as sent. A compressed body is hashed without decompressing it.
    pub content_encoding: &'a [u8],
    /// All headers, names in lower case.
    pub headers: &'a [(String, String)],
    /// The whole body. Never a prefix of it.
    pub body: &'a [u8],
}

/// A deployment's HMAC secret, used for example for request fingerprints, with its public id.
#[derive(Clone)]
pub struct Secret {
    id: String,
    mac: Hmac<Sha256>,
    short: SipHasher24,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secret({})", self.id)
    }
}

/// The unkeyed digest of a request. It is computed once, and then keyed with each secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestDigest {
    version: u32,
    digest: [u8; 32],
}

/// The hash input for a request's fingerprint. The host is left out, and added when the digest is computed.
#[derive(Clone, Debug)]
pub struct Framed {
    version: u32,
    bytes: Vec<u8>,
    host: HostMode,
    host_at: Option<usize>,
    body_at: usize,
}

/// The form in which a body is hashed: raw bytes, canonical JSON, or the digest of a large body.
struct CountedBody<'a> {
    version: u32,
    content_type: Cow<'a, [u8]>,
    bytes: Cow<'a, [u8]>,
}

// === impl Framed ===

impl Framed {
    /// The digest of the request with this `:authority`.
    #[must_use]
    pub fn digest(&self, authority: &[u8]) -> RequestDigest {
        let authority = if self.host == HostMode::Compare { authority } else { &[] };
        let mut hash = Sha256::new();
        if let Some((before, after)) = self.host_at.and_then(|at| self.bytes.split_at_checked(at)) {
            for part in [before, &(authority.len() as u64).to_be_bytes(), authority, after] {
                hash.update(part);
            }
        }
        RequestDigest { version: self.version, digest: hash.finalize().into() }
    }

    /// Drops the body from the fingerprint's hash input, to save memory. What remains is only good for
    /// [`Self::as_at_first`], which rebuilds the hash input in the format of Latchkey's first release.
    pub fn drop_body(&mut self) {
        self.bytes.truncate(self.body_at);
        self.bytes.shrink_to_fit();
    }

    /// The memory that the request's hash input uses, in bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.bytes.len()
    }
}

// === impl Recipe ===

impl Recipe {
    /// A copy of these fingerprint settings that also compares `headers`. `None` if that changes nothing.
    #[must_use]
    pub fn with_headers(&self, headers: &[&str]) -> Option<Self> {
        let missing = headers.iter().filter(|name| self.headers.iter().all(|known| known != *name));
        let missing: Vec<_> = missing.map(|name| (*name).to_owned()).collect();
        (!missing.is_empty() && self.body != BodyMode::Ignore)
            .then(|| Self { headers: [self.headers.clone(), missing].concat(), ..self.clone() })
    }

    /// Variants of these fingerprint settings, for compatibility with older releases. A new key uses the first.
    ///
    /// Under `normalize: ["multipart"]`, 0.3.0 compared a multipart batch request by its bytes, and its keys must
    /// still match. So comparing part by part is a second variant. It comes first only for requests that need it,
    /// because a 0.3.0 filter answers 503 to the retries of keys stored that way. Another variant exists because
    /// 0.4.0 did not exclude JSON members with a dot in their name.
    #[must_use]
    pub fn variants(&self, request: &Parts<'_>) -> Vec<Cow<'_, Self>> {
        let mut variants = self.multipart_variants(request);
        let reads_json = matches!(self.body, BodyMode::Json | BodyMode::JsonValues);
        if !reads_json || !self.body_exclude.iter().any(|path| path.contains('.')) {
            return variants;
        }
        let is_dotted = |path: &String| json::may_have_dotted_name(request.body, path);
        let are_excluded =
            json::is_json(request.content_type) && self.body_exclude.iter().any(is_dotted);
        let variant = |is_in_checksum| {
            Cow::Owned(Self {
                dotted_names: DottedNames { are_excluded, is_in_checksum },
                ..self.clone()
            })
        };
        if are_excluded {
            variants.splice(..0, [variant(true), variant(false)]);
        } else {
            // Also fingerprint with dotted JSON member names excluded, because the key's first request may have had
            // one. Otherwise no settings checksum would match the stored one, and a reused key would look like a rule
            // change.
            variants.push(variant(true));
        }
        variants
    }

    fn multipart_variants(&self, request: &Parts<'_>) -> Vec<Cow<'_, Self>> {
        if !self.normalize.contains(&Format::Multipart) || self.body == BodyMode::Ignore {
            return vec![Cow::Borrowed(self)];
        }
        let mut by_parts = self.clone();
        by_parts.normalize.retain(|format| *format != Format::Multipart);
        by_parts.normalize.push(Format::MultipartByParts);
        if format::needs_parts(request, &self.body_exclude) {
            vec![Cow::Owned(by_parts), Cow::Borrowed(self)]
        } else {
            vec![Cow::Borrowed(self), Cow::Owned(by_parts)]
        }
    }

    /// A checksum (FNV-1a) that tells fingerprint settings apart. It is stored with keys, and never 0.
    ///
    /// Whatever changes a fingerprint must change the checksum. Otherwise a filter that lacks the change takes an
    /// identical retry for a reused key.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        let Self { body, headers, query_exclude, host, body_exclude, normalize, dotted_names } =
            self;
        let names = headers
            .iter()
            .map(|name| (name, 0))
            .chain(query_exclude.iter().map(|name| (name, 1)))
            .chain(body_exclude.iter().map(|path| (path, 2)));
        let bytes = names.flat_map(|(name, end)| name.bytes().chain([end])).chain([*body as u8]);
        // Default settings add no bytes to the checksum, so stored checksums stay valid.
        bytes
            .chain(normalize.iter().map(|format| 0xf8 | *format as u8))
            .chain((*host == HostMode::Ignore).then_some(0xff))
            .chain(dotted_names.is_in_checksum.then_some(0xf7))
            .fold(0x811c_9dc5_u32, |sum, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193))
            .max(1)
    }

    /// Hashes the parts of `request` that these fingerprint settings compare.
    ///
    /// Under [`BodyMode::Json`] a body is hashed raw if it is no plain JSON, has a content coding,
    /// or is too large, too deep or has too many values. Its fingerprint then has a raw-body format version, so
    /// it only equals the same bytes, and never a body that was read as JSON.
    #[must_use]
    pub fn digest(&self, request: &Parts<'_>) -> RequestDigest {
        self.frame(request, self.counted_body(request).as_ref()).digest(request.authority)
    }

    /// Builds the fingerprint's hash input for each of `recipes`. Recipes with the same body
    /// settings share one pass over the body.
    #[must_use]
    pub fn frame_all(recipes: &[Cow<'_, Self>], request: &Parts<'_>) -> Vec<Framed> {
        let mut bodies = Vec::<(Self, Option<CountedBody<'_>>)>::new();
        let mut frames = Vec::with_capacity(recipes.len());
        for recipe in recipes {
            let for_body = recipe.for_body();
            if let Some((_, body)) = bodies.iter().find(|(known, _)| *known == for_body) {
                frames.push(recipe.frame(request, body.as_ref()));
            } else {
                let body = for_body.counted_body(request);
                frames.push(recipe.frame(request, body.as_ref()));
                bodies.push((for_body, body));
            }
        }
        frames
    }

    /// A copy with only the fingerprint's body settings, and defaults for headers, query and host.
    fn for_body(&self) -> Self {
        let (headers, query_exclude) = (Vec::new(), Vec::new());
        let dotted_names = DottedNames { is_in_checksum: false, ..self.dotted_names };
        Self { headers, query_exclude, host: HostMode::default(), dotted_names, ..self.clone() }
    }

    /// The body in the form that is hashed. `None` under [`BodyMode::Ignore`].
    fn counted_body<'a>(&self, request: &Parts<'a>) -> Option<CountedBody<'a>> {
        let json = |version, numbers, content_type| {
            let bytes = json::canonical(request, numbers, self)?.into();
            Some(CountedBody { version, content_type, bytes })
        };
        let as_json = match self.body {
            BodyMode::Ignore => return None,
            BodyMode::Raw => None,
            BodyMode::Json => {
                json(VERSION_JSON, json::Numbers::AsWritten, request.content_type.into())
            }
            BodyMode::JsonValues => {
                let media_type = json::media_type(request.content_type);
                json(VERSION_VALUES, json::Numbers::ByValue, media_type.into())
            }
        };
        Some(as_json.unwrap_or_else(|| self.raw_body(request)))
    }

    fn raw_body<'a>(&self, request: &Parts<'a>) -> CountedBody<'a> {
        let Parts { content_type, content_encoding, body, .. } = *request;
        let normal = self.normalize.iter().find_map(|format| {
            format.normalize(content_type, content_encoding, body, &self.body_exclude)
        });
        let (content_type, bytes): (Cow<'a, [u8]>, Cow<'a, [u8]>) = match normal {
            Some((content_type, body)) => (content_type.into(), body.into()),
            None => (content_type.into(), body.into()),
        };
        if bytes.len() < LARGE_BYTES {
            return CountedBody { version: VERSION_RAW, content_type, bytes };
        }
        let digest = blake3::hash(&bytes).as_bytes().to_vec();
        CountedBody { version: VERSION_LARGE, content_type, bytes: digest.into() }
    }

    fn frame(&self, request: &Parts<'_>, body: Option<&CountedBody<'_>>) -> Framed {
        let Some(&CountedBody { version, ref content_type, bytes: ref body }) = body else {
            let (version, host) = (VERSION_IGNORE, self.host);
            return Framed { version, bytes: Vec::new(), host, host_at: None, body_at: 0 };
        };
        let mut chosen = Vec::new();
        for wanted in &self.headers {
            let cookie = wanted.strip_prefix("cookie:");
            let header = if cookie.is_some() { "cookie" } else { wanted };
            let lines = request
                .headers
                .iter()
                .filter(|(name, _)| name == header)
                .map(|(_, value)| value.as_bytes());
            let values = match cookie {
                Some(name) => cookie_values(lines, name),
                None => lines.collect(),
            };
            chosen.extend(values.into_iter().map(|value| (wanted, value)));
        }
        let mut bytes = Vec::with_capacity(body.len() + 256);
        bytes.push(version as u8);
        let mut framed = |part: &[u8]| {
            bytes.extend_from_slice(&(part.len() as u64).to_be_bytes());
            bytes.extend_from_slice(part);
            bytes.len()
        };
        let host_at = Some(framed(request.method));
        framed(request.path);
        framed(&query::without(request.query, &self.query_exclude));
        framed(content_type);
        framed(request.content_encoding);
        framed(&(chosen.len() as u64).to_be_bytes());
        for (name, value) in chosen {
            framed(name.as_bytes());
            framed(value);
        }
        let body_at = framed(body) - body.len() - size_of::<u64>();
        Framed { version, bytes, host: self.host, host_at, body_at }
    }
}

impl Secret {
    /// Creates a secret from its public `id` and key material of any length.
    #[must_use]
    pub fn new(id: String, secret: &[u8]) -> Self {
        // Hashed first, so that a secret of any length fills HMAC's fixed block (RFC 2104 §2).
        let mut block = hmac::digest::Key::<Hmac<Sha256>>::default();
        for (to, from) in block.iter_mut().zip(Sha256::digest(secret)) {
            *to = from;
        }
        let mac = Hmac::<Sha256>::new(&block);
        let secret = Self { id, mac, short: SipHasher24::new() };
        let key = secret.keyed(b"short digest", b"").first_chunk().copied().unwrap_or_default();
        Self { short: SipHasher24::new_with_key(&key), ..secret }
    }

    /// The secret's id.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Computes a request's fingerprint and the upstream's idempotency key with this secret.
    #[must_use]
    pub fn candidate(&self, identity: &Identity, digest: &RequestDigest) -> Candidate {
        let fingerprint = Fingerprint {
            version: digest.version,
            secret: self.id.clone(),
            digest: self.fingerprint(digest),
        };
        Candidate { fingerprint, derived_key: self.derived_key(identity), recipe: 0 }
    }

    /// The keyed digest of a request.
    #[must_use]
    pub fn fingerprint(&self, digest: &RequestDigest) -> [u8; 32] {
        self.keyed(b"fingerprint", &digest.digest)
    }

    /// The upstream's idempotency key: a version 8 UUID (RFC 9562 §5.8) derived from the stored key's `identity`.
    /// It is the same for every execution of a key, providers accept its format, and outsiders cannot guess it.
    #[must_use]
    pub fn derived_key(&self, identity: &Identity) -> String {
        uuid(self.keyed(b"derived key", &identity.0))
    }

    /// What is stored and shown in place of a `credential`.
    #[must_use]
    pub fn mask(&self, credential: &[u8]) -> String {
        let digest = self.keyed(b"credential", credential);
        format!("hidden-{}", hex::encode(digest.get(..12).unwrap_or_default()))
    }

    /// A keyed digest that is never 0. It costs far less than HMAC, so the filter can afford one for each cookie.
    pub(crate) fn short_digest(&self, text: &[u8]) -> u64 {
        self.short.hash(text).max(1)
    }

    /// Signs `text` for the admin API.
    #[must_use]
    pub fn sign(&self, text: &str) -> [u8; 32] {
        self.keyed(b"signature", text.as_bytes())
    }

    /// Derives the key that encrypts a stored response from this secret and the byte strings in `parts`.
    pub(crate) fn outcome_key(&self, parts: [&[u8]; 6]) -> [u8; 32] {
        self.keyed(b"outcome", &framed_digest(parts))
    }

    pub(crate) fn keyed(&self, purpose: &[u8], message: &[u8]) -> [u8; 32] {
        let mut mac = self.mac.clone();
        mac.update(&(purpose.len() as u64).to_be_bytes());
        mac.update(purpose);
        mac.update(message);
        mac.finalize().into_bytes().into()
    }
}

/// The upstream's idempotency key for an order whose client sends no key, after this many
/// `declines` of the order. `first` is the upstream's key before any decline.
#[must_use]
pub fn later_derived_key(first: &str, declines: u32) -> String {
    uuid(framed_digest([first.as_bytes(), &declines.to_be_bytes()]))
}

fn uuid(digest: [u8; 32]) -> String {
    let mut uuid = [0u8; 16];
    for (to, from) in uuid.iter_mut().zip(digest) {
        *to = from;
    }
    if let Some(byte) = uuid.get_mut(6) {
        *byte = (*byte & 0x0f) | 0x80;
    }
    if let Some(byte) = uuid.get_mut(8) {
        *byte = (*byte & 0x3f) | 0x80;
    }
    let mut text = hex::encode(&uuid);
    for dash in [20, 16, 12, 8] {
        text.insert(dash, '-');
    }
    text
}

#[cfg(test)]
mod tests;
