//! Judges from their configuration what the user's HTTP filters may change in a request, and
//! whether they still work when Latchkey sends the request itself.

use crate::read::{Filter, Manager};

/// Types of authentication and authorisation filters.
const AUTHENTICATION: [&str; 6] =
    ["JwtAuthentication", "ExtAuthz", "OAuth2", "BasicAuth", "ApiKeyAuth", "RBAC"];

/// Types of filters that change no header that a route could match, and leave nothing for the
/// router.
const PASSIVE: [&str; 17] = [
    "AdaptiveConcurrency",
    "AdmissionControl",
    "BandwidthLimit",
    "Buffer",
    "CacheConfig",
    "Compressor",
    "Cors",
    "CsrfPolicy",
    "CustomResponse",
    "GrpcWeb",
    "HTTPFault",
    "HealthCheck",
    "LocalRateLimit",
    "RBAC",
    "RateLimit",
    "Router",
    "Tap",
];

/// Types of filters that change little more than what their configuration names.
const DECLARATIVE: [&str; 5] =
    ["ApiKeyAuth", "BasicAuth", "Decompressor", "HeaderMutation", "JwtAuthentication"];

/// More [`DECLARATIVE`] filters. Their type is only called `Config`, so we know them by package.
const DECLARATIVE_PACKAGES: [&str; 3] = ["header_to_metadata", "set_metadata", "set_filter_state"];

/// Types of filters that run the user's code, or ask the user's service. They can change anything.
const PROGRAMS: [&str; 4] = ["ExtAuthz", "ExternalProcessor", "Lua", "Wasm"];

/// Filters that work together with the router, by their packages, and what they do.
const WITH_ROUTER: [(&str, &str); 9] = [
    ("stateful_session", "chooses the host of each request"),
    ("dynamic_forward_proxy", "chooses the host of each request"),
    ("original_src", "gives the connection to the service the client's address"),
    ("aws_request_signing", "signs headers that Latchkey changes afterwards"),
    ("aws_lambda", "signs headers that Latchkey changes afterwards"),
    ("grpc_json_transcoder", "turns requests into gRPC, which Latchkey cannot send"),
    ("grpc_http1_reverse_bridge", "turns responses into gRPC, which Latchkey cannot send"),
    ("connect_grpc_bridge", "turns requests into gRPC, which Latchkey cannot send"),
    ("mcp_router", "calls services itself"),
];

/// How the keys begin of the filter state that Envoy's router and its connections read.
const ROUTER_STATE: [&str; 3] = ["envoy.network.", "envoy.upstream.", "envoy.router."];

/// The package of a filter's type, as `cors` in `envoy.extensions.filters.http.cors.v3.Cors`.
fn package<'a>(filter: &Filter<'a>) -> &'a str {
    let config = filter.node.get("typed_config");
    let url =
        config.and_then(|config| config.text("type_url").or(config.value().get("@type")?.as_str()));
    let name = url.unwrap_or(filter.name()).split_once("filters.http.");
    name.and_then(|(_, rest)| rest.split('.').next()).unwrap_or_default()
}

/// The user's own filters.
pub(crate) fn of_user<'a>(manager: &'a Manager<'a>) -> impl Iterator<Item = &'a Filter<'a>> {
    manager.filters.iter().filter(|filter| filter.is_from_user())
}

pub(crate) fn is_authentication(filter: &Filter<'_>) -> bool {
    AUTHENTICATION.contains(&filter.kind)
}

fn is_passive(filter: &Filter<'_>) -> bool {
    PASSIVE.contains(&filter.kind) || package(filter) == "grpc_stats"
}

fn is_declarative(filter: &Filter<'_>) -> bool {
    DECLARATIVE.contains(&filter.kind) || DECLARATIVE_PACKAGES.contains(&package(filter))
}

/// Whether this module knows a filter's type.
pub(crate) fn is_known(filter: &Filter<'_>) -> bool {
    is_passive(filter)
        || is_declarative(filter)
        || PROGRAMS.contains(&filter.kind)
        || WITH_ROUTER.iter().any(|(name, _)| *name == package(filter))
}

/// Whether a filter may make Envoy forget the route that it has chosen. Lua does so with every
/// change of a header.
pub(crate) fn may_discard_route(manager: &Manager<'_>, filter: &Filter<'_>) -> bool {
    let settings = manager.settings(filter).replace('_', "").to_ascii_lowercase();
    let only_if_configured =
        is_passive(filter) || is_declarative(filter) || filter.kind == "ExtAuthz";
    !only_if_configured || settings.contains("\"clearroutecache\":true")
}

/// Why the filter only works if its own listener's router sends the request, as the end of a
/// sentence. `None` if it also works when Latchkey sends the request itself.
pub(crate) fn needs_router(manager: &Manager<'_>, filter: &Filter<'_>) -> Option<&'static str> {
    if let Some((_, what)) = WITH_ROUTER.iter().find(|(name, _)| *name == package(filter)) {
        return Some(what);
    }

    let settings = manager.settings(filter);
    let mut names = ROUTER_STATE.iter().chain(&["shared_with_upstream", "sharedWithUpstream"]);
    let sets_state = !is_passive(filter) && names.any(|name| settings.contains(name));
    sets_state.then_some("sets filter state for the connection to the service")
}

/// Whether Latchkey has to come before this filter, to see the request as the client sent it.
fn translates(filter: &Filter<'_>) -> bool {
    ["grpc_json_transcoder", "aws_request_signing", "aws_lambda"].contains(&package(filter))
}

/// The index of the first filter that translates or signs requests. A Latchkey filter that passes
/// requests on to later filters (*attached*) has to come before it.
///
/// A bridge to gRPC does not count if authentication follows it, because Latchkey has to come after
/// authentication.
pub(crate) fn first_translator(manager: &Manager<'_>) -> Option<usize> {
    let all = &manager.filters;
    let follows_authentication = |index: usize| !all[index..].iter().any(is_authentication);
    (0..all.len()).find(|index| {
        translates(&all[*index]) || (all[*index].is_grpc_bridge() && follows_authentication(*index))
    })
}

/// Whether the routes see other paths than clients send.
pub(crate) fn changes_paths(manager: &Manager<'_>) -> bool {
    manager.filters.iter().any(|filter| manager.changes_path(filter))
}
