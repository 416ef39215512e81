//! Why a request is not guarded, and so passes without protection against duplicates. Statistics,
//! the dashboard and the debug log all give this reason.
//!
//! A rule *comes close* if only one thing keeps it from guarding the request, such as its method.
//! That points to a mistake in the rule.

mod counts;
mod ignored_key;
mod path;
#[cfg(test)]
mod tests;

pub use self::counts::{MissCounts, keep_leading};
pub use self::ignored_key::{IgnoredKey, usual_key_header};
pub use self::path::is_words;
use super::find_key::Request;
use super::headers::ours;
use crate::config::{Config, PathMatch, Rule};
use crate::http::condition::{Choice, Condition};
use crate::http::syntax::plain_host;

/// The methods that can change something. Their requests are reported even if no rule comes close.
const CHANGING: [&str; 4] = ["POST", "PATCH", "PUT", "DELETE"];

/// Why a rule has not guarded a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The rule has other methods.
    Method,
    /// The rule has other hosts.
    Host,
    /// The rule has other paths, or the route has opted out.
    Path,
    /// `match.when` does not fit.
    Condition,
    /// The beginning of an upload lacks a field of `match.when`.
    UndecidedBody,
    /// The request lacks what `one_at_a_time` names.
    NoSession,
    /// The request has no key, and the rule needs none.
    NoKey,
    /// The client is unknown, and the rule lets such requests pass.
    NoClient,
    /// The gateway has reached no server, and the rule lets requests pass then.
    NoServer,
}

/// How far the choice of a rule has come for a request that is not guarded. Numbers are indexes of
/// rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// No rule has the request's method, host and path. The value is the rule that its Envoy route
    /// names, if any.
    NoRule(Option<usize>),
    /// This rule is the first with the request's method, host and path, but no rule's condition
    /// fits.
    Condition(usize),
    /// This rule has the request's method, host and path, but the body could not decide its
    /// condition.
    UndecidedBody(usize),
    /// The request matches this rule, but has no key or session.
    NoKey(usize),
    /// The request matches this rule, but its client is unknown.
    NoClient(usize),
}

/// A request that no rule guards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missed {
    /// Each rule that comes close, by its index, with the reason. If no rule does, there is one
    /// entry without an index.
    pub reasons: Vec<(Option<usize>, Reason)>,
    /// The method, and the path without ids. Empty if the rules store no requests.
    pub request: String,
    /// False if the request has nothing in common with a rule, not even a key.
    pub resembles_payment: bool,
    /// If the request has a key: the index of the first rule that ignores it, and what it lacks.
    /// Boxed, because most misses have none.
    pub ignored_key: Option<(usize, Box<IgnoredKey>)>,
}

impl Reason {
    /// All reasons.
    pub const ALL: [Self; 9] = [
        Self::Method,
        Self::Host,
        Self::Path,
        Self::Condition,
        Self::UndecidedBody,
        Self::NoSession,
        Self::NoKey,
        Self::NoClient,
        Self::NoServer,
    ];

    /// Its name in reports, logs and the admin API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Method => "method",
            Self::Host => "host",
            Self::Path => "path",
            Self::Condition => "condition",
            Self::UndecidedBody => "undecided_body",
            Self::NoSession => "no_session",
            Self::NoKey => "no_key",
            Self::NoClient => "no_client",
            Self::NoServer => "no_server",
        }
    }

    /// The reason in words, and what to do if such requests are payments.
    #[must_use]
    pub const fn explained(self) -> (&'static str, &'static str) {
        match self {
            Self::Method => {
                ("another method", "To guard these requests, add their method to the rule.")
            }
            Self::Host => (
                "another host",
                "To guard these requests, add their host to the rule's `match.hosts`.",
            ),
            Self::Path => ("another path", "To guard these requests, add their path to the rule."),
            Self::Condition => (
                "the condition does not fit",
                "Compare the rule's `match.when` with what clients send now.",
            ),
            Self::UndecidedBody => (
                "the body's beginning lacks the condition's field",
                "Let clients send their fields before their files.",
            ),
            Self::NoSession => (
                "no session",
                "Compare the rule's `one_at_a_time` with the cookie or header that clients send \
                 now.",
            ),
            Self::NoKey => (
                "no key",
                "Find out why clients have stopped sending keys, or let the rule require a key.",
            ),
            Self::NoClient => {
                ("the client is unknown", "Check that authentication names the client.")
            }
            Self::NoServer => {
                ("the gateway reached no server", "Check the servers, the store and the network.")
            }
        }
    }

    /// `None` for a reason that only a later version knows.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.name() == name)
    }
}

