//! What `latchkey check` says about a file that `--into` would refuse, or would have to update.
//!
//! `envoy-config --into` adds Latchkey to an Envoy file, and generates an *internal listener* with
//! copies of the user's routes, through which the filter calls upstreams. The functions here plan
//! such a run in memory, and write nothing. A `Guard` is a Latchkey filter in the file, and a
//! *gain* is an improvement that another run would bring.

use latchkey_core::config::{Config, Execute, RuleMode};
use serde_json::Value;

use super::fit::fit;
use super::inner::{self, Listener, Monitoring, ejection};
use super::plan::{Plan, Target};
use super::reach::Reach;
use super::request::{IntoError, IntoRequest};
use super::{filters, listeners, manager, obstacles};
use crate::execution::first_listener_conditions;
use crate::finding::{Finding, Findings};
use crate::input::Document;
use crate::lint::{Lint, Severity};
use crate::node::Node;
use crate::read::{CARRIER_AFTER, CARRIER_BEFORE, Gateway, Guard, Inner, RULE, Route};
use crate::rules::{execute_cluster, is_direct};
use crate::source::Source;

const RUN_AGAIN: &str =
    "run `latchkey envoy-config --into` with this file again, and add `--write`";

/// Adds to `found` why `--into` would refuse the file, or what it would improve. `rules` is the
/// filter's configuration, if it has a file of its own.
pub(crate) fn check<'a>(
    gateway: &'a Gateway<'a>,
    source: &Source,
    rules: Option<&Document>,
    found: &mut Findings,
) {
    let guards = gateway.guards();
    if guards.is_empty() && gateway.discovered().is_empty() && rules.is_some() {
        let request = IntoRequest { rules: rules.cloned(), ..IntoRequest::default() };
        // `fit` clears a source's list of unreadable values, which the caller has yet to report. So
        // it gets a clone.
        let copy = source.clone();
        if let Err(IntoError::Refused(refusals)) = fit(&copy, &copy, &request) {
            let is_after_switch = false;
            add_refusals(&refusals, is_after_switch, found);
        }
    }

    let has_rules_file = rules.is_some();
    for guard in &guards {
        let embedded =
            guard.embedded().map(|(_, text)| Document { name: source.file().name.clone(), text });
        let Some(rules) = rules.cloned().or(embedded) else { continue };
        let Ok(config) = rules.config() else { continue };
        let is_after_switch = config.rules.iter().all(|rule| rule.mode == RuleMode::Observe);
        let mut plan = Plan::default();
        let target = Target {
            gateway,
            manager: guard.manager,
            guard: Some(guard),
            rules,
            config,
            has_rules_file,
        };
        check_existing(&target, &mut plan);
        add_refusals(&plan.refusals, is_after_switch, found);
    }

    // Errors come first, and `--into` would refuse most of them.
    if !guards.is_empty()
        && !gateway.is_dump
        && found.all().iter().all(|finding| finding.lint.severity() != Severity::Error)
    {
        note_gains(&source.clone(), found);
    }
}

/// Whether each Latchkey filter in the file has exactly this configuration.
pub(crate) fn has_exact_copy(source: &Source, config: &Config) -> bool {
    configs(&source.clone()).iter().all(|embedded| embedded == config)
}

/// Whether `--into` has brought `rules` into the file. `None` if it refuses the file.
pub(crate) fn has_rules(source: &Source, rules: &Document) -> Option<bool> {
    // Both sides pass `--into`, so a field that an earlier release did not fill in is no
    // difference.
    let configs_with = |rules: Option<Document>| {
        let copy = source.clone();
        let (_, new) = fit(&copy, &copy, &IntoRequest { rules, ..IntoRequest::default() }).ok()?;
        Some(configs(&new))
    };
    let present = configs_with(None)?;
    Some(configs_with(Some(rules.clone())) == Some(present))
}

fn configs(source: &Source) -> Vec<Config> {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    gateway.guards().iter().filter_map(Guard::config).collect()
}

