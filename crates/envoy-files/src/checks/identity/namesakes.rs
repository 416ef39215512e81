//! `latchkey check`: finds different callers that one rule takes for the same client, such as
//! `alice` of two JWT issuers, or all users behind an Istio gateway. `sources` compares the clients
//! of different rules.
//!
//! In Istio, a *sidecar* is the Envoy in a service's pod. If its rule names clients by their
//! certificate (`UriSan`), it sees the calling workload, which may be a gateway with many users.

use std::collections::BTreeMap;

use latchkey_core::config::{ClientName, Rule};
use serde_json::Value;

use super::removed;
use super::sources::{DECLARE, SAME_CLIENTS, naming_providers};
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{ControlPlane, Matcher, Overlap, SIDECAR_LISTENER, jwt};

/// How the name of a cluster begins that leads to an Istio gateway. Each gateway's Service has the
/// status port 15021, and the Service's host name follows.
const GATEWAY_CLUSTER: &str = "outbound|15021||";

pub(super) fn check(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    removed::check_session(case, rule, found);
    // With this metadata, the chain's owner declares that a name always means the same client.
    if case.guard.manager.chain.at(SAME_CLIENTS).is_some() {
        return;
    }

    let has_lost_credential = removed::check_credentials(case, rule, found);
    // If the fingerprint has `authorization`, and Envoy lets that header reach the filter, a
    // namesake's request differs from the first one. It gets an error, and never the response.
    let compares_logins = !has_lost_credential && compares(rule, "authorization");

    check_issuers(case, rule, compares_logins, found);
    if !compares_logins
        && rule.client.name == ClientName::UriSan
        && case.guard.manager.listener_name() == SIDECAR_LISTENER
    {
        check_gateways(case, rule, found);
    }
}

/// Whether the header is a part of the rule's fingerprint.
fn compares(rule: &Rule, header: &str) -> bool {
    rule.fingerprints
        .first()
        .is_some_and(|recipe| recipe.headers.iter().any(|name| name.eq_ignore_ascii_case(header)))
}

/// Reports a rule that takes names from several JWT issuers, unless each provider copies its issuer
/// into a header of the fingerprint, or the rule compares the tokens in `authorization`.
fn check_issuers(case: &Case<'_>, rule: &Rule, compares_logins: bool, found: &mut Findings) {
    let providers = naming_providers(case, rule, &case.routes(rule));
    let reads_only_authorization = |provider: &Node<'_>| {
        let is_authorization = |source: &Node<'_>| {
            source.text("name").is_some_and(|name| name.eq_ignore_ascii_case("authorization"))
        };
        provider.items("from_headers").iter().all(is_authorization)
            && provider.items("from_params").is_empty()
            && provider.items("from_cookies").is_empty()
    };
    if compares_logins && providers.iter().all(|(_, provider)| reads_only_authorization(provider)) {
        return;
    }

    // The name for messages, by who signs. Providers without an `issuer` differ by their keys.
    let mut issuers = BTreeMap::new();
    for (name, provider) in &providers {
        let signer = jwt::issuer(provider).map(|signer| signer.to_string());
        issuers.insert(signer, provider.text("issuer").unwrap_or(name));
    }

    let shows_issuer = |provider: &Node<'_>| {
        let mut claims = provider.items("claim_to_headers").into_iter();
        claims.any(|claim| {
            claim.text("claim_name") == Some("iss")
                && claim.text("header_name").is_some_and(|name| compares(rule, name))
        })
    };
    if issuers.len() < 2 || providers.iter().all(|(_, provider)| shows_issuer(provider)) {
        return;
    }

    let issuers = Vec::from_iter(issuers.into_values()).join("` and `");
    let what = format!(
        "the rule `{}` takes names from the issuers `{issuers}`. Two clients with the same name \
         would get each other's responses",
        rule.name
    );
    let instead = if case.gateway.control_plane() == Some(ControlPlane::Istio) {
        "copy the claim `iss` to a header with `outputClaimToHeaders` for each issuer, and add \
         that header to the rule's `fingerprint.headers`"
            .to_owned()
    } else {
        format!(
            "a rule with a `client.realm` for each issuer. Or copy the claim `iss` to a header \
             with `claim_to_headers`, and add that header to the rule's `fingerprint.headers`. \
             {DECLARE}"
        )
    };
    found.add(Lint::ClientsCollide, case.place(case.guard.filter().node.path()), what, instead);
}

