//! The valid files in `deploy/`, and ways to change them.

use std::sync::LazyLock;

use latchkey_envoy_files::{Document, Findings, check};
use serde_json::{Value, json};

const BOOTSTRAP: &str = include_str!("../../../../deploy/envoy.yaml");
const EXECUTE_LISTENER: &str = include_str!("../../../../deploy/execute-listener.yaml");

/// Hundreds of cases begin with these files, so each file is parsed once.
static PLAIN: LazyLock<Value> =
    LazyLock::new(|| serde_saphyr::from_str(&BOOTSTRAP.replace("-demo-key", "-own-key")).unwrap());
static ADDED: LazyLock<Value> = LazyLock::new(|| serde_saphyr::from_str(EXECUTE_LISTENER).unwrap());

/// Both documents as one, to be changed.
#[derive(Clone, Debug)]
pub(crate) struct Bootstrap(pub(crate) Value);

// === impl Bootstrap ===

impl Bootstrap {
    /// Its rule executes through the listener, whose route is the reason for that.
    pub(crate) fn new() -> Self {
        let mut all = Self::plain();
        all.0["bootstrap_extensions"] = ADDED["bootstrap_extensions"].clone();
        for list in ["listeners", "clusters"] {
            let resources = all.0["static_resources"][list].as_array_mut().unwrap();
            resources.extend(ADDED["static_resources"][list].as_array().unwrap().clone());
        }
        all.rule(|it| {
            it["execute"] = json!({ "cluster": "latchkey_execute", "timeout_ms": 30_000 });
        });
        *all.route(1, "route.prefix_rewrite") = json!("/");
        all
    }

    /// `deploy/envoy.yaml` with private API keys. Its rule executes directly.
    pub(crate) fn plain() -> Self {
        let mut plain = Self(PLAIN.clone());
        // Many tests add routes that choose a rule, and those need normalised paths.
        *plain.manager(0, "normalize_path") = json!(true);
        *plain.manager(0, "merge_slashes") = json!(true);
        *plain.manager(0, "path_with_escaped_slashes_action") = json!("UNESCAPE_AND_REDIRECT");
        plain
    }

    /// The value at a path. It is created if it is missing.
    pub(crate) fn at(&mut self, path: &str) -> &mut Value {
        within(&mut self.0, path)
    }

    /// The listener that clients reach (0), or the internal one (1).
    pub(crate) fn listener(&mut self, at: usize) -> &mut Value {
        self.at(&format!("static_resources.listeners.{at}"))
    }

    /// Something in the filter chain of that listener.
    pub(crate) fn chain(&mut self, listener: usize, path: &str) -> &mut Value {
        within(self.listener(listener), &format!("filter_chains.0.{path}"))
    }

    /// Something in the HTTP connection manager of that listener.
    pub(crate) fn manager(&mut self, listener: usize, path: &str) -> &mut Value {
        self.chain(listener, &format!("filters.0.typed_config.{path}"))
    }

    /// Something of the only route of that listener.
    pub(crate) fn route(&mut self, listener: usize, path: &str) -> &mut Value {
        self.manager(listener, &format!("route_config.virtual_hosts.0.routes.0.{path}"))
    }

    /// The HTTP filters of that listener.
    pub(crate) fn filters(&mut self, listener: usize) -> &mut Vec<Value> {
        self.manager(listener, "http_filters").as_array_mut().unwrap()
    }

    /// The headers that the internal listener sets on requests or responses.
    pub(crate) fn mutations(&mut self, list: &str) -> &mut Value {
        within(&mut self.filters(1)[0], &format!("typed_config.mutations.{list}"))
    }

    /// Something of Envoy's configuration of our plugin.
    pub(crate) fn plugin(&mut self, path: &str) -> &mut Value {
        let mut filters = self.filters(0).iter_mut();
        let ours = filters.find(|it| it["name"] == "latchkey").unwrap();
        within(ours, &format!("typed_config.config.{path}"))
    }

    /// Changes the configuration of our filter.
    pub(crate) fn configure(&mut self, change: impl FnOnce(&mut Value)) {
        let text = self.plugin("configuration.value");
        let mut config = serde_json::from_str(text.as_str().unwrap()).unwrap();
        change(&mut config);
        *text = Value::String(config.to_string());
    }

    /// Changes the only rule.
    pub(crate) fn rule(&mut self, change: impl FnOnce(&mut Value)) {
        self.configure(|it| change(&mut it["rules"][0]));
    }

