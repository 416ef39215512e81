//! `latchkey check`: whether Envoy's buffer limits and stream windows fit the largest bodies that
//! the rules allow.
//!
//! Under an *attached* rule, Envoy's router sends the request, and Envoy holds the response until
//! it is stored.

use latchkey_core::config::{Execute, Part, Rule, RuleMode};
use latchkey_core::request::find_key::BEGINNING_BYTES;

use super::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::Route;

/// Envoy's default (`Listener.per_connection_buffer_limit_bytes`).
pub(crate) const BUFFER_DEFAULT_BYTES: u64 = 1024 * 1024;

/// Envoy's default for HTTP/2 and HTTP/3.
const WINDOW_DEFAULT_BYTES: u64 = 16 * 1024 * 1024;

pub(crate) const BUFFER: &str = "per_connection_buffer_limit_bytes";
const WINDOW: &str = "initial_stream_window_size";

/// Routes and virtual hosts can raise every limit with these fields. The first supersedes the second.
pub(crate) const ROUTE_BUFFERS: [&str; 2] =
    ["request_body_buffer_limit", "per_request_buffer_limit_bytes"];

/// In this version of Envoy, [`ROUTE_BUFFERS`] give a filter no more room.
const IGNORES_ROUTE_BUFFERS: u64 = 36;

/// How much Envoy holds of a body in one version of HTTP.
struct Limit {
    field: &'static str,
    path: String,
    bytes: u64,
}

impl Limit {
    /// The limit for the rule's requests, whose routes can raise it.
    fn for_rule(&self, case: &Case<'_>, rule: &Rule) -> u64 {
        self.bytes.max(raised(case, rule))
    }
}

/// The bodies that Envoy may have to hold for a rule.
#[derive(Clone, Copy)]
enum Bodies {
    Requests,
    /// Requests whose body decides whether the rule matches.
    Uploads,
    Responses,
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for limit in limits(case) {
        for bodies in [Bodies::Requests, Bodies::Uploads, Bodies::Responses] {
            report_largest(case, &limit, bodies, found);
        }
    }
}

/// The largest of these `bodies` that the rule allows. `None` if `limit` does not matter for them.
fn bytes_to_hold(case: &Case<'_>, rule: &Rule, limit: &Limit, bodies: Bodies) -> Option<u32> {
    match bodies {
        Bodies::Requests => Some(rule.request_body_max_bytes),
        Bodies::Uploads => {
            // To choose a rule by the body, the filter waits for up to `BEGINNING_BYTES` of it. An
            // upload stalls if Envoy holds less.
            let can_stall = matches_on_body(rule)
                && rule.mode == RuleMode::Enforce
                && limit.for_rule(case, rule) < BEGINNING_BYTES as u64;
            can_stall.then_some(rule.request_body_max_bytes)
        }
        Bodies::Responses => {
            let is_attached = rule.execute == Execute::Attached;
            is_attached.then_some(rule.store.response_body_max_bytes)
        }
    }
}

/// Whether the rule's `match.when` reads a field of the body.
fn matches_on_body(rule: &Rule) -> bool {
    let mut parts = rule.matches.when.iter().flat_map(|when| &when.parts);
    parts.any(|(part, _)| matches!(part, Part::Field(_)))
}

/// HTTP/1 uses the limit of the connection. Later versions use the window of the stream instead.
fn limits(case: &Case<'_>) -> Vec<Limit> {
    let listener = &case.guard.manager.listener;
    let manager = &case.guard.manager.node;
    let limit = |node: &Node<'_>, parents: &str, field: &'static str, default: u64| {
        let fields = format!("{parents}{field}");
        Limit { field, path: node.path_of(&fields), bytes: node.number(&fields).unwrap_or(default) }
    };

    let http1 = limit(listener, "", BUFFER, BUFFER_DEFAULT_BYTES);
    let http2 = limit(manager, "http2_protocol_options.", WINDOW, WINDOW_DEFAULT_BYTES);
    let quic = "udp_listener_config.quic_options.quic_protocol_options.";

    match manager.text("codec_type") {
        Some("HTTP1") => vec![http1],
        Some("HTTP2") => vec![http2],
        Some("HTTP3") => vec![limit(listener, quic, WINDOW, WINDOW_DEFAULT_BYTES)],
        Some(_) | None => vec![http1, http2],
    }
}

/// Reports the largest of the `bodies` that a rule allows and Envoy's `limit` does not.
fn report_largest(case: &Case<'_>, limit: &Limit, bodies: Bodies, found: &mut Findings) {
    let (lint, field) = match bodies {
        Bodies::Requests => (Lint::BufferTooSmall, "request_body_max_bytes"),
        Bodies::Uploads => (Lint::UploadStalls, "request_body_max_bytes"),
        Bodies::Responses => (Lint::BufferTooSmallToStore, "store.response_body_max_bytes"),
    };

    let mut too_large = Vec::new();
    for rule in &case.config.rules {
        let Some(bytes) = bytes_to_hold(case, rule, limit, bodies).map(u64::from) else { continue };
        let allowed = limit.for_rule(case, rule);
        if allowed <= bytes {
            too_large.push((allowed, bytes));
        }
    }

    if let Some((allowed, bytes)) = too_large.into_iter().max_by_key(|(_, bytes)| *bytes) {
        let what = format!("{allowed} bytes are not above {field} ({bytes})");
        let instead = format!("{}: {}", limit.field, bytes.saturating_mul(2));
        found.add(lint, case.place(&limit.path), what, instead);
    }
}

/// The buffer limit that all of the rule's routes grant: the lowest among them. 0 if one of them
/// sets none, or if there are no routes.
fn raised(case: &Case<'_>, rule: &Rule) -> u64 {
    if case.gateway.minor_version() == IGNORES_ROUTE_BUFFERS {
        return 0;
    }

    let routes = case.routes(rule);
    let limits = routes.iter().map(|route| route_buffer_bytes(route).unwrap_or_default());
    limits.min().unwrap_or_default()
}

/// The limit that a route or its virtual host sets with a field of [`ROUTE_BUFFERS`].
pub(crate) fn route_buffer_bytes(route: &Route<'_>) -> Option<u64> {
    let limit_of = |node: &Node<'_>| ROUTE_BUFFERS.iter().find_map(|field| node.number(field));
    limit_of(&route.node).or(limit_of(&route.host))
}
