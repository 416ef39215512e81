//! A fingerprint's settings (its *recipe*), their checksum, and their variants for older keys.
//!
//! A *fingerprint* is a digest of the parts of a request that a retry must repeat. Each key stores
//! its recipe's checksum. If a retry's fingerprint differs, that tells a different request from a
//! changed rule.

use std::borrow::Cow;

use super::{Format, Parts, format, json};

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
    pub(super) are_excluded: bool,
    /// Whether excluding JSON members with a dot in their name changes the checksum of the fingerprint
    /// settings. Latchkey 0.5.0 excluded such members, but stored the same checksum as 0.4.0.
    pub(super) is_in_checksum: bool,
}

impl Recipe {
    /// A copy of these fingerprint settings that also compares `headers`. `None` if that changes nothing.
    #[must_use]
    pub fn with_headers(&self, headers: &[&str]) -> Option<Self> {
        if self.body == BodyMode::Ignore {
            return None;
        }

        let missing: Vec<_> = headers
            .iter()
            .filter(|name| self.headers.iter().all(|known| known != *name))
            .map(|name| (*name).to_owned())
            .collect();
        if missing.is_empty() {
            return None;
        }

        Some(Self { headers: [self.headers.clone(), missing].concat(), ..self.clone() })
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

        // For `body_exclude: ["meta.ts"]`: whether this body may have a member named `meta.ts`. If
        // so, the variants that exclude it come first.
        let are_excluded = json::is_json(request.content_type)
            && self.body_exclude.iter().any(|path| json::may_have_dotted_name(request.body, path));
        let current = self.with_dotted_names(DottedNames { are_excluded, is_in_checksum: true });
        if are_excluded {
            let as_in_0_5 =
                self.with_dotted_names(DottedNames { are_excluded, is_in_checksum: false });
            variants.splice(..0, [current, as_in_0_5]);
        } else {
            // Also fingerprint with dotted JSON member names excluded, because the key's first
            // request may have had one. Otherwise no settings checksum would match the stored one,
            // and a reused key would look like a rule change.
            variants.push(current);
        }
        variants
    }

    fn with_dotted_names(&self, dotted_names: DottedNames) -> Cow<'_, Self> {
        Cow::Owned(Self { dotted_names, ..self.clone() })
    }

    /// These settings, and under `normalize: ["multipart"]` also those that compare part by part.
    /// The one that a new key should use comes first.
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

        let mut checksum = Fnv1a::new();
        // Each list ends its names with another byte, so that moving a name changes the checksum.
        for (names, terminator) in [(headers, 0), (query_exclude, 1), (body_exclude, 2)] {
            for name in names {
                checksum.add(name.as_bytes());
                checksum.add(&[terminator]);
            }
        }
        checksum.add(&[*body as u8]);

        // Default settings add no bytes to the checksum, so stored checksums stay valid. The
        // values are arbitrary, but distinct: 0xf8 and up for formats, 0xff and 0xf7 for the flags.
        for format in normalize {
            checksum.add(&[0xf8 | *format as u8]);
        }
        if *host == HostMode::Ignore {
            checksum.add(&[0xff]);
        }
        if dotted_names.is_in_checksum {
            checksum.add(&[0xf7]);
        }

        checksum.0.max(1)
    }
}

/// The 32-bit FNV-1a hash.
struct Fnv1a(u32);

impl Fnv1a {
    const fn new() -> Self {
        Self(0x811c_9dc5)
    }

    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        }
    }
}
