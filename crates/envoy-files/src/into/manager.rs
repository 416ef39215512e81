//! `envoy-config --into`: renders the planner's decisions as edits of one HTTP connection manager
//! (the `Target`).
//!
//! The *internal listener* is generated, and shares the user's routes. `target.guard` is the Latchkey
//! filter that the manager already has. `edits.gains` lists what the edits improve, for
//! `latchkey check`.

use latchkey_core::config::{Rule, UnkeyedRetries, UpstreamKey};
use serde_json::{Value, json};

use super::clusters::Call;
use super::edits::Edits;
use super::inner::{self, InternalListener};
use super::request::IntoRequest;
use super::target::Target;
use super::{clusters, cors, filter, header, jwt, limits, obstacles, replies, rules};
use crate::checks::{Retries, own_cluster};
use crate::edit::Change;
use crate::execution::filters;
use crate::finding::Findings;
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::planner::{AttachReason, Mode, Reach, RulePlan, Timeout};
use crate::read::{Guard, has_tls};
use crate::rules::fit_waits_to_timeouts;

/// What a manager has to know about the file's other managers.
pub(super) struct Neighbours<'a> {
    /// The names of the internal listeners that unchanged Latchkey filters call.
    pub(super) kept: &'a [String],
    /// The internal listeners of the earlier targets.
    pub(super) listeners: &'a [InternalListener],
    /// Whether Latchkey goes into several filter chains.
    pub(super) has_several_chains: bool,
}

/// A manager's Latchkey filter after the edits, and what it needs elsewhere in the file.
pub(super) struct Placed {
    pub(super) rules: Document,
    /// The path of its WebAssembly file.
    pub(super) wasm_file: String,
    /// Its internal listener, unless it shares that of an earlier target.
    pub(super) new_listener: Option<InternalListener>,
    pub(super) calls: Vec<Call>,
    /// Whether the user has set the filter up. Its `calls` are then unknown.
    pub(super) is_hand_written: bool,
    /// Whether it was planned without some routes, because they come by RDS.
    pub(super) lacks_routes: bool,
}

/// Adds the changes or refusals for this manager to `edits`. Returns `None` if the manager cannot
/// get the filter at all.
pub(super) fn edit(
    target: &Target<'_>,
    request: &IntoRequest,
    neighbours: &Neighbours<'_>,
    edits: &mut Edits,
) -> Result<Option<Placed>, InputError> {
    let written = target.rules.json();
    let mut changes = request.mode().map(|mode| rules::in_mode(&written, mode)).unwrap_or_default();
    if request.is_from_flags && (request.rules.is_some() || !request.order.once_per.is_empty()) {
        for reason in rules::shared_orders(&target.config) {
            edits.explain(reason);
        }
    }
    obstacles::report_widenings(target, request, edits);

    if !request.attached && target.is_hand_written() {
        return edit_rules_only(target, changes, request, neighbours, edits);
    }
    if !obstacles::require_known_requests(target, &mut edits.refusals) {
        return Ok(None);
    }

    let plans = target.plan(request);
    for plan in plans.iter().filter(|plan| plan.is_direct_call_unsafe()) {
        edits.explain(plan.unsafe_direct_call_note());
    }

    let through_listener = plans.iter().filter(|plan| plan.mode == Mode::InternalListener);
    let listener_reaches: Vec<&Reach<'_>> = through_listener.map(|plan| &plan.reach).collect();
    // A running Envoy keeps its internal listener, also if no rule calls it any more.
    let listener = if !listener_reaches.is_empty() || (request.is_live && inner::exists_for(target))
    {
        Some(listener(target, &listener_reaches, neighbours)?)
    } else {
        None
    };
    // Without a listener, no rule has the mode that needs its name.
    let listener_name = listener.as_ref().map_or("", |listener| &listener.name);

    for (index, plan) in plans.iter().enumerate() {
        let written_rule = &written["rules"][index];
        let execute = execute(plan, listener_name, &written_rule["execute"]);
        changes.push(Change::set(format!("rules[{index}].execute"), execute));
        explain_mode(target, plan, edits);
        refuse_obstacles(target, plan, &mut edits.refusals);

        if let Some(payload) = jwt::edit(target, plan, written_rule, edits) {
            changes.push(Change::set(format!("rules[{index}].client.jwt_payload"), payload));
        }
        cors::edit(target, &plan.rule, &plan.reach, edits);
        if !request.is_live {
            clusters::close_idle_connections(target, &plan.reach, edits);
        }
    }
    if !request.is_live {
        inner::weights::edit(target, &listener_reaches, edits);
    }
    explain_unknown_filters(target, edits);

    let rules = final_rules(target, &plans, changes, edits)?;
    if !request.is_live {
        let reaches: Vec<&Reach<'_>> = plans.iter().map(|plan| &plan.reach).collect();
        limits::edit(target, &rules.config()?, &reaches, edits);
    }
    replies::edit(target, edits);
    header::edit(target, request, neighbours.has_several_chains, edits);

    let is_attached = plans.iter().all(|plan| plan.mode == Mode::Attached);
    let Some(wasm_file) = filter::place(target, &rules, request, is_attached, edits)? else {
        return Ok(None);
    };
    let new_listener =
        listener.and_then(|listener| if_new(target, listener, neighbours, &mut edits.refusals));

    Ok(Some(Placed {
        rules,
        wasm_file,
        new_listener,
        calls: plans.iter().flat_map(|plan| clusters::calls(target, plan)).collect(),
        is_hand_written: false,
        lacks_routes: target.scope().lacks_routes(),
    }))
}

