//! Reads the settings of one Envoy cluster: its HTTP options, protocol, endpoints and TLS.

use crate::endpoint::Endpoint;
use crate::node::Node;

/// A cluster's HTTP options. If it has them, Envoy ignores the older ones on the cluster itself
/// (`createOptions` in its `upstream_impl.cc`).
pub(crate) fn http_options<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    let options = cluster.entries("typed_extension_protocol_options").into_iter();
    options.map(|(_, config)| config).find(|config| config.kind() == Some("HttpProtocolOptions"))
}

/// The upstream filter that `--into` has given `cluster`.
pub(crate) fn own_upstream_filter<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    let filters = http_options(cluster)?.items("http_filters");
    filters.into_iter().find(|filter| filter.text("name") == Some(super::NOT_INTERNAL))
}

/// The versions of HTTP for [`protocol`].
pub(crate) const HTTP_2: u8 = 2;
pub(crate) const HTTP_3: u8 = 3;

/// The options that make a cluster always speak HTTP/`version`.
pub(crate) fn protocol<'a>(cluster: &Node<'a>, version: u8) -> Option<Node<'a>> {
    let field = format!("http{version}_protocol_options");
    match http_options(cluster) {
        Some(options) => options.get("explicit_http_config")?.get(&field),
        None if cluster.text("protocol_selection") == Some("USE_DOWNSTREAM_PROTOCOL") => None,
        None => cluster.get(&field),
    }
}

/// Whether the host or the client chooses the cluster's protocol, which can then be HTTP/2.
pub(crate) fn negotiates_protocol(cluster: &Node<'_>) -> bool {
    let Some(options) = http_options(cluster) else {
        return cluster.text("protocol_selection") == Some("USE_DOWNSTREAM_PROTOCOL");
    };
    options.get("auto_config").is_some() || options.get("use_downstream_protocol_config").is_some()
}

/// Whether the cluster speaks HTTP/2, at least with some hosts or for some clients.
pub(crate) fn may_use_http2(cluster: &Node<'_>) -> bool {
    protocol(cluster, HTTP_2).is_some() || negotiates_protocol(cluster)
}

/// The hosts and ports that a cluster lists itself.
pub(crate) fn endpoints(cluster: &Node<'_>) -> Vec<Endpoint> {
    let endpoint = |listed: Node<'_>| {
        let address = listed.at("endpoint.address.socket_address")?;
        let port = address.number("port_value")?.try_into().ok()?;
        Some(Endpoint { host: address.text("address")?.to_owned(), port })
    };
    lb_endpoints(cluster).filter_map(endpoint).collect()
}

pub(crate) fn lb_endpoints<'a>(cluster: &Node<'a>) -> impl Iterator<Item = Node<'a>> {
    let localities = cluster.items("load_assignment.endpoints").into_iter();
    localities.flat_map(|locality| locality.items("lb_endpoints"))
}

pub(crate) fn has_tls(cluster: &Node<'_>) -> bool {
    let is_plain = |socket: &Node<'_>| socket.typed_config_of("RawBuffer").is_some();
    cluster.get("transport_socket").is_some_and(|socket| !is_plain(&socket))
        || cluster.get("transport_socket_matches").is_some()
}

/// Whether a cluster is in `static_resources`, or in a dump's list of static ones.
pub(super) fn is_static(cluster: &Node<'_>) -> bool {
    cluster.path().to_ascii_lowercase().contains("static")
}
