//! What `latchkey check` says about a file that `--into` would refuse, or would have to update.
//!
//! `envoy-config --into` adds Latchkey to an Envoy file, and generates an *internal listener* with
//! the user's routes, through which the filter calls upstreams. The functions here make
//! such a run in memory, and write nothing. A `Guard` is a Latchkey filter in the file, and a
//! *gain* is an improvement that another run would bring.

mod outdated;

use latchkey_core::config::{Config, Execute, RuleMode};

pub(super) use self::outdated::difference;
use self::outdated::outdated;
use super::file::FileEdits;
use super::fit::{Wanted, fit};
use super::obstacles::Obstacle;
use super::request::{IntoError, IntoRequest};
use super::target::Target;
use super::{file, inner, obstacles};
use crate::checks::ATTACHED;
use crate::execution::{filters, first_listener_conditions};
use crate::finding::{Finding, Findings};
use crate::input::Document;
use crate::lint::{Lint, Severity};
use crate::planner;
use crate::read::{CARRIER_BEFORE, CARRIERS_BEFORE, Gateway, Guard, Inner, RULE, Route};
use crate::rules::{execute_cluster, is_direct};
use crate::source::{Kind, Source};

const RUN_AGAIN: &str =
    "run `latchkey envoy-config --into` with this file again, and add `--write`";

