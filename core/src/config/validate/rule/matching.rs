//! Checks which requests a rule guards.

use super::Field;
use crate::bounds::{HOSTS_MAX, METHODS_MAX, PATH_BYTES_MAX, PATHS_MAX, PATTERN_BYTES_MAX};
use crate::config::{Host, Match, Part, PathMatch, PathRegex, Rule, raw};
use crate::http::condition::Condition;

/// Validates a rule's `match` together with its `paths`, which are passed as `prefixes`.
pub(super) fn matches(rule: &Field<'_>, raw: raw::Match, prefixes: Option<Vec<String>>) -> Match {
    let field = rule.at("match");
    methods(&field.at("methods"), &raw.methods);
    match (raw.path_count(), &prefixes) {
        (0, None) if !raw.hosts.is_empty() => {
            field.error("hosts need a path. Use `\"paths\": [\"/\"]` for all paths");
        }
        (0, _) | (1, None) => {}
        (_, None) => field.error("use at most one of `path_prefix`, `path_exact` and `path_regex`"),
        (_, Some(_)) => {
            rule.at("paths").error("does not work with a path in `match`. Remove one of them");
        }
    }
    let hosts = field.at("hosts").items(raw.hosts, HOSTS_MAX);
    let hosts = hosts.iter().map(|(item, written)| host(item, written)).collect();

    let folded = |text: String| if raw.ignore_case { text.to_ascii_lowercase() } else { text };
    let mut paths = Vec::new();
    if let Some(prefixes) = prefixes {
        for (item, prefix) in rule.at("paths").some_items(prefixes, PATHS_MAX) {
            path(&item, &prefix);
            plain_prefix(&item, &prefix);
            if prefix.contains('{') {
                paths.extend(
                    item.valid(PathRegex::from_template(&prefix, raw.ignore_case))
                        .map(PathMatch::Regex),
                );
            } else {
                paths.push(PathMatch::Prefix(folded(prefix)));
            }
        }
    }
    if let Some(prefix) = raw.path_prefix {
        path(&field.at("path_prefix"), &prefix);
        paths.push(PathMatch::Prefix(folded(prefix)));
    }
    if let Some(exact) = raw.path_exact {
        path(&field.at("path_exact"), &exact);
        paths.push(PathMatch::Exact(folded(exact)));
    }
    if let Some(pattern) = raw.path_regex {
        paths.extend(regex(&field.at("path_regex"), &pattern, raw.ignore_case));
    }
    let when = raw.when.and_then(|when| field.at("when").valid(Condition::on_request(&when)));
    Match { methods: raw.methods, hosts, paths, ignore_case: raw.ignore_case, when }
}

/// Checks that each of the rule's paths captures every path parameter (`path:NAME`) that the rule reads.
pub(super) fn has_path_parts(field: &Field<'_>, rule: &Rule) {
    let key = if rule.key.is_session { "one_at_a_time" } else { "key.parts" };
    let of_previous = rule
        .previous
        .iter()
        .flat_map(|old| old.key.forms.iter().chain(old.once_per.iter().map(|order| &order.parts)));
    let uses: [(&str, Vec<&Part>); 5] = [
        (key, rule.key.forms.iter().flatten().collect()),
        ("once_per", rule.once_per.iter().flat_map(|order| &order.parts).collect()),
        ("label", rule.label.iter().collect()),
        (
            "match.when",
            rule.matches.when.iter().flat_map(|when| &when.parts).map(|(part, _)| part).collect(),
        ),
        ("previous", of_previous.flatten().collect()),
    ];
    for (place, parts) in uses {
        for part in parts {
            let Part::Path(name) = part else { continue };
            let has_it = |path: &&PathMatch| matches!(path, PathMatch::Regex(pattern) if pattern.has_group(name));
            let count = rule.matches.paths.iter().filter(has_it).count();
            // The path parameter need only be in one of the rule's paths if it is read for `label`, for `previous`, or
            // for a key that has `key.fallback`.
            let is_optional =
                matches!(place, "label" | "previous") || place == key && rule.key.forms.len() > 1;
            if count == 0 || count < rule.matches.paths.len() && !is_optional {
                field.at(place).error(format!(
                    "reads `{part}`, but a path of the rule lacks that name. Write `{{{name}}}` in each entry of \
                     `paths`, or `(?P<{name}>[^/]+)` in `match.path_regex`"
                ));
            }
        }
    }
}

fn methods(field: &Field<'_>, methods: &[String]) {
    let is_upper = |byte: u8| byte.is_ascii_uppercase() || byte == b'-';
    for (_, method) in field.some_items(methods.to_vec(), METHODS_MAX) {
        if method.is_empty() || !method.bytes().all(is_upper) {
            field.error("write methods in capitals, as in [\"POST\"]");
        }
        // A CONNECT tunnel has no end, and OPTIONS and TRACE change nothing. Browsers send OPTIONS automatically,
        // without a key (Fetch, CORS preflight).
        if matches!(method.as_str(), "CONNECT" | "OPTIONS" | "TRACE") {
            field.error(format!("{method} cannot be guarded"));
        }
    }
}

fn host(field: &Field<'_>, written: &str) -> Host {
    field.name(written);
    let label = |it: &str| !it.is_empty() && !it.contains(['*', '/', '@', ':']);
    let literal = written.starts_with('[') && written.ends_with(']');
    let below = written.strip_prefix("*.").is_some_and(label);
    if !(below || literal || label(written)) {
        field.error(
            "write hosts as `api.example`, or `*.example` for all subdomains, without a port",
        );
    }
    Host::new(written)
}

fn path(field: &Field<'_>, written: &str) {
    if written.len() > PATH_BYTES_MAX {
        field.error(format!("is longer than {PATH_BYTES_MAX} bytes"));
    } else if !written.starts_with('/') {
        field.error("a path begins with `/`");
    } else if written.contains(['?', '#']) {
        field.error("paths cannot have a query. Move it into `match.when`, as in { \"query:action\": \"pay\" }");
    }
}

/// Rejects patterns in `paths`. As a prefix, `/orders/*/pay` would match no request, and each retry would pay again.
fn plain_prefix(field: &Field<'_>, prefix: &str) {
    let is_pattern = prefix.contains(['*', '<', '[', '\\', '|'])
        || prefix.contains("/:")
        || prefix.contains(".+")
        || prefix.ends_with('$');
    if is_pattern {
        field.error(
            "looks like a pattern, but `paths` are plain prefixes. To match a whole path, name its variable parts, \
             as in `/orders/{id}/pay`, or use `match.path_regex`",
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
    PathRegex::new(pattern, ignore_case)
        .map(PathMatch::Regex)
        .map_err(|why| field.error(format!("is not a regular expression: {why}")))
        .ok()
}
