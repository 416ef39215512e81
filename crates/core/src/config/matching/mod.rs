//! Which requests a rule guards.
//!
//! Servers read several spellings of a host, path or method as the same one. A request is guarded
//! if any common server reads it as one of the rule's. Too much protection causes a clear error.
//! Too little can run a payment twice.

mod literals;
mod spelling;
mod target;

use latchkey_basics::sort::sort;
use regex_lite::{Captures, Regex};

pub use spelling::normalized_path;
pub use target::{Target, overrides_method};

use self::literals::Literals;
use crate::bounds::PATH_BYTES_MAX;
use crate::http::condition::Condition;

/// The methods that a rule guards by default only if the request has a key.
pub const KEYED_METHODS: [&str; 2] = ["PUT", "DELETE"];

/// Which requests a rule guards. A request must match every field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Match {
    /// The HTTP methods that the rule matches, in upper case.
    pub methods: Vec<String>,
    /// Whether the rule also guards [`KEYED_METHODS`]. [`Self::matches`] does not count them.
    pub has_keyed_methods: bool,
    /// The hosts that the rule matches. Empty means all hosts.
    pub hosts: Vec<Host>,
    /// The paths that the rule matches, without a query, and in lower case if case is ignored. If
    /// empty, the rule guards only the Envoy routes whose metadata names the rule.
    pub paths: Vec<PathMatch>,
    /// Whether `/Payments` is `/payments`.
    pub ignore_case: bool,
    /// The condition in `match.when`. [`Self::matches`] does not check it.
    pub when: Option<Condition>,
}

/// A host, in lower case, without a port and a final dot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    /// Exactly this host.
    Exact(String),
    /// Hosts with this suffix, which starts with a dot.
    Below(String),
}

/// How a path is matched, as Envoy's routes do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathMatch {
    /// The path starts with this text, like Envoy's `prefix`: `/pay` also matches `/payments`.
    Prefix(String),
    /// The path equals this text, like Envoy's `path`.
    Exact(String),
    /// The whole path matches, like Envoy's `safe_regex`. Also used for an entry of `paths` with
    /// `{name}`.
    Regex(PathRegex),
}

/// A regular expression for a whole path.
#[derive(Clone, Debug)]
pub struct PathRegex {
    pattern: String,
    template: Option<String>,
    regex: Regex,
    literals: Literals,
    /// The fixed texts with which the pattern begins and ends, such as `/carts/` and `/complete`.
    ends: [String; 2],
}

// === impl Match ===

impl Match {
    /// Matches no request.
    pub const NONE: &Self = &Self {
        methods: Vec::new(),
        has_keyed_methods: false,
        hosts: Vec::new(),
        paths: Vec::new(),
        ignore_case: true,
        when: None,
    };

    /// The percent-decoded value of the path parameter `name`. It keeps its case, because ids are
    /// case-sensitive.
    #[must_use]
    pub fn path_value(&self, target: &Target<'_>, name: &str) -> Option<Vec<u8>> {
        self.with_groups(target, |groups| {
            let value = groups.name(name)?.as_str();
            Some(percent_encoding::percent_decode_str(value).collect())
        })
    }

    /// The path with `{name}` in place of each parameter in `hidden`. `None` if no pattern fits.
    #[must_use]
    pub fn path_without(&self, target: &Target<'_>, hidden: &[&str]) -> Option<String> {
        self.with_groups(target, |groups| hide_groups(&groups, hidden))
    }

    /// Calls `then` with the groups of the first pattern that fits the path. The path's most
    /// normalized form is tried first.
    fn with_groups<T>(
        &self,
        target: &Target<'_>,
        then: impl FnOnce(Captures<'_>) -> Option<T>,
    ) -> Option<T> {
        if target.is_too_long_for_patterns() {
            return None;
        }

        for path in target.paths_by_normality() {
            let path = String::from_utf8_lossy(&path);
            for listed in &self.paths {
                if let PathMatch::Regex(pattern) = listed
                    && pattern.literals.are_in(path.as_bytes())
                    && let Some(groups) = pattern.regex.captures(&path)
                {
                    return then(groups);
                }
            }
        }
        None
    }

    /// Whether the path is too long to run a pattern on, and begins like one of the rule's
    /// patterns.
    #[must_use]
    pub fn is_path_too_long(&self, target: &Target<'_>) -> bool {
        if !target.is_too_long_for_patterns() {
            return false;
        }

        self.paths.iter().any(|listed| match listed {
            PathMatch::Regex(pattern) => target.paths().any(|path| pattern.has_start_of(path)),
            PathMatch::Prefix(_) | PathMatch::Exact(_) => false,
        })
    }

    /// Whether the request has one of the rule's HTTP methods.
    #[must_use]
    pub fn has_method(&self, target: &Target<'_>) -> bool {
        target.methods.iter().any(|method| self.lists_method(method))
    }

    /// The methods that the rule guards only if the request has a key.
    #[must_use]
    pub const fn keyed_methods(&self) -> &'static [&'static str] {
        if self.has_keyed_methods { &KEYED_METHODS } else { &[] }
    }

