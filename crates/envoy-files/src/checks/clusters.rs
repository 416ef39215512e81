//! `latchkey check`: whether the clusters and internal listeners that the filter calls exist. Also
//! checks TLS, token, protocol and health checks of the *state* cluster, which leads to
//! `latchkey serve`.
//!
//! A finding about something missing needs a *complete* document: one of an Envoy that gets no
//! further clusters or listeners from elsewhere.

use std::collections::BTreeSet;

use super::inner::by_hand::{Author, author};
use super::{Case, Findings, Inner, Lint};
use crate::endpoint::is_local;
use crate::lint::RESTART;
use crate::node::Node;
use crate::read::{HTTP_2, Manager, TOKEN, has_tls, lb_endpoints, protocol};
use crate::rules::execute_cluster;

const EXTENSION: &str = "InternalListener";

/// The path of a finding that concerns no field.
const WHOLE_DOCUMENT: &str = "";

/// The solution if something is not in this document.
const ELSEWHERE: &str = "check a document that contains it";
const RUNNING_ENVOY: &str = "check the running Envoy, as in `--envoy http://127.0.0.1:9901`";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let gateway = case.gateway;
    let is_complete = !gateway.may_have_more();
    let state = &case.config.state.cluster;

    match gateway.cluster(state) {
        Some(cluster) => {
            check_tls(case, cluster, found);
            check_health(case, cluster, found);
            check_protocol(case, cluster, found);
        }
        None if is_complete => report_missing_cluster(case, "state.cluster", state, found),
        None => {}
    }

    check_routes_known(case, case.guard.manager, found);
    check_token(case, found);
    check_replaceable(case, found);
}

/// Reports Latchkey's own clusters if they come by CDS. Envoy Gateway and Istio offer no other way,
/// and do not change them.
fn check_replaceable(case: &Case<'_>, found: &mut Findings) {
    let gateway = case.gateway;
    if gateway.control_plane().is_some() {
        return;
    }

    let mut names = BTreeSet::from([case.config.state.cluster.as_str()]);
    names.extend(case.config.rules.iter().filter_map(execute_cluster).map(|(name, _)| name));
    for name in names.into_iter().filter(|name| gateway.can_replace(name)) {
        let Some(cluster) = gateway.cluster(name) else { continue };
        let what = format!("the cluster `{name}` comes from CDS");
        let instead = format!("move it to `static_resources.clusters`. Then {RESTART}");
        found.add(Lint::ClusterFromCds, gateway.place(cluster.path(), None), what, instead);
    }
}

/// Checks the cluster and the internal listener through which the filter sends requests upstream.
pub(super) fn check_enforced(case: &Case<'_>, found: &mut Findings) {
    let gateway = case.gateway;
    let is_complete = !gateway.may_have_more();
    for rule in &case.config.rules {
        let Some((name, _)) = execute_cluster(rule) else { continue };
        let inner = gateway.inner(name);
        if matches!(inner, Inner::NoListener(..) | Inner::Managers(_)) {
            check_extension(case, found);
        }

        let not_judged = |path: &str, missing: &str, found: &mut Findings| {
            let what = format!("{missing} of the rule `{}` is not in this document", rule.name);
            found.add(Lint::NotJudged, gateway.place(path, None), what, ELSEWHERE);
        };
        match &inner {
            Inner::Managers(managers) => {
                for manager in managers {
                    check_routes_known(case, manager, found);
                }
            }
            Inner::NoCluster if is_complete => {
                let field = format!("execute.cluster of `{}`", rule.name);
                report_missing_cluster(case, &field, name, found);
            }
            Inner::NoCluster => not_judged(WHOLE_DOCUMENT, &format!("the cluster `{name}`"), found),
            Inner::Elsewhere(cluster) if cluster.get("load_assignment").is_some() => {
                let what = format!("the rule `{}` executes through `{name}`", rule.name);
                let instead = "a cluster with an envoy_internal_address as its endpoint";
                let place = gateway.place(cluster.path(), None);
                found.add(Lint::ClusterNotInternal, place, what, instead);
            }
            Inner::Elsewhere(cluster) => {
                not_judged(cluster.path(), &format!("the endpoint of the cluster `{name}`"), found);
            }
            Inner::NoListener(cluster, listener) if is_complete => {
                let what = format!("the listener `{listener}` does not exist");
                let instead = format!("a listener `{listener}` with `internal_listener: {{}}`");
                let place = gateway.place(cluster.path(), None);
                found.add(Lint::InternalListenerMissing, place, what, instead);
            }
            Inner::NoListener(cluster, listener) => {
                not_judged(cluster.path(), &format!("the listener `{listener}`"), found);
            }
        }
    }
}

/// An address of the cluster on another machine.
fn remote_address<'a>(cluster: &Node<'a>) -> Option<&'a str> {
    let mut addresses = lb_endpoints(cluster)
        .filter_map(|host| host.text("endpoint.address.socket_address.address"));
    addresses.find(|address| !is_local(address))
}

