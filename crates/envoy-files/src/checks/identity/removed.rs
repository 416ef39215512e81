//! `latchkey check`: finds a session cookie, token or other credential by which a rule tells
//! callers apart, but which Envoy removes before the Latchkey filter sees it.
//!
//! A rule *compares* the headers in its fingerprint, so that only a caller with the same values
//! gets a stored response. If Envoy removes such a header, all callers look alike.

use latchkey_core::config::{ClientName, Part, Rule};
use latchkey_core::fingerprint::names_caller;

use super::incoming::{is_removed_early, is_written_by_filter};
use super::opaque::may_select;
use super::sources::providers;
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{Answer, Filter, Input, removes_token};

const JWT_FILTER: &str = "jwt_authn";
const FORWARD: &str = "`forward: true` in each provider, which is `forwardOriginalToken` in Istio";
const LATER: &str = "remove it after the Latchkey filter";

/// Reports if Envoy removes the session that `one_at_a_time` reads. Requests without a session pass
/// unguarded.
pub(super) fn check_session(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let Some(part) = rule.one_at_a_time() else { return };
    let input = match part {
        Part::Header(name) => Input::Header(name.clone()),
        Part::Cookie(_) => Input::Header("cookie".to_owned()),
        Part::Query(name) => Input::Parameter(name.clone()),
        Part::Path(_) | Part::Field(_) | Part::Body => return,
    };

    let cookie_remover = case.guard.before().iter().find(|filter| hides_cookie(filter, part));

    if let Some(remover) = find_remover(case, rule, &input).or(cookie_remover.map(Filter::name)) {
        let what = format!(
            "the rule `{}` finds the session in `{part}`, but `{remover}` removes that first",
            rule.name
        );
        let instead = if remover == JWT_FILTER { FORWARD } else { LATER };
        found.add(Lint::ClientsCollide, case.place(case.guard.filter().node.path()), what, instead);
    }
}

/// `api_key_auth` can remove a single cookie, which [`find_remover`] does not look for.
fn hides_cookie(filter: &Filter<'_>, part: &Part) -> bool {
    let (Part::Cookie(name), Some(config)) = (part, filter.config()) else { return false };
    config.is_true("forwarding.hide_credentials")
        && config.items("key_sources").iter().any(|source| source.text("cookie") == Some(name))
}

/// Returns whether Envoy removes a header that the rule compares. Also reports that, if nothing
/// else tells callers apart: all have one fixed client name, and the key or session is no secret.
pub(super) fn check_credentials(case: &Case<'_>, rule: &Rule, found: &mut Findings) -> bool {
    let compared = compared_headers(case, rule);
    let removal = |name: &&str| find_remover(case, rule, &Input::Header(name.to_ascii_lowercase()));
    let Some((header, remover)) = compared.iter().find_map(|name| Some((name, removal(name)?)))
    else {
        return false;
    };

    let has_secret_key = rule.one_at_a_time().map_or(rule.key.is_credential, Part::is_credential);
    if matches!(rule.client.name, ClientName::Fixed(_)) && !has_secret_key {
        // A rule that names no credential may be for a single partner.
        let is_default = rule.has_implied_headers() && !listed_headers(rule).contains(header);
        let lint = if is_default { Lint::ClientsAreOne } else { Lint::ClientsCollide };
        let what = format!(
            "the rule `{}` tells callers apart by the header `{header}`, but `{remover}` removes \
             that header first",
            rule.name
        );
        let instead = if remover == JWT_FILTER {
            format!("`client.jwt_claim`. Or {FORWARD}")
        } else {
            format!("`client`, with the name that your authentication gives the caller. Or {LATER}")
        };
        found.add(lint, case.place(case.guard.filter().node.path()), what, instead);
    }
    true
}

/// The entries of `fingerprint.headers`, with `cookie` for each cookie.
fn listed_headers(rule: &Rule) -> Vec<&str> {
    // Only the first fingerprint has the rule's current settings.
    let listed = rule.fingerprints.iter().take(1).flat_map(|recipe| &recipe.headers);
    listed.map(|name| if name.starts_with("cookie:") { "cookie" } else { name }).collect()
}

