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
use crate::read::{Filter, Overlap, overlap};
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

/// Whether `jwt_authn` requires a token for the requests of `rule`. The first match in its own
/// `rules` decides.
pub(in crate::checks) fn jwt_required(config: &Node<'_>, rule: &Rule) -> Proof {
    let weakest =
        rule.matches.paths.iter().map(|path| jwt_required_at(config, rule, Some(path))).min();
    weakest.unwrap_or_else(|| jwt_required_at(config, rule, None))
}

/// [`jwt_required`] for one path of the rule. `path` is `None` for a rule without paths. The result
/// is `Unknown` if only some requests need a token, or if other settings decide.
fn jwt_required_at(config: &Node<'_>, rule: &Rule, path: Option<&PathMatch>) -> Proof {
    let mut is_always_required = true;
    for jwt_rule in config.items("rules") {
        let overlap = overlap(&jwt_rule, rule, path);
        let requires_token =
            jwt_rule.get("requires").is_some() || jwt_rule.get("requirement_name").is_some();
        // How many of the rule's requests this entry matches. One that matches all ends the search.
        match overlap {
            Overlap::None => {}
            Overlap::Some => is_always_required &= requires_token,
            Overlap::All if is_always_required && requires_token => return Proof::Proven,
            Overlap::All => return if requires_token { Proof::Unknown } else { Proof::None },
        }
    }

    // No entry matches all requests. Some may still need a token, by an entry or by these fields.
    let elsewhere = ["requirement_map", "filter_state_rules"];
    let touches = |jwt_rule: &Node<'_>| overlap(jwt_rule, rule, path) != Overlap::None;
    if elsewhere.iter().any(|field| config.get(field).is_some())
        || config.items("rules").iter().any(touches)
    {
        Proof::Unknown
    } else {
        Proof::None
    }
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
