//! Each guarded cluster that can use HTTP/2 gets a warning, unless an internal listener reports its bytes.

use serde_json::{Value, json};

use crate::bootstrap::{Bootstrap, http_options};

type Mode = fn(&mut Bootstrap);

fn warnings(envoy: &Bootstrap) -> usize {
    envoy.ids().iter().filter(|id| **id == "refused-stream-unknown").count()
}

fn with_options(mut options: Value) -> Value {
    let kind = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    options["@type"] = json!(format!("type.googleapis.com/{kind}"));
    json!({ "typed_extension_protocol_options": { kind: options } })
}

#[test]
fn each_way_to_http2_gets_one_warning_without_a_listener_until_http1_replaces_it() {
    let clusters = [
        with_options(json!({ "explicit_http_config": { "http2_protocol_options": {} } })),
        with_options(json!({ "auto_config": {} })),
        with_options(json!({ "use_downstream_protocol_config": {} })),
        json!({ "http2ProtocolOptions": {} }),
        json!({ "protocol_selection": "USE_DOWNSTREAM_PROTOCOL" }),
    ];
    let modes: [(Mode, usize); 4] = [
        (|_| {}, 0),
        (Bootstrap::execute_directly, 1),
        (Bootstrap::execute_attached, 1),
        (|envoy| envoy.rule(|rule| rule["mode"] = json!("observe")), 0),
    ];
    for mut cluster in clusters {
        cluster["name"] = json!("payments");
        for (mode, expected) in modes {
            let mut envoy = Bootstrap::new();
            let http1 = http_options(&mut envoy, 0).clone();
            mode(&mut envoy);
            *envoy.at("static_resources.clusters.0") = cluster.clone();
            assert_eq!(warnings(&envoy), expected, "{cluster}");

            *http_options(&mut envoy, 0) = http1;
            assert_eq!(warnings(&envoy), 0, "{cluster}");
        }
    }
}

#[test]
fn only_the_clusters_of_guarded_services_get_the_warning() {
    let mut envoy = Bootstrap::new();
    envoy.execute_attached();
    for ours in [1, 2] {
        *http_options(&mut envoy, ours) = json!({
            "@type": "type.googleapis.com/HttpProtocolOptions",
            "explicit_http_config": { "http2_protocol_options": {} },
        });
    }
    envoy.at("static_resources.clusters").as_array_mut().unwrap().extend([
        json!({ "name": "other", "http2_protocol_options": {} }),
        json!({ "name": "both", "cluster_type": { "typed_config": { "clusters": ["other"] } } }),
    ]);
    assert_eq!(warnings(&envoy), 0);

    for action in [
        json!({ "weighted_clusters": { "clusters": [{ "name": "other", "weight": 1 }] } }),
        json!({ "cluster": "both" }),
    ] {
        *envoy.route(0, "route") = action;
        assert_eq!(warnings(&envoy), 1);
    }
}