/// The finding that Envoy's file has other rules than the file `rules`.
pub(crate) fn rules_outdated(source: &Source, rules: &Document) -> Finding {
    let envoy = &source.file().name;
    let what = format!("{envoy} is out of date: it has other rules than {}", rules.name);
    Finding::new(Lint::RulesOutdated, rules.places()(""), what, apply_command(source, rules))
}

fn apply_command(source: &Source, rules: &Document) -> String {
    format!("latchkey envoy-config --into {} --config {} --write", source.file().name, rules.name)
}

/// Adds a note if outlier detection ignores a timeout that the user has chosen for a rule.
///
/// In Envoy's file, a rule's timeout that equals its route's looks as if `--into` had copied it.
/// Only the user's own `rules` show that it was chosen, so [`note_gains`] misses it.
pub(crate) fn note_chosen_timeouts(source: &Source, rules: &Document, found: &mut Findings) {
    let source = source.clone();
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let request = IntoRequest { rules: Some(rules.clone()), ..IntoRequest::default() };
    let Ok(plan) = listeners::plan(&gateway, &source, &request, None) else { return };

    if plan.gains.contains(ejection::GAIN) {
        let what = format!("this file would gain {}", ejection::GAIN);
        found.add(Lint::FileOutdated, gateway.place("", None), what, apply_command(&source, rules));
    }
}

/// Notes what another run of `--into` would improve.
fn note_gains(source: &Source, found: &mut Findings) {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let Ok(plan) = listeners::plan(&gateway, source, &IntoRequest::default(), None) else { return };
    if plan.refusals.all().is_empty() && !plan.gains.is_empty() {
        let what = format!("this file would gain {}", Vec::from_iter(plan.gains).join(", and "));
        found.add(Lint::FileOutdated, gateway.place("", None), what, RUN_AGAIN);
    }
}

/// Adds the refusals for which no other check has an error at the same place. `is_after_switch`
/// says that they only matter once the rules switch from observing to enforcing.
fn add_refusals(refusals: &Findings, is_after_switch: bool, found: &mut Findings) {
    let errors = found.all().iter().filter(|finding| finding.lint.severity() == Severity::Error);
    let known: Vec<String> = errors
        .filter(|finding| !finding.place.path.is_empty())
        .map(|finding| finding.place.path.clone())
        .collect();
    for refusal in refusals.all().iter().filter(|refusal| !known.contains(&refusal.place.path)) {
        found.push(Finding { is_after_switch, ..refusal.clone() });
    }
}

/// Adds to `plan` the obstacles for a filter that is already in the file, if its rules are
/// *detached*: the filter sends their requests upstream itself.
fn check_existing(target: &Target<'_>, plan: &mut Plan) {
    check_stale_route(target, plan);

    // `--into` generates nothing for a setup by hand, or for a bootstrap within a dump.
    let is_bootstrap_file =
        target.gateway.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.path().is_empty());
    if manager::is_hand_written(target) || !is_bootstrap_file {
        return;
    }

    let mut name = None;
    let mut reaches = Vec::new();
    for rule in target.config.rules.iter().filter(|rule| rule.execute != Execute::Attached) {
        let reach = Reach::of(target, rule);
        for obstacle in obstacles::of_reach(target, &reach) {
            obstacle.refuse(target, plan);
        }
        if let Some((cluster, _)) = execute_cluster(rule) {
            name = Some(cluster);
            reaches.push(reach);
        }
    }

    if let Some(name) = name {
        let reaches: Vec<_> = reaches.iter().collect();
        check_internal_listener(target, name, &reaches, plan);
    }
}

