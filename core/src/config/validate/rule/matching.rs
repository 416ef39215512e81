//! Checks a rule's match.

use super::super::checks::{at_most, count, error, name};
use super::{At, Checked};
use crate::bounds::{HOSTS_MAX, METHODS_MAX, PATH_BYTES_MAX, PATHS_MAX, PATTERN_BYTES_MAX};
use crate::config::{Host, Match, PathMatch, PathRegex, raw};

pub(super) fn matches(
    path: At<'_>,
    raw: raw::Match,
    prefixes: Option<Vec<String>>,
) -> Checked<Match> {
    methods(path, &raw.methods)?;
    at_most(&path("match.hosts"), raw.hosts.len(), HOSTS_MAX)?;
    let hosts = raw.hosts.iter().enumerate();
    let hosts = hosts.map(|(at, it)| host(&path(&format!("match.hosts[{at}]")), it));
    let hosts = hosts.collect::<Checked<Vec<_>>>()?;
    let folded = |text: String| if raw.ignore_case { text.to_ascii_lowercase() } else { text };
    let by_path = match (raw.path_prefix, raw.path_exact, raw.path_regex) {
        (None, None, None) if hosts.is_empty() || prefixes.is_some() => None,
        (None, None, None) => {
            let reason = "hosts need a path. Use `\"path_prefix\": \"/\"` for all paths";
            return error(path("match"), reason);
        }
        (Some(prefix), None, None) => {
            slash(&path("match.path_prefix"), &prefix)?;
            Some(PathMatch::Prefix(folded(prefix)))
        }
        (None, Some(exact), None) => {
            slash(&path("match.path_exact"), &exact)?;
            Some(PathMatch::Exact(folded(exact)))
        }
        (None, None, Some(pattern)) => {
            let field = path("match.path_regex");
            Some(PathMatch::Regex(regex(&field, &pattern, raw.ignore_case)?))
        }
        (None | Some(_), None | Some(_), None | Some(_)) => {
            let reason = "use at most one of `path_prefix`, `path_exact` and `path_regex`";
            return error(path("match"), reason);
        }
    };
    let mut paths = Vec::from_iter(by_path);
    if let Some(prefixes) = prefixes {
        if !paths.is_empty() {
            return error(
                path("paths"),
                "does not work with a path in `match`. Remove one of them",
            );
        }
        count(&path("paths"), prefixes.len(), PATHS_MAX)?;
        for (at, prefix) in prefixes.into_iter().enumerate() {
            slash(&path(&format!("paths[{at}]")), &prefix)?;
            paths.push(PathMatch::Prefix(folded(prefix)));
        }
    }
    Ok(Match { methods: raw.methods, hosts, paths, ignore_case: raw.ignore_case })
}

fn methods(path: At<'_>, methods: &[String]) -> Checked<()> {
    let field = path("match.methods");
    count(&field, methods.len(), METHODS_MAX)?;
    let upper = |method: &String| {
        !method.is_empty() && method.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'-')
    };
    if !methods.iter().all(upper) {
        return error(field, "write methods in capitals, as in [\"POST\"]");
    }
    // A tunnel has no end, and the others change nothing. Browsers send OPTIONS automatically,
    // without a key (Fetch, CORS preflight).
    match methods.iter().find(|method| matches!(method.as_str(), "CONNECT" | "OPTIONS" | "TRACE")) {
        Some(method) => error(field, format!("{method} cannot be guarded")),
        None => Ok(()),
    }
}

fn host(path: &str, written: &str) -> Checked<Host> {
    name(path, written)?;
    let label = |it: &str| !it.is_empty() && !it.contains(['*', '/', '@', ':']);
    let literal = written.starts_with('[') && written.ends_with(']');
    let below = written.strip_prefix("*.").is_some_and(label);
    if !(below || literal || label(written)) {
        let reason =
            "write hosts as `api.example`, or `*.example` for all subdomains, without a port";
        return error(path, reason);
    }
    Ok(Host::new(written))
}

fn slash(field: &str, written: &str) -> Checked<()> {
    if written.len() > PATH_BYTES_MAX {
        return error(field, format!("is longer than {PATH_BYTES_MAX} bytes"));
    }
    if !written.starts_with('/') {
        return error(field, "a path begins with `/`");
    }
    if written.contains(['?', '#']) {
        return error(field, "paths cannot have a query. Remove everything from `?`");
    }
    Ok(())
}

fn regex(field: &str, pattern: &str, ignore_case: bool) -> Checked<PathRegex> {
    if pattern.is_empty() || pattern.len() > PATTERN_BYTES_MAX {
        return error(
            field,
            format!("has {} bytes; 1 to {PATTERN_BYTES_MAX} are allowed", pattern.len()),
        );
    }
    PathRegex::new(pattern, ignore_case)
        .or_else(|why| error(field, format!("is not a regular expression: {why}")))
}
