//! `envoy-config --into`: chooses the listeners that get the Latchkey filter, and plans the edits
//! for the whole file.
//!
//! A `Target` is an HTTP connection manager that gets the filter, and a `Guard` is a Latchkey
//! filter that the file already has.

use std::collections::BTreeSet;

use super::plan::{Plan, Target};
use super::reach::Reach;
use super::request::IntoRequest;
use super::{clusters, filters, limits, manager, obstacles, resources, rules};
use crate::edit::Change;
use crate::finding::Place;
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::read::{Gateway, Guard, Manager, is_generated};
use crate::source::{Kind, Source};

/// Where a guarded filter chain lists the listeners that stay without Latchkey.
const LEFT_OUT: &str = "metadata.filter_metadata.latchkey.left_out";

/// Returns all edits for the request, or the reasons to refuse it.
///
/// `listening_max` limits the calls that wait for a late response, in the filters whose
/// configuration does not set this limit.
pub(super) fn plan<'a>(
    gateway: &'a Gateway<'a>,
    source: &Source,
    request: &IntoRequest,
    listening_max: Option<u64>,
) -> Result<Plan, InputError> {
    let mut plan = Plan::default();
    let guards = gateway.guards();
    if !is_editable(gateway, source, &mut plan)? {
        return Ok(plan);
    }

    let mut targets = targets(gateway, &guards, source.file(), request, &mut plan)?;
    if let Some(listening_max) = listening_max {
        for target in &mut targets {
            limits::lower_listening(target, listening_max, &mut plan)?;
        }
    }

    let others = unguarded_listeners(&targets, &guards);
    if request.listener.is_none() {
        warn_of(&others, &mut plan);
    }
    note_left_out(&targets, &guards, &others, &mut plan);
    plan.unguarded_listeners = others.iter().map(Target::listener).collect();
    plan.unguarded_listeners.dedup();
    for added in targets.iter().filter(|target| target.guard.is_none() && !guards.is_empty()) {
        plan.explain(format!("Latchkey now guards {} too.", added.listener()));
    }

    plan.has_several_chains = targets.len() > 1;
    let listener = |target: &Target<'_>| target.manager.listener.path().to_owned();
    if targets.iter().any(|target| listener(target) != listener(&targets[0])) {
        plan.other_way_out = ". If this listener needs no guard, name another with `--listener`";
    }

    // These filters stay as they are, and keep the internal listeners that they call.
    let is_target = |guard: &Guard<'_>| {
        targets.iter().any(|target| std::ptr::eq(target.manager, guard.manager))
    };
    let others = guards.iter().filter(|guard| !is_target(guard));
    plan.has_other_filters = others.clone().next().is_some();
    let kept: Vec<String> = others.flat_map(rules::execute_clusters).collect();

    for target in &targets {
        manager::plan(target, request, &kept, &mut plan)?;
    }

    clusters::plan_marks(gateway, &mut plan);
    clusters::delay_health_checks(gateway, &mut plan);
    resources::plan(gateway, request, &kept, &mut plan)?;
    Ok(plan)
}

