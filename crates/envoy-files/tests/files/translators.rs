//! Filters that translate to gRPC, next to a guarded route that may not need them.

use latchkey_envoy_files::{Finding, IntoError};
use serde_json::json;

use crate::bootstrap::{Bootstrap, filter, transcoder};
use crate::into::{RULES, envoy, fitted, run, with_rules};

const CLUSTER: &str = "static_resources.clusters.0";

/// Two transcoders that keep a request's route, and a guarded route to an HTTP/1 service.
fn shop() -> Bootstrap {
    let mut shop = envoy();
    for name in ["stock", "users"] {
        let mut filter = transcoder();
        filter["name"] = json!(name);
        filter["typed_config"]["match_incoming_request_route"] = json!(true);
        shop.filters(0).insert(1, filter);
    }
    shop
}

fn refusals(envoy: &Bootstrap) -> Vec<Finding> {
    match run(envoy, &with_rules(RULES)) {
        Err(IntoError::Refused(refusals)) => refusals.all().to_vec(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_route_to_http1_stays_detached_next_to_transcoders_for_other_routes() {
    let mut new = fitted(&shop(), &with_rules(RULES));
    assert!(!new.plugin("configuration.value").to_string().contains("attached"));

    let reasons = run(&shop(), &with_rules(RULES)).unwrap().reasons;
    assert!(!reasons.iter().any(|reason| reason.contains("does not know")), "{reasons:?}");
}

#[test]
fn a_route_to_http1_stays_detached_next_to_a_bridge_for_other_routes() {
    let mut old = envoy();
    old.filters(0).insert(1, filter("connect", "connect_grpc_bridge.v3.FilterConfig"));
    fitted(&old, &with_rules(RULES));
}

#[test]
fn trailers_that_are_turned_off_carry_no_grpc() {
    let mut old = shop();
    old.at(CLUSTER)["http_protocol_options"] = json!({ "enable_trailers": false });
    assert!(run(&old, &with_rules(RULES)).is_ok());
}

#[test]
fn a_transcoder_is_refused_if_a_guarded_request_may_reach_grpc() {
    let changes: [fn(&mut Bootstrap); 11] = [
        |it| it.at(CLUSTER)["http2_protocol_options"] = json!({}),
        |it| it.at(CLUSTER)["protocol_selection"] = json!("USE_DOWNSTREAM_PROTOCOL"),
        |it| *it.route(0, "route") = json!({ "cluster_header": "x-cluster" }),
        |it| *it.route(0, "route.cluster") = json!("elsewhere"),
        |it| it.filters(0)[1]["typed_config"]["match_incoming_request_route"] = json!(false),
        |it| *it.route(0, "typed_per_filter_config.users") = transcoder()["typed_config"].clone(),
        |it| it.at(CLUSTER)["http_protocol_options"] = json!({ "enable_trailers": true }),
        |it| it.at(CLUSTER)["httpProtocolOptions"] = json!({ "enableTrailers": true }),
        |it| it.filters(0).insert(3, filter("module", "golang.v3alpha.Config")),
        |it| it.filters(0).insert(3, filter("script", "lua.v3.Lua")),
        |it| it.filters(0).insert(3, filter("back", "grpc_http1_reverse_bridge.v3.FilterConfig")),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut old = shop();
        change(&mut old);
        let refusals = refusals(&old);
        assert!(refusals.iter().any(|it| it.what.contains("`users`")), "{index}: {refusals:#?}");
    }
}

#[test]
fn a_refusal_first_advises_to_disable_the_filter_and_that_is_accepted() {
    for refused in [transcoder(), filter("sticky", "stateful_session.v3.StatefulSession")] {
        let mut old = envoy();
        old.filters(0).insert(1, refused);

        let advice = refusals(&old).remove(0).instead;
        let snippet = advice.split('`').nth(1).unwrap();
        let setting: serde_json::Value = serde_saphyr::from_str(snippet).unwrap();
        *old.route(0, "typed_per_filter_config") = setting["typed_per_filter_config"].clone();
        fitted(&old, &with_rules(RULES));
    }
}