impl Missed {
    /// Whether the request may have been a payment, given its response's `status`. A scanner mostly
    /// gets 404.
    #[must_use]
    pub const fn may_pay(&self, status: Option<u16>) -> bool {
        // Of the 4xx, only 402 shows that the request has reached code that takes payments.
        self.resembles_payment && !matches!(status, Some(400 | 401 | 403..500))
    }
}

/// Why the request with these `headers` is not guarded. `None` if it changes nothing, and no rule
/// comes close.
#[must_use]
pub fn why<T: AsRef<[u8]>>(
    config: &Config,
    headers: &[(T, T)],
    reached: Reached,
) -> Option<Missed> {
    let method = first_header(headers, ":method")?;
    if matches!(method, b"OPTIONS" | b"HEAD") {
        return None;
    }
    let path = first_header(headers, ":path")?.split(|byte| matches!(byte, b'?' | b'#')).next()?;

    let Comparison { mut reasons, template, mut hides_path } =
        compare_with_rules(config, headers, method, path, reached);

    let changing_method =
        CHANGING.into_iter().find(|known| known.as_bytes().eq_ignore_ascii_case(method));
    // If no rule comes close, the request counts only if it can change something.
    if reasons.is_empty() && changing_method.is_none() {
        return None;
    }

    let mut resembles_payment = true;
    if reasons.is_empty() {
        reasons.push((None, Reason::Path));
        // If every rule requires a key header, a request without one is hardly a payment.
        resembles_payment =
            !config.rules.iter().all(needs_key_header) || has_key_header(config, headers);
        hides_path |= config.rules.iter().all(|rule| !rule.store.request);
    }

    let shown_method = match changing_method {
        Some(known) => known,
        None if method == b"GET" => "GET",
        None => "OTHER",
    };
    let request =
        if hides_path { String::new() } else { request_line(shown_method, path, template) };
    let ignored_key =
        changing_method.and_then(|method| find_ignored_key(config, &reasons, method, headers));
    Some(Missed { reasons, request, resembles_payment, ignored_key })
}

/// See [`Missed::ignored_key`].
fn find_ignored_key<T: AsRef<[u8]>>(
    config: &Config,
    reasons: &[(Option<usize>, Reason)],
    method: &str,
    headers: &[(T, T)],
) -> Option<(usize, Box<IgnoredKey>)> {
    for &(index, reason) in reasons {
        if let (Some(index), Reason::Method | Reason::NoKey) = (index, reason)
            && let Some(ignored) = IgnoredKey::of(config.rules.get(index)?, reason, method, headers)
        {
            return Some((index, Box::new(ignored)));
        }
    }
    None
}

/// What the rules that come close say about an unguarded request.
struct Comparison<'a> {
    /// See [`Missed::reasons`]. Empty if no rule comes close.
    reasons: Vec<(Option<usize>, Reason)>,
    /// A rule's template, such as `/carts/{cart}/pay`, to show in place of the path. Guessing which
    /// segments are ids could reveal a credential.
    template: Option<&'a str>,
    /// Whether a rule forbids storing its requests' paths. That also covers paths that resemble its
    /// own.
    hides_path: bool,
}

