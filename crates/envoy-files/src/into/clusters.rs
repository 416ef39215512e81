//! `envoy-config --into`: gives HTTP/1 upstream clusters an idle timeout, delays the first health
//! checks, and removes `x-envoy-internal` in the clusters that the filter calls directly.

use serde_json::{Value, json};

use super::direct::needs_mark;
use super::plan::{Plan, Target};
use super::reach::Reach;
use crate::checks::removes_internal_mark;
use crate::edit::{Change, path_of_name};
use crate::node::Node;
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
pub(super) enum Unmarked {
    /// Only the calls that ask who a client is.
    Logins,
    All,
}

/// Notes the clusters of one rule's routes (its `reach`), which the filter itself calls: for each
/// attempt if the rule `is_direct`, and otherwise to ask who calls.
pub(super) fn note_calls(target: &Target<'_>, reach: &Reach<'_>, is_direct: bool, plan: &mut Plan) {
    for name in reach.all().flat_map(Route::clusters) {
        // A script is slower, so only a cluster that needs the mark for other requests gets one.
        let keeps_mark = !is_direct && needs_mark(target, &[name]);
        let wanted = if keeps_mark { Unmarked::Logins } else { Unmarked::All };
        let noted = plan.called_clusters.entry(name.to_owned()).or_insert(wanted);
        *noted = wanted.max(*noted);
    }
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
pub(super) fn close_idle_connections(target: &Target<'_>, reach: &Reach<'_>, plan: &mut Plan) {
    for service in reach.routes.iter().flat_map(|route| target.gateway.clusters_of(route)) {
        set_idle_timeout(service, plan);
    }
}

fn set_idle_timeout(cluster: &Node<'_>, plan: &mut Plan) {
    let has_older = OLDER_OPTIONS.iter().any(|field| cluster.get(field).is_some());
    let options = http_options(cluster).or_else(|| has_older.then(|| cluster.clone()));
    let is_http2_or_3 = protocol(cluster, HTTP_2).or_else(|| protocol(cluster, HTTP_3)).is_some();
    if is_http2_or_3 || options.as_ref().is_some_and(|options| options.at(IDLE_TIMEOUT).is_some()) {
        return;
    }

    match options {
        Some(options) => plan.change(Change::set(options.path_of(IDLE_TIMEOUT), IDLE)),
        None => set_new_option(
            cluster,
            "common_http_protocol_options",
            json!({ "idle_timeout": IDLE }),
            plan,
        ),
    }
    plan.adjusted.insert(IDLE_SETTING);
}

/// Gives each health check an `initial_jitter`.
///
/// Envoy starts the first health checks before it compiles the filter, and they time out meanwhile.
/// With any jitter they wait for a timer, and timers run only after the compilation.
pub(super) fn delay_health_checks(gateway: &Gateway<'_>, plan: &mut Plan) {
    const JITTER: &str = "initial_jitter";
    for check in
        gateway.clusters().iter().flat_map(|cluster| cluster.items_if_list("health_checks"))
    {
        let fields = Node::root(check.value());
        if check.value().is_object()
            && (fields.get(JITTER).is_none() || fields.milliseconds(JITTER) == Some(0))
        {
            plan.change(Change::set(check.path_of(JITTER), "0.01s"));
            plan.adjusted.insert(JITTER);
            plan.gains.insert("health checks that do not time out while Envoy starts");
        }
    }
}

/// Gives each cluster that the filter calls the upstream filter [`NOT_INTERNAL`], and takes it out of
/// all others.
pub(super) fn plan_marks(gateway: &Gateway<'_>, plan: &mut Plan) {
    for cluster in gateway.clusters() {
        let wanted = cluster.text("name").and_then(|name| plan.called_clusters.get(name)).copied();
        let Some(ours) = own_upstream_filter(cluster) else {
            if let Some(wanted) = wanted.filter(|_| !removes_internal_mark(cluster)) {
                add_filter(cluster, wanted, plan);
            }
            continue;
        };

        let is_script = ours.typed_config_of("Lua").is_some();
        let present = Some(if is_script { Unmarked::Logins } else { Unmarked::All });
        // A Latchkey filter that is not planned here may still call the cluster.
        if wanted == present || (wanted < present && plan.has_other_filters) {
            continue;
        }

        if let Some(wanted) = wanted {
            plan.change(Change::set(ours.path_of("typed_config"), wanted.typed_config()));
            explain(cluster, wanted, plan);
        } else if let Some(list) = http_options(cluster).and_then(|it| it.get("http_filters")) {
            // Two filters are ours and the `upstream_codec` that must end each list. Envoy needs no
            // codec without other filters, so the whole list goes.
            let is_all_ours = list.list().len() == 2;
            plan.change(Change::remove(if is_all_ours { list.path() } else { ours.path() }));
        }
    }
}

fn add_filter(cluster: &Node<'_>, unmarked: Unmarked, plan: &mut Plan) {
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
            plan.change(Change::insert(options.path_of("http_filters"), 0, ours));
        }
        Some(options) => plan.change(Change::set(options.path_of("http_filters"), filters)),
        None => set_new_option(cluster, "http_filters", filters, plan),
    }
    explain(cluster, unmarked, plan);
}

fn explain(cluster: &Node<'_>, unmarked: Unmarked, plan: &mut Plan) {
    let name = cluster.text("name").unwrap_or_default();
    let from =
        if unmarked == Unmarked::Logins { " only from calls that ask who a client is" } else { "" };
    plan.explain(format!("The cluster `{name}` now removes `x-envoy-internal`{from}."));
}

/// Sets an HTTP option of a cluster that has none in the file. The plan may already have given it
/// some.
fn set_new_option(cluster: &Node<'_>, field: &str, value: Value, plan: &mut Plan) {
    let path = path_of_name(&cluster.path_of("typed_extension_protocol_options"), OPTIONS);
    let mut options = plan.take(&path).unwrap_or_else(|| {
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
    plan.change(Change::set(path, options));
}