/// The rule's new `execute`, with the timeouts that the user has `written`.
fn execute(plan: &RulePlan<'_>, listener: &str, written: &Value) -> Value {
    let mut execute = match plan.mode {
        Mode::Attached => return json!({ "mode": "attached" }),
        Mode::Direct => json!({ "direct": true }),
        Mode::InternalListener => json!({ "cluster": listener, "context": true }),
    };
    for field in ["mode", "timeout_ms", "listen_ms"] {
        if let Some(value) = written.get(field) {
            execute[field] = value.clone();
        }
    }

    if plan.mode == Mode::Direct {
        // An explicit `mode` tells later runs that the user has chosen `direct`.
        execute["mode"] = "detached".into();
    }
    if let Timeout::Raised { timeout_ms } = plan.timeout {
        execute["timeout_ms"] = timeout_ms.into();
    }
    execute
}

/// Tells the user why a rule is attached, and what its mode costs.
fn explain_mode(target: &Target<'_>, plan: &RulePlan<'_>, edits: &mut Edits) {
    let name = &plan.rule.name;
    for reason in &plan.attach_reasons {
        edits.explain(match reason {
            AttachReason::FutureCertificateRoute => format!(
                "The rule `{name}` is attached, because a later route may set a header from the \
                 client's certificate."
            ),
            AttachReason::ReadsConnection(setting) => format!(
                "The rule `{name}` is attached, because its requests can take the route in {}, \
                 which needs a value that only the client's listener has. To detach the rule, let \
                 a `header_mutation` filter before Latchkey read that value instead.",
                target.line(setting.path())
            ),
        });
    }

    if plan.mode == Mode::Attached && !plan.rule.key.is_session {
        edits.explain("In attached mode, a client that hangs up leaves a stuck key.".to_owned());
    }
    if let Timeout::RouteHasNone { route, timeout_ms } = &plan.timeout {
        edits.explain(format!(
            "The route in {} has no timeout, but the rule `{name}` needs one, and waits \
             {timeout_ms} ms. If a request can take longer, raise the rule's `execute.timeout_ms`.",
            target.line(&route.path_of("route.timeout"))
        ));
    }
}

/// Adds a refusal for each setting that the rule's mode cannot reproduce.
fn refuse_obstacles(target: &Target<'_>, plan: &RulePlan<'_>, refusals: &mut Findings) {
    let mut all = Vec::new();
    if plan.mode != Mode::Attached {
        all.extend(obstacles::of_reach(target, &plan.reach));
    }
    if plan.mode == Mode::InternalListener {
        all.extend(obstacles::of_chance(&plan.reach));
    }
    for obstacle in all {
        obstacle.refuse(target, refusals);
    }
}

fn explain_unknown_filters(target: &Target<'_>, edits: &mut Edits) {
    for unknown in filters::of_user(target.manager).filter(|filter| !filters::is_known(filter)) {
        edits.explain(format!(
            "Latchkey does not know the filter `{}` in {}. It runs once for each request, as \
             before. If it changes paths or chooses hosts, test a guarded request before you \
             deploy.",
            unknown.name(),
            target.line(unknown.node.path())
        ));
    }
}

/// Returns the generated `listener`, unless an earlier target already has it.
fn if_new(
    target: &Target<'_>,
    listener: InternalListener,
    neighbours: &Neighbours<'_>,
    refusals: &mut Findings,
) -> Option<InternalListener> {
    if let Some(obstacle) = inner::unseen_routes(target) {
        obstacle.refuse(target, refusals);
    }

    let Some(earlier) = neighbours.listeners.iter().find(|other| other.name == listener.name)
    else {
        return Some(listener);
    };
    if earlier.value != listener.value || !has_same_table(target, earlier) {
        let what = "another filter chain has the same listener, name and match, so their guarded \
                    requests could be mixed up";
        let place = target.place(target.manager.chain.path());
        refusals.add(Lint::CannotBeAdded, place, what, "a `name` of its own for each");
    }
    None
}