/// The headers by which the rule tells callers apart.
fn compared_headers<'a>(case: &Case<'a>, rule: &'a Rule) -> Vec<&'a str> {
    let mut compared = listed_headers(rule);

    // A session or a fixed client compares all credentials. Their removal is harmless if the
    // fingerprint has a header in which an authentication filter names the caller.
    let is_fixed = matches!(rule.client.name, ClientName::Fixed(_));
    let implies_credentials = is_fixed && rule.has_implied_headers() && !rule.names_credential();
    if !(rule.key.is_session || implies_credentials)
        || compared.iter().any(|name| is_written_by_filter(case.guard.before(), name))
    {
        return compared;
    }

    // All credentials cannot be listed. So take the usual ones, those that a filter removes, and
    // those from which `jwt_authn` reads tokens.
    compared.extend(["authorization", "cookie", "x-api-key"]);
    for config in case.guard.before().iter().filter_map(Filter::config) {
        let mutations = config.items("mutations.request_mutations");
        let removed = mutations.iter().filter_map(|mutation| mutation.text("remove"));
        compared.extend(removed.filter(|name| names_caller(name.to_ascii_lowercase().as_bytes())));
        let key_sources = config.items_if_list("key_sources");
        compared.extend(key_sources.iter().filter_map(|source| source.text("header")));
    }
    for (_, provider) in providers(case, rule, &case.routes(rule)) {
        let sources = provider.items("from_headers");
        compared.extend(sources.iter().filter_map(|source| source.text("name")));
    }
    compared
}

/// The filter or setting that takes `input` from the rule's requests before Latchkey sees them.
fn find_remover<'a>(case: &Case<'a>, rule: &Rule, input: &Input) -> Option<&'a str> {
    let routes = case.routes(rule);
    let manager = case.guard.manager;
    if providers(case, rule, &routes).iter().any(|(_, provider)| removes_token(provider, input)) {
        return Some(JWT_FILTER);
    }

    let (Input::Header(name) | Input::Parameter(name)) = input else { return None };

    // Follow the input through the filters. The last one that removes or may set it decides.
    let mut remover = is_removed_early(manager, name).then_some("http_connection_manager");
    let runs =
        |filter: &&Filter<'_>| routes.is_empty() || routes.iter().any(|route| route.runs(filter));
    for filter in case.guard.before().iter().filter(runs) {
        let mut configs = routes
            .iter()
            .filter_map(|route| route.per_filter(filter.name()))
            .chain(filter.config());
        // Envoy often removes a client's own header so that authentication can set it.
        let may_set_it =
            matches!(filter.kind, "ExtAuthz" | "ExternalProcessor" | "Lua" | "Wasm" | "OAuth2")
                && name != "cookie";
        let script = manager.script(filter);
        let script_removes =
            script.removes(name) == Answer::Yes && script.writes(name) != Answer::Yes;
        if configs.any(|config| removes(&config, name)) || script_removes {
            remover = Some(filter.name());
        } else if may_set_it || is_written_by_filter(std::slice::from_ref(filter), name) {
            remover = None;
        }
    }
    remover
}

/// Whether a filter with this `config` removes the header or parameter, or gives all callers one
/// value.
fn removes(config: &Node<'_>, name: &str) -> bool {
    mutations_remove(config, name)
        || hides_api_key(config, name)
        || injects_credential(config, name)
}

/// Whether `header_mutation` removes the header or parameter, or gives it a fixed value.
fn mutations_remove(config: &Node<'_>, name: &str) -> bool {
    // Mutations apply in order. A value with `%` is a format that can differ between callers. A
    // fixed value tells nobody apart, unless the caller's own value stays next to it.
    let mut is_gone = false;
    for list in ["mutations.request_mutations", "mutations.query_parameter_mutations"] {
        for mutation in config.items(list) {
            is_gone |= may_remove(&mutation, name);
            if is_named(mutation.text("append.header.key"), name) {
                let is_fixed =
                    mutation.text("append.header.value").is_some_and(|value| !value.contains('%'));
                let overwrites = mutation
                    .text("append.append_action")
                    .is_some_and(|action| action.starts_with("OVERWRITE"));
                is_gone = is_fixed && (is_gone || overwrites);
            }
        }
    }
    is_gone
}

/// `api_key_auth` can hide the key that it has read.
fn hides_api_key(config: &Node<'_>, name: &str) -> bool {
    let is_api_key = config
        .items("key_sources")
        .iter()
        .any(|source| is_named(source.text("header").or(source.text("query")), name));
    is_api_key && config.is_true("forwarding.hide_credentials")
}

/// `credential_injector` can overwrite a header with one credential for all callers.
fn injects_credential(config: &Node<'_>, name: &str) -> bool {
    let Some(credential) = config.at("credential.typed_config") else { return false };
    let header = credential.text("header").unwrap_or("authorization");
    header.eq_ignore_ascii_case(name) && config.is_true("overwrite")
}

fn is_named(found: Option<&str>, name: &str) -> bool {
    found.is_some_and(|found| found.eq_ignore_ascii_case(name))
}

/// Whether one item of `header_mutation`'s lists may remove the header or query parameter `name`.
fn may_remove(mutation: &Node<'_>, name: &str) -> bool {
    let pattern = mutation.at("remove_on_match.key_matcher");
    is_named(mutation.text("remove"), name)
        || pattern.is_some_and(|pattern| may_select(&pattern, name))
}
