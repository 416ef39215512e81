//! `envoy-config --into`: adds what a file's Latchkey filters share: the cluster for
//! `latchkey serve` (the *state* cluster), and the internal listeners with their clusters and
//! bootstrap extensions.
//!
//! An internal listener goes next to the client's listener, so that Envoy loads both together. The
//! clusters go into the bootstrap, because Envoy ends the filter's calls if CDS replaces a cluster.

use serde_json::Value;

use super::edits::Edits;
use super::inner::{self, InternalListener};
use super::request::IntoRequest;
use crate::edit::Change;
use crate::endpoint::Endpoint;
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::node::Node;
use crate::read::{Gateway, START_V8, endpoints};
use crate::write::parts;

const LISTENERS: &str = "static_resources.listeners";
const CLUSTERS: &str = "static_resources.clusters";
const FAMILY: &str = "dns_lookup_family";
const EXTENSIONS: &str = "bootstrap_extensions";

const LISTENER_TYPE: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";

/// Where `latchkey serve` listens for gateways by default.
const STATE_PORT: u16 = 7070;

const LISTENER_COMMENT: &str = "Latchkey sends guarded requests through this listener, which has \
                                your routes. Do not edit it.";

/// Adds or updates the `state_clusters` and the internal `listeners`, and removes the generated parts
/// that nothing uses. `kept` names the internal listeners that unchanged Latchkey filters call.
pub(super) fn edit(
    gateway: &Gateway<'_>,
    request: &IntoRequest,
    state_clusters: &[String],
    listeners: &[InternalListener],
    kept: &[String],
    edits: &mut Edits,
) -> Result<(), InputError> {
    let Some(bootstrap) = &gateway.bootstrap else { return Ok(()) };
    for name in state_clusters {
        edit_state_cluster(gateway, name, request, edits)?;
    }

    if request.state_tls.is_some() {
        name_node(bootstrap, edits);
    }

    for listener in listeners {
        put_listener(gateway, listener, edits);
        let comment = "Latchkey generated this cluster. It leads to the internal listener.";
        let clusters = bootstrap.items(CLUSTERS);
        let old = clusters.iter().find(|old| old.text("name") == Some(&listener.name));
        put(old, CLUSTERS, listener.cluster.clone(), comment, edits);
    }
    if gateway.has_served_listeners() {
        add_empty_module(bootstrap, edits)?;
    }

    let all = gateway.listeners().into_iter();
    let (unused, others): (Vec<_>, Vec<_>) =
        all.partition(|listener| is_unused(listener, listeners, kept));
    for listener in &unused {
        edits.change(Change::remove(listener.path()));
    }
    // Envoy restarts with the new bootstrap before it gets the new listeners, and the old ones still
    // call their clusters.
    let may_be_called = bootstrap.at("dynamic_resources.lds_config").is_some();
    for cluster in bootstrap.items(CLUSTERS) {
        if is_unused(&cluster, listeners, kept) && !may_be_called {
            edits.change(Change::remove(cluster.path()));
        }
    }

    let others_need_extension = gateway.may_have_more()
        || others.iter().any(|listener| listener.get("internal_listener").is_some());
    if !listeners.is_empty() {
        add_extension(bootstrap, edits)?;
    } else if !unused.is_empty() && !others_need_extension {
        remove_extension(bootstrap, edits);
    }
    Ok(())
}

/// Whether `resource` is a generated listener or cluster that no Latchkey filter will call.
fn is_unused(resource: &Node<'_>, planned: &[InternalListener], kept: &[String]) -> bool {
    let name = resource.text("name").unwrap_or_default();
    let is_used = planned.iter().any(|listener| listener.name == name)
        || kept.iter().any(|kept| kept == name);
    inner::is_generated(resource) && !is_used
}

/// Adds the bootstrap extension that internal listeners need, unless the file has it.
fn add_extension(bootstrap: &Node<'_>, edits: &mut Edits) -> Result<(), InputError> {
    if !bootstrap.items(EXTENSIONS).iter().any(enables_internal_listeners) {
        edits.change(Change::append(EXTENSIONS, parts::execute_extension()?));
    }
    Ok(())
}

