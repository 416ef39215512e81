//! Decides whether one rule's `match` covers another's, that is, matches all of its requests.

use latchkey_core::config::{Host, Match, PathMatch, Target};

/// Whether `outer` matches every request that `inner` matches.
pub(crate) fn covers(outer: &Match, inner: &Match) -> bool {
    let covers_methods = inner.methods.iter().all(|method| outer.methods.contains(method));
    covers_methods
        && covers_hosts(outer, inner)
        && covers_condition(outer, inner)
        && covers_paths(outer, inner)
}

fn covers_hosts(outer: &Match, inner: &Match) -> bool {
    // A rule without hosts takes any host.
    if outer.hosts.is_empty() {
        return true;
    }
    if inner.hosts.is_empty() {
        return false;
    }
    inner.hosts.iter().all(|host| outer.hosts.iter().any(|by| covers_host(by, host)))
}

fn covers_paths(outer: &Match, inner: &Match) -> bool {
    // A rule without paths gets its requests from routes that name it, so no other rule covers it.
    if inner.paths.is_empty() {
        return false;
    }
    if inner.ignore_case && !outer.ignore_case {
        return false;
    }
    inner
        .paths
        .iter()
        .all(|path| outer.paths.iter().any(|by| covers_path(by, path, outer.ignore_case)))
}

/// Whether `inner.when` is at least as strict as `outer.when`: it tests each part of a request that
/// `outer` tests, and allows no further value for it.
fn covers_condition(outer: &Match, inner: &Match) -> bool {
    let Some(outer) = &outer.when else { return true };
    outer.parts.iter().all(|(part, allowed)| {
        let Some(inner) = &inner.when else { return false };
        inner.parts.iter().any(|(inner_part, choices)| {
            inner_part == part && choices.iter().all(|choice| allowed.contains(choice))
        })
    })
}

/// Whether `outer` matches every host that `inner` matches. `Below` is a wildcard, and has the
/// suffix: `.example.com` for `*.example.com`.
pub(super) fn covers_host(outer: &Host, inner: &Host) -> bool {
    match (outer, inner) {
        (Host::Exact(outer), Host::Exact(inner)) => outer == inner,
        (Host::Exact(_), Host::Below(_)) => false,
        (Host::Below(end), Host::Exact(inner)) => inner.len() > end.len() && inner.ends_with(end),
        (Host::Below(end), Host::Below(inner)) => inner.ends_with(end),
    }
}

/// Whether the rule's path `listed` matches a request's `path`. The method is arbitrary.
pub(super) fn has_path(listed: &PathMatch, path: &str) -> bool {
    let only = Match {
        methods: vec!["POST".to_owned()],
        paths: vec![listed.clone()],
        ..Match::NONE.clone()
    };
    only.matches(&Target::new(vec![b"POST"], b"", path.as_bytes()))
}

/// Whether `outer` matches every path that `inner` matches. False if that cannot be told, as for
/// most hand-written regular expressions.
///
/// A `Regex` has a *template* if it was made from a path such as `/carts/{cart}`.
pub(super) fn covers_path(outer: &PathMatch, inner: &PathMatch, ignore_case: bool) -> bool {
    // If case does not matter, the outer path is in lower case.
    let folded =
        |inner: &str| if ignore_case { inner.to_ascii_lowercase() } else { inner.to_owned() };
    // A template can be tested as if it were a path: the text `{cart}` matches a parameter of
    // `outer`, but none of its fixed segments.
    let has = |path: &str| has_path(outer, path);
    match (outer, inner) {
        (PathMatch::Prefix(outer), PathMatch::Prefix(inner) | PathMatch::Exact(inner)) => {
            folded(inner).starts_with(outer)
        }
        (PathMatch::Prefix(outer), PathMatch::Regex(inner)) => {
            folded(inner.template().unwrap_or("/")).starts_with(outer)
        }
        (PathMatch::Exact(outer), PathMatch::Exact(inner)) => *outer == folded(inner),
        (PathMatch::Regex(outer), PathMatch::Exact(inner)) => {
            outer.template().is_some() && has(inner)
        }
        (PathMatch::Regex(outer), PathMatch::Regex(inner)) => {
            outer == inner || outer.template().and(inner.template()).is_some_and(has)
        }
        (PathMatch::Exact(_), PathMatch::Prefix(_) | PathMatch::Regex(_))
        | (PathMatch::Regex(_), PathMatch::Prefix(_)) => false,
    }
}
