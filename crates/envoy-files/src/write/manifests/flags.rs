//! The flags of `envoy-config --for`.

use std::collections::BTreeMap;

use latchkey_core::config::Config;

use crate::endpoint::Endpoint;
use crate::input::{Document, InputError};
use crate::rules::client_headers;
use crate::write::platform::{Platform, RouteName, Stage, Target};

/// The Service of `latchkey serve`.
pub const STATE_SERVICE: &str = "latchkey.latchkey.svc.cluster.local:7070";

/// The values to fill in.
#[derive(Clone, Debug)]
pub struct Manifests {
    /// Where Envoy runs.
    pub platform: Platform,
    /// The `/config_dump` of one of the Envoys. It has the names, the routes and the filters.
    pub dump: Option<Document>,
    /// The only stage to print.
    pub stage: Option<Stage>,
    /// What to guard. By default, the names in the dump, or else those in `deploy/`.
    pub target: Option<Target>,
    /// Without a dump: the routes of Envoy Gateway that get the filter.
    pub routes: Vec<RouteName>,
    /// Without a dump: Envoy's name for the target's listener, if Envoy Gateway does not use the
    /// usual one.
    pub xds_listener: Option<String>,
    /// Without a dump: Envoy's name for the target's routes, if it is not the usual one.
    pub xds_routes: Option<String>,
    /// What sets the header that names a rule's clients, in the user's words.
    pub client_header_set_by: Option<String>,
    /// The state endpoint of `latchkey serve`.
    pub state: Endpoint,
    /// The directory for Envoy's certificates for the state endpoint, if it uses TLS.
    pub state_tls: Option<String>,
    /// The filter's image.
    pub filter: String,
}

/// Rejects the flags that mean nothing on this platform.
pub(super) fn check(values: &Manifests) -> Result<(), InputError> {
    let not_for_istio = [
        ("--state-tls", values.state_tls.is_some(), "encrypts connections in the mesh itself"),
        (
            "--xds-listener",
            values.xds_listener.is_some(),
            "finds the listener by the port in --target",
        ),
        ("--route", !values.routes.is_empty(), "runs the filter on all routes of a port"),
    ];
    for (flag, is_given, why) in not_for_istio {
        if is_given && values.platform.is_istio() {
            return Err(InputError::whole(flag, format!("Istio {why}. Omit this flag")));
        }
    }

    if let Some(Target { listener: name, .. }) = &values.target
        && values.platform.is_istio()
        && name.parse::<u16>().is_err()
    {
        let reason = format!("`{name}` is not a port. Write one, as istio-ingress/ingress/80");
        return Err(InputError::whole("--target", reason));
    }
    Ok(())
}

/// The proxy that the user has named, for each header that names clients.
pub(super) fn headers_set_by(values: &Manifests, config: &Config) -> BTreeMap<String, String> {
    let Some(proxy) = &values.client_header_set_by else { return BTreeMap::new() };
    let headers = config.rules.iter().flat_map(client_headers);
    headers.map(|header| (header.to_owned(), proxy.clone())).collect()
}

/// The name of the cluster that Istio makes for the servers. The filter uses that cluster, because
/// Istio balances and encrypts its connections.
pub(super) fn istio_cluster(state: &Endpoint) -> String {
    format!("outbound|{}||{}", state.port, state.host)
}
