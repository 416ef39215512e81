//! `latchkey check`: whether Envoy's admin endpoint allows the calls of `latchkey drain`.

use regex_lite::Regex;

use super::{Findings, Lint};
use crate::node::Node;
use crate::read::Gateway;

/// The calls of `crates/latchkey/src/drain/`, each with an example of its query, because Envoy compares
/// the query too.
const DRAIN_CALLS: [&str; 8] = [
    "/config_dump?resource=static_listeners",
    "/config_dump?resource=dynamic_listeners",
    "/healthcheck/fail",
    "/drain_listeners?graceful&skip_exit",
    "/drain_listeners",
    "/stats?filter=latchkey",
    "/quitquitquit",
    "/server_info",
];

pub(super) fn check(gateway: &Gateway<'_>, found: &mut Findings) {
    let Some(bootstrap) = &gateway.bootstrap else { return };
    let Some(list) = bootstrap.at("admin.allow_paths") else { return };
    let matchers = list.list();
    // An empty list allows every path.
    if matchers.is_empty() {
        return;
    }

    let mut forbidden = Vec::new();
    for call in DRAIN_CALLS {
        if !matchers.iter().any(|matcher| accepts(matcher, call)) {
            forbidden.push(call.split_once('?').map_or(call, |(path, _)| path));
        }
    }
    forbidden.dedup();
    if forbidden.is_empty() {
        return;
    }

    let what = format!("`latchkey drain` gets 403 for {}", forbidden.join(", "));
    let entries: Vec<_> = forbidden.iter().map(|path| format!("{{ prefix: {path} }}")).collect();
    let instead = format!(
        "add `{}` to `allow_paths`. These paths can stop Envoy, so let the admin endpoint listen \
         only on loopback",
        entries.join(", ")
    );
    found.add(Lint::DrainForbidden, gateway.place(list.path(), None), what, instead);
}

/// Whether Envoy's `StringMatcher` surely accepts `call`, which is in lower case.
fn accepts(matcher: &Node<'_>, call: &str) -> bool {
    if let Some(pattern) = matcher.text("safe_regex.regex") {
        return Regex::new(&format!("^(?:{pattern})$")).is_ok_and(|regex| regex.is_match(call));
    }

    let ignores_case = matcher.is_true("ignore_case");
    let operand = |field: &str| {
        let text = matcher.text(field)?;
        Some(if ignores_case { text.to_ascii_lowercase() } else { text.to_owned() })
    };
    operand("exact").is_some_and(|exact| call == exact)
        || operand("prefix").is_some_and(|prefix| call.starts_with(&prefix))
        || operand("suffix").is_some_and(|suffix| call.ends_with(&suffix))
        || operand("contains").is_some_and(|infix| call.contains(&infix))
}
