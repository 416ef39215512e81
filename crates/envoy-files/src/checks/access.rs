//! `latchkey check`: whether unauthenticated callers can reach the service. Only webhook senders
//! may, on their own routes.
//!
//! `case.guard` is the Latchkey filter, and `before()` lists the HTTP filters that run before it.

use latchkey_core::config::{ClientName, MissingClient, PathMatch, Rule};

use super::identity::{NEVER_AUTHENTICATE, Proof, Uncovered, has_payload, jwt_required, uncovered};
use super::{Case, Findings, Lint, certificate};
use crate::execution::filters::is_authentication;
use crate::read::{Filter, RULE, Route};
use crate::rules::{OWN_LOGINS, leaves_logins_to_service};

const INSTEAD: &str = "an authentication filter before Latchkey, as `latchkey envoy-config` prints \
                       it, or client certificates. No change if only trusted callers can connect";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    if certificate::authenticates(case) {
        return;
    }

    // A sender's rule is for webhooks, which may arrive without authentication.
    let (senders, others): (Vec<&Rule>, Vec<&Rule>) =
        case.config.rules.iter().partition(|rule| rule.is_for_events());
    let filters = case.guard.manager.node.path_of("http_filters");
    for rule in &others {
        let names_login = rule.key.is_session || rule.names_credential();
        let relies_on_service = names_login && leaves_logins_to_service(rule);
        if !is_judged_elsewhere(case, rule) && !relies_on_service {
            check_rule(case, rule, &filters, found);
        }
    }

    // Envoy has only webhook rules, and no authentication at all. If it has other rules, the loop
    // above has reported that already.
    let is_open = others.is_empty()
        && !senders.iter().any(|rule| is_judged_elsewhere(case, rule))
        && !case.guard.before().iter().any(may_authenticate);

    let routes = case.gateway.all_routes(case.guard.manager).unwrap_or_default();
    let is_foreign = |route: &Route<'_>| !senders.iter().any(|sender| belongs_to(route, sender));
    if is_open && routes.iter().any(|route| route.forwards() && is_foreign(route)) {
        let what =
            "nothing authenticates callers, also on routes that belong to no sender of events";
        found.add(Lint::AuthenticationMissing, case.place(&filters), what, INSTEAD);
    }
}

/// Reports if callers can use the rule without authentication. `filters` is the field path of the
/// connection manager's `http_filters`.
fn check_rule(case: &Case<'_>, rule: &Rule, filters: &str, found: &mut Findings) {
    let authenticators = authenticators(case, rule);
    let Some(path) = unauthenticated_path(case, rule, &authenticators, filters) else {
        if !authenticators.iter().any(|filter| is_authentication(filter)) {
            let what = format!(
                "it is unknown whether a filter authenticates the callers of the rule `{}`",
                rule.name
            );
            let instead = "no change if one of these filters refuses unauthenticated callers";
            found.add(Lint::NotJudged, case.place(filters), what, instead);
        }
        return;
    };

    if leaves_logins_to_service(rule) {
        let what = format!(
            "Envoy does not authenticate the callers of the rule `{}`, and it is unknown whether \
             your service does",
            rule.name
        );
        let instead = "no change if its login is a cookie, or a header such as `Authorization` or \
                       `X-Api-Key`. List any other in `fingerprint.headers`";
        return found.add(Lint::NotJudged, case.place(&path), what, instead);
    }

    // If no filter authenticates, but a `jwt_authn` exists whose rules leave these requests out,
    // point at that filter.
    if let Some(uncovered) = uncovered(case, rule, |_| true)
        && path == filters
    {
        let Uncovered { path, what, instead } = uncovered;
        found.add(Lint::AuthenticationMissing, case.place(&path), what, instead);
        return;
    }

    let has_tokens = case.guard.before().iter().any(|filter| filter.kind == "JwtAuthentication");
    let what = if has_tokens {
        format!("jwt_authn may let callers of the rule `{}` in without a token", rule.name)
    } else {
        format!("nothing authenticates the callers of the rule `{}`", rule.name)
    };
    let instead = format!("{INSTEAD}. {OWN_LOGINS}");
    found.add(Lint::AuthenticationMissing, case.place(&path), what, instead);
}