    /// Each method of which the rule can guard a request.
    pub fn all_methods(&self) -> impl Iterator<Item = &str> {
        self.methods.iter().map(String::as_str).chain(self.keyed_methods().iter().copied())
    }

    /// Whether the request has one of the [`Self::keyed_methods`].
    #[must_use]
    pub fn has_keyed_method(&self, target: &Target<'_>) -> bool {
        target.methods.iter().any(|method| self.lists_keyed_method(method))
    }

    pub(crate) fn lists_keyed_method(&self, method: &[u8]) -> bool {
        self.keyed_methods().iter().any(|keyed| keyed.as_bytes().eq_ignore_ascii_case(method))
    }

    /// Whether the rule guards a request to this target if the request has a key.
    #[must_use]
    pub fn matches_with_key(&self, target: &Target<'_>) -> bool {
        self.has_keyed_method(target) && self.has_path(target) && self.has_host(&target.host)
    }

    fn lists_method(&self, method: &[u8]) -> bool {
        self.methods.iter().any(|listed| listed.as_bytes().eq_ignore_ascii_case(method))
    }

    fn lists_path(&self, path: &[u8]) -> bool {
        self.paths.iter().any(|listed| listed.matches(path, self.ignore_case))
    }

    /// Whether one of the paths matches any reading of the target's.
    #[must_use]
    pub fn has_path(&self, target: &Target<'_>) -> bool {
        target.paths().any(|path| self.lists_path(path))
    }

    /// Whether the request matches one of the rule's HTTP methods and one of its paths.
    pub(super) fn has_endpoint(&self, target: &Target<'_>) -> bool {
        self.has_method(target) && self.has_path(target)
    }

    /// Whether the rule guards a request to this target.
    #[must_use]
    pub fn matches(&self, target: &Target<'_>) -> bool {
        self.has_endpoint(target) && self.has_host(&target.host)
    }

    pub(crate) fn has_host(&self, plain_host: &[u8]) -> bool {
        self.hosts.is_empty() || self.hosts.iter().any(|host| host.matches(plain_host))
    }

    /// The rule's path that `path` looks like. It runs no pattern, so it is cheap enough for every
    /// request.
    pub(crate) fn similar_path(&self, path: &[u8]) -> Option<&PathMatch> {
        let bare = path.strip_suffix(b"/").unwrap_or(path);
        self.paths.iter().find(|listed| match listed {
            PathMatch::Regex(PathRegex { ends: [start, end], .. }) => {
                // Every path would look like a pattern whose only fixed text is `/`.
                start.len() + end.len() > 1
                    && path.starts_with(start.as_bytes())
                    && bare.ends_with(end.as_bytes())
            }
            PathMatch::Exact(exact) => {
                bare.eq_ignore_ascii_case(exact.trim_end_matches('/').as_bytes())
            }
            PathMatch::Prefix(_) => {
                let ignore_case = true;
                listed.matches(path, ignore_case)
            }
        })
    }
}

/// The matched path, with `{name}` in place of each of the `hidden` groups.
fn hide_groups(groups: &Captures<'_>, hidden: &[&str]) -> Option<String> {
    let path = groups.get(0)?.as_str();
    let mut spans: Vec<_> = hidden
        .iter()
        .filter_map(|name| groups.name(name).map(|group| (group.start(), group.end(), name)))
        .collect();
    sort(&mut spans);

    let mut shown = String::new();
    let mut consumed = 0;
    for (start, end, name) in spans {
        // Groups can be nested.
        if let Some(before) = path.get(consumed..start) {
            shown.extend([before, "{", name, "}"]);
        }
        consumed = consumed.max(end);
    }

    Some(shown + path.get(consumed..)?)
}

// === impl Host ===

impl Host {
    /// Parses `api.example`, or `*.example` for all its subdomains.
    #[must_use]
    pub fn new(written: &str) -> Self {
        let written = written.strip_suffix('.').unwrap_or(written).to_ascii_lowercase();
        match written.strip_prefix('*') {
            Some(below) => Self::Below(below.to_owned()),
            None => Self::Exact(written),
        }
    }

    fn matches(&self, host: &[u8]) -> bool {
        match self {
            Self::Exact(exact) => host == exact.as_bytes(),
            Self::Below(end) => host.len() > end.len() && host.ends_with(end.as_bytes()),
        }
    }
}

// === impl PathMatch ===

