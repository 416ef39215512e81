//! `envoy-config --into`: plans the edits to one HTTP connection manager (the `Target`). A rule's
//! requests go upstream on the client's stream (*attached*), or by the filter's own call to the
//! cluster (*direct*) or an internal listener.
//!
//! That *internal listener* is generated, and shares the user's routes. A rule's `Reach`
//! is the routes that its requests can take. `target.guard` is the Latchkey filter that the manager
//! already has. `plan.gains` lists what the edits improve, for `latchkey check`.

use latchkey_core::config::{
    EXECUTE_TIMEOUT_DEFAULT_MS, EXECUTE_TIMEOUT_MAX_MS, Execute, Rule, UnkeyedRetries, UpstreamKey,
};
use serde_json::{Value, json};

use super::inner::{self, Listener};
use super::plan::{InternalListener, Plan, Target};
use super::reach::Reach;
use super::request::IntoRequest;
use super::{
    clusters, cors, direct, filter, filters, header, jwt, limits, obstacles, replies, rules,
};
use crate::checks::Retries;
use crate::edit::Change;
use crate::execution::{Side, change_by_connection, condition_on_connection};
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::node::Node;
use crate::read::{Guard, Route, has_tls};
use crate::rules::{execute_cluster, fit_waits_to_timeouts};

/// The value of a route's `timeout` that turns it off.
const NO_TIMEOUT_MS: u64 = 0;

/// How a rule executes.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Mode {
    Attached,
    Direct,
    /// Through the generated listener.
    Inner,
}

/// Chooses each rule's mode, and adds the edits or refusals for this manager to `plan`.
///
/// `kept` names the internal listeners that other, unchanged Latchkey filters call.
pub(super) fn plan(
    target: &Target<'_>,
    request: &IntoRequest,
    kept: &[String],
    plan: &mut Plan,
) -> Result<(), InputError> {
    let written = target.rules.json();
    let mut changes = request.mode().map(|mode| rules::in_mode(&written, mode)).unwrap_or_default();
    if request.is_from_flags && (request.rules.is_some() || !request.order.once_per.is_empty()) {
        for reason in rules::shared_orders(&target.config) {
            plan.explain(reason);
        }
    }
    obstacles::report_widenings(target, request, plan);

    if !request.attached && is_hand_written(target) {
        return plan_rules_only(target, changes, request, plan);
    }
    if !obstacles::require_known_requests(target, plan) {
        return Ok(());
    }

    plan.lacks_routes |= target.lacks_routes();

    let all = &target.config.rules;
    let reaches: Vec<Reach<'_>> = all.iter().map(|rule| Reach::of(target, rule)).collect();
    let modes = choose_all(target, &reaches, request, plan);
    // A running Envoy keeps its internal listener, also if no rule calls it any more.
    let listener = if modes.contains(&Mode::Inner) || (request.is_live && inner::exists_for(target))
    {
        Some(listener(target, &modes, &reaches, kept, plan)?)
    } else {
        None
    };
    // Without a listener, no rule has the mode that needs its name.
    let listener_name = listener.as_ref().map(|listener| listener.name.clone()).unwrap_or_default();

    for (index, rule) in all.iter().enumerate() {
        let mode = &modes[index];
        let reach = &reaches[index];
        let written_rule = &written["rules"][index];

        let mut execute = execute(mode, &listener_name, &written_rule["execute"]);
        plan_execute(target, rule, reach, mode, &mut execute, plan);
        changes.push(Change::set(format!("rules[{index}].execute"), execute));

        if let Some(payload) = jwt::plan(target, rule, reach, written_rule, plan) {
            changes.push(Change::set(format!("rules[{index}].client.jwt_payload"), payload));
        }
        cors::plan(target, rule, reach, plan);
        if !request.is_live {
            clusters::close_idle_connections(target, reach, plan);
        }
        if *mode == Mode::Inner && !request.is_live {
            inner::weights::plan(target, reach, plan);
        }
        if *mode == Mode::Direct || rule.asks_who_calls() {
            clusters::note_calls(target, reach, *mode == Mode::Direct, plan);
        }
    }
    explain_unknown_filters(target, plan);

    let rules = final_rules(target, changes, plan)?;
    let config = rules.config()?;
    if !request.is_live {
        limits::plan(target, &config, &reaches, plan);
    }
    replies::plan(target, plan);
    header::plan(target, request, plan);

    let is_attached = modes.iter().all(|mode| *mode == Mode::Attached);
    filter::place(target, &rules, request, is_attached, plan)?;

    if let Some(listener) = listener {
        add_listener(target, listener, plan);
    }
    Ok(())
}