fn compare_with_rules<'a, T: AsRef<[u8]>>(
    config: &'a Config,
    headers: &[(T, T)],
    method: &[u8],
    path: &[u8],
    reached: Reached,
) -> Comparison<'a> {
    let mut reasons = Vec::new();
    let mut template = None;
    let mut hides_path = false;
    for (index, rule) in config.rules.iter().enumerate() {
        let similar = rule.matches.similar_path(path);
        let reason = match reached {
            Reached::NoKey(own) | Reached::NoClient(own) if own != index => continue,
            Reached::NoKey(_) if rule.key.is_session => Some(Reason::NoSession),
            Reached::NoKey(_) => Some(Reason::NoKey),
            Reached::NoClient(_) => Some(Reason::NoClient),
            Reached::UndecidedBody(own) if own == index => Some(Reason::UndecidedBody),
            Reached::Condition(own) if own == index => Some(Reason::Condition),
            Reached::NoRule(_) | Reached::Condition(_) | Reached::UndecidedBody(_) => {
                let has_path = similar.is_some() || reached == Reached::NoRule(Some(index));
                only_difference(rule, headers, method, has_path, reached)
            }
        };

        if template.is_none()
            && reason != Some(Reason::Path)
            && let Some(PathMatch::Regex(pattern)) = similar
        {
            template = pattern.template();
        }
        hides_path |= !rule.store.request && (reason.is_some() || similar.is_some());
        if let Some(reason) = reason {
            reasons.push((Some(index), reason));
        }
    }
    Comparison { reasons, template, hides_path }
}

fn needs_key_header(rule: &Rule) -> bool {
    rule.key.required && !rule.key.headers.is_empty()
}

/// The `method` with a rule's path `template`, or else with the `path` without its ids.
fn request_line(method: &str, path: &[u8], template: Option<&str>) -> String {
    let mut line = String::with_capacity(64);
    line.push_str(method);
    line.push(' ');
    match template {
        Some(template) => line.extend(template.chars().take(path::BYTES_MAX)),
        None => path::push_without_ids(path, &mut line),
    }
    line
}

/// The one thing that keeps `rule` from matching the request. `None` if there are several.
///
/// A request to another path counts only if it fits a condition that names a value, such as
/// `query:action` being `pay`. Otherwise every POST would come close.
///
/// `has_path` is true if the request's path resembles the rule's, or its route names the rule.
fn only_difference<T: AsRef<[u8]>>(
    rule: &Rule,
    headers: &[(T, T)],
    method: &[u8],
    has_path: bool,
    reached: Reached,
) -> Option<Reason> {
    let matches = &rule.matches;
    let when = matches.when.as_ref();
    if !has_path && !when.is_some_and(names_value) {
        return None;
    }

    let has_method = matches.methods.iter().any(|own| own.as_bytes().eq_ignore_ascii_case(method));
    let has_host = matches.hosts.is_empty()
        || matches.has_host(&plain_host(first_header(headers, ":authority")?));
    let was_condition_tested = when.is_some() && !matches!(reached, Reached::NoRule(_));
    let reason = if has_method && has_host {
        if has_path && was_condition_tested {
            return Some(Reason::Condition);
        }
        // Even with `has_path`: the path may only resemble the rule's.
        Reason::Path
    } else if has_host && has_path {
        Reason::Method
    } else if has_method && has_path {
        Reason::Host
    } else {
        return None;
    };

    let request = Request::new(rule, headers, &[]);
    let fits_condition = when.is_none_or(|when| request.fits_head(when));
    fits_condition.then_some(reason)
}

/// Whether the condition needs a value outside the body, so that not every request fits it.
fn names_value(when: &Condition) -> bool {
    when.parts
        .iter()
        .any(|(part, choices)| part.path().is_none() && !choices.contains(&Choice::Present(false)))
}

/// Whether the request has `Idempotency-Key`, or the key header of any rule.
#[must_use]
pub fn has_key_header<T: AsRef<[u8]>>(config: &Config, headers: &[(T, T)]) -> bool {
    let names = config.rules.iter().flat_map(|rule| &rule.key.headers).map(String::as_str);
    first_header(headers, ours::KEY).is_some()
        || names.filter(|name| *name != ours::KEY).any(|name| first_header(headers, name).is_some())
}

fn first_header<'a, T: AsRef<[u8]>>(headers: &'a [(T, T)], wanted: &str) -> Option<&'a [u8]> {
    headers
        .iter()
        .find(|(name, _)| name.as_ref() == wanted.as_bytes())
        .map(|(_, value)| value.as_ref())
}
