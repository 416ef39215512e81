//! Checks how a rule calls the upstream.
//!
//! In *detached* mode, the filter makes its own call, which outlives the client's connection. After
//! the timeout, it *listens* for a late answer for `listen_ms`. In *attached* mode, Envoy's router
//! sends the request.
//!
//! A call that has timed out keeps its connection, but does not count towards
//! `limits.executions_max`. If a listening gateway dies, retries get "in progress" until the end of
//! its `listen_ms`.

use super::Field;
use crate::bounds::{
    EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, LISTEN_DEFAULT_MS, LISTEN_MAX_MS,
};
use crate::config::{Execute, ExecuteTo, Rule, raw};

pub(super) fn execute(field: &Field<'_>, raw: raw::Execute) -> Execute {
    if raw.context && raw.cluster.is_none() {
        field.at("context").error("is for an internal listener. Remove it, or set `cluster`");
    }

    match raw.mode {
        raw::Mode::Detached => detached(field, raw),
        raw::Mode::Attached => attached(field, &raw),
    }
}

fn detached(field: &Field<'_>, raw: raw::Execute) -> Execute {
    let timeout_ms = raw.timeout_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS);
    field.at("timeout_ms").range(timeout_ms, 1, EXECUTE_TIMEOUT_MAX_MS);

    // `derive_settings` sets the default of `listen_ms` later, because it depends on the rule's
    // other fields.
    let listen_ms = raw.listen_ms.unwrap_or_default();
    field.at("listen_ms").range(listen_ms, 0, LISTEN_MAX_MS);

    let has_both = raw.direct == Some(true) && raw.cluster.is_some();
    let has_neither = raw.direct == Some(false) && raw.cluster.is_none();
    if has_both || has_neither {
        let reason = "set either `direct: true`, if no other filter follows and the route rewrites \
                      nothing, or the `cluster` of an internal listener";
        field.error(reason);
    }
    if let Some(cluster) = &raw.cluster {
        field.at("cluster").name(cluster);
    }

    let to = raw.cluster.map_or(ExecuteTo::Direct, ExecuteTo::Cluster);
    Execute::Detached { to, timeout_ms, listen_ms }
}

fn attached(field: &Field<'_>, raw: &raw::Execute) -> Execute {
    if raw.timeout_ms.is_some() {
        let reason = "does not work with `attached`. Set the route's `timeout`";
        field.at("timeout_ms").error(reason);
    }
    if raw.listen_ms.is_some() {
        let reason = "does not work with `attached`, where Envoy hangs up at the route's timeout. \
                      Remove it, or use a detached mode";
        field.at("listen_ms").error(reason);
    }
    if raw.cluster.is_some() || raw.direct == Some(true) {
        field.error("`attached` uses the route's cluster. Remove `cluster` and `direct`");
    }

    Execute::Attached
}

/// How long a timed-out upstream call stays open by default. It is 0 under `reexecute`, where a
/// service may rely on the hang-up to roll back. Webhook rules keep the call open anyway, or a slow
/// handler would run for each redelivery.
pub(super) fn default_listen_ms(rule: &Rule) -> u32 {
    if rule.terms.on_ambiguous.holds() || rule.is_for_events() { LISTEN_DEFAULT_MS } else { 0 }
}
