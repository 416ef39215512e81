//! `latchkey check`: finds guarded clusters that can use HTTP/2, if the filter cannot tell there
//! whether a refused stream was sent.
//!
//! A host that restarts gracefully refuses streams before it reads them, and sends no byte for them.
//! HAProxy also refuses a stream after it has passed the request on. Only an internal listener can
//! report the bytes, so elsewhere each refusal leaves a stuck key.

use latchkey_core::config::{Execute, RuleMode};
use latchkey_core::http::classify::RECEIVED_HEADER;

use crate::checks::inner::by_hand::{Author, WRITE_LISTENER, author};
use crate::checks::{Case, Findings, Lint, executing};
use crate::read::{Inner, may_use_http2};
use crate::rules::is_direct;

const MARKER: (&str, &str) = (RECEIVED_HEADER, "%UPSTREAM_WIRE_BYTES_RECEIVED%");

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in case.config.rules.iter().filter(|rule| rule.mode == RuleMode::Enforce) {
        let listeners = executing(case, rule);
        let mut routes = Vec::new();
        for inner in listeners.iter().filter(|inner| !inner.sets("response_mutations", MARKER)) {
            routes.extend(case.routes_in(inner, rule));
        }
        if listeners.is_empty() {
            routes = case.routes(rule);
        }

        let instead = match author(case) {
            _ if rule.execute == Execute::Attached => {
                "HTTP/1.1 for this cluster, or a rule that is not attached"
            }
            Author::Into | Author::Manifests => {
                "run `latchkey envoy-config --into` without `direct` in the rule, or print and apply \
                 the manifests again"
            }
            Author::User if is_direct(rule) => WRITE_LISTENER,
            Author::User => {
                "set `x-latchkey-received` in the `response_mutations` of your internal listener, \
                 as `deploy/execute-listener.yaml` does"
            }
        };
        for cluster in routes.iter().flat_map(|route| case.gateway.clusters_of(route)) {
            let name = cluster.text("name").unwrap_or_default();
            // Skip clusters that lead to an internal listener, or to Latchkey's own server.
            let leaves_envoy = matches!(case.gateway.inner(name), Inner::Elsewhere(_));
            if may_use_http2(cluster) && leaves_envoy && name != case.config.state.cluster {
                let what = format!(
                    "the cluster `{name}` can use HTTP/2, so a deploy of its service can leave \
                     stuck keys"
                );
                let place = case.gateway.place(cluster.path(), None);
                found.add(Lint::RefusedStreamUnknown, place, what, instead);
            }
        }
    }
}
