//! Which of a request's headers go upstream. `response` has the rules for a response's headers.
//!
//! The *upstream key* is what the upstream usually gets in place of the client's idempotency key. It
//! differs for each client.

mod response;

use std::borrow::Cow;

pub use response::{
    ALLOW_CREDENTIALS, ALLOW_ORIGIN, EXPOSE, answered, is_ours_in_responses, stored,
};

use crate::config::{ClientName, KeyRule, Part, Rule, UpstreamKey};
pub use crate::http::our_headers::{self as ours, is_ours};
use crate::http::rpc::{ACCEPTED_ENCODINGS, DEADLINES};

/// Envoy's headers that describe a request, and control nothing (`conn_manager_utility.cc`).
const ENVOY_FACTS: [&str; 3] = [
    "x-envoy-external-address",
    "x-envoy-downstream-service-cluster",
    "x-envoy-downstream-service-node",
];

/// If Envoy treats a client as internal, these headers let it control the router, for example to
/// cut its request short (Envoy's router filter, "HTTP headers").
const ENVOY_CONTROLS: [&str; 5] = [
    "x-envoy-upstream-alt-stat-name",
    "x-envoy-upstream-rq-timeout-alt-response",
    "x-envoy-upstream-rq-timeout-ms",
    "x-envoy-upstream-stream-duration-ms",
    "x-envoy-decorator-operation",
];

/// Headers that make Envoy send a request more than once.
pub const RETRY_CONTROLS: [&str; 6] = [
    "x-envoy-retry-on",
    "x-envoy-retry-grpc-on",
    "x-envoy-retriable-status-codes",
    "x-envoy-retriable-header-names",
    "x-envoy-hedge-on-per-try-timeout",
    "x-envoy-upstream-rq-per-try-timeout-ms",
];

/// If a reused connection fails, Go's `net/http` sends a request again that has one of these
/// headers and no body (`isReplayable` in its `request.go`). So do Caddy, Traefik and
/// `httputil.ReverseProxy`.
///
/// No way to send the headers anyway is safe for all services. Go does not repeat an empty body in
/// chunks, but `FastCGI` gateways answer it with 411 or hang (caddyserver/caddy#6637), and Python's
/// `http.server` reads the last chunk as the next request. If `Connection` names the header, every
/// proxy removes it. So such a request gets [`UpstreamKey::Operation`] by default.
pub const REPEATED_BY_GO: [&str; 2] = [ours::KEY, "x-idempotency-key"];

/// Makes Envoy's router send a request once. It overrides the policies of routes and clusters.
pub const SENT_ONCE: (&str, &str) = ("x-envoy-max-retries", "0");

/// Turns off the per-try timeout, after which Envoy hedges. [`SENT_ONCE`] is not enough: Envoy
/// ignores it for a request that a policy's `retriable_request_headers` exclude, and still hedges
/// that request (`RetryStateImpl`).
pub const NO_PER_TRY_TIMEOUT: (&str, &str) = ("x-envoy-upstream-rq-per-try-timeout-ms", "0");

/// Asks for an uncompressed response, whose replay every client can read. Without this header, any
/// encoding is allowed.
pub const NOT_ENCODED: (&str, &str) = ("accept-encoding", "identity");

/// Whether the client's `Accept-Encoding` among `headers` stays in place of [`NOT_ENCODED`]. A
/// client that keeps its own key may have signed that header too.
///
/// If the rule reads responses, the client must offer only what the filter can decompress.
#[must_use]
pub fn keeps_encoding(headers: &[(String, String)], rule: &Rule) -> bool {
    if !keeps_key(&rule.key) || rule.is_for_events() || rule.key.is_session {
        return false;
    }

    let lines = headers.iter().filter(|(name, _)| name == NOT_ENCODED.0);
    let items = lines.flat_map(|(_, value)| value.split(','));
    let mut codings = items.filter_map(|item| item.split(';').next()).map(str::trim).peekable();
    codings.peek().is_some()
        && (!rule.statuses.reads_bodies()
            || codings.all(|coding| matches!(coding, "gzip" | "deflate" | "identity")))
}

/// Fields that belong to one connection (RFC 9110 §7.6.1).
const HOP_BY_HOP: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "http2-settings",
    "proxy-authorization",
];

/// How CGI, WSGI and PHP read the name of a header: `X_Client_Id` is `X-Client-Id` to them.
fn hyphenated(name: &str) -> Cow<'_, str> {
    if name.contains('_') { name.replace('_', "-").into() } else { name.into() }
}

/// Whether a client may not send the header `name`, in lower case, because upstreams trust that the
/// gateway has set it. `Idempotency-Key` is allowed.
#[must_use]
pub fn is_forged(name: &str) -> bool {
    name != ours::KEY && is_ours(&hyphenated(name))
}

