//! Reads Envoy's HTTP filters, and recognises Latchkey's Wasm filter and its *carriers*: the
//! filters on both sides of it by which values reach an internal listener.

use latchkey_core::config::Config;
use serde_json::Value;

use crate::node::Node;

/// The name of a Latchkey filter, its plugin, its VM or its file contains this.
const OURS: &str = "latchkey";

/// The filters that `--into` puts on both sides of Latchkey, to carry values to an internal
/// listener.
pub(crate) const CARRIER_BEFORE: &str = "latchkey_carry";
const CARRIER_AFTER: &str = "latchkey_carry_end";

/// The filter that gives an internal listener the request's metadata and the client's address.
pub(crate) const RESTORE: &str = "latchkey_context_restore";

/// The filter before the carriers, which makes Envoy choose the route again.
pub(crate) const ROUTE_REFRESHER: &str = "latchkey_route";

/// The header with a request's number for weighted clusters, and the extension that sets it.
pub(crate) const DRAW: &str = "latchkey-draw";

/// The filter that `--into` adds to a cluster, to remove `x-envoy-internal`.
pub(crate) const NOT_INTERNAL: &str = "latchkey_not_internal";

/// The filter of the mapper that `--into` puts before the user's mappers of local replies.
pub(crate) const REPLY_MAPPER: &str = "latchkey_replies";

/// The empty Wasm module with which an Envoy starts whose filter comes from a control plane.
pub(crate) const START_V8: &str = "start_v8";

/// How the names begin of the extensions that remove a client's header.
pub(crate) const HEADER_REMOVAL: &str = "latchkey_remove_";

/// How the names begin that `--into` gives to the user's routes.
pub(crate) const GIVEN_ROUTE_NAME: &str = "latchkey_route_";

/// The carriers for an internal listener with copied routes, and for one that shares its routes.
pub(crate) const CARRIERS_BEFORE: [&str; 2] = [CARRIER_BEFORE, "latchkey_context_save"];
const CARRIERS_AFTER: [&str; 2] = [CARRIER_AFTER, "latchkey_context_remove"];

/// An HTTP filter.
#[derive(Clone)]
pub(crate) struct Filter<'a> {
    pub(crate) node: Node<'a>,
    /// The message with its `typed_config`.
    extension: Node<'a>,
    /// The type of its configuration. Empty if it has none.
    pub(crate) kind: &'a str,
}

