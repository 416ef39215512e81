//! Builds a fingerprint's hash input: a version byte, and each compared part with its length.
//!
//! A *fingerprint* is the digest by which a retry is recognised as the same request, and a *recipe*
//! has its settings. The host is added last, so that one input can be hashed with several spellings
//! of the host.

use std::borrow::Cow;

use sha2::{Digest, Sha256};

use super::json::{self, Numbers};
use super::{
    BodyMode, DottedNames, Format, HostMode, LARGE_BYTES, Parts, Recipe, RequestDigest,
    VERSION_IGNORE, VERSION_JSON, VERSION_LARGE, VERSION_LARGE_JSON, VERSION_LARGE_VALUES,
    VERSION_RAW, VERSION_VALUES, cookie_values, query,
};

/// The hash input for a request's fingerprint. The host is left out, and added when the digest is
/// computed.
#[derive(Clone, Debug)]
pub struct Framed {
    pub(crate) version: u32,
    pub(crate) bytes: Vec<u8>,
    pub(crate) host: HostMode,
    /// The offset in `bytes` at which the host belongs. `None` if nothing is hashed.
    pub(crate) host_at: Option<usize>,
    /// The offset in `bytes` at which the body's length and the body begin.
    pub(crate) body_at: usize,
}

/// The form in which a body is hashed: raw bytes, canonical JSON, or the digest of a large body.
struct HashedBody<'a> {
    version: u32,
    content_type: Cow<'a, [u8]>,
    bytes: Cow<'a, [u8]>,
}

impl HashedBody<'_> {
    /// This body with a digest in place of its canonical JSON. `None` if it is small, or no JSON.
    fn with_digest_of_json(&self) -> Option<Self> {
        let version = match self.version {
            _ if self.bytes.len() < LARGE_BYTES => return None,
            VERSION_JSON => VERSION_LARGE_JSON,
            VERSION_VALUES => VERSION_LARGE_VALUES,
            _ => return None,
        };
        let digest = blake3::hash(&self.bytes).as_bytes().to_vec();
        Some(Self { version, content_type: self.content_type.clone(), bytes: digest.into() })
    }
}

impl Framed {
    /// The digest of the request with this `:authority`.
    #[must_use]
    pub fn digest(&self, authority: &[u8]) -> RequestDigest {
        let authority = if self.host == HostMode::Compare { authority } else { &[] };
        let mut hash = Sha256::new();
        // Without `host_at`, all requests get the same digest.
        if let Some(host_at) = self.host_at
            && let Some((before, after)) = self.bytes.split_at_checked(host_at)
        {
            for part in [before, &(authority.len() as u64).to_be_bytes(), authority, after] {
                hash.update(part);
            }
        }
        RequestDigest { version: self.version, digest: hash.finalize().into() }
    }

    /// Drops the body from the fingerprint's hash input, to save memory. What remains is only good
    /// for [`Self::as_at_first`], which rebuilds the hash input in the first format.
    pub fn drop_body(&mut self) {
        self.bytes.truncate(self.body_at);
        self.bytes.shrink_to_fit();
    }

    pub(super) const fn ignores_body(&self) -> bool {
        self.version == VERSION_IGNORE
    }

    /// The memory that the request's hash input uses, in bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.bytes.len()
    }
}

impl Recipe {
    /// Hashes the parts of `request` that these fingerprint settings compare.
    ///
    /// Under [`BodyMode::Json`] a body is hashed raw if it is no plain JSON, has a content coding,
    /// or is too large, too deep or has too many values. Its fingerprint then has a raw-body format
    /// version, so it only equals the same bytes, and never a body that was read as JSON.
    #[must_use]
    pub fn digest(&self, request: &Parts<'_>) -> RequestDigest {
        self.framed(request).digest(request.authority)
    }

    /// Builds the fingerprint's hash input.
    #[must_use]
    pub fn framed(&self, request: &Parts<'_>) -> Framed {
        self.frame(request, self.hashed_body(request).as_ref())
    }

