//! `envoy-config --into`: gives HTTP/1 upstream clusters an idle timeout, delays the first health
//! checks, and removes `x-envoy-internal` in the clusters that the filter calls directly.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::edits::Edits;
use super::target::Target;
use crate::checks::removes_internal_mark;
use crate::edit::{Change, path_of_name};
use crate::node::Node;
use crate::planner::{Mode, Reach, RulePlan, needs_internal_header};
use crate::read::{
    Gateway, HTTP_2, HTTP_3, NOT_INTERNAL, Route, http_options, own_upstream_filter, protocol,
};
use latchkey_core::request::login::MARK_HEADER;

const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const IDLE_TIMEOUT: &str = "common_http_protocol_options.idle_timeout";

/// The idle timeout that we set. It is below the keep-alive timeout of gunicorn, which is 2 s.
const IDLE: &str = "1s";
/// How the output names that setting. It has the value, because all requests of the cluster get it.
const IDLE_SETTING: &str = "idle_timeout: 1s";

/// Envoy ignores these fields of a cluster once it has [`OPTIONS`].
const OLDER_OPTIONS: [&str; 5] = [
    "common_http_protocol_options",
    "http_protocol_options",
    "http2_protocol_options",
    "protocol_selection",
    "upstream_http_protocol_options",
];

/// The requests from which a cluster removes `x-envoy-internal`. Envoy adds that header to each call
/// of the filter, also for a client from the internet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Unmarked {
    /// Only the calls that ask who a client is.
    Logins,
    All,
}

/// A cluster that the filter itself calls.
pub(super) struct Call {
    cluster: String,
    unmarked: Unmarked,
}

/// The clusters that the filter calls for one rule: for each attempt if the rule is direct, and
/// otherwise only to ask who a client is.
pub(super) fn calls(target: &Target<'_>, plan: &RulePlan<'_>) -> Vec<Call> {
    let is_direct = plan.mode == Mode::Direct;
    if !is_direct && !plan.rule.asks_who_calls() {
        return Vec::new();
    }

    let mut calls = Vec::new();
    for name in plan.reach.all().flat_map(Route::clusters) {
        // A script is slower, so only a cluster that needs the header for other requests gets one.
        let keeps_header = !is_direct && needs_internal_header(target.gateway, &[name]);
        let unmarked = if keeps_header { Unmarked::Logins } else { Unmarked::All };
        calls.push(Call { cluster: name.to_owned(), unmarked });
    }
    calls
}

impl Unmarked {
    fn typed_config(self) -> Value {
        match self {
            Self::Logins => from_logins(),
            Self::All => from_all_requests(),
        }
    }
}

fn from_all_requests() -> Value {
    json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation",
        "mutations": { "request_mutations": [{ "remove": "x-envoy-internal" }] },
    })
}

fn from_logins() -> Value {
    let script = format!(
        "function envoy_on_request(request)\n  local headers = request:headers()\n  \
         if headers:get(\"{MARK_HEADER}\") then headers:remove(\"x-envoy-internal\") end\nend\n"
    );
    json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "clear_route_cache": false,
        "default_source_code": { "inline_string": script },
    })
}

/// Makes Envoy close idle connections before the rule's services do. If a service closed a
/// connection just as a payment is sent, that payment's outcome would be unknown.
pub(super) fn close_idle_connections(target: &Target<'_>, reach: &Reach<'_>, edits: &mut Edits) {
    for service in reach.routes.iter().flat_map(|route| target.gateway.clusters_of(route)) {
        set_idle_timeout(service, edits);
    }
}

fn set_idle_timeout(cluster: &Node<'_>, edits: &mut Edits) {
    let has_older = OLDER_OPTIONS.iter().any(|field| cluster.get(field).is_some());
    let options = http_options(cluster).or_else(|| has_older.then(|| cluster.clone()));
    let is_http2_or_3 = protocol(cluster, HTTP_2).or_else(|| protocol(cluster, HTTP_3)).is_some();
    if is_http2_or_3 || options.as_ref().is_some_and(|options| options.at(IDLE_TIMEOUT).is_some()) {
        return;
    }

    match options {
        Some(options) => edits.change(Change::set(options.path_of(IDLE_TIMEOUT), IDLE)),
        None => set_new_option(
            cluster,
            "common_http_protocol_options",
            json!({ "idle_timeout": IDLE }),
            edits,
        ),
    }
    edits.adjusted.insert(IDLE_SETTING);
}

