//! The errors that clients get for requests that are rejected before their key is claimed.

use latchkey_core::config::{KeyRule, Part, Rule};
use latchkey_core::http::problem::{Kind, Problem};
use latchkey_core::key;
use latchkey_core::request::find_key::OrderError;

use super::Headers;

pub(super) fn not_utf8(name: &[u8]) -> Problem {
    let name = name.escape_ascii();
    let detail = format!("`{name}` is not valid UTF-8. Encode it, and retry with the same key.");
    Problem::new(Kind::HeaderInvalid, 400, detail)
}

pub(super) fn method_or_path_missing() -> Problem {
    Problem::new(Kind::HeaderInvalid, 400, "`:method` or `:path` is missing. Send both.")
}

/// The error for gRPC and upgrades. Passing them instead would let any client bypass its rule with
/// one header.
pub(super) fn not_guardable(headers: &Headers) -> Problem {
    let cause = if headers.is_grpc() { "a `content-type` of gRPC" } else { "an `upgrade` header" };
    let detail = format!(
        "The gateway cannot replay responses to requests with {cause}. Send a plain HTTP request, \
         or ask its operator to exempt the route."
    );
    Problem::new(Kind::NotGuardable, 400, detail)
}

pub(super) fn rule_unknown() -> Problem {
    Problem::new(
        Kind::RuleUnknown,
        500,
        "The gateway's route names an unknown rule, so this attempt was not sent. Ask its operator \
         to correct `latchkey.rule` in the route's metadata, then retry with the same key.",
    )
}

/// The error for an Envoy that does not hand request bodies to the filter.
#[must_use]
pub fn body_unavailable() -> Problem {
    Problem::new(
        Kind::BodyUnavailable,
        500,
        "The gateway cannot read request bodies, so this attempt was not sent. Ask its operator \
         to set `allow_on_headers_stop_iteration`, then retry with the same key.",
    )
}

pub(super) fn unmatched() -> Problem {
    Problem::new(
        Kind::RuleMissing,
        403,
        "The gateway has no rule for this method, host and path, so this attempt was not sent. \
         Check their spelling.",
    )
}

pub(super) fn key_missing(rule: &Rule) -> Problem {
    let detail = format!(
        "Send {}. If this is a retry, send the key of the first attempt. \
         Otherwise send a unique key.",
        key_location(&rule.key)
    );
    Problem::new(Kind::KeyMissing, 400, detail)
}

pub(super) fn key_invalid(rule: &Rule, error: &key::KeyError) -> Problem {
    let detail = format!(
        "Invalid {}: {error}. If this is a retry, check whether the operation completed \
         before you change the key.",
        key_location(&rule.key)
    );
    Problem::new(Kind::KeyInvalid, 400, detail)
}

pub(super) fn order_missing(error: &OrderError) -> Problem {
    let detail = format!(
        "This request was not sent, because its order is unknown. \
         The gateway reads the order from {}, but {error}.",
        part_name(error.part())
    );
    Problem::new(Kind::OrderMissing, 400, detail)
}

fn field_name(path: &[String]) -> String {
    format!("`{}` in the body", path.join("."))
}

fn part_name(part: &Part) -> String {
    match part {
        Part::Header(name) => format!("the header `{name}`"),
        Part::Cookie(name) => format!("the cookie `{name}`"),
        Part::Path(name) => format!("`{{{name}}}` in the path"),
        Part::Query(name) => format!("`{name}` in the query"),
        Part::Field(path) => field_name(path),
        Part::Body => "a body".to_owned(),
    }
}

/// Describes where clients must put the key, for error messages.
fn key_location(key: &KeyRule) -> String {
    if let Some(path) = &key.body {
        return field_name(path);
    }
    if let Some(header) = key.headers.first() {
        return format!("`{header}`");
    }

    let forms: Vec<_> = key.forms.iter().map(|parts| form_name(parts)).collect();
    forms.join(", or ")
}

/// Describes a key that consists of several `parts` of the request.
fn form_name(parts: &[Part]) -> String {
    let names: Vec<_> = parts.iter().map(part_name).collect();
    names.join(" and ")
}

/// The 413 error for a body that is larger than its rule allows.
#[must_use]
pub fn too_large(rule: &Rule) -> Problem {
    let detail = format!(
        "The body is larger than {} bytes, so this attempt was not sent. Send a smaller body, \
         or ask the operator of the gateway to raise `request_body_max_bytes`.",
        rule.request_body_max_bytes
    );
    Problem::new(Kind::PayloadTooLarge, 413, detail)
}

/// The error for a request whose rule cannot be chosen, for the given `reason`.
pub(super) fn rule_undecidable(reason: &str) -> Problem {
    Problem::new(Kind::NotGuardable, 400, format!("This request was not sent, because {reason}."))
}

pub(super) fn operation_unreadable(error: key::FieldError) -> Problem {
    rule_undecidable(&format!("the gateway cannot tell which operation it is: {error}"))
}

pub(super) fn path_too_long() -> Problem {
    Problem {
        status: 414,
        ..rule_undecidable("its path is longer than 8 KiB. Send a shorter path")
    }
}
