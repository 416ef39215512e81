//! Detects whether Istio or Envoy Gateway has configured an Envoy, and reads the metadata that they
//! add.

use super::{Gateway, Manager, Node, Route};

/// A sidecar of Istio has this listener for all ports of its pod.
pub(crate) const SIDECAR_LISTENER: &str = "virtualInbound";

/// Where Envoy Gateway names the Kubernetes resources from which it has made a virtual host or a
/// route.
const SOURCES: &str = "metadata.filter_metadata.envoy-gateway.resources";

/// A control plane for which `latchkey envoy-config --for` prints manifests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ControlPlane {
    EnvoyGateway,
    Istio,
}

impl<'a> Gateway<'a> {
    pub(crate) fn control_plane(&self) -> Option<ControlPlane> {
        if self.node_metadata("ISTIO_VERSION").is_some() {
            return Some(ControlPlane::Istio);
        }
        let mut hosts = self.route_configs.iter().flat_map(|config| config.items("virtual_hosts"));
        hosts.any(|host| host.at(SOURCES).is_some()).then_some(ControlPlane::EnvoyGateway)
    }

    /// Whether listeners come from a server, and not from a file.
    pub(crate) fn has_served_listeners(&self) -> bool {
        let source =
            self.bootstrap.as_ref().and_then(|root| root.at("dynamic_resources.lds_config"));
        source.is_some_and(|source| source.get("ads").or(source.get("api_config_source")).is_some())
    }

    /// The managers for clients that get their routes from the control plane. The others are the
    /// platform's own, for probes and statistics, or our internal listener.
    pub(crate) fn managers_of_control_plane(&'a self) -> Vec<&'a Manager<'a>> {
        let outer = self
            .managers
            .iter()
            .filter(|manager| manager.listener.get("internal_listener").is_none());
        outer.filter(|manager| manager.node.get("rds").is_some()).collect()
    }

    /// Istio's agent puts the pod's labels here, and each variable that begins with `ISTIO_META_`.
    pub(crate) fn node_metadata(&self, name: &str) -> Option<Node<'a>> {
        self.bootstrap.as_ref()?.at("node.metadata")?.get(name)
    }
}

impl<'a> Route<'a> {
    /// The `HTTPRoute` or `GRPCRoute` from which Envoy Gateway has made it.
    pub(crate) fn source(&self) -> Option<Node<'a>> {
        self.node.items(SOURCES).into_iter().next()
    }

    /// Its resource as `namespace/name`, if Envoy Gateway has rejected one of its policies or
    /// backends. Such a route returns 500 to every request.
    pub(crate) fn rejected_resource(&self) -> Option<String> {
        let source = self.source()?;
        if self.node.number("direct_response.status") != Some(500) {
            return None;
        }

        Some(format!("{}/{}", source.text("namespace")?, source.text("name")?))
    }
}