/// Gives each health check an `initial_jitter`.
///
/// Envoy starts the first health checks before it compiles the filter, and they time out meanwhile.
/// With any jitter they wait for a timer, and timers run only after the compilation.
pub(super) fn delay_health_checks(gateway: &Gateway<'_>, edits: &mut Edits) {
    const JITTER: &str = "initial_jitter";
    for check in
        gateway.clusters().iter().flat_map(|cluster| cluster.items_if_list("health_checks"))
    {
        let fields = Node::root(check.value());
        if check.value().is_object()
            && (fields.get(JITTER).is_none() || fields.milliseconds(JITTER) == Some(0))
        {
            edits.change(Change::set(check.path_of(JITTER), "0.01s"));
            edits.adjusted.insert(JITTER);
            edits.gains.insert("health checks that do not time out while Envoy starts");
        }
    }
}

/// Gives each cluster of the `calls` the upstream filter [`NOT_INTERNAL`], and takes it out of all
/// others. It stays if some Latchkey filter `has_unknown_calls`.
pub(super) fn remove_internal_header(
    gateway: &Gateway<'_>,
    calls: &[&Call],
    has_unknown_calls: bool,
    edits: &mut Edits,
) {
    let mut called = BTreeMap::new();
    for call in calls {
        let widest = called.entry(call.cluster.as_str()).or_insert(call.unmarked);
        *widest = call.unmarked.max(*widest);
    }

    for cluster in gateway.clusters() {
        let wanted = cluster.text("name").and_then(|name| called.get(name)).copied();
        let Some(ours) = own_upstream_filter(cluster) else {
            if let Some(wanted) = wanted.filter(|_| !removes_internal_mark(cluster)) {
                add_filter(cluster, wanted, edits);
            }
            continue;
        };

        let is_script = ours.typed_config_of("Lua").is_some();
        let present = Some(if is_script { Unmarked::Logins } else { Unmarked::All });
        if wanted == present || (wanted < present && has_unknown_calls) {
            continue;
        }

        if let Some(wanted) = wanted {
            edits.change(Change::set(ours.path_of("typed_config"), wanted.typed_config()));
            explain(cluster, wanted, edits);
        } else if let Some(list) =
            http_options(cluster).and_then(|options| options.get("http_filters"))
        {
            // Two filters are ours and the `upstream_codec` that must end each list. Envoy needs no
            // codec without other filters, so the whole list goes.
            let is_all_ours = list.list().len() == 2;
            edits.change(Change::remove(if is_all_ours { list.path() } else { ours.path() }));
        }
    }
}

fn add_filter(cluster: &Node<'_>, unmarked: Unmarked, edits: &mut Edits) {
    let ours = json!({ "name": NOT_INTERNAL, "typed_config": unmarked.typed_config() });
    let filters = json!([
        ours,
        {
            "name": "envoy.filters.http.upstream_codec",
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec",
            },
        },
    ]);

    match http_options(cluster) {
        Some(options) if !options.items("http_filters").is_empty() => {
            edits.change(Change::insert(options.path_of("http_filters"), 0, ours));
        }
        Some(options) => edits.change(Change::set(options.path_of("http_filters"), filters)),
        None => set_new_option(cluster, "http_filters", filters, edits),
    }
    explain(cluster, unmarked, edits);
}

fn explain(cluster: &Node<'_>, unmarked: Unmarked, edits: &mut Edits) {
    let name = cluster.text("name").unwrap_or_default();
    let from =
        if unmarked == Unmarked::Logins { " only from calls that ask who a client is" } else { "" };
    edits.explain(format!("The cluster `{name}` now removes `x-envoy-internal`{from}."));
}

/// Sets an HTTP option of a cluster that has none in the file. An earlier edit may have given it
/// some.
fn set_new_option(cluster: &Node<'_>, field: &str, value: Value, edits: &mut Edits) {
    let path = path_of_name(&cluster.path_of("typed_extension_protocol_options"), OPTIONS);
    let mut options = edits.take(&path).unwrap_or_else(|| {
        json!({
            "@type": format!("type.googleapis.com/{OPTIONS}"),
            "explicit_http_config": { "http_protocol_options": {} },
        })
    });
    options[field] = value;

    // Envoy demands both for this type of cluster, but supplies them only while the cluster has no
    // options.
    let kind =
        cluster.text("cluster_type.typed_config.@type").or(cluster.text("cluster_type.name"));
    if kind.is_some_and(|kind| kind.contains("dynamic_forward_proxy")) {
        options["upstream_http_protocol_options"] =
            json!({ "auto_sni": true, "auto_san_validation": true });
    }
    edits.change(Change::set(path, options));
}
