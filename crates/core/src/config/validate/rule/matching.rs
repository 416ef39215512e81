//! Checks which requests a rule guards.

use super::Field;
use crate::bounds::{HOSTS_MAX, METHODS_MAX, PATH_BYTES_MAX, PATHS_MAX, PATTERN_BYTES_MAX};
use crate::config::{Host, Match, Part, PathMatch, PathRegex, Rule, raw};
use crate::http::condition::Condition;

/// Validates a rule's `match` together with its `paths`, which are passed as `prefixes`. An entry
/// of `paths` is a plain prefix, or a template for a whole path, such as `/carts/{cart}/complete`.
pub(super) fn matches(rule: &Field<'_>, raw: raw::Match, prefixes: Option<Vec<String>>) -> Match {
    let field = rule.at("match");
    check_path_settings(rule, &raw, prefixes.as_deref());

    let has_keyed_methods = raw.methods.is_none();
    // The methods that HTTP does not call idempotent (RFC 9110 §9.2.2, draft §1).
    let methods = raw.methods.unwrap_or_else(|| vec!["POST".to_owned(), "PATCH".to_owned()]);
    check_methods(&field.at("methods"), &methods);

    let hosts = field.at("hosts").items(raw.hosts, HOSTS_MAX);
    let hosts = hosts.iter().map(|(item, written)| host(item, written)).collect();

    let mut paths = match prefixes {
        Some(prefixes) => listed_paths(&rule.at("paths"), prefixes, raw.ignore_case),
        None => Vec::new(),
    };
    if let Some(prefix) = raw.path_prefix {
        check_path(&field.at("path_prefix"), &prefix);
        paths.push(PathMatch::Prefix(folded(prefix, raw.ignore_case)));
    }
    if let Some(exact) = raw.path_exact {
        check_path(&field.at("path_exact"), &exact);
        paths.push(PathMatch::Exact(folded(exact, raw.ignore_case)));
    }
    if let Some(pattern) = raw.path_regex {
        paths.extend(regex(&field.at("path_regex"), &pattern, raw.ignore_case));
    }

    let when = raw.when.and_then(|when| field.at("when").valid(Condition::on_request(&when)));
    Match { methods, has_keyed_methods, hosts, paths, ignore_case: raw.ignore_case, when }
}

/// Checks that a rule has either `paths`, or one of the three path fields of `match`, or no path at
/// all. Without a path, it guards the Envoy routes that name it.
fn check_path_settings(rule: &Field<'_>, raw: &raw::Match, prefixes: Option<&[String]>) {
    let paths_in_match = raw.path_count();
    if prefixes.is_some() {
        if paths_in_match > 0 {
            rule.at("paths").error("does not work with a path in `match`. Remove one of them");
        }
    } else if paths_in_match > 1 {
        rule.at("match").error("use at most one of `path_prefix`, `path_exact` and `path_regex`");
    } else if paths_in_match == 0 && !raw.hosts.is_empty() {
        rule.at("match").error("hosts need a path. Use `\"paths\": [\"/\"]` for all paths");
    }
}

/// Validates the entries of a rule's `paths`.
pub(in crate::config::validate) fn listed_paths(
    list: &Field<'_>,
    prefixes: Vec<String>,
    ignore_case: bool,
) -> Vec<PathMatch> {
    let mut paths = Vec::new();
    for (item, prefix) in list.non_empty_items(prefixes, PATHS_MAX) {
        check_path(&item, &prefix);
        check_plain_prefix(&item, &prefix);
        let is_template = prefix.contains('{');
        if !is_template {
            paths.push(PathMatch::Prefix(folded(prefix, ignore_case)));
        } else if let Some(pattern) = item.valid(PathRegex::from_template(&prefix, ignore_case)) {
            paths.push(PathMatch::Regex(pattern));
        }
    }
    paths
}

/// `path` in lower case, if the rule ignores case.
fn folded(path: String, ignore_case: bool) -> String {
    if ignore_case { path.to_ascii_lowercase() } else { path }
}

/// Checks that each of the rule's paths captures every path parameter (`path:NAME`) that the rule
/// reads.
pub(super) fn check_path_parts(field: &Field<'_>, rule: &Rule) {
    let key_setting = if rule.key.is_session { "one_at_a_time" } else { "key.parts" };
    // With `key.fallback`, a request to a path without the parameter can have its key elsewhere.
    let has_fallback = rule.key.forms.len() > 1;
    let for_key = if has_fallback { Needed::InOnePath } else { Needed::InEachPath };
    for part in rule.key.forms.iter().flatten() {
        check_path_part(field, rule, key_setting, part, for_key);
    }

    for part in rule.once_per.iter().flat_map(|once_per| &once_per.parts) {
        check_path_part(field, rule, "once_per", part, Needed::InEachPath);
    }

    for part in &rule.label {
        check_path_part(field, rule, "label", part, Needed::InOnePath);
    }

    for (part, _) in rule.matches.when.iter().flat_map(|when| &when.parts) {
        check_path_part(field, rule, "match.when", part, Needed::InEachPath);
    }

    for previous in &rule.previous {
        let key_parts = previous.key.forms.iter().flatten();
        let order_parts = previous.once_per.iter().flat_map(|once_per| &once_per.parts);
        for part in key_parts.chain(order_parts) {
            check_path_part(field, rule, "previous", part, Needed::InOnePath);
        }
    }
}