/// The rules after `changes`, with waits that fit their timeouts.
/// Explains the result in `edits`.
fn final_rules(
    target: &Target<'_>,
    plans: &[RulePlan<'_>],
    mut changes: Vec<Change>,
    edits: &mut Edits,
) -> Result<Document, InputError> {
    let old_rules = target.guard.and_then(Guard::config).map(|old| old.rules).unwrap_or_default();
    for (index, RulePlan { rule, reach, retries, .. }) in plans.iter().enumerate() {
        // Safe retries that Envoy's file keeps stay, unless the new rules say otherwise.
        let was_kept = old_rules
            .iter()
            .any(|old| old.name == rule.name && old.unkeyed_retries == UnkeyedRetries::Keep);
        if was_kept && matches!(retries, Retries::Unsent) {
            changes.push(Change::set(format!("rules[{index}].unkeyed_retries"), "keep"));
        } else if let Some(choice) = retries.choice_for(rule) {
            edits.explain(choice);
        }

        let mut clusters = reach.routes.iter().flat_map(|route| target.gateway.clusters_of(route));
        if clusters.any(has_tls) {
            changes.extend(keep_key_for_provider(target, index, &old_rules, edits));
        }
    }

    let changed = rules::changed(&target.rules, &changes)?;
    let rules = fit_waits_to_timeouts(&target.config, &changed)?;
    if rules.text != changed.text {
        edits.gains.insert("retries that wait as long as the timeout");
    }
    rules::summary::explain(target, &rules, edits)?;
    Ok(rules)
}

/// A service behind TLS may be a provider, which needs `Idempotency-Key` also in a request without a
/// body. For a provider, `envoy-config` has written `derived`, which the user's rules then lack.
fn keep_key_for_provider(
    target: &Target<'_>,
    index: usize,
    old_rules: &[Rule],
    edits: &mut Edits,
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
            edits.explain(format!(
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
        edits.explain(format!(
            "Under the rule `{}`, a request without a body no longer has `Idempotency-Key`. If \
             your service is a provider that needs it, write `\"key\": {{ \"upstream\": \"derived\" }}`.",
            rule.name
        ));
    }
    None
}

/// Changes only the filter's configuration. `latchkey check` then judges the rest.
fn edit_rules_only(
    target: &Target<'_>,
    mut changes: Vec<Change>,
    request: &IntoRequest,
    neighbours: &Neighbours<'_>,
    edits: &mut Edits,
) -> Result<Option<Placed>, InputError> {
    let rules = target.config.rules.iter().enumerate();
    for (index, _) in rules.filter(|(_, rule)| rule.has_default_execute) {
        if let Some(cluster) = own_cluster(target.gateway, target.guard, &target.config) {
            changes.push(Change::set(format!("rules[{index}].execute.cluster"), cluster));
        } else if request.rules.is_some()
            && !obstacles::require_known_requests(target, &mut edits.refusals)
        {
            return Ok(None);
        }
    }

    edits.explain(format!(
        "You have set up Latchkey by hand in {}, so its filters and routes stay as they are.",
        target.listener()
    ));
    header::edit(target, request, neighbours.has_several_chains, edits);

    let rules = final_rules(target, &target.plan(request), changes, edits)?;
    let config = rules.config()?;
    // Envoy must not cut off a wait that we have raised.
    let mut new_and_old = config.rules.iter().zip(&target.config.rules);
    if !request.is_live
        && new_and_old.any(|(new, old)| new.on_conflict.wait_ms > old.on_conflict.wait_ms)
    {
        limits::edit(target, &config, &[], edits);
    }

    let wasm_file = match target.guard {
        Some(guard) => Some(filter::update(guard, &rules, request, edits)?),
        None => {
            let is_attached = false;
            filter::place(target, &rules, request, is_attached, edits)?
        }
    };
    Ok(wasm_file.map(|wasm_file| Placed {
        rules,
        wasm_file,
        new_listener: None,
        calls: Vec::new(),
        is_hand_written: true,
        lacks_routes: false,
    }))
}

/// Whether the `listener` of another target follows each edit of the target's routes.
fn has_same_table(target: &Target<'_>, listener: &InternalListener) -> bool {
    match (target.table(), &listener.table) {
        (Some(own), Some(other)) => target.gateway.is_written_once(&own, other),
        (own, other) => own == *other,
    }
}

/// The manager's internal listener, for the rules with these `reaches`. Static managers with the same
/// routes share one, so that they can also go on sharing their filters through an anchor.
fn listener(
    target: &Target<'_>,
    reaches: &[&Reach<'_>],
    neighbours: &Neighbours<'_>,
) -> Result<InternalListener, InputError> {
    let can_share = |other: &&InternalListener| {
        other.discovered_in.is_none()
            && target.discovered_in().is_none()
            && has_same_table(target, other)
    };
    for other in neighbours.listeners.iter().filter(can_share) {
        let listener = InternalListener::generate(target, &other.name, reaches)?;
        if listener.value == other.value && listener.cluster == other.cluster {
            return Ok(listener);
        }
    }

    let of_targets = neighbours.listeners.iter().map(|other| &other.name);
    let used: Vec<&str> = neighbours.kept.iter().chain(of_targets).map(String::as_str).collect();
    InternalListener::generate(target, &inner::name(target, &used), reaches)
}
