//! `latchkey check` on a running Envoy: finds draining listeners that still serve connections
//! without the filter, or with rules that cover fewer requests.
//!
//! After an update, Envoy *drains* the old version of a listener: its open connections keep the old
//! filters until they close. A `Guard` is a Latchkey filter in a current listener.

use latchkey_core::config::{Config, Rule, RuleMode};

use crate::checks::{Findings, Lint};
use crate::read::{Filter, Gateway, Manager, Route, Traffic};
use crate::rules::covers;
use crate::source::Statistics;

const WAIT: &str = "wait until the drain has ended, and check again";

pub(super) fn check<'a>(
    gateway: &'a Gateway<'a>,
    statistics: Option<&Statistics>,
    found: &mut Findings,
) {
    let mut guards = gateway.guards();
    guards.retain(|guard| may_have_connections(guard.manager, statistics));

    for guard in &guards {
        let Some(config) = guard.config() else { continue };
        let listener = guard.manager.listener_name();
        for rule in config.rules.iter().filter(|rule| rule.mode == RuleMode::Enforce) {
            for old in gateway.draining.iter().filter(|old| old.takes_connections_of(guard.manager))
            {
                if passes_unguarded(gateway, old, guard.filter(), rule, &config.rules) {
                    let what = format!(
                        "connections from before the last change can pass the rule `{}` unguarded",
                        rule.name
                    );
                    let place = gateway.place(old.listener.path(), Some(listener));
                    found.add(Lint::DrainingUnguarded, place, what, WAIT);
                }
            }

            if statistics
                .is_some_and(|statistics| has_hidden_drain(gateway, guard.manager, statistics))
            {
                let what = "Envoy drains a listener that its dump does not show, and that may lack \
                            the filter or have the old rules";
                found.add(Lint::DrainingUnguarded, gateway.place("", None), what, WAIT);
            }
        }
    }
}

/// Whether the `old` listener forwards requests of `rule` that `new_filter` would guard.
fn passes_unguarded<'a>(
    gateway: &Gateway<'a>,
    old: &Manager<'a>,
    new_filter: &Filter<'_>,
    rule: &Rule,
    new_rules: &[Rule],
) -> bool {
    let guarding: Vec<_> =
        old.filters.iter().filter(|filter| enforces(filter, rule, new_rules)).collect();
    let is_open =
        |route: &Route<'_>| route.forwards() && !guarding.iter().any(|filter| route.runs(filter));

    // Draining is not to blame for a route on which the new listener skips the filter too.
    let routes = gateway.routes(old, Traffic::before(rule));
    routes.iter().any(|route| route.runs(new_filter) && is_open(route))
}

/// Whether the filter of an old listener guards the requests of `rule`, which is one of
/// `new_rules`. A filter that has not loaded rejects them.
fn enforces(filter: &Filter<'_>, rule: &Rule, new_rules: &[Rule]) -> bool {
    let Some(rules) = filter.our_rules() else { return filter.is_ours_without_plugin() };
    let Ok(config) = Config::from_json(rules.to_string().as_bytes()) else { return false };
    let includes = |outer: &Rule, inner: &Rule| {
        outer.matches == inner.matches || covers(&outer.matches, &inner.matches)
    };

    for old in &config.rules {
        let has_same_orders = rule.once_per.is_none() || old.once_per == rule.once_per;
        let is_weaker = old.mode != RuleMode::Enforce
            || !has_same_orders
            || old.one_at_a_time() != rule.one_at_a_time()
            || old.cooldown_s < rule.cooldown_s;
        if !is_weaker && includes(old, rule) {
            return true;
        }

        // The first rule that matches applies. So a weaker rule may take requests of `rule`, unless
        // the new listener gives those requests to an earlier rule too.
        let mut earlier_rules = new_rules.iter().take_while(|earlier| earlier.name != rule.name);
        if is_weaker && !earlier_rules.any(|earlier| includes(earlier, old)) {
            return false;
        }
    }
    false
}

/// False only if the listener surely has no connections. Envoy counts those of its old and its new
/// version together, so the old one then has none either.
fn may_have_connections(manager: &Manager<'_>, statistics: Option<&Statistics>) -> bool {
    active_connections(manager, statistics) != Some(0)
}

fn active_connections(manager: &Manager<'_>, statistics: Option<&Statistics>) -> Option<u64> {
    let address = manager.listener.at("address.socket_address")?;
    let ip = address.text("address")?;
    let port = address.number("port_value")?;
    statistics?.get(&format!("listener.{ip}_{port}.downstream_cx_active"))
}

/// Whether an old version of this manager may drain unseen. A dump has only the oldest draining
/// version of each listener, and no filter chain that was replaced on its own
/// (`ListenerManagerImpl::dumpListenerConfigs` in Envoy).
fn has_hidden_drain(gateway: &Gateway<'_>, manager: &Manager<'_>, statistics: &Statistics) -> bool {
    let count = |name: &str| {
        statistics.get(&format!("listener_manager.total_{name}_draining")).unwrap_or_default()
    };
    let was_replaced = gateway.draining.iter().any(|old| old.takes_connections_of(manager));
    let hides_listener = was_replaced && count("listeners") > gateway.draining_listeners as u64;
    hides_listener || count("filter_chains") > 0
}
