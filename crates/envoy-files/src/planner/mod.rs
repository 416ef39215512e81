//! Decides how each rule sends its requests upstream in one Envoy. The result is plain data:
//! `into/` renders it as edits of the user's file, and `write/` as Kubernetes manifests.
//!
//! The caller says where the filter runs (`Scope`), and which `Mode` it wants for each rule. The
//! planner finds the rule's routes (`Reach`), and keeps the wanted mode if these routes allow it.
//! `direct` has the conditions for a direct call, and `headers` finds the headers that Envoy has to
//! remove.

mod direct;
mod headers;
mod reach;
mod scope;

use latchkey_core::config::{
    EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, Execute, ExecuteTo, Rule,
};
use serde_json::Value;

pub(crate) use self::direct::{ROUTER_SETTINGS, can_patch, needs_internal_header};
pub(crate) use self::headers::{forgeable_headers, may_come_from_proxy};
pub(crate) use self::reach::Reach;
pub(crate) use self::scope::{FilterRoutes, Scope};
use crate::checks::Retries;
use crate::execution::{Side, change_by_connection, condition_on_connection};
use crate::node::Node;
use crate::read::{Route, jwt};

/// The value of a route's `timeout` that turns it off.
const NO_TIMEOUT_MS: u64 = 0;

/// How a rule's requests go upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Envoy's router sends the client's own request.
    Attached,
    /// The filter calls the route's cluster.
    Direct,
    /// The filter calls an internal listener that has the user's routes.
    InternalListener,
}

impl Mode {
    /// The mode that the user has written. A direct call skips each later edit of its route, so a
    /// rule that names no mode gets the internal listener.
    pub(crate) fn written_in(rule: &Rule) -> Self {
        match rule.execute {
            Execute::Attached => Self::Attached,
            Execute::Detached { to: ExecuteTo::Direct, .. } if !rule.has_default_execute => {
                Self::Direct
            }
            Execute::Detached { .. } => Self::InternalListener,
        }
    }
}

/// Why a rule is attached, although the user has not written that.
pub(crate) enum AttachReason<'a> {
    /// A route that comes later, by RDS, may set a header from the client's certificate.
    FutureCertificateRoute,
    /// This setting of a route reads the client's connection.
    ReadsConnection(Node<'a>),
}

/// A route's timeout does not apply to the filter's own call, so the rule must allow as much time.
pub(crate) enum Timeout<'a> {
    /// The rule's timeout stays. `latchkey check` warns about a written one that is too short.
    Unchanged,
    /// The rule has no timeout of its own, and its routes allow more than the default.
    Raised { timeout_ms: u64 },
    /// This route has no timeout, but the rule needs one, and keeps `timeout_ms`.
    RouteHasNone { route: Node<'a>, timeout_ms: u64 },
}

/// All that is decided about one rule.
pub(crate) struct RulePlan<'a> {
    pub(crate) rule: Rule,
    pub(crate) reach: Reach<'a>,
    /// The mode that the caller has asked for.
    pub(crate) wanted: Mode,
    pub(crate) mode: Mode,
    pub(crate) attach_reasons: Vec<AttachReason<'a>>,
    pub(crate) timeout: Timeout<'a>,
    /// The providers of `jwt_authn` that can verify the tokens of its requests, with their names.
    pub(crate) jwt_providers: Vec<(&'a str, Node<'a>)>,
    /// Envoy's retries that its requests without a key would lose.
    pub(crate) retries: Retries<'a>,
}

impl RulePlan<'_> {
    /// Whether the rule gets the internal listener because the wanted direct call is unsafe.
    pub(crate) fn is_direct_call_unsafe(&self) -> bool {
        self.wanted == Mode::Direct && self.mode == Mode::InternalListener
    }

    /// Tells the user that the rule does not get the direct call that it asks for.
    pub(crate) fn unsafe_direct_call_note(&self) -> String {
        format!(
            "The rule `{}` asks for a direct call, but uses the internal listener, because a \
             direct call would skip a setting of its route, listener or cluster.",
            self.rule.name
        )
    }
}