/// [`RUN_AGAIN`] for the `/config_dump` of a running Envoy.
const RUN_AND_LOAD: &str = "run `latchkey envoy-config --into` with Envoy's files again, add \
                            `--write`, and take the next step that it prints";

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
        if let Err(IntoError::Refused(refusals)) = fit(&copy, &copy, &request, Wanted::Errors) {
            let is_after_switch = false;
            add_refusals(&refusals, is_after_switch, found);
        }
    }

    for guard in &guards {
        let embedded =
            guard.embedded().map(|(_, text)| Document { name: source.file().name.clone(), text });
        let Some(rules) = rules.cloned().or(embedded) else { continue };
        let Ok(config) = rules.config() else { continue };
        let is_after_switch = config.rules.iter().all(|rule| rule.mode == RuleMode::Observe);
        let mut refusals = Findings::default();
        let target = Target { gateway, manager: guard.manager, guard: Some(guard), rules, config };
        check_existing(&target, &mut refusals);
        add_refusals(&refusals, is_after_switch, found);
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

/// How the rules in Envoy's file compare with the user's file of rules.
pub(crate) enum RulesCopy {
    /// They are the same, apart from the fields that `--into` fills in.
    Current,
    Outdated,
    /// `--into` refuses Envoy's file, so they cannot be compared.
    Unknown,
}

pub(crate) fn compare_rules(source: &Source, rules: &Document) -> RulesCopy {
    // Both sides pass `--into`, so a field that `--into` fills in is no difference.
    let configs_with = |rules: Option<Document>| {
        let copy = source.clone();
        let (_, new) =
            fit(&copy, &copy, &IntoRequest::for_same_listeners(rules), Wanted::Errors).ok()?;
        Some(configs(&new))
    };
    let Some(present) = configs_with(None) else { return RulesCopy::Unknown };
    let is_current = configs_with(Some(rules.clone())) == Some(present);
    if is_current { RulesCopy::Current } else { RulesCopy::Outdated }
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
    let envoy = &source.file().name;
    if source.stubs.is_empty() {
        format!("latchkey envoy-config --into {envoy} --config {} --write", rules.name)
    } else if source.kind() == Kind::Dump {
        format!("latchkey apply {}", rules.name)
    } else {
        format!("latchkey apply {} --into {envoy}", rules.name)
    }
}

/// Notes what another run of `--into` would improve.
fn note_gains(source: &Source, found: &mut Findings) {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let request = IntoRequest::for_same_listeners(None);
    let Ok(FileEdits { edits, .. }) = file::edit(&gateway, source, &request, None) else { return };
    if !edits.gains.is_empty() {
        let what = format!("this file would gain {}", Vec::from_iter(edits.gains).join(", and "));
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

/// Adds to `refusals` the obstacles for a filter that is already in the file. Most concern only
/// *detached* rules, whose requests the filter sends upstream itself.
fn check_existing(target: &Target<'_>, refusals: &mut Findings) {
    check_stale_route(target, refusals);
    check_certificates(target, refusals);

    // `--into` generates nothing for a setup by hand, or without a bootstrap.
    if target.is_hand_written() || target.gateway.bootstrap.is_none() {
        return;
    }

    let mut name = None;
    for rule in target.config.rules.iter().filter(|rule| rule.execute != Execute::Attached) {
        let reach = target.reach(rule);
        refuse_in_files(obstacles::of_reach(target, &reach), target, refusals);

        let Some((cluster, _)) = execute_cluster(rule) else { continue };
        name.get_or_insert(cluster);
        if let Inner::Managers(inner) = target.gateway.inner(cluster)
            && inner.iter().any(|inner| inner.restores_context())
        {
            // Both listeners match the same routes, so each draws its own `runtime_fraction`.
            refuse_in_files(obstacles::of_chance(&reach), target, refusals);
        }
    }

    if let Some(name) = name {
        check_internal_listener(target, name, refusals);
    }
}

/// Adds a refusal if the internal listener `name` no longer has the target's routes.
fn check_internal_listener(target: &Target<'_>, name: &str, refusals: &mut Findings) {
    refuse_in_files(Vec::from_iter(inner::unseen_routes(target)), target, refusals);
    let Some(path) = outdated(target, name) else { return };

    let what =
        format!("the listener `{name}` no longer follows the routes of {}", target.listener());
    let instead = if target.gateway.is_dump { RUN_AND_LOAD } else { RUN_AGAIN };
    refusals.add(Lint::InnerRouteDiffers, target.gateway.place(&path, None), &what, instead);
}

/// Adds refusals, unless the document is a dump. A control plane adds many fields that
/// `--into` does not know, and they prove no fault.
fn refuse_in_files(obstacles: Vec<Obstacle>, target: &Target<'_>, refusals: &mut Findings) {
    if target.gateway.is_dump {
        return;
    }
    for obstacle in obstacles {
        obstacle.refuse(target, refusals);
    }
}

/// Adds a refusal if a route that RDS delivers in the future could let a client forge its certificate's name.
fn check_certificates(target: &Target<'_>, refusals: &mut Findings) {
    if !target.scope().may_get_certificate_routes() {
        return;
    }
    let written = target.rules.json();
    let mut rules = target.config.rules.iter().enumerate();
    let undecided = rules.find(|(index, _)| planner::may_attach(&written["rules"][*index]));
    let Some((_, rule)) = undecided else { return };

    let what = format!(
        "if a later route sets a header from the client's certificate, the rule `{}` sends the \
         client's own value instead",
        rule.name
    );
    let instead = format!(
        "{ATTACHED}. `latchkey envoy-config` chooses that mode if you run it again. If no route \
         will ever read a certificate, write `\"mode\": \"detached\"`"
    );
    let place = target.place(&target.manager.chain.path_of("transport_socket"));
    refusals.add(Lint::ExecutionDiffers, place, &what, &instead);
}

/// Adds a refusal if a filter may make Envoy choose another route than the one that
/// Latchkey reads.
fn check_stale_route(target: &Target<'_>, refusals: &mut Findings) {
    let manager = target.manager;
    let Some(guard) = target.guard else { return };
    // Only the user's last filter before Latchkey matters. If an earlier one discards the route,
    // Envoy chooses it again as soon as the next filter reads the route's settings. The carriers are
    // our own filters, which save values for the internal listener.
    let mut before = guard.before().iter();
    let Some(last) = before.rfind(|filter| !CARRIERS_BEFORE.contains(&filter.name())) else {
        return;
    };
    let Some(routes) = target.gateway.all_routes(manager) else { return };

    let can_change =
        routes.len() > 1 && (routes.iter().any(has_conditions) || manager.rewrites_path(last));
    // Latchkey reads the route for its cluster, for the name of a rule, or for values to carry.
    let reads_route = target.config.rules.iter().any(is_direct)
        || routes.iter().any(|route| route.node.text(RULE).is_some())
        || guard.before().iter().any(|filter| filter.name() == CARRIER_BEFORE);

    if can_change && reads_route && filters::may_discard_route(manager, last) {
        let what = format!(
            "`{}` can change the route, and Latchkey would still use the earlier one",
            last.name()
        );
        refusals.add(Lint::ExecutionDiffers, target.place(last.node.path()), &what, RUN_AGAIN);
    }
}

/// Whether the route matches by something that a filter can change, apart from path and method.
fn has_conditions(route: &Route<'_>) -> bool {
    let mut headers = route.node.items("match.headers").into_iter();
    headers.any(|header| header.text("name") != Some(":method"))
        || !first_listener_conditions(&route.node).is_empty()
}
