//! `envoy-config --for`: the connection managers and routes of a `/config_dump` on which the filter
//! will run.

use latchkey_core::config::{Config, Rule};

use super::question::Question;
use crate::checks::running::POLICY_STATUS;
use crate::checks::{FRAMES, FRAMES_FOR_WINDOW};
use crate::input::InputError;
use crate::read::{Filter, Gateway, Manager, Route, Traffic};
use crate::write::choices::EXECUTE_CLUSTER;
use crate::write::site::Listener;

/// The connection managers that get the filter.
pub(super) struct Scope<'a> {
    pub(super) gateway: &'a Gateway<'a>,
    pub(super) managers: Vec<&'a Manager<'a>>,
    /// The routes that enable the filter. Without this list, it runs on all routes.
    pub(super) enabled: Option<Vec<Route<'a>>>,
}

impl<'a> Scope<'a> {
    pub(super) fn runs_on(&self, route: &Route<'_>) -> bool {
        let is_same = |other: &Route<'_>| other.node.id() == route.node.id();
        self.enabled.as_ref().is_none_or(|all| all.iter().any(is_same))
    }

    /// The internal listener of manifests that were applied earlier.
    pub(super) fn internal_listener(&self) -> Option<&'a Manager<'a>> {
        self.gateway.managers.iter().find(|manager| manager.listener_name() == EXECUTE_CLUSTER)
    }

    /// The routes on which the filter sees the rule's requests, each with its manager.
    pub(super) fn routes(&self, rule: &Rule) -> Vec<(&'a Manager<'a>, Route<'a>)> {
        let mut all = Vec::new();
        for manager in &self.managers {
            let routes = self.gateway.routes(manager, Traffic::before(rule)).into_iter();
            all.extend(routes.filter(|route| self.runs_on(route)).map(|route| (*manager, route)));
        }
        all
    }

    /// Its listeners, under the names that the platform finds them by.
    pub(super) fn listeners(&self, name_of: impl Fn(&Manager<'a>) -> String) -> Vec<Listener> {
        let mut all: Vec<Listener> = Vec::new();
        for manager in &self.managers {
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
        if !scope.routes(rule).iter().any(|(_, route)| route.forwards()) {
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