/// Plans one rule. `written` is the rule's JSON, which shows the fields that the user has omitted.
pub(crate) fn plan<'a>(
    scope: &Scope<'a>,
    rule: &Rule,
    written: &Value,
    wanted: Mode,
) -> RulePlan<'a> {
    let reach = Reach::of(scope, rule);

    let mut attach_reasons = Vec::new();
    if may_attach(written) {
        if scope.may_get_certificate_routes() {
            attach_reasons.push(AttachReason::FutureCertificateRoute);
        }
        attach_reasons
            .extend(reader_of_connection(scope, rule, &reach).map(AttachReason::ReadsConnection));
    }

    let mode = if !attach_reasons.is_empty() {
        Mode::Attached
    } else if wanted == Mode::Direct && !direct::is_safe(scope, rule, &reach) {
        Mode::InternalListener
    } else {
        wanted
    };
    let timeout = match mode {
        Mode::Attached => Timeout::Unchanged,
        Mode::Direct | Mode::InternalListener => timeout(&reach, written),
    };

    let known_routes = (!scope.lacks_routes()).then_some(reach.routes.as_slice());
    let retries = Retries::at_stake(scope.gateway, known_routes, rule, written);
    let jwt_providers = jwt_providers(scope, rule, &reach);
    let rule = rule.clone();
    RulePlan { rule, reach, wanted, mode, attach_reasons, timeout, jwt_providers, retries }
}

/// Whether the planner may attach the rule with this JSON. A user who writes `"mode": "detached"`
/// knows the rule's routes, and the check of the result refuses a route that proves them wrong.
pub(crate) fn may_attach(written: &Value) -> bool {
    written["execute"]["mode"].is_null()
}

/// The first setting by which one of the rule's routes reads the client's connection.
fn reader_of_connection<'a>(scope: &Scope<'a>, rule: &Rule, reach: &Reach<'a>) -> Option<Node<'a>> {
    let reader = |route: &Route<'a>, sides: &[Side]| {
        condition_on_connection(route).or_else(|| change_by_connection(route, sides))
    };
    if let Some(setting) = reach.routes.iter().find_map(|route| reader(route, &Side::BOTH)) {
        return Some(setting);
    }

    // A client could choose another spelling of the path, so that its own value of a header reaches
    // the service. That holds for a direct call too, which skips the route's change of the header.
    // With `..`, a path can take any route with a prefix. Only the internal listener of `--into`
    // refuses such a path.
    let mut others = reach.fallbacks.clone();
    if scope.control_plane.is_some() {
        others.extend(scope.routes_of_other_spellings(rule));
    }
    others.iter().find_map(|route| reader(route, &[Side::Request]))
}

fn timeout<'a>(reach: &Reach<'a>, written: &Value) -> Timeout<'a> {
    let written_ms = written["execute"]["timeout_ms"].as_u64();
    let rule_ms = written_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS.into());

    let routes = reach.routes.iter().map(|route| &route.node);
    let timeouts = routes.filter_map(|route| Some((route.milliseconds("route.timeout")?, route)));
    // `NO_TIMEOUT_MS` ranks just above the rule's timeout, so a longer real timeout still wins.
    let longest =
        timeouts.max_by_key(|(ms, _)| if *ms == NO_TIMEOUT_MS { rule_ms + 1 } else { *ms });

    match longest {
        Some((NO_TIMEOUT_MS, route)) => {
            Timeout::RouteHasNone { route: route.clone(), timeout_ms: rule_ms }
        }
        Some((route_ms, _)) if route_ms > rule_ms && written_ms.is_none() => {
            Timeout::Raised { timeout_ms: route_ms.min(EXECUTE_TIMEOUT_MAX_MS.into()) }
        }
        Some(_) | None => Timeout::Unchanged,
    }
}

fn jwt_providers<'a>(
    scope: &Scope<'a>,
    rule: &Rule,
    reach: &Reach<'a>,
) -> Vec<(&'a str, Node<'a>)> {
    let mut providers = Vec::new();
    for manager in &scope.managers {
        let routes = scope.routes_in(manager, rule);
        let only_others_route_rule = routes.is_empty() && !reach.routes.is_empty();
        if only_others_route_rule {
            continue;
        }
        for filter in &manager.filters {
            providers.extend(jwt::providers(filter, rule, &routes));
        }
    }
    providers
}