/// Completes a rule's new `execute`, and adds to `plan` what its `mode` gains, loses or cannot do.
fn plan_execute<'a>(
    target: &Target<'a>,
    rule: &Rule,
    reach: &Reach<'a>,
    mode: &Mode,
    execute: &mut Value,
    plan: &mut Plan,
) {
    if rule.execute != Execute::Attached && target.needs_client_connection(rule) {
        plan.explain(format!(
            "The rule `{}` is attached, because a later route may set a header from the client's \
             certificate.",
            rule.name
        ));
    }

    if rule.execute != Execute::Attached
        && let Some(setting) = reader_of_connection(target, rule, reach)
    {
        plan.explain(format!(
            "The rule `{}` is attached, because its requests can take the route in {}, which needs \
             a value that only the client's listener has. To detach the rule, let a \
             `header_mutation` filter before Latchkey read that value instead.",
            rule.name,
            target.line(setting.path())
        ));
    }

    if *mode == Mode::Direct {
        // An explicit `mode` tells later runs that the user has chosen `direct`.
        execute["mode"] = "detached".into();
    }

    if *mode != Mode::Attached {
        for obstacle in obstacles::of_reach(target, reach) {
            obstacle.refuse(target, plan);
        }
        fit_timeout(target, rule, reach, execute, plan);
        if *mode == Mode::Inner {
            for obstacle in obstacles::of_chance(reach) {
                obstacle.refuse(target, plan);
            }
        }
    } else if !rule.key.is_session {
        plan.explain("In attached mode, a client that hangs up leaves a stuck key.".to_owned());
    }
}

fn explain_unknown_filters(target: &Target<'_>, plan: &mut Plan) {
    for unknown in filters::of_user(target.manager).filter(|filter| !filters::is_known(filter)) {
        plan.explain(format!(
            "Latchkey does not know the filter `{}` in {}. It runs once for each request, as \
             before. If it changes paths or chooses hosts, test a guarded request before you \
             deploy.",
            unknown.name(),
            target.line(unknown.node.path())
        ));
    }
}

/// Adds a generated listener to the plan, unless another manager already shares it.
fn add_listener(target: &Target<'_>, listener: Listener, plan: &mut Plan) {
    let Listener { name, value, cluster } = listener;
    if let Some(obstacle) = inner::unseen_routes(target) {
        obstacle.refuse(target, plan);
    }

    match plan.inner.iter().find(|planned| planned.name == name) {
        None => {
            let discovered_in = target.discovered_in().map(str::to_owned);
            let table = target.table();
            plan.inner.push(InternalListener { name, value, cluster, table, discovered_in });
        }
        Some(planned) if planned.value == value && has_same_table(target, planned) => {}
        Some(_) => {
            let what = "another filter chain has the same listener, name and match, so their \
                        guarded requests could be mixed up";
            let place = target.place(target.manager.chain.path());
            plan.refuse(Lint::CannotBeAdded, place, what, "a `name` of its own for each");
        }
    }
}

