//! Keeps a caller from supplying its own name: Envoy removes the `header` that names clients before
//! any filter runs, unless a proxy is named for it. `envoy-config` writes that removal, and
//! `latchkey check` reports a file without it.
//!
//! A filter that sets the header is rarely enough. It may let a caller in without a name. And a rule
//! for `/v1/payments` also guards `/V1/payments` and `/public/../v1/payments`, which can take a
//! route without that filter.

use latchkey_core::config::{ClientName, Rule};
use serde_json::{Value, json};

use super::tokens::jwt_overwrites;
use super::{CERTIFICATE_HEADER, jwt_proves, opaque};
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{ANY_METHOD, Dots, Filter, HEADER_REMOVAL, Manager, Route};

/// The manager's field that changes requests before any route or filter sees them.
pub(crate) const EARLY: &str = "early_header_mutation_extensions";

const MUTATION: &str = "type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation";

/// Reports if a caller's own `header` can reach Latchkey.
pub(super) fn check(case: &Case<'_>, rule: &Rule, header: &str, found: &mut Findings) {
    let manager = case.guard.manager;
    if is_always_removed(manager, header) || is_always_overwritten(case, rule, header) {
        return;
    }

    let what = format!(
        "`{header}` names the clients of the rule `{}`, and Envoy does not remove a caller's own \
         value",
        rule.name
    );
    let remedy = if case.gateway.control_plane().is_some() {
        "print and apply both stages again"
    } else {
        "run `latchkey envoy-config --into` with this file again, and add `--write`"
    };
    let instead = format!(
        "{remedy}. If a proxy in front of Envoy overwrites the header, also pass \
         `--client-header-set-by NAME`"
    );
    found.add(Lint::ClientForgeable, case.place(&manager.node.path_of(EARLY)), what, instead);
}

/// The headers that name the rule's clients, and that callers must not send.
///
/// Envoy has its own setting for the certificate's header. A credential has to arrive, and so has
/// the account that a sender of events names, unless one of `filters` writes that header.
pub(crate) fn headers_to_remove<'r>(filters: &[Filter<'_>], rule: &'r Rule) -> Vec<&'r str> {
    let mut headers = Vec::new();
    for client in rule.clients() {
        let ClientName::Header(header) = &client.name else { continue };
        if header == CERTIFICATE_HEADER || is_credential(filters, header) {
            continue;
        }

        let comes_from_caller = client.is_credential || rule.is_for_events();
        if !comes_from_caller || is_written_by_filter(filters, header) {
            headers.push(header.as_str());
        }
    }
    headers
}

/// The item of [`EARLY`] that removes `header`. No route can turn it off.
pub(crate) fn removal_of(header: &str) -> Value {
    json!({
        "name": format!("{HEADER_REMOVAL}{header}"),
        "typed_config": { "@type": MUTATION, "mutations": [{ "remove": header }] },
    })
}

/// The header that this item of [`EARLY`] removes, if `envoy-config` has written the item.
pub(crate) fn removed_by_us<'a>(extension: &Node<'a>) -> Option<&'a str> {
    extension.text("name")?.strip_prefix(HEADER_REMOVAL)
}

/// Whether the file proves that a filter replaces a caller's value on each route that a guarded
/// request can take. Routes that are not in the file may turn any filter off.
fn is_always_overwritten(case: &Case<'_>, rule: &Rule, header: &str) -> bool {
    let manager = case.guard.manager;
    let has_unlisted_routes = |config: Node<'_>| {
        let hosts = config.items("virtual_hosts");
        config.get("vhds").is_some() || hosts.iter().any(|host| host.get("matcher").is_some())
    };
    if case.gateway.route_config(manager).is_none_or(has_unlisted_routes) {
        return false;
    }

    let is_overwritten = |route: &Route<'_>| {
        case.guard.before().iter().any(|filter| overwrites(filter, route, rule, header))
    };
    case.routes(rule).iter().all(is_overwritten)
        && case.routes_of_other_spellings(rule, Dots::Pass).iter().all(is_overwritten)
}

