//! `latchkey check`: whether `x-envoy-internal`, `x-forwarded-client-cert` or `traceparent` changes
//! when a request is *detached*, that is, sent upstream by the filter's own HTTP call.

use latchkey_core::config::{Execute, ExecuteTo, Rule};

use super::{Case, Findings, Lint, executing};
use crate::node::Node;
use crate::read::{Dots, Route, http_options};

const MUTATIONS: &str = "mutations.request_mutations";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        let Execute::Detached { to, .. } = &rule.execute else { continue };
        match to {
            ExecuteTo::Direct => check_internal(case, rule, found),
            ExecuteTo::Cluster(_) => check_certificate(case, rule, found),
        }
        check_trace(case, found);
    }
}

pub(crate) fn removes_internal_mark(cluster: &Node<'_>) -> bool {
    let filters =
        http_options(cluster).into_iter().flat_map(|options| options.items("http_filters"));
    let mut configs = filters.filter_map(|filter| filter.typed_config());
    configs.any(|config| mutates(&config, "remove", "x-envoy-internal"))
}

/// Envoy adds `x-envoy-internal: true` to the filter's direct calls, and a service may trust that
/// header. Reports each cluster that a spelling of a guarded path can reach, and that keeps it.
fn check_internal(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let mut routes = case.routes(rule);
    routes.extend(case.routes_of_other_spellings(rule, Dots::Pass));
    report_marks(case, &routes, removes_internal_mark, found);
}

/// Reports each cluster of these `routes` for which `removes_mark` is false.
pub(super) fn report_marks(
    case: &Case<'_>,
    routes: &[Route<'_>],
    removes_mark: fn(&Node<'_>) -> bool,
    found: &mut Findings,
) {
    for name in routes.iter().flat_map(Route::clusters) {
        let Some(cluster) = case.gateway.cluster(name) else { continue };
        if !removes_mark(cluster) {
            let what = format!("the cluster `{name}` does not remove x-envoy-internal");
            let instead =
                "the `http_filters` of the service's cluster that `latchkey envoy-config` prints";
            let place = case.gateway.place(cluster.path(), None);
            found.add(Lint::ClientsLookInternal, place, what, instead);
        }
    }
}

/// Reports an internal listener (`inner`) that drops the `x-forwarded-client-cert` which the
/// client's listener sends. It has no TLS, so each setting but `ALWAYS_FORWARD_ONLY` drops it.
fn check_certificate(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    const FIELD: &str = "forward_client_cert_details";
    const ALWAYS: &str = "ALWAYS_FORWARD_ONLY";
    let is_sent = case.guard.manager.node.text(FIELD).is_some_and(|mode| mode != "SANITIZE");
    for inner in executing(case, rule) {
        if is_sent && inner.node.text(FIELD) != Some(ALWAYS) {
            let place = case.place_in(inner, &inner.node.path_of(FIELD));
            let what = "the internal listener removes x-forwarded-client-cert";
            found.add(Lint::HeaderLost, place, what, format!("{FIELD}: {ALWAYS}"));
        }
    }
}

/// Reports tracing without a filter before Latchkey that writes `traceparent`. The filter's own
/// call lacks that header if Envoy has started the trace.
fn check_trace(case: &Case<'_>, found: &mut Findings) {
    let Some(tracing) = case.guard.manager.node.at("tracing.provider") else { return };
    let mut configs = case.guard.before().iter().filter_map(|filter| filter.config());
    if !configs.any(|config| mutates(&config, "append.header.key", "traceparent")) {
        let what = "detached requests have no traceparent if Envoy starts their trace";
        let instead = "the filter in deploy/trace.yaml, before the Latchkey filter";
        found.add(Lint::HeaderLost, case.place(tracing.path()), what, instead);
    }
}

/// Whether a `header_mutation` filter names this request header in `field`.
fn mutates(config: &Node<'_>, field: &str, header: &str) -> bool {
    config
        .items(MUTATIONS)
        .iter()
        .filter_map(|mutation| mutation.text(field))
        .any(|name| name.eq_ignore_ascii_case(header))
}
