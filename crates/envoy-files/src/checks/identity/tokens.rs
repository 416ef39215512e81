//! `latchkey check`: whether `jwt_authn` requires a token for a rule's requests, and passes on the
//! claim that names the client.
//!
//! A *provider* is an issuer of tokens in `jwt_authn`. That filter has `rules` of its own
//! (`jwt_rule`), while `rule` is always Latchkey's. A `Proof` answers no (`None`), maybe
//! (`Unknown`) or yes (`Proven`), and sorts in this order.

use latchkey_core::config::{PathMatch, Rule};

use super::Proof;
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{Filter, Overlap, Route, jwt, overlap};
use crate::rules::OWN_LOGINS;

/// Whether a provider sets or verifies the header.
pub(super) fn jwt_proves(provider: &Node<'_>, header: &str) -> bool {
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));
    let sets =
        provider.items("claim_to_headers").iter().any(|claim| is_header(claim.text("header_name")));
    let from = provider.items("from_headers");
    let reads = from.iter().any(|source| is_header(source.text("name")))
        || (from.is_empty() && header == "authorization");
    sets || reads || is_header(provider.text("forward_payload_header"))
}

/// Whether the `jwt_authn` in `filter` requires a token for the requests of `rule` on `route`.
/// `route` is `None` if the document shows none.
pub(in crate::checks) fn jwt_required(
    filter: &Filter<'_>,
    route: Option<&Route<'_>>,
    rule: &Rule,
) -> Proof {
    let Some(config) = filter.config() else { return Proof::Unknown };
    if let Some(proof) = route.and_then(|route| required_by_route(&config, filter, route)) {
        return proof;
    }
    if route.is_none() && config.get("requirement_map").is_some() {
        return Proof::Unknown;
    }

    let weakest =
        rule.matches.paths.iter().map(|path| jwt_required_at(&config, rule, Some(path))).min();
    weakest.unwrap_or_else(|| jwt_required_at(&config, rule, None))
}

/// Whether `jwt_authn` replaces a caller's `header` on `route`, however the path is spelled. Envoy
/// 1.36 leaves the header as it is if no requirement applies.
pub(super) fn jwt_overwrites(
    filter: &Filter<'_>,
    route: &Route<'_>,
    rule: &Rule,
    header: &str,
) -> bool {
    let Some(config) = filter.config() else { return false };
    // A preflight skips the filter, and can name a guarded method in `X-HTTP-Method-Override`.
    if config.is_true("bypass_cors_preflight") {
        return false;
    }

    let required = required_by_route(&config, filter, route)
        .unwrap_or_else(|| jwt_required_at(&config, rule, None));
    let providers = config.entries("providers");
    required == Proof::Proven && providers.iter().all(|(_, provider)| jwt_proves(provider, header))
}

/// `None` if the route names no requirement, so that the filter's own `rules` decide.
fn required_by_route(config: &Node<'_>, filter: &Filter<'_>, route: &Route<'_>) -> Option<Proof> {
    let own = route.settings_for(filter)?;
    if own.is_true("disabled") {
        return Some(Proof::None);
    }
    own.get("requirement_name").map(|_| required_by(config, &own))
}

/// [`jwt_required`] for one path of the rule. `path` is `None` for any path. The first match in the
/// filter's own `rules` decides, so the result is `Unknown` if only some requests need a token.
fn jwt_required_at(config: &Node<'_>, rule: &Rule, path: Option<&PathMatch>) -> Proof {
    // What each entry asks of the requests that it matches.
    let mut proofs = Vec::new();
    let mut matches_all = false;
    for jwt_rule in config.items("rules") {
        let overlap = overlap(&jwt_rule, rule, path);
        if overlap != Overlap::None {
            proofs.push(required_by(config, &jwt_rule));
        }
        if overlap == Overlap::All {
            matches_all = true;
            break;
        }
    }
    if !matches_all {
        let has_state_rules = config.get("filter_state_rules").is_some();
        proofs.push(if has_state_rules { Proof::Unknown } else { Proof::None });
    }

    let first = proofs.first().copied().unwrap_or(Proof::None);
    if proofs.iter().all(|proof| *proof == first) { first } else { Proof::Unknown }
}

/// Whether `holder`, an entry of `rules` or a route's settings, requires a token.
fn required_by<'a>(config: &Node<'a>, holder: &Node<'a>) -> Proof {
    let requirement = holder.get("requires").or_else(|| jwt::named_requirement(config, holder));
    requirement.map_or(Proof::None, |requirement| needs_token(&requirement))
}