/// The rules after `changes`, with waits that fit their timeouts.
/// Explains the result in `plan`.
fn final_rules(
    target: &Target<'_>,
    mut changes: Vec<Change>,
    plan: &mut Plan,
) -> Result<Document, InputError> {
    let written = target.rules.json();
    let old_rules = target.guard.and_then(Guard::config).map(|old| old.rules).unwrap_or_default();
    for (index, rule) in target.config.rules.iter().enumerate() {
        let routes = Reach::of(target, rule).routes;
        let known = (!target.lacks_routes()).then_some(routes.as_slice());
        let retries = Retries::at_stake(target.gateway, known, rule, &written["rules"][index]);
        // Safe retries that Envoy's file keeps stay, unless the new rules say otherwise.
        let was_kept = old_rules
            .iter()
            .any(|old| old.name == rule.name && old.unkeyed_retries == UnkeyedRetries::Keep);
        if was_kept && matches!(retries, Retries::Unsent) {
            changes.push(Change::set(format!("rules[{index}].unkeyed_retries"), "keep"));
        } else if let Some(choice) = retries.choice_for(rule) {
            plan.explain(choice);
        }

        let mut clusters = routes.iter().flat_map(|route| target.gateway.clusters_of(route));
        if clusters.any(has_tls) {
            changes.extend(keep_key_for_provider(target, index, &old_rules, plan));
        }
    }

    let changed = rules::changed(&target.rules, &changes)?;
    let rules = fit_waits_to_timeouts(&target.config, &changed)?;
    if rules.text != changed.text {
        plan.gains.insert("retries that wait as long as the timeout");
    }
    rules::summary::explain(target, &rules, plan)?;
    Ok(rules)
}

/// A service behind TLS may be a provider, which needs `Idempotency-Key` also in a request without a
/// body. For a provider, `envoy-config` has written `derived`, which the user's rules then lack.
fn keep_key_for_provider(
    target: &Target<'_>,
    index: usize,
    old_rules: &[Rule],
    plan: &mut Plan,
) -> Option<Change> {
    let rule = &target.config.rules[index];
    let old_index = old_rules.iter().position(|old| old.name == rule.name)?;
    let (_, old_text) = target.guard?.embedded()?;
    let upstream_in =
        |rules: &Value, index: usize| rules["rules"][index]["key"]["upstream"].clone();
    let old_upstream = upstream_in(&serde_json::from_str(&old_text).ok()?, old_index);
    if rule.key.upstream != UpstreamKey::Derived
        || !upstream_in(&target.rules.json(), index).is_null()
    {
        return None;
    }

    // Only under `hold` does the setting differ from the default.
    let would_lose_key = rule.key.upstream_without_body != UpstreamKey::Derived;
    if old_upstream == "derived" {
        if would_lose_key {
            plan.explain(format!(
                "The rule `{}` keeps `\"upstream\": \"derived\"`, so a request without a body has \
                 `Idempotency-Key`, as a provider needs it. If your service is behind your own \
                 Caddy or Traefik, write `operation`. It then gets the key of each request in \
                 `Idempotency-Operation`.",
                rule.name
            ));
        }
        return Some(Change::set(format!("rules[{index}].key.upstream"), "derived"));
    }

    // The file does not tell a provider from a proxy, which would repeat such a request.
    if would_lose_key && old_rules[old_index].key.upstream_without_body == UpstreamKey::Derived {
        plan.explain(format!(
            "Under the rule `{}`, a request without a body no longer has `Idempotency-Key`. If \
             your service is a provider that needs it, write `\"key\": {{ \"upstream\": \"derived\" }}`.",
            rule.name
        ));
    }
    None
}

/// Whether the user has built something around the filter that we would not.
pub(super) fn is_hand_written(target: &Target<'_>) -> bool {
    let Some(guard) = target.guard else { return own_cluster(target).is_some() };
    let ours = target.manager.filters.iter().filter(|filter| filter.our_plugin().is_some());
    let is_elsewhere = |cluster: String| target.gateway.cluster(&cluster).is_none();
    own_cluster(target).is_some()
        || ours.count() > 1
        || guard.filter().kind != "Wasm"
        || guard.filter().needs_route()
        || filters::unsupported_routes(target.manager).is_some()
        || (target.rds().is_some() && rules::execute_clusters(guard).into_iter().any(is_elsewhere))
}