impl<'a> Filter<'a> {
    /// Reads an item of `http_filters`. If it only names its configuration (`config_discovery`),
    /// that is looked up in `extensions`.
    pub(super) fn new(node: Node<'a>, extensions: &[Node<'a>]) -> Self {
        let name = node.text("name");
        let is_discovered = name.is_some() && node.get("config_discovery").is_some();
        let discovered =
            extensions.iter().find(|extension| is_discovered && extension.text("name") == name);

        let extension = discovered.unwrap_or(&node).clone();
        let kind =
            extension.get("typed_config").and_then(|config| config.kind()).unwrap_or_default();
        Self { node, extension, kind }
    }

    pub(crate) fn name(&self) -> &'a str {
        self.node.text("name").unwrap_or_default()
    }

    /// Its configuration.
    pub(crate) fn config(&self) -> Option<Node<'a>> {
        self.extension.typed_config()
    }

    pub(crate) fn has_settings_of(&self, other: &Filter<'_>) -> bool {
        self.config().map(|own| own.in_snake_case())
            == other.config().map(|config| config.in_snake_case())
    }

    /// Whether it does nothing on routes without a configuration for it.
    pub(crate) fn needs_route(&self) -> bool {
        let enforces = |config: Node<'_>| config.get("rules").or(config.get("matcher")).is_some();
        self.node.is_true("disabled")
            || (self.kind == "RBAC" && !self.config().is_some_and(enforces))
    }

    /// How to keep the filter away from guarded requests, as the advice of a finding.
    pub(crate) fn advice_to_disable(&self) -> String {
        format!(
            "if guarded requests do not need this filter, give them a route with \
             `typed_per_filter_config: {{ {}: {{ \"@type\": \
             type.googleapis.com/envoy.config.route.v3.FilterConfig, disabled: true }} }}`",
            self.name()
        )
    }

    /// Whether it only acts on calls of gRPC methods.
    pub(crate) fn is_for_grpc(&self) -> bool {
        let kind = self.extension.text("typed_config.@type").unwrap_or_default();
        self.is_grpc_bridge() || kind.contains(".grpc_stats.")
    }

    /// Whether it turns another protocol into gRPC, and keeps the path.
    pub(crate) fn is_grpc_bridge(&self) -> bool {
        let kind = self.extension.text("typed_config.@type").unwrap_or_default();
        self.kind == "GrpcWeb"
            || kind.contains(".connect_grpc_bridge.")
            || self.config().is_some_and(|config| config.is_true("upgrade_protobuf_to_grpc"))
    }

    pub(crate) fn mutates_headers(&self) -> bool {
        self.kind == "HeaderMutation"
    }

    /// Whether it is one of our filters that only prepare a request for Latchkey, or clean up after
    /// it.
    pub(crate) fn is_carrier(&self) -> bool {
        let name = self.name();
        name == ROUTE_REFRESHER || CARRIERS_BEFORE.contains(&name) || CARRIERS_AFTER.contains(&name)
    }

    pub(crate) fn is_router(&self) -> bool {
        self.kind == "Router"
    }

    /// Envoy's configuration of the plugin, if this is a Latchkey filter.
    pub(crate) fn our_plugin(&self) -> Option<Node<'a>> {
        let extension = match self.kind {
            // This wrapper applies the filter to some requests only.
            "ExtensionWithMatcher" => self.config()?.get("extension_config")?,
            _ => self.extension.clone(),
        };
        let plugin = extension.typed_config_of("Wasm")?.get("config")?;

        let names = [
            Some(self.name()),
            plugin.text("name"),
            plugin.text("root_id"),
            plugin.text("vm_config.vm_id"),
            plugin.text("vm_config.code.local.filename"),
            plugin.text("vm_config.code.remote.http_uri.uri"),
        ];
        if names.into_iter().flatten().any(|name| name.contains(OURS)) {
            return Some(plugin);
        }

        // Under other names, a plugin is still ours if it has a valid Latchkey configuration.
        let text = embedded(&plugin).map(|(_, text)| text).unwrap_or_default();
        Config::from_json(text.as_bytes()).is_ok().then_some(plugin)
    }

    /// The embedded configuration as it is written, if this is a Latchkey filter. It may be
    /// invalid.
    pub(crate) fn our_rules(&self) -> Option<Value> {
        let text = embedded(&self.our_plugin()?).map(|(_, text)| text).unwrap_or_default();
        Some(serde_json::from_str(&text).unwrap_or_default())
    }

    /// Whether it is a Latchkey filter, also one whose configuration is not in this document.
    pub(crate) fn is_latchkey(&self) -> bool {
        self.our_plugin().is_some() || self.is_ours_without_plugin()
    }

    /// Whether it is neither a Latchkey filter with its plugin, nor a carrier.
    pub(crate) fn is_from_user(&self) -> bool {
        self.our_plugin().is_none() && !self.is_carrier()
    }

    /// Whether it should be a Latchkey filter, but its configuration is missing or another's.
    pub(crate) fn is_ours_without_plugin(&self) -> bool {
        let is_discovered = self.node.get("config_discovery").is_some();
        is_discovered && self.name().contains(OURS) && self.our_plugin().is_none()
    }
}

/// The path and the text of the configuration that is embedded in `plugin`.
pub(super) fn embedded(plugin: &Node<'_>) -> Option<(String, String)> {
    let any = plugin.get("configuration")?;
    let value = any.get("value")?;
    let text = match any.kind()? {
        "StringValue" => value.value().as_str()?.to_owned(),
        // Envoy passes it to the plugin as JSON.
        "Struct" => value.value().to_string(),
        _ => return None,
    };
    Some((value.path().to_owned(), text))
}
