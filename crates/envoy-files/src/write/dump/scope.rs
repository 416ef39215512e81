//! `envoy-config --for`: reads what Istio and Envoy Gateway both need to know about the connection
//! managers and routes on which the filter will run (its `Scope`).

use latchkey_core::config::Config;

use super::question::Question;
use crate::checks::running::POLICY_STATUS;
use crate::checks::{FRAMES, FRAMES_FOR_WINDOW};
use crate::input::InputError;
use crate::planner::{Reach, Scope};
use crate::read::{EXECUTE_CLUSTER, Filter, Gateway, Manager, Route, Traffic};
use crate::write::site::Listener;

/// The internal listener of manifests that were applied earlier.
pub(super) fn internal_listener<'a>(scope: &Scope<'a>) -> Option<&'a Manager<'a>> {
    scope.gateway.managers.iter().find(|manager| manager.listener_name() == EXECUTE_CLUSTER)
}

/// The scope's listeners, under the names that the platform finds them by.
pub(super) fn listeners<'a>(
    scope: &Scope<'a>,
    name_of: impl Fn(&Manager<'a>) -> String,
) -> Vec<Listener> {
    let mut all: Vec<Listener> = Vec::new();
    for manager in &scope.managers {
        let seconds = |field| manager.node.milliseconds(field).map(|ms| ms.div_ceil(1_000));
        let buffer = manager.listener.number("per_connection_buffer_limit_bytes");
        let window = manager.node.number("http2_protocol_options.initial_stream_window_size");
        let frames = manager.node.number(FRAMES);
        let own = Listener {
            name: name_of(manager),
            buffer_bytes: buffer.unwrap_or_default(),
            window_bytes: window.unwrap_or_default(),
            has_own_frame_limit: frames.is_some_and(|frames| frames != FRAMES_FOR_WINDOW),
            request_timeout_s: seconds("request_timeout"),
            idle_timeout_s: seconds("stream_idle_timeout"),
        };
        // One patch changes all filter chains of a listener, and must lower no limit.
        if let Some(known) = all.iter_mut().find(|known| known.name == own.name) {
            known.window_bytes = known.window_bytes.max(own.window_bytes);
            known.has_own_frame_limit |= own.has_own_frame_limit;
            known.request_timeout_s = known.request_timeout_s.max(own.request_timeout_s);
            known.idle_timeout_s = known.idle_timeout_s.max(own.idle_timeout_s);
        } else {
            all.push(own);
        }
    }
    all
}

/// A manager's routes that send requests of any rule to a service.
pub(super) fn guarded_routes<'a>(
    gateway: &Gateway<'a>,
    manager: &Manager<'a>,
    config: &Config,
) -> Vec<Route<'a>> {
    let all = config.rules.iter().flat_map(|rule| gateway.routes(manager, Traffic::before(rule)));
    all.filter(|route| route.forwards_in(manager)).collect()
}

/// Fails if a rule has no route, because its requests would stay unguarded after their route
/// appears.
pub(super) fn check_reached(question: &Question<'_>, scope: &Scope<'_>) -> Result<(), InputError> {
    for rule in &question.config.rules {
        let managers = scope.gateway.managers_of_control_plane().into_iter();
        let mut routes =
            managers.flat_map(|manager| scope.gateway.routes(manager, Traffic::before(rule)));
        if let Some(resource) = routes.find_map(|route| route.rejected_resource()) {
            return Err(question.error(format!(
                "Envoy Gateway answers all requests of the route {resource} with 500, so its \
                 settings are not in the dump. {POLICY_STATUS}"
            )));
        }
        if !Reach::of(scope, rule).routes.iter().any(Route::forwards) {
            return Err(question.error(format!(
                "no route sends the requests of the rule `{}` to a service. Check the rule's paths \
                 and hosts, and that this is the Envoy that gets these requests",
                rule.name
            )));
        }
    }
    Ok(())
}

/// Whether the filter comes from manifests that were applied earlier.
pub(super) fn is_ours(filter: &Filter<'_>) -> bool {
    filter.is_carrier() || filter.is_latchkey()
}