/// Whether upstreams could read the header `name`, in lower case, as another one that only the
/// gateway sets.
#[must_use]
pub fn is_lookalike(name: &str, rule: &Rule) -> bool {
    // The name is owned only if it had an underscore. Any other name is no lookalike.
    let Cow::Owned(name) = hyphenated(name) else { return false };
    let mut key_parts = rule.key.forms.iter().flatten();
    // `forms` list the parts of composite keys, which can be headers too.
    let is_part = key_parts.any(|part| matches!(part, Part::Header(header) if *header == name));
    is_client(&name, rule)
        || is_key(&name, &rule.key)
        || is_withheld(&name, rule.key.upstream)
        || is_part
        || is_ours(&name)
}

/// Whether upstreams could read the header `name`, in lower case, as one that names a client.
#[must_use]
pub fn is_clients_lookalike(name: &str, rules: &[Rule]) -> bool {
    let Cow::Owned(name) = hyphenated(name) else { return false };
    rules.iter().any(|rule| is_client(&name, rule))
}

/// Whether the header `name` [is forged](is_forged) or [looks like a client's
/// name](is_clients_lookalike).
#[must_use]
pub fn is_spoofed(name: &str, rules: &[Rule]) -> bool {
    may_be_reserved(name.as_bytes()) && (is_forged(name) || is_clients_lookalike(name, rules))
}

/// Whether a header's name can be one of ours, or a lookalike. Every header of every request comes
/// here, so this spares the ordinary names all further work.
#[must_use]
pub fn may_be_reserved(name: &[u8]) -> bool {
    !name.starts_with(b":")
        && (name.starts_with(b"idempoten")
            || name.starts_with(b"x-latchkey-")
            || name.contains(&b'_'))
}

/// Whether the rule reads the client's name from the header `name`.
fn is_client(name: &str, rule: &Rule) -> bool {
    rule.clients()
        .any(|client| matches!(&client.name, ClientName::Header(header) if header == name))
}

/// Whether the gateway's own call to the upstream (detached mode) forwards the request header
/// `name`, in lower case. Envoy's control headers never pass: a client could cause retries with
/// them. The call sets `content-length`, pseudo headers and [`NOT_ENCODED`] itself. The upstream key
/// replaces the client's, unless the rule says otherwise.
#[must_use]
pub fn forwarded(name: &str, key: &KeyRule) -> bool {
    if is_key(name, key) {
        return keeps_key(key);
    }
    // Drop the client's deadline headers: the gateway's call outlives its client, and must not be
    // cancelled by them.
    is_end_to_end(name) && !DEADLINES.contains(&name)
}

/// Whether the request header `name` is for the upstream, and not for Envoy or Latchkey.
#[must_use]
pub fn is_end_to_end(name: &str) -> bool {
    !(name.starts_with(':')
        || name == "accept-encoding"
        || ACCEPTED_ENCODINGS.contains(&name)
        || name == "content-length"
        || name == "expect"
        || (name.starts_with("x-envoy-") && !ENVOY_FACTS.contains(&name))
        || HOP_BY_HOP.contains(&name)
        || is_ours(name))
}

/// Whether a request that Envoy's router forwards (attached mode) keeps the header `name`, in lower
/// case. The router handles connection headers itself, and other filters may need harmless
/// `x-envoy-` headers.
#[must_use]
pub fn kept_attached(name: &str, key: &KeyRule) -> bool {
    if is_key(name, key) {
        return keeps_key(key);
    }
    !(name == "accept-encoding"
        || ACCEPTED_ENCODINGS.contains(&name)
        || name == SENT_ONCE.0
        || RETRY_CONTROLS.contains(&name)
        || ENVOY_CONTROLS.contains(&name)
        || is_ours(name))
}

/// Whether the header `name` carries an idempotency key. `Idempotency-Key` counts even if the rule
/// reads another header, because a webhook's sender can sign it.
fn is_key(name: &str, key: &KeyRule) -> bool {
    name == ours::KEY || key.headers.iter().any(|header| header == name)
}

/// Whether the header `name` is kept from the upstream, so that no proxy repeats the request.
#[must_use]
pub fn is_withheld(name: &str, upstream: UpstreamKey) -> bool {
    upstream == UpstreamKey::Operation && REPEATED_BY_GO.contains(&name)
}

/// The headers that give the upstream the `derived` key. `client_key` has the client's own key
/// headers.
///
/// A service that removes duplicates by `PayPal-Request-Id` needs the key there too. The id of an
/// event stays as it is: it means something to the service, and its sender signs it.
#[must_use]
pub fn with_upstream_key(
    rule: &Rule,
    upstream: UpstreamKey,
    derived: &str,
    client_key: &[(String, String)],
) -> Vec<(String, String)> {
    let standard: &[&str] = match upstream {
        UpstreamKey::Derived => &[ours::KEY],
        UpstreamKey::Operation => &[ours::OPERATION],
        // This rule passes on the client's key, but this key's first attempt ran before the rule
        // changed, and sent the upstream key in one of these headers. So send it in both.
        UpstreamKey::Client => &[ours::KEY, ours::OPERATION],
    };
    let mut headers: Vec<_> =
        standard.iter().map(|name| ((*name).to_owned(), derived.to_owned())).collect();

    if rule.is_for_events() {
        for (name, id) in client_key {
            add_key_header(&mut headers, name, id, upstream);
        }
        return headers;
    }

    if let Some(preferred) = rule.key.headers.first() {
        add_key_header(&mut headers, preferred, derived, upstream);
    }
    for (name, _) in client_key {
        // Also set the key header of a previous version of the rule: an earlier attempt may have
        // sent the upstream key there.
        let had_derived = |old: &KeyRule| !keeps_key(old) && old.headers.contains(name);
        if rule.key.headers.contains(name) || rule.keys().any(had_derived) {
            add_key_header(&mut headers, name, derived, upstream);
        }
    }
    headers
}