/// Whether the rule checks logins itself, or another lint reports that nothing does.
fn is_judged_elsewhere(case: &Case<'_>, rule: &Rule) -> bool {
    case.after(rule).any(is_authentication)
        || rule.clients().any(|client| match &client.name {
            ClientName::Header(_) | ClientName::UriSan | ClientName::Login(_) => true,
            ClientName::JwtClaim { payload, .. } => !has_payload(case, payload),
            ClientName::Fixed(_) => false,
        })
}

/// The filters that may authenticate the rule's callers on one of its routes.
fn authenticators<'a>(case: &Case<'a>, rule: &Rule) -> Vec<&'a Filter<'a>> {
    let routes = case.routes(rule);
    let mut all: Vec<_> =
        case.guard.before().iter().filter(|filter| may_authenticate(filter)).collect();
    all.retain(|filter| {
        if routes.is_empty() {
            return asks_for_login(filter, None, rule);
        }
        routes.iter().any(|route| asks_for_login(filter, Some(route), rule))
    });
    all
}

/// False for a `jwt_authn` that lets the rule's callers in without a token. An optional token is
/// enough if the rule itself refuses a request without the claim.
fn asks_for_login(filter: &Filter<'_>, route: Option<&Route<'_>>, rule: &Rule) -> bool {
    if filter.kind != "JwtAuthentication" {
        return true;
    }

    let needs_claim = matches!(rule.client.name, ClientName::JwtClaim { .. })
        && rule.client.missing == MissingClient::Reject;
    match jwt_required(filter, route, rule) {
        Proof::None => false,
        Proof::Unknown => needs_claim,
        Proof::Proven => true,
    }
}

/// The field path to blame if unauthenticated callers can use the rule: `filters` if there are no
/// `authenticators`, or else a route that turns them off. `None` if they cannot.
fn unauthenticated_path(
    case: &Case<'_>,
    rule: &Rule,
    authenticators: &[&Filter<'_>],
    filters: &str,
) -> Option<String> {
    if authenticators.is_empty() {
        return Some(filters.to_owned());
    }

    let is_open = |route: &Route<'_>| {
        let protects =
            |filter: &&Filter<'_>| route.runs(filter) && asks_for_login(filter, Some(route), rule);
        route.forwards() && !authenticators.iter().any(protects)
    };
    case.routes(rule).into_iter().find(is_open).map(|route| route.node.path().to_owned())
}

/// Whether the filter may authenticate callers. Scripts and unknown filters of the user count,
/// because this check cannot see what they do.
fn may_authenticate(filter: &Filter<'_>) -> bool {
    let is_opaque = !NEVER_AUTHENTICATE.contains(&filter.kind) && !filter.mutates_headers();
    is_authentication(filter) || (is_opaque && filter.is_from_user())
}

/// Whether a route names the sender's rule, or has no other paths than that rule.
fn belongs_to(route: &Route<'_>, sender: &Rule) -> bool {
    let text = |field: &str| route.node.text(&format!("match.{field}"));
    let is_same = |path: &str, own: &str| {
        path == own || sender.matches.ignore_case && path.eq_ignore_ascii_case(own)
    };

    route.node.text(RULE) == Some(sender.name.as_str())
        || sender.matches.paths.iter().any(|own| match own {
            PathMatch::Prefix(own) => ["prefix", "path", "path_separated_prefix"]
                .into_iter()
                .filter_map(|field| text(field)?.get(..own.len()))
                .any(|start| is_same(start, own)),
            PathMatch::Exact(own) => text("path").is_some_and(|path| is_same(path, own)),
            PathMatch::Regex(own) => text("safe_regex.regex") == Some(own.pattern()),
        })
}
