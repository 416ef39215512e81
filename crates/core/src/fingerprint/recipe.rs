//! A fingerprint's settings (its *recipe*), and their checksum.
//!
//! A *fingerprint* is a digest of the parts of a request that a retry must repeat. Each key stores
//! its recipe's checksum. If a retry's fingerprint differs, that tells a different request from a
//! changed rule.

use super::{Format, Implied};

/// How bodies are compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BodyMode {
    /// Latchkey compares bodies by their bytes.
    #[default]
    Raw,
    /// Latchkey compares JSON bodies by their values, so spaces and the order of members can
    /// differ, but numbers count as they are written. Latchkey compares bodies that are not JSON by
    /// their bytes.
    Json,
    /// Latchkey compares JSON by value like `json`, but `1.0` equals `1`, and content type
    /// parameters are ignored.
    JsonValues,
    /// Latchkey ignores the body and compares only headers. For events, it compares nothing.
    /// `fingerprint.body: ignore` needs `key.scope: url`.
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
    /// A retry can go to any host that the rule matches.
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
    /// Whether the rule leaves `normalize` out. See [`Self::with_default_formats`].
    pub has_default_formats: bool,
    /// The headers that count besides `headers`. Only [`Self::with_implied`] sets this field.
    pub implied: Option<Implied>,
    /// How `body_exclude` treats member names with a dot. Only [`Self::variants`] sets this field.
    pub dotted_names: DottedNames,
}

/// Whether `body_exclude: ["meta.ts"]` also excludes a JSON member with a dot in its name: `{"meta.ts": 1}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DottedNames {
    /// Whether the fingerprint leaves out an excluded JSON member whose name has a dot.
    pub(crate) are_excluded: bool,
    /// Whether excluding JSON members with a dot in their name changes the checksum of the fingerprint
    /// settings.
    pub(crate) is_in_checksum: bool,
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

    /// A checksum (FNV-1a) that tells fingerprint settings apart. It is stored with keys, and never 0.
    ///
    /// Whatever changes a fingerprint must change the checksum. Otherwise a filter that lacks the change takes an
    /// identical retry for a reused key.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        let Self { body, headers, query_exclude, host, body_exclude, normalize, .. } = self;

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
        // values are arbitrary, but distinct: 0xf8 and up for formats, 0xf0 and up for credentials,
        // 0xff and 0xf7 for the flags.
        if let Some(implied) = &self.implied {
            // The request chooses among the variants, so all of them count as one recipe.
            let formats = normalize.iter().map(|format| 1 << format.as_written() as u8);
            checksum
                .add(&[0xf0 | implied.credentials as u8, formats.fold(0, |all, bit| all | bit)]);
        } else {
            for format in normalize {
                checksum.add(&[0xf8 | *format as u8]);
            }
        }
        if *host == HostMode::Ignore {
            checksum.add(&[0xff]);
        }
        if self.dotted_names.is_in_checksum && self.implied.is_none() {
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
