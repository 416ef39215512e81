//! `envoy-config --for`: adds Latchkey to a copy of the `/config_dump`, and refuses manifests that
//! `latchkey check` would find unsafe once the filter is switched on (*stage 2*).

use serde_json::{Value, json};

use super::question::Question;
use super::scope::{internal_listener, is_ours};
use crate::checks::{EARLY, removal_of, removed_by_us};
use crate::coverage::differences;
use crate::finding::{Finding, Findings};
use crate::input::{Document, InputError};
use crate::lint::{Lint, Severity};
use crate::node::Node;
use crate::planner::Scope;
use crate::read::{EXECUTE_CLUSTER, Filter, Gateway, Manager};
use crate::write::parts;
use crate::write::platform::Platform;
use crate::write::site::Site;
use crate::write::surroundings::first_execute_cluster;

const FILTER: &str = "latchkey";

/// Errors to ignore in the copy. Either the real manifests fix them with parts that the copy does
/// not get, or they are about the filter that the manifests replace.
const FIXED: [Lint; 6] = [
    Lint::BufferTooSmallToStore,
    Lint::ClusterMissing,
    Lint::DrainingUnguarded,
    Lint::EnvironmentNotPassed,
    Lint::FilterNotLoaded,
    Lint::InternalListenersOff,
];

/// Warnings and notes that no part of the manifests can fix.
const SHOWN: [Lint; 11] = [
    Lint::AttachedTimeoutMissing,
    Lint::AuthenticationMissing,
    Lint::ClientMayBeGateway,
    Lint::ClientUnproven,
    Lint::ClientsAreOne,
    Lint::ClientsMayCollide,
    Lint::ClusterUpdateCuts,
    Lint::NotJudged,
    Lint::ProxyContinue,
    Lint::RoutingHeaderIgnored,
    Lint::ScriptMayChangePath,
];

/// What `latchkey check` will find after stage 2.
#[derive(Default)]
pub(super) struct Preview {
    /// Why the manifests would not be safe.
    pub(super) refusals: Findings,
    pub(super) warnings: Findings,
    /// The note on what the filter will change.
    pub(super) differences: Option<String>,
}

/// Judges the manifests for `rules` in the Envoy of `dump`.
pub(super) fn judge(
    question: &Question<'_>,
    scope: &Scope<'_>,
    dump: &Value,
    site: &Site,
    rules: &Document,
) -> Result<Preview, InputError> {
    let config = rules.config()?;
    let mut copy = dump.clone();
    let execute_cluster = first_execute_cluster(&config);
    let is_sidecar = question.platform == Platform::IstioSidecar;
    add_filters(&mut copy, scope, rules, execute_cluster.is_some() && !is_sidecar)?;
    protect_headers(&mut copy, question, scope, site);
    if let Some(cluster) = execute_cluster {
        add_listener(&mut copy, scope, site, cluster)?;
    }

    let copy = Document { name: question.dump.name.clone(), text: copy.to_string() };
    let mut refusals = Findings::default();
    let mut warnings = Findings::default();
    for Finding { lint, place, what, instead, .. } in crate::check(None, Some(&copy))?.all() {
        // A sidecar's stage 1 gives the cluster an address.
        let is_fixed = FIXED.contains(lint) || *lint == Lint::DirectWithoutAddress && is_sidecar;
        let place = scope.gateway.place(&place.path, place.listener.as_deref());
        if *lint == Lint::ClientCertificateOptional && is_sidecar {
            refusals.add(
                *lint,
                place,
                what,
                "a PeerAuthentication with the mode STRICT for this pod",
            );
        } else if lint.severity() == Severity::Error && !is_fixed {
            refusals.add(*lint, place, what, instead);
        } else if SHOWN.contains(lint) {
            warnings.add(*lint, place, what, instead);
        }
    }

    let differences = differences::between(scope.gateway, &Gateway::new(&copy.name, &copy.yaml()?));
    Ok(Preview { refusals, warnings, differences })
}

/// Removes the headers that name clients, or names their proxy, in place of earlier manifests.
fn protect_headers(copy: &mut Value, question: &Question<'_>, scope: &Scope<'_>, site: &Site) {
    for manager in &scope.managers {
        let mut extensions: Vec<Value> =
            site.removed_headers.iter().map(|header| removal_of(header)).collect();
        let present = manager.node.items(EARLY).into_iter();
        let of_user = present.filter(|extension| removed_by_us(extension).is_none());
        extensions.extend(of_user.map(|extension| extension.value().clone()));
        change(copy, &manager.node, |copied| copied[EARLY] = extensions.into());

        change(copy, &manager.listener, |copied| {
            copied["metadata"]["filter_metadata"]["latchkey"]["headers_set_by"] =
                json!(question.headers_set_by);
        });
    }
}