/// Reports a filter that sends the server neither a token nor a client certificate.
///
/// A server on another machine demands one of them. A local server may not, so the finding is
/// milder, unless the Wasm VM gets the token's variable, which suggests that the server has a
/// token.
fn check_token(case: &Case<'_>, found: &mut Findings) {
    let cluster = case.gateway.cluster(&case.config.state.cluster);
    if case.config.state.token_env.is_some() || cluster.is_some_and(has_certificate) {
        return;
    }

    let (lint, what) = match cluster.and_then(remote_address) {
        Some(address) => (
            Lint::StateTokenMissing,
            format!("the filter sends no token to the server at {address}"),
        ),
        None if case.guard.variables().contains(&TOKEN) => (
            Lint::StateTokenMissing,
            format!("the VM gets {TOKEN}, but `state` has no `token_env`"),
        ),
        None => (Lint::StateWithoutToken, "the filter sends no token to the server".to_owned()),
    };

    let instead = format!(r#"`"token_env": "{TOKEN}"` in `state`, and {TOKEN} in host_env_keys"#);
    let place = case.place(&case.guard.plugin.path_of("configuration"));
    found.add(lint, place, what, instead);
}

/// Whether Envoy can show a client certificate to the cluster.
fn has_certificate(cluster: &Node<'_>) -> bool {
    let mut owners = cluster.items("transport_socket_matches");
    owners.push(cluster.clone());
    let mut contexts = owners.iter().filter_map(|owner| {
        owner.get("transport_socket")?.typed_config()?.get("common_tls_context")
    });
    let fields = ["tls_certificates", "tls_certificate_sds_secret_configs"];
    contexts.any(|context| fields.iter().any(|field| !context.items(field).is_empty()))
}

/// Checks that connections to the state on other machines are encrypted.
fn check_tls(case: &Case<'_>, cluster: &Node<'_>, found: &mut Findings) {
    if !has_tls(cluster)
        && let Some(address) = remote_address(cluster)
    {
        let place = case.gateway.place(&cluster.path_of("transport_socket"), None);
        let what = format!("the connection to the server at {address} is not encrypted");
        let instead = "a transport_socket, as `latchkey envoy-config --state-tls` adds it";
        found.add(Lint::StateWithoutTls, place, what, instead);
    }
}

/// Checks that Envoy notices if one of several servers is down.
fn check_health(case: &Case<'_>, cluster: &Node<'_>, found: &mut Findings) {
    let servers = lb_endpoints(cluster).count();
    let notices =
        !cluster.items("health_checks").is_empty() || cluster.get("outlier_detection").is_some();
    if servers > 1 && !notices {
        let place = case.gateway.place(&cluster.path_of("health_checks"), None);
        let what = format!("Latchkey's cluster has {servers} servers and no health check");
        let instead = "the health_checks and common_lb_config that `latchkey envoy-config` prints";
        found.add(Lint::StateWithoutHealthChecks, place, what, instead);
    }
}

/// Reports HTTP/2 on the state cluster. People add it in error when they read that the filter can
/// use gRPC streams.
fn check_protocol(case: &Case<'_>, cluster: &Node<'_>, found: &mut Findings) {
    if let Some(options) = protocol(cluster, HTTP_2) {
        let place = case.gateway.place(options.path(), None);
        let what = "the cluster of the server uses HTTP/2";
        let instead = "no http2_protocol_options, also with state.stream";
        found.add(Lint::StateUsesHttp2, place, what, instead);
    }
}

fn check_routes_known(case: &Case<'_>, manager: &Manager<'_>, found: &mut Findings) {
    if case.gateway.route_config(manager).is_none() {
        let what = "the routes are not in this document";
        let instead = if case.gateway.is_dump { ELSEWHERE } else { RUNNING_ENVOY };
        found.add(Lint::NotJudged, case.place_in(manager, manager.node.path()), what, instead);
    }
}

fn report_missing_cluster(case: &Case<'_>, field: &str, name: &str, found: &mut Findings) {
    let what = format!("{field}: the cluster `{name}` does not exist");
    let instead = match author(case) {
        Author::Into | Author::Manifests => {
            format!("add a cluster `{name}`, as `latchkey envoy-config` does")
        }
        Author::User => format!(
            "add a cluster `{name}`. `deploy/envoy.yaml` has the server's cluster, and \
             `deploy/execute-listener.yaml` that of an internal listener"
        ),
    };
    let clusters = case
        .gateway
        .bootstrap
        .as_ref()
        .map(|bootstrap| bootstrap.path_of("static_resources.clusters"));
    let place = case.gateway.place(&clusters.unwrap_or_default(), None);
    found.add(Lint::ClusterMissing, place, what, instead);
}

/// Reports a bootstrap without the extension that internal listeners need.
fn check_extension(case: &Case<'_>, found: &mut Findings) {
    let Some(bootstrap) = &case.gateway.bootstrap else { return };
    let extensions = bootstrap.items("bootstrap_extensions");
    if extensions.iter().all(|extension| extension.typed_config_of(EXTENSION).is_none()) {
        let what = "envoy.bootstrap.internal_listener is missing";
        let instead = "- { name: envoy.bootstrap.internal_listener, typed_config: { \"@type\": \
                       type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.\
                       InternalListener } }";
        let place = case.gateway.place(&bootstrap.path_of("bootstrap_extensions"), None);
        found.add(Lint::InternalListenersOff, place, what, instead);
    }
}
