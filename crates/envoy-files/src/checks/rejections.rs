//! `latchkey check`: finds rules that would reject every request, for example because Envoy removes
//! the idempotency key's header before the filter sees it.
//!
//! A *mutation* is an entry of a `header_mutation` filter or extension, which sets or removes one
//! header.

use latchkey_core::config::Rule;

use super::{Case, EARLY, Findings, Lint};
use crate::node::Node;
use crate::read::{Filter, Route};

const CONTENT_TYPE: &str = "content-type";
const GRPC: &str = "application/grpc";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        let mut routes = case.routes(rule);
        routes.retain(Route::forwards);
        let mut add = |node: &Node<'_>, what: &str, instead: &str| {
            let what = format!("{what}, so the rule `{}` rejects every request", rule.name);
            found.add(Lint::AllRejected, case.place(node.path()), what, instead);
        };

        if let Some(condition) = first_if_all(routes.iter().map(grpc_condition)) {
            let instead =
                "a route that takes gRPC-Web, Connect or JSON. Latchkey cannot guard native gRPC";
            add(&condition, "the rule's routes only take native gRPC", instead);
        }

        let runs = |filter: &&Filter<'_>| match routes.as_slice() {
            [] => !filter.needs_route(),
            routes => routes.iter().all(|route| route.runs(filter)),
        };
        let mutations = mutations(case, case.guard.before().iter().filter(runs), &routes);
        if let Some(mutation) =
            last_for(&mutations, CONTENT_TYPE).filter(|mutation| sets_grpc(mutation))
        {
            let instead = "set the content type in the route, with `request_headers_to_add`";
            add(mutation, "this turns requests into gRPC", instead);
        }
        if let Some(removal) = key_removal(case, rule, &mutations) {
            let instead =
                "let the header reach Latchkey. `key.upstream` decides what your service gets";
            add(&removal, "this removes the header with the key", instead);
        }
    }
}

/// The condition with which a route takes nothing but gRPC. A prefix also takes
/// `application/grpc-web`.
fn grpc_condition<'a>(route: &Route<'a>) -> Option<Node<'a>> {
    let asks_for_grpc = |header: &Node<'_>| {
        let exact = header.text("string_match.exact").or_else(|| header.text("exact_match"));
        header.text("name").is_some_and(|name| name.eq_ignore_ascii_case(CONTENT_TYPE))
            && exact.is_some_and(is_grpc)
            && !header.is_true("invert_match")
    };
    let by_header = || route.node.items("match.headers").into_iter().find(asks_for_grpc);
    route.node.at("match.grpc").or_else(by_header)
}

fn is_grpc(content_type: &str) -> bool {
    content_type
        .strip_prefix(GRPC)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(['+', ';']))
}

/// The changes that all of the rule's requests get before Latchkey, in their order.
fn mutations<'a>(
    case: &Case<'a>,
    filters: impl Iterator<Item = &'a Filter<'a>>,
    routes: &[Route<'a>],
) -> Vec<Node<'a>> {
    let early = case.guard.manager.node.items(EARLY).into_iter();
    let mut all: Vec<_> =
        early.flat_map(|extension| extension.items("typed_config.mutations")).collect();
    for filter in filters.filter(|filter| filter.mutates_headers()) {
        let configs = filter.config().into_iter().chain(common_config(filter, routes));
        all.extend(configs.flat_map(|config| config.items("mutations.request_mutations")));
    }
    all
}

/// The routes' own configuration of the filter, if every route has one and all are the same.
fn common_config<'a>(filter: &Filter<'_>, routes: &[Route<'a>]) -> Option<Node<'a>> {
    let configs: Vec<Node<'a>> =
        routes.iter().map(|route| route.per_filter(filter.name())).collect::<Option<_>>()?;
    let first = configs.first()?;
    let settings = first.in_snake_case();
    configs.iter().all(|config| config.in_snake_case() == settings).then(|| first.clone())
}

/// The first of the `settings`, unless one of them is missing.
fn first_if_all<'a>(settings: impl Iterator<Item = Option<Node<'a>>>) -> Option<Node<'a>> {
    let all: Vec<Node<'a>> = settings.collect::<Option<_>>()?;
    all.into_iter().next()
}

/// The last mutation that sets or removes `header`.
fn last_for<'m, 'a>(mutations: &'m [Node<'a>], header: &str) -> Option<&'m Node<'a>> {
    mutations.iter().rfind(|mutation| {
        let name = mutation.text("remove").or_else(|| mutation.text("append.header.key"));
        name.is_some_and(|name| name.eq_ignore_ascii_case(header))
    })
}

fn sets_grpc(mutation: &Node<'_>) -> bool {
    mutation.text("append.header.value").is_some_and(is_grpc)
        && mutation
            .text("append.append_action")
            .is_some_and(|action| action.starts_with("OVERWRITE"))
}

/// What removes the key's header, if the rule needs a key and no other place can have it.
fn key_removal<'a>(case: &Case<'a>, rule: &Rule, mutations: &[Node<'a>]) -> Option<Node<'a>> {
    let key = &rule.key;
    // A script or a service can set the header again.
    let may_set =
        |filter: &Filter<'_>| matches!(filter.kind, "Lua" | "ExtAuthz" | "ExternalProcessor");
    let has_other_source =
        key.body.is_some() || !key.forms.is_empty() || rule.keys().any(|other| other != key);
    if !key.required || has_other_source || case.guard.before().iter().any(may_set) {
        return None;
    }

    // Requests are rejected only if all of the key's headers are removed.
    first_if_all(key.headers.iter().map(|header| removal_of(case, header, mutations)))
}

/// The mutation or setting that removes `header` before Latchkey.
fn removal_of<'a>(case: &Case<'a>, header: &str, mutations: &[Node<'a>]) -> Option<Node<'a>> {
    if let Some(last) = last_for(mutations, header) {
        return last.get("remove");
    }

    let manager = &case.guard.manager.node;
    let underscores = "common_http_protocol_options.headers_with_underscores_action";
    let drops =
        header.contains('_') && manager.text(underscores).is_some_and(|action| action != "ALLOW");
    let setting = manager.at(underscores)?;
    drops.then_some(setting)
}
