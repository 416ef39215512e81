//! Why a request is not guarded. Statistics, the dashboard and the debug log all give this reason.

mod path;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use latchkey_basics::sort::sort;

pub use self::path::is_words;
use super::find_key::Request;
use super::headers::ours;
use crate::config::{Config, PathMatch, Rule};
use crate::http::condition::Choice;
use crate::http::syntax::plain_host;

/// The methods that count even if no rule comes close.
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

/// How far the choice of a rule has come for a request that is not guarded. Numbers are indexes of rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// No rule has its method, host and path. Its route may have named one.
    NoRule(Option<usize>),
    /// This rule is the first that has them, but no rule's condition fits.
    Condition(usize),
    /// This rule has them, but the body could not decide its condition.
    UndecidedBody(usize),
    /// It has this rule, but no key or session.
    NoKey(usize),
    /// It has this rule, but no client.
    NoClient(usize),
}

/// A request that no rule guards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missed {
    /// Each rule that comes close, by its index, with the reason. `None` if no rule does.
    pub reasons: Vec<(Option<usize>, Reason)>,
    /// The method, and the path without ids. Empty if the rules store no requests.
    pub request: String,
    /// False if it has nothing in common with a rule, not even a key.
    pub resembles_payment: bool,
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
                ("another method", "If these requests are payments, add their method to the rule.")
            }
            Self::Host => (
                "another host",
                "If these requests are payments, add their host to the rule's `match.hosts`.",
            ),
            Self::Path => {
                ("another path", "If these requests are payments, add their path to the rule.")
            }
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
                "Compare the rule's `one_at_a_time` with the cookie or header that clients send now.",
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
    /// Whether it may have been a payment, if it has got `status`. A scanner mostly gets 404.
    #[must_use]
    pub const fn may_pay(&self, status: Option<u16>) -> bool {
        self.resembles_payment && !matches!(status, Some(400 | 401 | 403..500))
    }
}

/// Why the request with these `headers` is not guarded. `None` if it changes nothing, and no rule comes close.
#[must_use]
pub fn why<T: AsRef<[u8]>>(
    config: &Config,
    headers: &[(T, T)],
    reached: Reached,
) -> Option<Missed> {
    let method = first(headers, ":method")?;
    if matches!(method, b"OPTIONS" | b"HEAD") {
        return None;
    }
    let path = first(headers, ":path")?.split(|byte| matches!(byte, b'?' | b'#')).next()?;
    let (mut reasons, mut template, mut hides_path) = (Vec::new(), None, false);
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
        // A template hides its parts for sure, and one of them may be a credential.
        if let Some(PathMatch::Regex(pattern)) = similar {
            template = template.or(pattern.template().filter(|_| reason != Some(Reason::Path)));
        }
        hides_path |= !rule.store.request && (reason.is_some() || similar.is_some());
        reasons.extend(reason.map(|reason| (Some(index), reason)));
    }
    let changing = CHANGING.into_iter().find(|known| known.as_bytes().eq_ignore_ascii_case(method));
    let mut resembles_payment = true;
    if reasons.is_empty() {
        changing?;
        reasons.push((None, Reason::Path));
        let needs_key_header = |rule: &Rule| rule.key.required && !rule.key.headers.is_empty();
        resembles_payment =
            !config.rules.iter().all(needs_key_header) || has_key_header(config, headers);
        hides_path |= config.rules.iter().all(|rule| !rule.store.request);
    }
    let mut request = String::new();
    if !hides_path {
        request.reserve(64);
        request.extend([changing.unwrap_or(if method == b"GET" { "GET" } else { "OTHER" }), " "]);
        match template {
            Some(template) => request.extend(template.chars().take(path::BYTES_MAX)),
            None => path::push_without_ids(path, &mut request),
        }
    }
    Some(Missed { reasons, request, resembles_payment })
}

/// A rule comes close if one thing keeps it from matching. Without its path, it needs a condition that names a value.
fn only_difference<T: AsRef<[u8]>>(
    rule: &Rule,
    headers: &[(T, T)],
    method: &[u8],
    has_path: bool,
    reached: Reached,
) -> Option<Reason> {
    let (matches, when) = (&rule.matches, rule.matches.when.as_ref());
    let names_value = || {
        let mut parts = when.iter().flat_map(|when| &when.parts);
        parts.any(|(part, choices)| {
            part.path().is_none() && !choices.contains(&Choice::Present(false))
        })
    };
    if !has_path && !names_value() {
        return None;
    }
    let has_method = matches.methods.iter().any(|own| own.as_bytes().eq_ignore_ascii_case(method));
    let has_host =
        matches.hosts.is_empty() || matches.has_host(&plain_host(first(headers, ":authority")?));
    let reason = match (has_method, has_host, has_path) {
        (true, true, true) if when.is_some() && !matches!(reached, Reached::NoRule(_)) => {
            return Some(Reason::Condition);
        }
        (true, true, _) => Reason::Path,
        (false, true, true) => Reason::Method,
        (true, false, true) => Reason::Host,
        _ => return None,
    };
    when.is_none_or(|when| Request { headers, body: &[], matches }.fits_head(when))
        .then_some(reason)
}

/// Whether the request has `Idempotency-Key`, or the key header of any rule.
#[must_use]
pub fn has_key_header<T: AsRef<[u8]>>(config: &Config, headers: &[(T, T)]) -> bool {
    let names = config.rules.iter().flat_map(|rule| &rule.key.headers).map(String::as_str);
    first(headers, ours::KEY).is_some()
        || names.filter(|name| *name != ours::KEY).any(|name| first(headers, name).is_some())
}

fn first<'a, T: AsRef<[u8]>>(headers: &'a [(T, T)], wanted: &str) -> Option<&'a [u8]> {
    headers
        .iter()
        .find(|(name, _)| name.as_ref() == wanted.as_bytes())
        .map(|(_, value)| value.as_ref())
}

/// Counts of misses, by what a kind `K` of them has in common, and by method and path. Each has `N` parts.
pub type MissCounts<K, const N: usize> = BTreeMap<(K, String), [u64; N]>;

/// Keeps the `kept` most frequent paths, and counts the others under an empty one. No sum changes.
pub fn keep_leading<K: Ord, const N: usize>(counts: &mut MissCounts<K, N>, kept: usize) {
    let total = |parts: &[u64; N]| parts.iter().copied().fold(0, u64::saturating_add);
    let mut totals: Vec<_> = counts
        .iter()
        .filter(|((_, path), _)| !path.is_empty())
        .map(|(_, parts)| total(parts))
        .collect();
    sort(&mut totals);
    let Some(&rare_max) = totals.iter().rev().nth(kept) else { return };
    for ((kind, path), parts) in std::mem::take(counts) {
        let path = if total(&parts) > rare_max { path } else { String::new() };
        for (sum, part) in counts.entry((kind, path)).or_insert([0; N]).iter_mut().zip(parts) {
            *sum = sum.saturating_add(part);
        }
    }
}