/// Finds a gateway that may call this sidecar with its own certificate.
fn check_gateways(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let names = case.gateway.clusters().iter().filter_map(|cluster| cluster.text("name"));
    let services: Vec<&str> = names.filter_map(|name| name.strip_prefix(GATEWAY_CLUSTER)).collect();

    let is_gateway = |principal: &&str| {
        principal.contains("ingress")
            || services.iter().any(|service| has_account_of(principal, service))
    };
    // A whole namespace may get a gateway later.
    let may_be_gateway =
        |principal: &&str| principal.contains("gateway") || principal.ends_with(".*");

    // If RBAC lists the callers, look for a gateway among them. Otherwise any gateway may call.
    let allowed = allowed_principals(case, rule);
    let gateway = match &allowed {
        Some(principals) => principals.iter().copied().find(is_gateway),
        None => services.first().copied(),
    };

    let place = case.place(case.guard.filter().node.path());
    let instead = "`client.jwt_claim`. If only services call, an AuthorizationPolicy that allows \
                   only their `principals`";
    if let Some(gateway) = gateway {
        let what = format!(
            "the gateway {gateway} may call this pod, and the rule `{}` would take all its users \
             for one client",
            rule.name
        );
        return found.add(Lint::ClientsCollide, place, what, instead);
    }

    let suspect = match allowed {
        Some(principals) => principals.into_iter().find(may_be_gateway),
        None => Some("any workload"),
    };
    if let Some(caller) = suspect {
        let what = format!(
            "{caller} may call this pod, and the rule `{}` knows only the workload",
            rule.name
        );
        found.add(Lint::ClientMayBeGateway, place, what, instead);
    }
}

/// Whether `principal` includes the account of the gateway `service`, which is `NAME.NAMESPACE.…`.
/// Istio's charts give a gateway's account the name of its Service.
fn has_account_of(principal: &str, service: &str) -> bool {
    let mut labels = service.split('.');
    let (Some(name), Some(namespace)) = (labels.next(), labels.next()) else { return false };
    principal.contains(&format!("/ns/{namespace}/sa/{name}"))
        || principal.ends_with(&format!("/ns/{namespace}/.*"))
}

/// The workloads that RBAC lets in. `None` if there are no `ALLOW` rules, or if a principal names
/// no certain workload.
fn allowed_principals<'a>(case: &Case<'a>, rule: &Rule) -> Option<Vec<&'a str>> {
    let filters = case.guard.before().iter().filter(|filter| filter.kind == "RBAC");
    let mut all_rules = filters.filter_map(|filter| filter.config()?.get("rules"));
    let rules =
        all_rules.find(|rbac| rbac.text("action").is_none_or(|action| action == "ALLOW"))?;

    let mut all = Vec::new();
    for (_, policy) in rules.entries("policies") {
        if !policy.items("permissions").iter().any(|permission| may_permit(permission, rule)) {
            continue;
        }
        for source in policy.items("principals") {
            let known = all.len();
            collect_principals(source.value(), &mut all);
            // A principal that adds no workload may let in anybody.
            if all.len() == known {
                return None;
            }
        }
    }
    Some(all)
}

/// False if an RBAC `permission` is only for other paths than the rule's, such as `/healthz`.
fn may_permit(permission: &Node<'_>, rule: &Rule) -> bool {
    if let Some(alternatives) = permission.get("or_rules") {
        return alternatives.items("rules").iter().any(|alternative| may_permit(alternative, rule));
    }
    if let Some(path) = permission.at("url_path.path") {
        return Matcher::of_path(&path).overlap_with_paths(rule) != Overlap::None;
    }
    permission.items("and_rules.rules").iter().all(|part| may_permit(part, rule))
}

/// Finds exact workloads, and whole namespaces in Istio's form `.*/ns/NAME/.*`. Skips prefixes and
/// `not_id`, which name no certain workload.
fn collect_principals<'a>(value: &'a Value, all: &mut Vec<&'a str>) {
    for item in value.as_array().into_iter().flatten() {
        collect_principals(item, all);
    }

    for (name, field) in value.as_object().into_iter().flatten() {
        if name == "not_id" {
            continue;
        }

        if let Some(text) = field.as_str() {
            let is_workload = name == "exact" && text.starts_with("spiffe://");
            if is_workload || (name == "regex" && is_whole_namespace(text)) {
                all.push(text);
            }
        }
        collect_principals(field, all);
    }
}

fn is_whole_namespace(regex: &str) -> bool {
    let namespace = regex.strip_prefix(".*/ns/").and_then(|rest| rest.strip_suffix("/.*"));
    namespace.is_some_and(|namespace| !namespace.contains('*'))
}