/// Whether `filter` replaces or removes the header in each request that it lets pass on `route`.
fn overwrites(filter: &Filter<'_>, route: &Route<'_>, rule: &Rule, header: &str) -> bool {
    let Some(config) = filter.config().filter(|_| route.runs(filter)) else { return false };
    let own = route.settings_for(filter);
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));

    match filter.kind {
        "ApiKeyAuth" => {
            let forwarding = own.and_then(|own| own.get("forwarding")).or(config.get("forwarding"));
            is_header(forwarding.and_then(|forwarding| forwarding.text("header")))
        }
        "BasicAuth" => is_header(config.text("forward_username_header")),
        "JwtAuthentication" => jwt_overwrites(filter, route, &with_any_method(rule), header),
        "HeaderMutation" => {
            let mutations = config.items("mutations.request_mutations");
            mutations.iter().any(|mutation| is_header(mutation.text("remove")))
        }
        _ => false,
    }
}

/// A client can send a guarded request with any method, and name the guarded one in
/// `X-HTTP-Method-Override`.
fn with_any_method(rule: &Rule) -> Rule {
    let mut any_method = rule.clone();
    any_method.matches.methods.extend(ANY_METHOD.map(str::to_owned));
    any_method
}

/// Whether one of `filters` writes the header, so that honest clients do not send it.
pub(crate) fn is_written_by_filter(filters: &[Filter<'_>], header: &str) -> bool {
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));
    let writes = |filter: &Filter<'_>| {
        filter.config().is_some_and(|config| match filter.kind {
            "ApiKeyAuth" => is_header(config.text("forwarding.header")),
            "BasicAuth" => is_header(config.text("forward_username_header")),
            "JwtAuthentication" => {
                config.entries("providers").iter().any(|(_, provider)| jwt_proves(provider, header))
            }
            "ExtAuthz" => opaque::takes_from_service(&config, header),
            _ => false,
        })
    };

    !is_credential(filters, header) && filters.iter().any(writes)
}

/// Whether the header holds the client's secret, such as an API key. Nobody else knows it, so it
/// cannot be spoofed.
fn is_credential(filters: &[Filter<'_>], header: &str) -> bool {
    let has = |node: &Node<'_>, list: &str, field: &str| {
        let names_header = |source: &Node<'_>| {
            source.text(field).is_some_and(|name| name.eq_ignore_ascii_case(header))
        };
        node.items(list).iter().any(names_header)
    };
    let reads = |config: Node<'_>| {
        has(&config, "key_sources", "header")
            || config
                .entries("providers")
                .iter()
                .any(|(_, provider)| has(provider, "from_headers", "name"))
    };

    header == "authorization" || filters.iter().filter_map(Filter::config).any(reads)
}

/// Whether the connection manager removes `header` from every request, before any filter runs.
pub(crate) fn is_always_removed(manager: &Manager<'_>, header: &str) -> bool {
    manager.node.items(EARLY).iter().any(|extension| removes(extension, header))
}

/// Whether the connection manager removes `header` at least from external requests.
pub(crate) fn is_removed_early(manager: &Manager<'_>, header: &str) -> bool {
    is_always_removed(manager, header) || is_internal_only(manager, header)
}

/// [`is_removed_early`], without the removals that `envoy-config` has written.
pub(super) fn is_removed_by_user(manager: &Manager<'_>, header: &str) -> bool {
    let is_users = |extension: &Node<'_>| removed_by_us(extension).is_none();
    let mut extensions = manager.node.items(EARLY).into_iter().filter(is_users);
    extensions.any(|extension| removes(&extension, header)) || is_internal_only(manager, header)
}

fn is_internal_only(manager: &Manager<'_>, header: &str) -> bool {
    let names = manager.node.texts("route_config.internal_only_headers");
    names.iter().any(|name| name.eq_ignore_ascii_case(header))
}

fn removes(extension: &Node<'_>, header: &str) -> bool {
    let mutations = extension.items("typed_config.mutations");
    let mut names = mutations.iter().filter_map(|mutation| mutation.text("remove"));
    names.any(|name| name.eq_ignore_ascii_case(header))
}
