//! `envoy-config --into`: raises the buffer limits and timeouts that would end a request while the
//! filter holds it. Also keeps the calls that wait for a late response (*listening*) within the
//! clusters' circuit breakers.

use latchkey_core::config::{Config, Execute, Rule};

use super::plan::{Plan, Target};
use super::reach::Reach;
use super::rules;
use crate::checks::{BUFFER, BUFFER_DEFAULT_BYTES, MARGIN_MS, STREAM_IDLE_DEFAULT_MS};
use crate::edit::Change;
use crate::input::InputError;
use crate::node::Node;
use crate::rules::client_wait_ms;

const WINDOW: &str = "http2_protocol_options.initial_stream_window_size";
const STREAM_IDLE: &str = "stream_idle_timeout";

/// Plans to raise each buffer that the largest body would fill, and each timeout that is within the
/// longest wait of a client. `reaches` has the routes of each rule.
pub(super) fn plan(target: &Target<'_>, config: &Config, reaches: &[Reach<'_>], plan: &mut Plan) {
    let manager = target.manager;
    let held_bytes = config.rules.iter().map(held_bytes).max().unwrap_or_default();
    let buffers =
        [(&manager.listener, BUFFER, Some(BUFFER_DEFAULT_BYTES)), (&manager.node, WINDOW, None)];
    for (node, field, default) in buffers {
        if node.number(field).or(default).is_some_and(|bytes| bytes <= held_bytes) {
            plan.change(Change::set(node.path_of(field), 2 * held_bytes));
            plan.adjusted.insert(field);
        }
    }

    let wait_ms = config.rules.iter().map(client_wait_ms).max().unwrap_or_default();
    for field in
        ["request_timeout", STREAM_IDLE, "common_http_protocol_options.max_stream_duration"]
    {
        raise(&manager.node, field, wait_ms, plan);
    }
    for route in reaches.iter().flat_map(|reach| &reach.routes) {
        for field in ["route.idle_timeout", "route.max_stream_duration.max_stream_duration"] {
            raise(&route.node, field, wait_ms, plan);
        }
    }

    // If the filter fails, only a timeout ends the requests that it holds. So write
    // `stream_idle_timeout` down if there is no `request_timeout`, or if Envoy's default would end
    // a client's wait.
    let is_bounded = manager.node.milliseconds("request_timeout").is_some_and(|ms| ms != 0);
    if manager.node.get(STREAM_IDLE).is_none() && (!is_bounded || wait_ms >= STREAM_IDLE_DEFAULT_MS)
    {
        let timeout = seconds(STREAM_IDLE_DEFAULT_MS.max(wait_ms + MARGIN_MS));
        plan.change(Change::set(manager.node.path_of(STREAM_IDLE), timeout));
    }
}

/// Lowers the filter's `limits.listening_max`, unless its configuration sets that limit.
pub(super) fn lower_listening(
    target: &mut Target<'_>,
    listening_max: u64,
    plan: &mut Plan,
) -> Result<(), InputError> {
    let is_written = target.rules.json().pointer("/limits/listening_max").is_some();
    if is_written || u64::from(target.config.limits.listening_max) <= listening_max {
        return Ok(());
    }

    let change = Change::set("limits.listening_max", listening_max);
    target.rules = rules::changed(&target.rules, &[change])?;
    target.config = target.rules.config()?;
    plan.adjusted.insert("limits.listening_max");
    Ok(())
}

/// The largest body that Envoy has to hold for a rule. A response only passes Envoy's buffers if
/// Envoy's router sends the request (`Attached`), and not the filter itself.
fn held_bytes(rule: &Rule) -> u64 {
    match rule.execute {
        Execute::Attached => {
            rule.request_body_max_bytes.max(rule.store.response_body_max_bytes).into()
        }
        Execute::Detached { .. } => rule.request_body_max_bytes.into(),
    }
}

/// Raises the timeout in `field` above `wait_ms`, unless it is missing, off (0), or longer.
fn raise(node: &Node<'_>, field: &'static str, wait_ms: u64, plan: &mut Plan) {
    if node.milliseconds(field).is_some_and(|ms| ms != 0 && ms <= wait_ms) {
        plan.change(Change::set(node.path_of(field), seconds(wait_ms + MARGIN_MS)));
        plan.adjusted.insert(field);
    }
}

fn seconds(ms: u64) -> String {
    format!("{}s", ms.div_ceil(1_000))
}