impl PathMatch {
    fn matches(&self, path: &[u8], ignore_case: bool) -> bool {
        match self {
            Self::Prefix(prefix) => {
                path.get(..prefix.len()).is_some_and(|start| is_equal(start, prefix, ignore_case))
            }
            Self::Exact(exact) => is_equal(path, exact, ignore_case),
            // A pattern's work grows with the path, and the worker's payments would wait for it. So
            // a very long path matches if its start does.
            Self::Regex(pattern) if path.len() > PATH_BYTES_MAX => pattern.has_start_of(path),
            // Envoy only accepts ASCII paths.
            Self::Regex(pattern) => {
                pattern.literals.are_in(path) && pattern.is_match(&String::from_utf8_lossy(path))
            }
        }
    }
}

fn is_equal(path: &[u8], listed: &str, ignore_case: bool) -> bool {
    if ignore_case {
        path.eq_ignore_ascii_case(listed.as_bytes())
    } else {
        path == listed.as_bytes()
    }
}

// === impl PathRegex ===

impl PathRegex {
    /// Compiles a pattern that has to fit a whole path.
    ///
    /// # Errors
    /// If the pattern is not a valid regular expression.
    pub fn new(pattern: &str, ignore_case: bool) -> Result<Self, String> {
        // Compile it alone first: `a)|(b` would close the group that anchors it.
        compile(pattern)?;

        let flag = if ignore_case { "i" } else { "" };
        let regex = compile(&format!("^(?{flag}:{pattern})$"))?;
        let (literals, ends) = (Literals::of(pattern), fixed_ends(pattern));
        Ok(Self { pattern: pattern.to_owned(), template: None, regex, literals, ends })
    }

    /// Compiles a template such as `/carts/{cart}/complete`. A name stands for text without a
    /// slash.
    ///
    /// # Errors
    /// If a `{name}` is malformed or repeated.
    pub fn from_template(template: &str, ignore_case: bool) -> Result<Self, String> {
        const INVALID: &str = "has an invalid `{name}`. Use letters, digits and `_`, and each name \
                               once, as in `/carts/{cart}/complete`";

        let mut pieces = template.strip_suffix('/').unwrap_or(template).split('{');
        let mut pattern = regex_lite::escape(pieces.next().unwrap_or_default());
        for piece in pieces {
            let (name, text) = piece.split_once('}').ok_or(INVALID)?;
            if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err(INVALID.to_owned());
            }
            pattern += &format!("(?P<{name}>[^/]+){}", regex_lite::escape(text));
        }
        if pattern.contains('}') || template.contains("}{") {
            return Err(INVALID.to_owned());
        }

        // Allow a final slash and a format suffix: Rails and Django REST framework take `/7/pay.js`
        // for `/7/pay`. If the template ends with a name, its group `[^/]+` ends the pattern. Then
        // only `.json` and `.xml` are suffixes, because an id may have a dot of its own.
        pattern = match pattern.strip_suffix("]+)") {
            Some(start) => format!(r"{start}]+?)(?:\.json|\.xml)?/?"),
            None => pattern + r"(?:\.[^/.]+)?/?",
        };

        let compiled = Self::new(&pattern, ignore_case).map_err(|_| INVALID)?;
        Ok(Self { template: Some(template.to_owned()), ends: fixed_ends(template), ..compiled })
    }

    /// The entry of `paths` from which the pattern was made.
    #[must_use]
    pub fn template(&self) -> Option<&str> {
        self.template.as_deref()
    }

    pub(crate) fn is_match(&self, path: &str) -> bool {
        self.regex.is_match(path)
    }

    /// Whether the pattern has a group with this `name`.
    #[must_use]
    pub fn has_group(&self, name: &str) -> bool {
        self.groups().any(|group| group == name)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &str> {
        self.regex.capture_names().flatten()
    }

    /// Whether `path` has the fixed text before the template's first name. Always true for a
    /// `path_regex`, which has no template.
    fn has_start_of(&self, path: &[u8]) -> bool {
        let start =
            self.template().and_then(|template| template.split('{').next()).unwrap_or_default();
        path.get(..start.len()).is_some_and(|found| found.eq_ignore_ascii_case(start.as_bytes()))
    }

    /// The source text of the regular expression.
    #[must_use]
    pub fn pattern(&self) -> &str {
        &self.pattern
    }
}

fn compile(pattern: &str) -> Result<Regex, String> {
    Regex::new(pattern).map_err(|error| error.to_string())
}

/// The texts before the first and after the last special character of `pattern`.
fn fixed_ends(pattern: &str) -> [String; 2] {
    let pattern = pattern.trim_start_matches('^').trim_end_matches(['$', '?', '/']);
    let is_special = |character: char| r"\.+*?()|[]{}".contains(character);
    let start = pattern.split(is_special).next().unwrap_or_default();
    let end = pattern.rsplit(is_special).next().unwrap_or_default();
    [start.to_owned(), end.to_owned()]
}

impl PartialEq for PathRegex {
    fn eq(&self, other: &Self) -> bool {
        self.regex.as_str() == other.regex.as_str()
    }
}

impl Eq for PathRegex {}

#[cfg(test)]
mod tests;