/// Removes the extension for internal listeners, and the whole list if it has no other.
fn remove_extension(bootstrap: &Node<'_>, edits: &mut Edits) {
    let extensions = bootstrap.items(EXTENSIONS);
    if let Some(extension) =
        extensions.iter().find(|extension| enables_internal_listeners(extension))
    {
        let path = if extensions.len() == 1 { EXTENSIONS } else { extension.path() };
        edits.change(Change::remove(path));
    }
}

fn enables_internal_listeners(extension: &Node<'_>) -> bool {
    extension.typed_config_of("InternalListener").is_some()
}

/// Gives Envoy a `node.id` and a `node.cluster` if it lacks them. Without these, it does not start
/// if it has to watch certificate files.
fn name_node(bootstrap: &Node<'_>, edits: &mut Edits) {
    for (field, name) in [("node.id", "gateway-1"), ("node.cluster", "gateways")] {
        if bootstrap.at(field).is_none() {
            edits.change(Change::set(field, name));
            edits.adjusted.insert(field);
        }
    }
}

/// Envoy before 1.38 can crash if it gets its first Wasm filter while it runs.
fn add_empty_module(bootstrap: &Node<'_>, edits: &mut Edits) -> Result<(), InputError> {
    let is_module = |item: &Node<'_>| item.text("typed_config.config.name") == Some(START_V8);
    if !bootstrap.items(EXTENSIONS).iter().any(is_module) {
        let comment =
            "Without this empty module, Envoy 1.36 and 1.37 can crash when Latchkey comes.";
        edits.change(Change::append(EXTENSIONS, parts::start_v8()?).with_comment(comment));
    }
    Ok(())
}

/// Puts `listener` into the list that has the client's listener. If the user has moved the client's
/// listener, such as from the bootstrap to LDS, the internal listener moves too.
fn put_listener(gateway: &Gateway<'_>, listener: &InternalListener, edits: &mut Edits) {
    let list = listener.discovered_in.as_deref().unwrap_or(LISTENERS);
    let mut value = listener.value.clone();
    if listener.discovered_in.is_some() {
        value["@type"] = LISTENER_TYPE.into();
    }

    let all = gateway.listeners();
    let mut old = all.iter().find(|old| old.text("name") == Some(&listener.name));
    if let Some(elsewhere) = old.take_if(|old| !old.path().starts_with(list)) {
        edits.change(Change::remove(elsewhere.path()));
        edits.gains.insert("guarded requests that follow a new route while Envoy runs");
    }
    put(old, list, value, LISTENER_COMMENT, edits);
}

/// Replaces the `old` item, or appends `item` to `list`. If that changes an item, `edits.gains` gets
/// what the new one improves, for `latchkey check` to report.
fn put(old: Option<&Node<'_>>, list: &str, item: Value, comment: &str, edits: &mut Edits) {
    if old.is_some_and(|old| *old.value() != item) {
        edits.gains.insert(inner::GAIN);
    }
    edits.change(match old {
        Some(old) => Change::set(old.path(), item),
        None => Change::append(list, item).with_comment(comment),
    });
}

fn edit_state_cluster(
    gateway: &Gateway<'_>,
    name: &str,
    request: &IntoRequest,
    edits: &mut Edits,
) -> Result<(), InputError> {
    match gateway.cluster(name) {
        Some(old) => update_state_cluster(gateway, name, old, request, edits),
        // The filter has worked so far, so its cluster comes from a control plane.
        None if gateway.may_have_more() && !gateway.guards().is_empty() => Ok(()),
        None => add_state_cluster(name, request, edits),
    }
}

fn add_state_cluster(
    name: &str,
    request: &IntoRequest,
    edits: &mut Edits,
) -> Result<(), InputError> {
    let usual = Endpoint { host: "127.0.0.1".to_owned(), port: STATE_PORT };
    let endpoint = request.state.as_ref().unwrap_or(&usual);
    let tls = request.state_tls.as_deref();
    let cluster = parts::state_cluster(name, endpoint, &request.more_servers, tls)?;

    let comment = "Latchkey keeps its keys here: the state endpoint of `latchkey serve`.";
    edits.change(Change::append(CLUSTERS, cluster).with_comment(comment));
    edits.explain(format!(
        "Envoy calls the server at {}.",
        addresses(endpoint, &request.more_servers)
    ));
    Ok(())
}