/// An optional token gives `Unknown`, and an empty requirement lets everybody in.
fn needs_token(requirement: &Node<'_>) -> Proof {
    let has = |fields: [&str; 2]| fields.iter().any(|field| requirement.get(field).is_some());
    if has(["provider_name", "provider_and_audiences"]) {
        return Proof::Proven;
    }
    if has(["allow_missing", "allow_missing_or_failed"]) {
        return Proof::Unknown;
    }

    let of_any = requirement.items("requires_any.requirements").iter().map(needs_token).min();
    let of_all = requirement.items("requires_all.requirements").iter().map(needs_token).max();
    of_any.or(of_all).unwrap_or(Proof::None)
}

/// A `jwt_authn` whose rules leave out the requests of a rule, as the parts of a finding: the
/// field's path, the problem, and the advice.
pub(in crate::checks) struct Uncovered {
    pub(in crate::checks) path: String,
    pub(in crate::checks) what: String,
    pub(in crate::checks) instead: String,
}

/// Finds a `jwt_authn` that has a provider that `fits`, but asks for no token on a path of the
/// rule.
pub(in crate::checks) fn uncovered(
    case: &Case<'_>,
    rule: &Rule,
    fits: impl Fn(&Node<'_>) -> bool,
) -> Option<Uncovered> {
    let filters = case.guard.before().iter().filter(|filter| filter.kind == "JwtAuthentication");
    filters.filter_map(Filter::config).find_map(|config| uncovered_by(&config, rule, &fits))
}

fn uncovered_by(
    config: &Node<'_>,
    rule: &Rule,
    fits: impl Fn(&Node<'_>) -> bool,
) -> Option<Uncovered> {
    let (provider, _) =
        config.entries("providers").into_iter().find(|(_, candidate)| fits(candidate))?;

    // Routes choose among these requirements, so `rules` is not the place to mend.
    if config.get("requirement_map").is_some() {
        return None;
    }

    let mut paths = rule.matches.paths.iter();
    let open = paths.find(|path| jwt_required_at(config, rule, Some(path)) == Proof::None)?;
    let prefix = match open {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => path.as_str(),
        PathMatch::Regex(regex) => {
            regex.template().and_then(|template| template.split('{').next()).unwrap_or("/")
        }
    };

    Some(Uncovered {
        path: config.path_of("rules"),
        what: format!(
            "jwt_authn asks for no token with the requests for `{prefix}` of the rule `{}`",
            rule.name
        ),
        instead: format!(
            "`{{ match: {{ prefix: \"{prefix}\" }}, requires: {{ provider_name: {provider} }} }}` \
             as the first of the `rules` of jwt_authn that matches them"
        ),
    })
}

/// Whether a filter before Latchkey stores a token's payload under this name.
pub(in crate::checks) fn has_payload(case: &Case<'_>, payload: &str) -> bool {
    let mut filters =
        case.guard.before().iter().filter(|filter| filter.kind == "JwtAuthentication");
    filters.any(|filter| {
        let providers =
            filter.config().map(|config| config.entries("providers")).unwrap_or_default();
        providers.iter().any(|(_, provider)| provider.text("payload_in_metadata") == Some(payload))
    })
}

/// Reports if no provider stores a token's claims under the metadata name `payload`, from which the
/// rule at `index` reads its client's name.
pub(super) fn check_jwt_payload(
    case: &Case<'_>,
    index: usize,
    rule: &Rule,
    payload: &str,
    found: &mut Findings,
) {
    if has_payload(case, payload) {
        return;
    }
    if let Some(Uncovered { path, what, instead }) = uncovered(case, rule, |_| true) {
        let instead = format!("{instead}, and `payload_in_metadata: {payload}` in that provider");
        found.add(Lint::JwtPayloadMissing, case.place(&path), what, instead);
        return;
    }

    let place = case.place(&case.guard.manager.node.path_of("http_filters"));
    let what = format!(
        "rules[{index}] reads a claim from `{payload}`, and no jwt_authn provider before Latchkey \
         stores its payload there"
    );
    let instead =
        if case.guard.manager.filters.iter().any(|filter| filter.kind == "JwtAuthentication") {
            format!("payload_in_metadata: {payload}")
        } else {
            format!(
                "jwt_authn before Latchkey, with `payload_in_metadata: {payload}`. {OWN_LOGINS}"
            )
        };
    found.add(Lint::JwtPayloadMissing, place, what, instead);
}