/// Adds to `plan` the obstacles for the internal listener `name`, and a refusal if the file's
/// listener no longer follows the routes in `reaches`.
fn check_internal_listener(
    target: &Target<'_>,
    name: &str,
    reaches: &[&Reach<'_>],
    plan: &mut Plan,
) {
    let Ok(mut wanted) = Listener::build(target, name, reaches, Monitoring::ByRoutes) else {
        return;
    };
    for obstacle in wanted.obstacles.drain(..) {
        obstacle.refuse(target, plan);
    }

    let Some(path) = outdated(target, &wanted) else { return };
    // A listener that only lacks the monitoring is safe, and `note_gains` reports it.
    let Ok(unmonitored) = Listener::build(target, name, reaches, Monitoring::Off) else { return };
    if outdated(target, &unmonitored).is_none() {
        return;
    }

    let what = format!(
        "the listener `{}` no longer follows the routes of {}",
        wanted.name,
        target.listener()
    );
    plan.refuse(Lint::InnerRouteDiffers, target.gateway.place(&path, None), &what, RUN_AGAIN);
}

/// Adds a refusal to `plan` if a filter may make Envoy choose another route than the one that
/// Latchkey reads.
fn check_stale_route(target: &Target<'_>, plan: &mut Plan) {
    let manager = target.manager;
    let Some(guard) = target.guard else { return };
    // Only the last filter before Latchkey and its carrier matters. After an earlier filter has
    // discarded the route, nearly any next filter makes Envoy choose it again.
    let Some(last) = guard.before().iter().rfind(|filter| filter.name() != CARRIER_BEFORE) else {
        return;
    };
    let Some(routes) = target.gateway.all_routes(manager) else { return };

    let can_change =
        routes.len() > 1 && (routes.iter().any(has_conditions) || manager.rewrites_path(last));
    let reads_route = target.config.rules.iter().any(is_direct)
        || routes.iter().any(|route| route.node.text(RULE).is_some())
        || guard.before().iter().any(|filter| filter.name() == CARRIER_BEFORE);

    if can_change && reads_route && filters::may_discard_route(manager, last) {
        let what = format!(
            "`{}` can change the route, and Latchkey would still use the earlier one",
            last.name()
        );
        plan.refuse(Lint::ExecutionDiffers, target.place(last.node.path()), &what, RUN_AGAIN);
    }
}

/// Whether the route matches by something that a filter can change, apart from path and method.
fn has_conditions(route: &Route<'_>) -> bool {
    let mut headers = route.node.items("match.headers").into_iter();
    headers.any(|header| header.text("name") != Some(":method"))
        || !first_listener_conditions(&route.node).is_empty()
}

/// The path at which the file's internal listener or its helper filters differ from the `wanted`
/// ones. `None` if they are equal, or if the file has no such generated listener.
fn outdated(target: &Target<'_>, wanted: &Listener) -> Option<String> {
    let Inner::Managers(managers) = target.gateway.inner(&wanted.name) else { return None };
    let actual = managers.first().filter(|manager| inner::is_generated(&manager.listener))?;
    let mut listener = wanted.value.clone();
    ejection::allow_longer_times(&mut listener, actual.listener.value());

    let routes = &listener["filter_chains"][0]["filters"][0]["typed_config"]["route_config"];
    if let Some(path) = difference(&actual.node.get("route_config")?, routes) {
        return Some(path);
    }
    if let Some(change) = wanted.changes.first() {
        return Some(change.path.clone());
    }

    for (name, carrier) in
        [(CARRIER_BEFORE, &wanted.carriers.before), (CARRIER_AFTER, &wanted.carriers.after)]
    {
        let present = target.manager.filters.iter().find(|filter| filter.name() == name);
        if present.map(|filter| filter.node.value()) != carrier.as_ref() {
            return Some(target.manager.node.path_of("http_filters"));
        }
    }
    None
}

/// The path of the first difference.
fn difference(actual: &Node<'_>, wanted: &Value) -> Option<String> {
    if actual.value() == wanted {
        return None;
    }
    let within = match wanted {
        Value::Object(fields) => fields.iter().find_map(|(name, wanted)| match actual.get(name) {
            Some(field) => difference(&field, wanted),
            None => Some(actual.path_of(name)),
        }),
        Value::Array(items) => {
            actual.list().iter().zip(items).find_map(|(item, wanted)| difference(item, wanted))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    };
    within.or_else(|| Some(actual.path().to_owned()))
}