    /// Builds the fingerprint's hash input for each of `recipes`. Recipes with the same body
    /// settings share one pass over the body.
    #[must_use]
    pub fn frame_all(recipes: &[Self], request: &Parts<'_>) -> Vec<Framed> {
        let mut bodies = Vec::<(Self, Option<HashedBody<'_>>)>::new();
        let mut frames = Vec::with_capacity(recipes.len());
        for recipe in recipes {
            let for_body = recipe.for_body(request);
            if let Some((_, body)) = bodies.iter().find(|(known, _)| *known == for_body) {
                frames.push(recipe.frame(request, body.as_ref()));
            } else {
                let body = for_body.hashed_body(request);
                frames.push(recipe.frame(request, body.as_ref()));
                bodies.push((for_body, body));
            }
        }
        frames
    }

    /// A copy with only the settings that decide how the body of `request` is hashed.
    fn for_body(&self, request: &Parts<'_>) -> Self {
        let applies =
            |format: &Format| format.as_written() != Format::Multipart || request.is_multipart();
        Self {
            body: self.body,
            body_exclude: self.body_exclude.clone(),
            normalize: self.normalize.iter().copied().filter(applies).collect(),
            // This flag only changes the settings' checksum, and not how a body is hashed.
            dotted_names: DottedNames { is_in_checksum: false, ..self.dotted_names },
            ..Self::default()
        }
    }

    /// The body in the form that is hashed. `None` under [`BodyMode::Ignore`].
    fn hashed_body<'a>(&self, request: &Parts<'a>) -> Option<HashedBody<'a>> {
        let as_json = match self.body {
            BodyMode::Ignore => return None,
            BodyMode::Raw => None,
            BodyMode::Json => self.json_body(request, Numbers::AsWritten),
            BodyMode::JsonValues => self.json_body(request, Numbers::ByValue),
        };
        Some(as_json.unwrap_or_else(|| self.raw_body(request)))
    }

    /// The body as canonical JSON. `None` if it must be hashed raw.
    fn json_body<'a>(&self, request: &Parts<'a>, numbers: Numbers) -> Option<HashedBody<'a>> {
        let bytes = json::canonical(request, numbers, self)?.into();
        let (version, content_type) = match numbers {
            Numbers::AsWritten => (VERSION_JSON, request.content_type.into()),
            Numbers::ByValue => (VERSION_VALUES, json::media_type(request.content_type).into()),
        };
        Some(HashedBody { version, content_type, bytes })
    }

    /// The body's bytes, after the first of the rule's normalizations that applies. A large body is
    /// replaced by its digest.
    fn raw_body<'a>(&self, request: &Parts<'a>) -> HashedBody<'a> {
        let Parts { content_type, content_encoding, body, .. } = *request;
        let normalized = self.normalize.iter().find_map(|format| {
            format.normalize(content_type, content_encoding, body, &self.body_exclude)
        });
        let (content_type, bytes): (Cow<'a, [u8]>, Cow<'a, [u8]>) = match normalized {
            Some(normalized) => (normalized.content_type.into(), normalized.body.into()),
            None => (content_type.into(), body.into()),
        };

        if bytes.len() < LARGE_BYTES {
            return HashedBody { version: VERSION_RAW, content_type, bytes };
        }
        let digest = blake3::hash(&bytes).as_bytes().to_vec();
        HashedBody { version: VERSION_LARGE, content_type, bytes: digest.into() }
    }

    /// Joins the compared parts of `request`. `body` is `None` under [`BodyMode::Ignore`].
    fn frame(&self, request: &Parts<'_>, body: Option<&HashedBody<'_>>) -> Framed {
        let Some(body) = body else { return self.frame_without_body(request) };
        // Keys that were stored without implied headers have all of their JSON in the input.
        let shortened = if self.implied.is_some() { body.with_digest_of_json() } else { None };
        let body = shortened.as_ref().unwrap_or(body);

        // 256 bytes are a guess at the size of everything but the body.
        let mut bytes = Vec::with_capacity(body.bytes.len() + 256);
        bytes.push(body.version as u8);
        push_framed(&mut bytes, request.method);
        let host_at = Some(bytes.len());
        push_framed(&mut bytes, request.path);
        push_framed(&mut bytes, &query::without(request.query, &self.query_exclude));
        push_framed(&mut bytes, &body.content_type);
        push_framed(&mut bytes, request.content_encoding);

        push_headers(&mut bytes, &self.compared_headers(request));

        let body_at = bytes.len();
        push_framed(&mut bytes, &body.bytes);

        Framed { version: body.version, bytes, host: self.host, host_at, body_at }
    }

    /// Under [`BodyMode::Ignore`], the key's scope has the URL, so only headers are left to compare.
    /// Settings without implied headers, as for events, compare nothing.
    fn frame_without_body(&self, request: &Parts<'_>) -> Framed {
        let mut bytes = Vec::new();
        let mut host_at = None;
        if self.implied.is_some() {
            bytes.push(VERSION_IGNORE as u8);
            host_at = Some(bytes.len());
            push_headers(&mut bytes, &self.compared_headers(request));
        }
        let body_at = bytes.len();
        Framed { version: VERSION_IGNORE, bytes, host: HostMode::Ignore, host_at, body_at }
    }

    /// Each value of the request's headers and cookies that are compared, with its name as the
    /// settings have it.
    fn compared_headers<'a>(&'a self, request: &Parts<'a>) -> Vec<(&'a str, &'a [u8])> {
        let mut compared = Vec::new();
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
            compared.extend(values.into_iter().map(|value| (wanted.as_str(), value)));
        }

        if let Some(implied) = &self.implied {
            // No header has this name. So a request without `Sudo` never has the fingerprint that
            // settings without implied headers give to a request with it.
            compared.push(("", &[]));
            compared.extend(implied.values(request.headers));
        }
        compared
    }
}

/// Appends the number of `headers`, and then each name and value.
fn push_headers(bytes: &mut Vec<u8>, headers: &[(&str, &[u8])]) {
    push_framed(bytes, &(headers.len() as u64).to_be_bytes());
    for (name, value) in headers {
        push_framed(bytes, name.as_bytes());
        push_framed(bytes, value);
    }
}

/// Appends the length of `part`, and then `part`.
fn push_framed(bytes: &mut Vec<u8>, part: &[u8]) {
    bytes.extend_from_slice(&(part.len() as u64).to_be_bytes());
    bytes.extend_from_slice(part);
}
