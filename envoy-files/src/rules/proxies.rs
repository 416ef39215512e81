//! `latchkey check`: finds rules that add `Idempotency-Key` to a request, which lets a Go proxy
//! behind Envoy retry it.
//!
//! Go's HTTP client may send a request again if it has no body, and has one of the headers in
//! `REPEATED_BY_GO`. With `UpstreamKey::Derived`, Latchkey adds such a header.

use latchkey_core::config::{KeyRule, Part, Rule, UpstreamKey};
use latchkey_core::request::headers::REPEATED_BY_GO;

use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// Reports only rules under which Latchkey adds the header to a request that may have neither it
/// nor a body. If the client sends the header itself, the proxy repeats the request without
/// Latchkey too. Envoy's file does not show a proxy, so a finding for all those rules would help
/// nobody.
pub(super) fn check(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    // A rule that lets retries run after an unknown outcome accepts repeats anyway.
    let holds = rule.terms.on_ambiguous.holds();
    if !holds || rule.key.upstream != UpstreamKey::Derived {
        return;
    }

    let requests = if is_in_other_headers(&rule.key) {
        "requests that have their key in another place"
    } else if guards_without_key_and_body(rule) {
        "requests that have an order, but no key"
    } else {
        return;
    };

    let what = format!("the rule `{}` adds `Idempotency-Key` to {requests}", rule.name);
    let instead =
        r#"`"upstream": "operation"` in `key`, unless your service needs `Idempotency-Key`"#;
    found.add(Lint::ProxyRepeats, place(".key"), what, instead);
}

/// Whether a request can be guarded by its order's number alone (`once_per`), found outside the
/// body.
fn guards_without_key_and_body(rule: &Rule) -> bool {
    let is_outside_body = |part: &Part| !matches!(part, Part::Field(_) | Part::Body);
    !rule.key.required
        && rule.once_per.as_ref().is_some_and(|order| order.parts.iter().all(is_outside_body))
}

/// Whether a request can have a key without a body, and without a header that Go knows.
fn is_in_other_headers(key: &KeyRule) -> bool {
    let is_other = |name: &String| !REPEATED_BY_GO.contains(&name.as_str());
    let is_other_part = |part: &Part| {
        matches!(part, Part::Cookie(_) | Part::Path(_))
            || matches!(part, Part::Header(name) if is_other(name))
    };
    key.headers.iter().any(is_other) || key.forms.iter().any(|form| form.iter().all(is_other_part))
}