/// Makes Latchkey the last filter before the router, and takes out an earlier installation. With
/// `carries_context`, two filters around it hand a request's metadata to the internal listener.
fn add_filters(
    copy: &mut Value,
    scope: &Scope<'_>,
    rules: &Document,
    carries_context: bool,
) -> Result<(), InputError> {
    let mut ours = vec![filter(rules, scope.enabled_routes().is_some())];
    if carries_context {
        let [save, remove] = parts::context_filters()?;
        ours.insert(0, save);
        ours.push(remove);
    }

    let is_outer = |manager: &&Manager<'_>| manager.listener_name() != EXECUTE_CLUSTER;
    for manager in scope.gateway.managers.iter().filter(is_outer) {
        let Some(list) = manager.node.get("http_filters") else { continue };
        let value = |filter: &Filter<'_>| filter.node.value().clone();
        let mut filters: Vec<Value> =
            manager.filters.iter().filter(|filter| !is_ours(filter)).map(value).collect();
        if scope.managers.iter().any(|other| other.node.path() == manager.node.path()) {
            let router = filters.pop();
            filters.extend(ours.iter().cloned().chain(router));
        }
        change(copy, &list, |value| *value = filters.into());
    }

    for route in scope.enabled_routes().into_iter().flatten() {
        let enabled = json!({ "@type": "type.googleapis.com/envoy.config.route.v3.FilterConfig" });
        match route
            .node
            .get("typed_per_filter_config")
            .filter(|configs| configs.value().is_object())
        {
            Some(all) => change(copy, &all, |configs| configs[FILTER] = enabled),
            None => change(copy, &route.node, |copied| {
                copied["typed_per_filter_config"] = json!({ FILTER: enabled });
            }),
        }
    }
    Ok(())
}

/// Latchkey's item in `http_filters`. With `needs_route`, it only runs on routes that enable it.
fn filter(rules: &Document, needs_route: bool) -> Value {
    json!({ "name": FILTER, "disabled": needs_route, "typed_config": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm",
        "config": {
            "name": FILTER,
            "allow_on_headers_stop_iteration": true,
            "failure_policy": "FAIL_RELOAD",
            "configuration": {
                "@type": "type.googleapis.com/google.protobuf.StringValue",
                "value": rules.text,
            },
        },
    } })
}

/// Adds the internal listener and its cluster, or replaces them.
fn add_listener(
    copy: &mut Value,
    scope: &Scope<'_>,
    site: &Site,
    cluster_name: &str,
) -> Result<(), InputError> {
    let mut listener = match site.listeners.first() {
        Some(port) if site.platform == Platform::IstioSidecar => {
            parts::sidecar_listener(&port.name)?
        }
        Some(_) | None => {
            let is_for_file = false;
            parts::shared_listener(&site.xds_routes, site.routes_ignore_certificates, is_for_file)?
        }
    };
    listener["name"] = EXECUTE_CLUSTER.into();
    let mut cluster = parts::execute_cluster(EXECUTE_CLUSTER)?;
    cluster["name"] = cluster_name.into();

    match internal_listener(scope) {
        Some(old) => change(copy, &old.listener, |value| *value = listener),
        None => {
            append(copy, "ListenersConfigDump", "static_listeners", json!({ "listener": listener }))
        }
    }
    match scope.gateway.cluster(cluster_name) {
        Some(old) => change(copy, old, |value| *value = cluster),
        None => {
            append(copy, "ClustersConfigDump", "static_clusters", json!({ "cluster": cluster }))
        }
    }
    Ok(())
}

/// Applies `edit` to the value in `copy` that is at the path of `node`.
///
/// The path `a.b[0]` becomes the pointer `/a/b/0`. That works because no name on the way to a
/// listener, a route or a cluster has a dot.
fn change(copy: &mut Value, node: &Node<'_>, edit: impl FnOnce(&mut Value)) {
    let pointer = format!("/{}", node.path().replace(']', "").replace(['.', '['], "/"));
    if let Some(value) = copy.pointer_mut(&pointer) {
        edit(value);
    }
}

/// Adds `entry` to `list` in the part of the dump that has the type `section`.
fn append(copy: &mut Value, section: &str, list: &str, entry: Value) {
    let mut sections = copy["configs"].as_array_mut().into_iter().flatten();
    let Some(section) = sections.find(|candidate| Node::root(candidate).kind() == Some(section))
    else {
        return;
    };
    let mut entries: Vec<Value> =
        Node::root(section).items(list).iter().map(|item| item.value().clone()).collect();
    entries.push(entry);
    section[list] = entries.into();
}
