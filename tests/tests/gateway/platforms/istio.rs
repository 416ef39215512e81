//! How Istio translates its `EnvoyFilter`.

use std::net::SocketAddr;

use anyhow::{Context as _, bail, ensure};
use latchkey_tests::tools::{Tools, program};
use serde_json::{Value, json};

use crate::platforms::Surroundings;
use crate::platforms::resources::{Resources, cluster, spec, use_local_filter};

/// Istio's cluster for the Service of `latchkey serve`.
pub(crate) fn state(surroundings: &Surroundings) -> Value {
    let state = surroundings.state;
    cluster(&format!("outbound|{}||{}", state.port(), state.ip()), state)
}

pub(crate) fn bootstrap() -> Resources {
    let kind = "envoy.extensions.bootstrap.internal_listener.v3.InternalListener";
    let extension = json!({
        "name": "envoy.bootstrap.internal_listener",
        "typed_config": { "@type": format!("type.googleapis.com/{kind}") },
    });
    let labels = json!({ "istio": "ingress", "app": "payments" });
    let node = json!({ "metadata": { "NAMESPACE": "shop", "LABELS": labels } });
    let bootstrap = json!({ "node": node, "bootstrap_extensions": [extension] });
    Resources { bootstrap, ..Resources::default() }
}

/// Checks that the dump of the running Envoy at `source` gives manifests with nothing left to change.
pub(crate) fn check_dump(platform: &str, source: &str, state: SocketAddr) -> anyhow::Result<()> {
    let mut print = program(&Tools::find()?.latchkey);
    print.args(["envoy-config", "--for", platform, "--envoy", source, "--stage", "2"]);
    let printed = print.args(["--state", &state.to_string(), "--filter", "filter:1"]).output()?;
    ensure!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
    let text = String::from_utf8(printed.stdout)?;
    ensure!(!text.contains("CHANGE") && text.contains("namespace: shop"), "{text}");
    Ok(())
}

/// Applies the patches of the `EnvoyFilter` to the only listener, and then adds resources.
pub(crate) fn patch(
    manifests: &[Value],
    context: &str,
    resources: &mut Resources,
) -> anyhow::Result<()> {
    let patches = &spec(manifests, "EnvoyFilter")["configPatches"];
    let mut added = Vec::new();
    for patch in patches.as_array().context("no patches")? {
        ensure!(patch["match"]["context"] == context, "the patch {patch} is not for {context}");
        let listener = &mut resources.listeners[0];
        let wanted = &patch["match"]["listener"];
        let port = &listener["address"]["socket_address"]["port_value"];
        ensure!(wanted["portNumber"].is_null() || wanted["portNumber"] == *port, "{patch}");
        let manager = &mut listener["filter_chains"][0]["filters"][0]["typed_config"];
        let (to, operation) = (patch["applyTo"].as_str(), patch["patch"]["operation"].as_str());
        let mut value = patch["patch"]["value"].clone();
        match (to.unwrap_or_default(), operation.unwrap_or_default()) {
            ("EXTENSION_CONFIG", "ADD") => {
                use_local_filter(&mut value["typed_config"]["config"])?;
                resources.extensions.push(value);
            }
            ("CLUSTER", "ADD") => resources.clusters.push(value),
            ("CLUSTER", "MERGE") => {
                let name = format!("inbound|{}||", patch["match"]["cluster"]["portNumber"]);
                let cluster = resources.clusters.iter_mut().find(|it| it["name"] == name);
                merge(cluster.context("no such cluster")?, value);
            }
            ("LISTENER", "ADD") => added.push(value),
            ("LISTENER", "MERGE") => merge(listener, value),
            ("NETWORK_FILTER", "MERGE") => merge(manager, value["typed_config"].take()),
            ("HTTP_FILTER", "INSERT_BEFORE") => {
                let before = &wanted["filterChain"]["filter"]["subFilter"]["name"];
                let filters = manager["http_filters"].as_array_mut().context("no filters")?;
                let at = filters.iter().position(|it| it["name"] == *before);
                filters.insert(at.context("no such filter")?, value);
            }
            other => bail!("unexpected: {other:?}"),
        }
    }
    resources.listeners.extend(added);
    Ok(())
}

fn merge(into: &mut Value, from: Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (name, value) in from {
                merge(into.entry(name).or_insert(Value::Null), value);
            }
        }
        (into, from) => *into = from,
    }
}