/// The cluster through which the rules call the upstream, if the user wrote it, and not `--into`.
fn own_cluster(target: &Target<'_>) -> Option<String> {
    let requested = target.config.rules.iter().filter_map(execute_cluster);
    let mut names: Vec<String> = requested.map(|(name, _)| name.to_owned()).collect();
    names.extend(target.guard.into_iter().flat_map(rules::execute_clusters));
    let is_own = |name: &String| {
        target.gateway.cluster(name).is_some_and(|cluster| !inner::is_generated(cluster))
    };
    names.into_iter().find(is_own)
}

/// Changes only the filter's configuration. `latchkey check` then judges the rest.
fn plan_rules_only(
    target: &Target<'_>,
    mut changes: Vec<Change>,
    request: &IntoRequest,
    plan: &mut Plan,
) -> Result<(), InputError> {
    let rules = target.config.rules.iter().enumerate();
    for (index, _) in rules.filter(|(_, rule)| rule.has_default_execute) {
        if let Some(cluster) = own_cluster(target) {
            changes.push(Change::set(format!("rules[{index}].execute.cluster"), cluster));
        } else if request.rules.is_some() && !obstacles::require_known_requests(target, plan) {
            return Ok(());
        }
    }

    plan.explain(format!(
        "You have set up Latchkey by hand in {}, so its filters and routes stay as they are.",
        target.listener()
    ));
    plan.has_other_filters = true;
    header::plan(target, request, plan);

    let rules = final_rules(target, changes, plan)?;
    let config = rules.config()?;
    // Envoy must not cut off a wait that we have raised.
    let mut new_and_old = config.rules.iter().zip(&target.config.rules);
    if !request.is_live
        && new_and_old.any(|(new, old)| new.on_conflict.wait_ms > old.on_conflict.wait_ms)
    {
        limits::plan(target, &config, &[], plan);
    }

    match target.guard {
        Some(guard) => filter::update(guard, &rules, request, plan),
        None => {
            let is_attached = false;
            filter::place(target, &rules, request, is_attached, plan)
        }
    }
}

/// The mode of each rule.
fn choose_all<'a>(
    target: &Target<'a>,
    reaches: &[Reach<'a>],
    request: &IntoRequest,
    plan: &mut Plan,
) -> Vec<Mode> {
    let mut modes = Vec::new();
    for (rule, reach) in target.config.rules.iter().zip(reaches) {
        let mode = choose(target, rule, reach, request);
        if mode == Mode::Inner && direct::is_chosen(target, rule, request) {
            plan.explain(format!(
                "The rule `{}` asks for a direct call, but uses the internal listener, because a \
                 direct call would skip a setting of its route, listener or cluster.",
                rule.name
            ));
        }
        modes.push(mode);
    }
    modes
}

fn choose<'a>(target: &Target<'a>, rule: &Rule, reach: &Reach<'a>, request: &IntoRequest) -> Mode {
    let needs_router =
        target.needs_client_connection(rule) || reader_of_connection(target, rule, reach).is_some();
    if request.attached || rule.execute == Execute::Attached || needs_router {
        return Mode::Attached;
    }

    // A direct call skips each later edit of its route, so only the user can choose it.
    if direct::is_chosen(target, rule, request) && !direct::needs_listener(target, reach) {
        Mode::Direct
    } else {
        Mode::Inner
    }
}