/// Which of a rule's paths must capture a path parameter.
#[derive(Clone, Copy)]
enum Needed {
    InEachPath,
    InOnePath,
}

/// Reports an error at `setting` if `part` is a path parameter that the rule's paths lack.
fn check_path_part(field: &Field<'_>, rule: &Rule, setting: &str, part: &Part, needed: Needed) {
    let Part::Path(name) = part else { return };

    let paths = &rule.matches.paths;
    let capturing = paths
        .iter()
        .filter(|path| matches!(path, PathMatch::Regex(pattern) if pattern.has_group(name)))
        .count();
    let is_captured = match needed {
        Needed::InEachPath => capturing > 0 && capturing == paths.len(),
        Needed::InOnePath => capturing > 0,
    };

    if !is_captured {
        field.at(setting).error(format!(
            "reads `{part}`, but a path of the rule lacks that name. Write `{{{name}}}` in each \
             entry of `paths`, or `(?P<{name}>[^/]+)` in `match.path_regex`"
        ));
    }
}

fn check_methods(field: &Field<'_>, methods: &[String]) {
    let is_upper = |byte: u8| byte.is_ascii_uppercase() || byte == b'-';
    for (_, method) in field.non_empty_items(methods.to_vec(), METHODS_MAX) {
        if method.is_empty() || !method.bytes().all(is_upper) {
            field.error("write methods in capitals, as in [\"POST\"]");
        }
        // A CONNECT tunnel has no end, and OPTIONS and TRACE change nothing. Browsers send OPTIONS
        // automatically, without a key (Fetch, CORS preflight).
        if matches!(method.as_str(), "CONNECT" | "OPTIONS" | "TRACE") {
            field.error(format!("{method} cannot be guarded"));
        }
    }
}

fn host(field: &Field<'_>, written: &str) -> Host {
    field.name(written);

    let is_name = |text: &str| !text.is_empty() && !text.contains(['*', '/', '@', ':']);
    let is_ip_literal = written.starts_with('[') && written.ends_with(']');
    let is_wildcard = written.strip_prefix("*.").is_some_and(is_name);
    if !(is_wildcard || is_ip_literal || is_name(written)) {
        field.error(
            "write hosts as `api.example`, or `*.example` for all subdomains, without a port",
        );
    }

    Host::new(written)
}

fn check_path(field: &Field<'_>, written: &str) {
    if written.len() > PATH_BYTES_MAX {
        field.error(format!("is longer than {PATH_BYTES_MAX} bytes"));
    } else if !written.starts_with('/') {
        field.error("a path begins with `/`");
    } else if written.contains(['?', '#']) {
        field.error(
            "paths cannot have a query. Move it into `match.when`, as in { \"query:action\": \
             \"pay\" }",
        );
    }
}

/// Rejects patterns in `paths`. As a prefix, `/orders/*/pay` would match no request, and each retry
/// would pay again.
fn check_plain_prefix(field: &Field<'_>, prefix: &str) {
    let is_pattern = prefix.contains(['*', '<', '[', '\\', '|'])
        || prefix.contains("/:")
        || prefix.contains(".+")
        || prefix.ends_with('$');
    if is_pattern {
        field.error(
            "looks like a pattern, but `paths` are plain prefixes. To match a whole path, name its \
             variable parts, as in `/orders/{id}/pay`, or use `match.path_regex`",
        );
    } else if prefix.contains(",/") || prefix.contains(char::is_whitespace) {
        field.error("has a space or several paths. Write each path as its own string");
    } else if !prefix.is_ascii() {
        field.error("is not ASCII. Write the path as clients send it, such as `/caf%C3%A9`");
    }
}

fn regex(field: &Field<'_>, pattern: &str, ignore_case: bool) -> Option<PathMatch> {
    if pattern.is_empty() || pattern.len() > PATTERN_BYTES_MAX {
        field.error(format!("has {} bytes; 1 to {PATTERN_BYTES_MAX} are allowed", pattern.len()));
        return None;
    }

    match PathRegex::new(pattern, ignore_case) {
        Ok(regex) => Some(PathMatch::Regex(regex)),
        Err(why) => {
            field.error(format!("is not a regular expression: {why}"));
            None
        }
    }
}
