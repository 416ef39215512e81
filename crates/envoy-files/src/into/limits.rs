//! `envoy-config --into`: raises the buffer limits and timeouts that would end a request while the
//! filter holds it, and the limit of frames that would lose its response. Also keeps the calls that
//! wait for a late response (*listening*) within the clusters' circuit breakers.

use latchkey_core::config::{Config, Execute, Rule};

use super::edits::Edits;
use super::rules;
use super::target::Target;
use crate::checks::{
    BUFFER, BUFFER_DEFAULT_BYTES, FRAMES, FRAMES_DEFAULT, MARGIN_MS, ROUTE_BUFFERS,
    STREAM_IDLE_DEFAULT_MS, missing_frames, route_buffer_bytes,
};
use crate::edit::Change;
use crate::execution::filters;
use crate::input::InputError;
use crate::node::Node;
use crate::planner::Reach;
use crate::read::Route;
use crate::rules::client_wait_ms;

const WINDOW: &str = "http2_protocol_options.initial_stream_window_size";
const STREAM_IDLE: &str = "stream_idle_timeout";

/// Raises each buffer that the largest body would fill, and each timeout that is within the
/// longest wait of a client. `reaches` has the routes of each rule.
pub(super) fn edit(
    target: &Target<'_>,
    config: &Config,
    reaches: &[&Reach<'_>],
    edits: &mut Edits,
) {
    let manager = target.manager;
    raise_buffers(target, config, reaches, edits);
    // The owner's own limit protects against floods, so it stays. `latchkey check` judges it.
    if manager.node.at(FRAMES).is_none()
        && let Some(frames) = missing_frames(manager, config)
    {
        edits.note_limit(FRAMES, FRAMES_DEFAULT, frames);
        edits.change(Change::set(manager.node.path_of(FRAMES), frames));
    }

    let wait_ms = config.rules.iter().map(client_wait_ms).max().unwrap_or_default();
    for field in
        ["request_timeout", STREAM_IDLE, "common_http_protocol_options.max_stream_duration"]
    {
        raise(&manager.node, field, wait_ms, edits);
    }
    for route in reaches.iter().flat_map(|reach| &reach.routes) {
        for field in ["route.idle_timeout", "route.max_stream_duration.max_stream_duration"] {
            raise(&route.node, field, wait_ms, edits);
        }
    }

    if manager.node.get(STREAM_IDLE).is_none() && wait_ms >= STREAM_IDLE_DEFAULT_MS {
        let timeout = seconds(wait_ms + MARGIN_MS);
        edits.note_limit(STREAM_IDLE, seconds(STREAM_IDLE_DEFAULT_MS), &timeout);
        edits.change(Change::set(manager.node.path_of(STREAM_IDLE), timeout));
    }
}

/// Makes room for the largest body. A limit that the owner has written for the whole listener
/// stays, if the guarded routes can get their own.
fn raise_buffers(target: &Target<'_>, config: &Config, reaches: &[&Reach<'_>], edits: &mut Edits) {
    let manager = target.manager;
    let held_bytes = config.rules.iter().map(held_bytes).max().unwrap_or_default();
    // A route that comes by RDS would lose the limit with its next version.
    let can_edit_routes = target.rds().is_none()
        && !filters::changes_paths(manager)
        && reaches.iter().any(|reach| !reach.routes.is_empty());

    let buffers =
        [(&manager.listener, BUFFER, Some(BUFFER_DEFAULT_BYTES)), (&manager.node, WINDOW, None)];
    for (node, field, default) in buffers {
        let written = node.number(field);
        let Some(old_bytes) = written.or(default).filter(|bytes| *bytes <= held_bytes) else {
            continue;
        };

        if written.is_some() && can_edit_routes {
            for route in reaches.iter().flat_map(|reach| &reach.routes) {
                raise_route_buffer(route, old_bytes, held_bytes, edits);
            }
        } else {
            edits.change(Change::set(node.path_of(field), 2 * held_bytes));
            edits.note_limit(field, old_bytes, 2 * held_bytes);
        }
    }
}

/// Gives `route` room for `held_bytes`. Without a limit of its own, it has `listener_bytes`.
fn raise_route_buffer(route: &Route<'_>, listener_bytes: u64, held_bytes: u64, edits: &mut Edits) {
    let old_bytes = route_buffer_bytes(route).unwrap_or_default().max(listener_bytes);
    if old_bytes > held_bytes {
        return;
    }

    let [current, superseded] = ROUTE_BUFFERS;
    let has_only_superseded =
        route.node.get(current).is_none() && route.node.get(superseded).is_some();
    let field = if has_only_superseded { superseded } else { current };
    let comment = "Latchkey holds a guarded body until its key is claimed. This needs Envoy 1.37.";
    edits.change(Change::set(route.node.path_of(field), 2 * held_bytes).with_comment(comment));
    edits.note_limit(field, old_bytes, format!("{} on guarded routes", 2 * held_bytes));
    edits.explain(format!(
        "Guarded bodies above your buffer limit need Envoy 1.37 or later. For 1.36, raise the \
         listener's own limits to {}.",
        2 * held_bytes
    ));
}

/// Lowers the filter's `limits.listening_max`, unless its configuration sets that limit.
pub(super) fn lower_listening(
    target: &mut Target<'_>,
    listening_max: u64,
    edits: &mut Edits,
) -> Result<(), InputError> {
    let is_written = target.rules.json().pointer("/limits/listening_max").is_some();
    if is_written || u64::from(target.config.limits.listening_max) <= listening_max {
        return Ok(());
    }

    edits.note_limit("limits.listening_max", target.config.limits.listening_max, listening_max);
    let change = Change::set("limits.listening_max", listening_max);
    target.rules = rules::changed(&target.rules, &[change])?;
    target.config = target.rules.config()?;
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
fn raise(node: &Node<'_>, field: &'static str, wait_ms: u64, edits: &mut Edits) {
    if let Some(old_ms) = node.milliseconds(field).filter(|ms| *ms != 0 && *ms <= wait_ms) {
        let timeout = seconds(wait_ms + MARGIN_MS);
        edits.note_limit(field, format!("{}s", old_ms as f64 / 1_000.0), &timeout);
        edits.change(Change::set(node.path_of(field), timeout));
    }
}

fn seconds(ms: u64) -> String {
    format!("{}s", ms.div_ceil(1_000))
}