/// The setting by which one of the rule's routes reads the client's connection, unless the user
/// wants the rule detached anyway. The check of the result then refuses the file.
fn reader_of_connection<'a>(
    target: &Target<'a>,
    rule: &Rule,
    reach: &Reach<'a>,
) -> Option<Node<'a>> {
    let reader = |route: &Route<'a>, sides: &[Side]| {
        condition_on_connection(route).or_else(|| change_by_connection(route, sides))
    };
    let usual = reach.routes.iter().find_map(|route| reader(route, &Side::BOTH));
    // A client could choose such a spelling, so that its own value of a header reaches the service.
    let other = || reach.fallbacks.iter().find_map(|route| reader(route, &[Side::Request]));
    usual.or_else(other).filter(|_| !target.is_detached_by_choice(rule))
}

/// Whether the `planned` listener follows each edit of the target's routes.
fn has_same_table(target: &Target<'_>, planned: &InternalListener) -> bool {
    match (target.table(), &planned.table) {
        (Some(own), Some(other)) => target.gateway.is_written_once(&own, other),
        (own, other) => own == *other,
    }
}

/// The manager's internal listener, for the rules in [`Mode::Inner`]. Static managers with the same
/// routes share one, so that they can also go on sharing their filters through an anchor.
fn listener(
    target: &Target<'_>,
    modes: &[Mode],
    reaches: &[Reach<'_>],
    kept: &[String],
    plan: &Plan,
) -> Result<Listener, InputError> {
    let inner = modes.iter().zip(reaches).filter(|(mode, _)| matches!(mode, Mode::Inner));
    let reaches: Vec<&Reach<'_>> = inner.map(|(_, reach)| reach).collect();

    let can_share = |other: &&InternalListener| {
        other.discovered_in.is_none()
            && target.discovered_in().is_none()
            && has_same_table(target, other)
    };
    for other in plan.inner.iter().filter(can_share) {
        let listener = Listener::generate(target, &other.name, &reaches)?;
        if listener.value == other.value && listener.cluster == other.cluster {
            return Ok(listener);
        }
    }

    Listener::generate(target, &inner::name(target, kept, plan), &reaches)
}

/// The rule's `execute`, with the timeouts that the user has `written`.
fn execute(mode: &Mode, listener: &str, written: &Value) -> Value {
    let mut execute = match mode {
        Mode::Attached => return json!({ "mode": "attached" }),
        Mode::Direct => json!({ "direct": true }),
        Mode::Inner => json!({ "cluster": listener, "context": true }),
    };

    for field in ["mode", "timeout_ms", "listen_ms"] {
        if let Some(value) = written.get(field) {
            execute[field] = value.clone();
        }
    }
    execute
}

/// Gives a payment at least the time that its route gave it.
fn fit_timeout(
    target: &Target<'_>,
    rule: &Rule,
    reach: &Reach<'_>,
    execute: &mut Value,
    plan: &mut Plan,
) {
    let written_ms = execute["timeout_ms"].as_u64();
    let rule_ms = written_ms.unwrap_or(EXECUTE_TIMEOUT_DEFAULT_MS.into());

    let timeouts = reach
        .routes
        .iter()
        .filter_map(|route| Some((route.node.milliseconds("route.timeout")?, route)));
    // `NO_TIMEOUT_MS` ranks just above the rule's timeout, so a longer real timeout still wins.
    let longest =
        timeouts.max_by_key(|(ms, _)| if *ms == NO_TIMEOUT_MS { rule_ms + 1 } else { *ms });
    let Some((route_ms, route)) = longest else { return };

    if route_ms == NO_TIMEOUT_MS {
        plan.explain(format!(
            "The route in {} has no timeout, but the rule `{}` needs one, and waits {rule_ms} ms. \
             If a request can take longer, raise the rule's `execute.timeout_ms`.",
            target.line(&route.node.path_of("route.timeout")),
            rule.name
        ));
    } else if route_ms > rule_ms && written_ms.is_none() {
        // `latchkey check` warns about a written timeout that is too short.
        execute["timeout_ms"] = route_ms.min(EXECUTE_TIMEOUT_MAX_MS.into()).into();
    }
}