/// The managers that route a rule's requests, but get no filter.
fn unguarded_listeners<'a>(targets: &[Target<'a>], guards: &[Guard<'a>]) -> Vec<Target<'a>> {
    let Some(first) = targets.first() else { return Vec::new() };
    let guarded = targets.iter().map(|it| it.manager).chain(guards.iter().map(|it| it.manager));

    let mut unguarded = Vec::new();
    for manager in &first.gateway.managers {
        let is_guarded = guarded.clone().any(|other| std::ptr::eq(other, manager));
        if is_guarded || manager.listener.get("internal_listener").is_some() {
            continue;
        }

        let (rules, config) = (first.rules.clone(), first.config.clone());
        let other = Target { manager, guard: None, rules, config, ..*first };
        if is_reached(&other) {
            unguarded.push(other);
        }
    }
    unguarded
}

fn warn_of(unguarded: &[Target<'_>], plan: &mut Plan) {
    for other in unguarded {
        let remedy = match other.manager.listener_name() {
            "" => "give it a `name`, and run this again".to_owned(),
            name => format!("run this once with `--listener {name}`"),
        };
        plan.warnings.insert(format!(
            "warning: {} has no Latchkey, so retries through it run again. To guard it, {remedy}.",
            other.listener()
        ));
    }
}

/// Notes in the file which listeners the user has left out, so that a later run can tell them from
/// new ones.
fn note_left_out(
    targets: &[Target<'_>],
    guards: &[Guard<'_>],
    unguarded: &[Target<'_>],
    plan: &mut Plan,
) {
    let names: BTreeSet<String> = unguarded.iter().map(|other| label(other.manager)).collect();
    let of_guards = guards.iter().map(|guard| &guard.manager.chain);
    for chain in targets.iter().map(|target| &target.manager.chain).chain(of_guards) {
        if names.is_empty() {
            plan.changes.extend(chain.at(LEFT_OUT).map(|list| Change::remove(list.path())));
        } else {
            plan.change(Change::set(chain.path_of(LEFT_OUT), Vec::from_iter(names.clone())));
        }
    }
}

/// The name of a manager's listener, or else its address.
fn label(manager: &Manager<'_>) -> String {
    match (manager.listener_name(), manager.listener.get("address")) {
        ("", Some(address)) => address.value().to_string(),
        (name, _) => name.to_owned(),
    }
}

/// # Errors
/// If the input is not of the kind that Envoy starts with.
pub(super) fn ensure_bootstrap(source: &Source) -> Result<(), InputError> {
    let name = &source.file().name;
    let reason = match source.kind() {
        Kind::Bootstrap => return Ok(()),
        Kind::Resources => format!(
            "this is a file for discovery, but Latchkey's cluster belongs in the file that Envoy \
             starts with. Pass both: `--into envoy.yaml --resources {name}`"
        ),
        Kind::Dump => {
            "this is Envoy's `/config_dump`, which no Envoy loads. Pass the file that Envoy starts \
             with"
                .to_owned()
        }
    };
    Err(InputError::whole(name, reason))
}

/// Whether the file has an HTTP listener. If it has none, this adds a refusal to `plan`.
fn is_editable(
    gateway: &Gateway<'_>,
    source: &Source,
    plan: &mut Plan,
) -> Result<bool, InputError> {
    ensure_bootstrap(source)?;

    let has_lds = gateway
        .bootstrap
        .iter()
        .any(|bootstrap| bootstrap.at("dynamic_resources.lds_config").is_some());
    let lacks_listeners = has_lds && !source.has_resource("Listener");
    if !gateway.managers.is_empty() {
        if lacks_listeners {
            let reason = "Listeners that come by LDS do not get Latchkey. If they are in a file, \
                          name it with `--resources`.";
            plan.explain(reason.to_owned());
        }
        return Ok(true);
    }

    let (path, what, instead) = if lacks_listeners {
        let what = "the listeners are not in this file, but come from elsewhere (LDS)";
        ("dynamic_resources", what, obstacles::DYNAMIC)
    } else {
        let what = "no listener has an HTTP connection manager";
        (
            "static_resources.listeners",
            what,
            "the file of the Envoy that handles your HTTP requests",
        )
    };

    let place = gateway.place(path, None);
    plan.refuse(
        Lint::CannotBeAdded,
        Place { line: place.line.or(Some(1)), ..place },
        what,
        instead,
    );
    Ok(false)
}

/// The managers that get the filter, each with its rules: the candidates that have it already, or
/// that route a rule's requests. If there are none, this adds a refusal to `plan`.
fn targets<'a>(
    gateway: &'a Gateway<'a>,
    guards: &'a [Guard<'a>],
    envoy: &Document,
    request: &IntoRequest,
    plan: &mut Plan,
) -> Result<Vec<Target<'a>>, InputError> {
    let candidates = candidates(gateway, guards, envoy, request)?;
    let is_candidate = |guard: &&Guard<'_>| {
        candidates.iter().any(|candidate| std::ptr::eq(*candidate, guard.manager))
    };
    rules::ensure_removable(guards.iter().filter(is_candidate), envoy, request)?;

    let mut targets = Vec::new();
    let mut unreached = None;
    for manager in candidates {
        let guard = guards.iter().find(|guard| std::ptr::eq(guard.manager, manager));
        let rules = rules::for_manager(guard, guards, envoy, request)?;
        let target = Target { gateway, manager, guard, config: rules.config()?, rules };
        if guard.is_some() || is_reached(&target) {
            targets.push(target);
        } else {
            unreached.get_or_insert(target);
        }
    }

    if targets.is_empty()
        && let Some(target) = unreached
    {
        refuse_unreached(&target, plan);
    }
    Ok(targets)
}

fn refuse_unreached(target: &Target<'_>, plan: &mut Plan) {
    let place = target.place(&target.manager.node.path_of("route_config"));
    let paths = target.config.rules.iter().map(rules::paths_of).collect::<Vec<_>>().join(" or ");
    let what = format!("no route in this file sends requests for {paths} to a cluster");
    let instead = "the paths that your clients call, before any rewrite";
    plan.refuse(Lint::CannotBeAdded, place, &what, instead);
}

/// The managers that the user may mean.
fn candidates<'a>(
    gateway: &'a Gateway<'a>,
    guards: &[Guard<'a>],
    envoy: &Document,
    request: &IntoRequest,
) -> Result<Vec<&'a Manager<'a>>, InputError> {
    let own = gateway.managers.iter().filter(|manager| !is_generated(&manager.listener));
    if let Some(name) = &request.listener {
        let named: Vec<_> = own.clone().filter(|manager| manager.listener_name() == name).collect();
        if named.is_empty() {
            let mut names: Vec<_> =
                own.map(|manager| format!("`{}`", manager.listener_name())).collect();
            names.dedup();
            let reason =
                format!("no HTTP listener is named `{name}`. Choose from {}", names.join(", "));
            return Err(InputError::whole(&envoy.name, reason));
        }
        return Ok(named);
    }

    let has_latchkey = |manager: &Manager<'_>| {
        guards.iter().any(|guard| guard.manager.listener.path() == manager.listener.path())
    };
    let is_new = |manager: &Manager<'_>| {
        let mut left_out = guards.iter().flat_map(|guard| guard.manager.chain.texts(LEFT_OUT));
        !request.keeps_listeners
            && manager.listener.get("internal_listener").is_none()
            && !left_out.any(|other| other == label(manager))
    };
    if !guards.is_empty() {
        return Ok(own.filter(|manager| has_latchkey(manager) || is_new(manager)).collect());
    }

    // Requests reach an internal listener through another one, which gets Latchkey.
    let (internal, outer): (Vec<_>, Vec<_>) =
        own.partition(|manager| manager.listener.get("internal_listener").is_some());
    Ok(if outer.is_empty() { internal } else { outer })
}

/// Whether the manager may send a rule's requests to a service. One that only redirects needs no
/// filter.
fn is_reached(target: &Target<'_>) -> bool {
    let manager = target.manager;
    if target.lacks_routes()
        || filters::unsupported_routes(manager).is_some()
        || filters::changes_paths(manager)
    {
        return true;
    }
    let mut reaches = target.config.rules.iter().map(|rule| Reach::of(target, rule));
    reaches.any(|reach| reach.routes.iter().any(|route| route.forwards()))
}