/// Adds the header `name`, unless it is already in `headers` or must not reach the upstream.
fn add_key_header(
    headers: &mut Vec<(String, String)>,
    name: &str,
    value: &str,
    upstream: UpstreamKey,
) {
    let is_new = headers.iter().all(|(other, _)| other != name);
    if is_new && is_end_to_end(name) && !is_withheld(name, upstream) {
        headers.push((name.to_owned(), value.to_owned()));
    }
}

/// Whether the service gets the client's own key, instead of the upstream key.
fn keeps_key(key: &KeyRule) -> bool {
    match key.upstream {
        UpstreamKey::Derived | UpstreamKey::Operation => false,
        UpstreamKey::Client => true,
    }
}

/// Whether the header `name`, in lower case, belongs to one connection. `connection` has the names
/// in the `Connection` header.
#[must_use]
pub fn is_hop_by_hop(name: &str, connection: &[String]) -> bool {
    HOP_BY_HOP.contains(&name) || connection.iter().any(|named| named == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::syntax::connection_names;

    #[test]
    fn a_replay_keeps_headers_that_describe_the_result() {
        let kept = [
            "location",
            "etag",
            "content-type",
            "link",
            "vary",
            "cache-control",
            "date",
            "retry-after",
        ];
        for name in kept {
            assert!(answered(name) && stored(name, false), "{name}");
        }
    }

    #[test]
    fn a_replay_drops_cookies_challenges_traces_and_preflight_headers() {
        let dropped = [
            "set-cookie",
            "www-authenticate",
            "age",
            "traceparent",
            "x-request-id",
            "access-control-max-age",
            "ratelimit-policy",
            "x-envoy-upstream-service-time",
        ];
        for name in dropped {
            assert!(!stored(name, false), "{name}");
        }
        assert!(answered("set-cookie"), "the first client gets its cookie");
        assert!(stored("set-cookie", true), "a rule may ask for it");
    }

    #[test]
    fn headers_named_in_the_connection_header_are_hop_by_hop() {
        let named = connection_names(b"close, X-Hop");
        assert!(is_hop_by_hop("x-hop", &named));
        assert!(!is_hop_by_hop("x-other", &named));
    }

    fn key(header: &str, upstream: UpstreamKey) -> KeyRule {
        KeyRule {
            is_credential: false,
            is_session: false,
            headers: vec![header.to_owned()],
            body: None,
            forms: Vec::new(),
            first_id: None,
            scope: crate::config::KeyScope::Client,
            required: true,
            syntax: crate::key::KeySyntax::Lenient,
            length_max: 255,
            upstream,
            upstream_without_body: upstream,
        }
    }

    #[test]
    fn a_clients_values_of_our_headers_never_reach_the_upstream() {
        let rule = key("idempotency-key", UpstreamKey::Derived);
        let ours =
            ["idempotency-key", "idempotency-attempt", "idempotency-fence", "x-latchkey-details"];
        for name in ours.into_iter().chain(["x-envoy-max-retries", "accept-encoding"]) {
            assert!(!forwarded(name, &rule) && !kept_attached(name, &rule), "{name}");
        }
        let other = key("paypal-request-id", UpstreamKey::Derived);
        for name in ["paypal-request-id", "idempotency-key"] {
            assert!(!forwarded(name, &other) && !kept_attached(name, &other), "{name}");
        }
        for name in ["x-client", "authorization"] {
            assert!(forwarded(name, &rule) && kept_attached(name, &rule), "{name}");
        }
    }

    #[test]
    fn the_clients_own_key_reaches_the_upstream_where_the_rule_says_so() {
        let rule = key("idempotency-key", UpstreamKey::Client);
        assert!(forwarded("idempotency-key", &rule) && kept_attached("idempotency-key", &rule));
        assert!(!forwarded("idempotency-fence", &rule));
        let other = key("webhook-id", UpstreamKey::Client);
        assert!(forwarded("idempotency-key", &other) && kept_attached("idempotency-key", &other));
    }

    #[test]
    fn connection_and_envoy_headers_are_kept_only_if_envoys_router_forwards_the_request() {
        let rule = key("idempotency-key", UpstreamKey::Derived);
        for name in ["content-length", "connection", "te", "x-envoy-original-url", ":path"] {
            assert!(kept_attached(name, &rule) && !forwarded(name, &rule), "{name}");
        }
    }

    #[test]
    fn neither_a_client_nor_a_service_can_forge_the_key_and_order_status_headers() {
        for name in [ours::STANDING_HEADER, ours::KEY_STATUS_HEADER, ours::ORDER_STATUS_HEADER] {
            assert!(is_forged(name) && is_ours_in_responses(name), "{name}");
        }
    }
}
