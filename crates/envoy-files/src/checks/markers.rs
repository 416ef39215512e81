//! `latchkey check`: whether internal listeners add the two response headers (*markers*) that tell
//! the filter whether Envoy or the upstream responded, and whether Envoy tried to send the request.

use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER};

use super::{Case, Findings, Lint, executing};
use crate::node::Node;
use crate::read::{Manager, is_set};
use crate::rules::execute_cluster;

/// The headers and their required values.
const MARKERS: [(&str, &str); 2] = [
    (DETAILS_HEADER, "%RESPONSE_CODE_DETAILS%"),
    (ATTEMPTS_HEADER, "%UPSTREAM_REQUEST_ATTEMPT_COUNT%"),
];

/// Only for rules whose requests the filter sends upstream through an internal listener (`inner`).
pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in case.config.rules.iter().filter(|rule| execute_cluster(rule).is_some()) {
        for inner in executing(case, rule) {
            let missing = MARKERS.into_iter().filter(|marker| !marks(case, inner, *marker));
            let missing: Vec<&str> = missing.map(|(name, _)| name).collect();
            if !missing.is_empty() {
                let place = case.place_in(inner, &inner.node.path_of("http_filters"));
                let what = format!("{} not set on all responses", missing.join(", "));
                let instead = "the header_mutation filter that `latchkey envoy-config` prints";
                found.add(Lint::MarkersMissing, place, what, instead);
            }
        }
    }
}

/// Whether all responses get the header: from a filter, or from the routes and, for Envoy's own
/// responses, from `local_reply_config`.
fn marks(case: &Case<'_>, inner: &Manager<'_>, marker: (&str, &str)) -> bool {
    let mappers = inner.node.items("local_reply_config.mappers");
    inner.sets("response_mutations", marker)
        || (mappers.iter().any(|mapper| has(mapper, "headers_to_add", marker))
            && case.gateway.route_config(inner).is_none_or(|config| routes_add(&config, marker)))
}

/// Whether every response on these routes gets the header.
fn routes_add(config: &Node<'_>, marker: (&str, &str)) -> bool {
    let adds = |node: &Node<'_>| has(node, "response_headers_to_add", marker);
    adds(config)
        || config
            .items("virtual_hosts")
            .iter()
            .all(|host| adds(host) || host.items("routes").iter().all(adds))
}

fn has(node: &Node<'_>, list: &str, marker: (&str, &str)) -> bool {
    node.items(list).iter().any(|item| is_set(item, marker))
}