/// Whether the user's cluster `old` may become the state cluster. If it seems to have another
/// purpose, this adds a refusal to `edits`.
fn may_adopt(
    gateway: &Gateway<'_>,
    name: &str,
    old: &Node<'_>,
    request: &IntoRequest,
    edits: &mut Edits,
) -> bool {
    let mut routes =
        gateway.managers.iter().filter_map(|manager| gateway.all_routes(manager)).flatten();
    if routes.any(|route| route.clusters().contains(&name)) {
        let what = format!("your routes already use a cluster `{name}`");
        let instead = "another name in `state.cluster` of rules.json";
        edits.refusals.add(Lint::CannotBeAdded, gateway.place(old.path(), None), &what, instead);
        return false;
    }

    if !is_meant(endpoints(old).first(), request) {
        let what =
            format!("you already have a cluster `{name}`, which may not lead to `latchkey serve`");
        let instead = "another name for your cluster, or in `state.cluster` of rules.json. If it \
                       does lead there, confirm its address with `--state`";
        edits.refusals.add(Lint::CannotBeAdded, gateway.place(old.path(), None), &what, instead);
        return false;
    }
    true
}

/// Gives the existing cluster `old` the requested servers and TLS.
fn update_state_cluster(
    gateway: &Gateway<'_>,
    name: &str,
    old: &Node<'_>,
    request: &IntoRequest,
    edits: &mut Edits,
) -> Result<(), InputError> {
    let has_latchkey = !gateway.guards().is_empty();
    if !has_latchkey && !may_adopt(gateway, name, old, request, edits) {
        return Ok(());
    }

    let old_servers = endpoints(old);
    let Some(endpoint) = request.state.as_ref().or(old_servers.first()) else { return Ok(()) };
    // A command that names only the first server keeps those that the user has added.
    let more = match old_servers.split_first() {
        Some((first, added)) if first == endpoint && request.more_servers.is_empty() => added,
        Some(_) | None => &request.more_servers,
    };
    if request.state.is_some() && more.len() > request.more_servers.len() {
        edits.explain(format!(
            "The cluster `{name}` still leads to {}. To keep only its first server, delete the \
             others in the file.",
            addresses(endpoint, more)
        ));
    }

    let tls = request.state_tls.as_deref();
    let new = parts::state_cluster(name, endpoint, more, tls)?;
    if old_servers.split_first() != Some((endpoint, more)) {
        edits.explain(format!("The cluster `{name}` now leads to {}.", addresses(endpoint, more)));
        if tls.is_none() && old.get("transport_socket").is_some() {
            edits.explain(
                "Its TLS still accepts only the old servers' names. To add the new ones, repeat \
                 --state-tls."
                    .to_owned(),
            );
        }
        for field in ["type", "load_assignment"] {
            edits.change(Change::set(old.path_of(field), new[field].clone()));
        }
        // Several servers need health checks.
        for (field, value) in new.as_object().into_iter().flatten() {
            if old.get(field).is_none() {
                edits.change(Change::set(old.path_of(field), value.clone()));
            }
        }
    }

    if let Some(family) = new.get(FAMILY)
        && request.state.is_some()
        && old.get(FAMILY).is_none()
    {
        edits.change(Change::set(old.path_of(FAMILY), family.clone()));
    }
    if let Some(socket) = new.get("transport_socket") {
        edits.change(Change::set(old.path_of("transport_socket"), socket.clone()));
    }
    Ok(())
}

/// Whether the user means an existing cluster with this address to lead to `latchkey serve`: the
/// rules name the cluster, it has the usual port, or `--state` has its address.
fn is_meant(endpoint: Option<&Endpoint>, request: &IntoRequest) -> bool {
    let written = request.rules.as_ref().map(Document::json).unwrap_or_default();
    written["state"].get("cluster").is_some()
        || endpoint.is_some_and(|endpoint| {
            endpoint.port == STATE_PORT || request.state.as_ref() == Some(endpoint)
        })
}

fn addresses(first: &Endpoint, more: &[Endpoint]) -> String {
    [first]
        .into_iter()
        .chain(more)
        .map(|Endpoint { host, port }| format!("{host}:{port}"))
        .collect::<Vec<_>>()
        .join(" and ")
}