    /// Executes by the route's cluster, without the internal listener.
    pub(crate) fn execute_directly(&mut self) {
        self.rule(|it| it["execute"] = json!({ "direct": true, "timeout_ms": 30_000 }));
    }

    /// Executes by Envoy's router.
    pub(crate) fn execute_attached(&mut self) {
        self.rule(|it| it["execute"] = json!({ "mode": "attached" }));
        *self.route(0, "route.timeout") = json!("30s");
    }

    /// What is found in it alone.
    pub(crate) fn findings(&self) -> Findings {
        self.findings_with_file(None)
    }

    /// Its findings, together with a file for the filter.
    pub(crate) fn findings_with_file(&self, filter: Option<&str>) -> Findings {
        let filter = filter.map(|text| document("filter.json", text));
        let envoy = document("envoy.yaml", &self.0.to_string());
        check(filter.as_ref(), Some(&envoy)).unwrap()
    }

    /// Their names.
    pub(crate) fn ids(&self) -> Vec<&'static str> {
        ids(&self.findings())
    }
}

pub(crate) fn document(name: &str, text: &str) -> Document {
    Document { name: name.to_owned(), text: text.to_owned() }
}

pub(crate) fn ids(found: &Findings) -> Vec<&'static str> {
    found.all().iter().map(|it| it.lint.id()).collect()
}

/// An HTTP filter of this type, without settings.
pub(crate) fn filter(name: &str, kind: &str) -> Value {
    let kind = format!("type.googleapis.com/envoy.extensions.filters.http.{kind}");
    json!({ "name": name, "typed_config": { "@type": kind } })
}

/// A filter that asks for a token below `prefix`, and sets the client's header from it.
pub(crate) fn jwt(prefix: &str, requires: &Value) -> Value {
    let mut filter = filter("jwt", "jwt_authn.v3.JwtAuthentication");
    filter["typed_config"]["providers"]["a"] = json!({
        "payload_in_metadata": "jwt_payload",
        "claim_to_headers": [{ "claim_name": "sub", "header_name": "x-client-id" }],
    });
    filter["typed_config"]["rules"] =
        json!([{ "match": { "prefix": prefix }, "requires": requires }]);
    filter
}

/// Clients are named by verified certificates.
pub(crate) fn certificates(it: &mut Bootstrap) {
    it.rule(|rule| rule["client"] = json!({ "uri_san": true }));
    let trusted = json!({ "trusted_ca": { "filename": "ca.pem" } });
    *it.chain(0, "transport_socket.typed_config") = json!({
        "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext",
        "require_client_certificate": true,
        "common_tls_context": { "validation_context": trusted },
    });
}

/// A CORS filter in front, and its policy on the only route.
pub(crate) fn cors(it: &mut Bootstrap, mut policy: Value) {
    it.filters(0).insert(0, filter("cors", "cors.v3.Cors"));
    policy["@type"] = json!("type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy");
    *it.route(0, "typed_per_filter_config") = json!({ "cors": policy });
}

/// Takes a field away.
pub(crate) fn remove(from: &mut Value, field: &str) {
    from.as_object_mut().unwrap().remove(field).unwrap();
}

fn within<'a>(value: &'a mut Value, path: &str) -> &'a mut Value {
    path.split('.').filter(|it| !it.is_empty()).fold(value, |value, step| {
        match step.parse::<usize>() {
            Ok(at) => &mut value[at],
            Err(_) => &mut value[step],
        }
    })
}

/// How a cluster speaks HTTP: that of the service (0), or of executions (2).
pub(crate) fn http_options(it: &mut Bootstrap, cluster: usize) -> &mut Value {
    let path = format!("static_resources.clusters.{cluster}.typed_extension_protocol_options");
    &mut it.at(&path)["envoy.extensions.upstreams.http.v3.HttpProtocolOptions"]
}

/// A policy of the cluster of the service.
pub(crate) fn cluster_policy(it: &mut Bootstrap, field: &str, policy: &Value) {
    http_options(it, 0)[field] = policy.clone();
}

/// A filter that translates JSON to calls of the gRPC service `pay.Pay`.
pub(crate) fn transcoder() -> Value {
    let mut filter = filter("transcode", "grpc_json_transcoder.v3.GrpcJsonTranscoder");
    filter["typed_config"]["services"] = json!(["pay.Pay"]);
    filter
}
