//! `envoy-config --into`: chooses the listeners that get the Latchkey filter.
//!
//! A `Target` is an HTTP connection manager that gets the filter, and a `Guard` is a Latchkey
//! filter that the file already has.

use std::collections::BTreeSet;

use super::request::{IntoError, IntoRequest};
use super::target::Target;
use super::{obstacles, rules};
use crate::edit::Change;
use crate::execution::filters;
use crate::finding::{Findings, Place};
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::read::{Gateway, Guard, Manager, Route, is_generated};
use crate::source::{Kind, Source};

/// Where a guarded filter chain lists the listeners that stay without Latchkey.
const LEFT_OUT: &str = "metadata.filter_metadata.latchkey.left_out";

/// What happens to each connection manager of the file.
pub(super) struct Selection<'a> {
    pub(super) targets: Vec<Target<'a>>,
    /// The managers that route a rule's requests, but get no filter.
    pub(super) unguarded: Vec<Target<'a>>,
    /// The Latchkey filters that stay as they are, because their managers are no targets.
    pub(super) untouched: Vec<&'a Guard<'a>>,
}

/// Chooses among the managers of `gateway`, which has these `guards`.
///
/// # Errors
/// If the input is invalid, or no manager can get the filter.
pub(super) fn select<'a>(
    gateway: &'a Gateway<'a>,
    guards: &'a [Guard<'a>],
    source: &Source,
    request: &IntoRequest,
) -> Result<Selection<'a>, IntoError> {
    ensure_bootstrap(source)?;
    ensure_http_listener(gateway, source)?;

    let targets = targets(gateway, guards, source.file(), request)?;
    let unguarded = unguarded(&targets, guards);
    let is_target =
        |guard: &Guard<'_>| targets.iter().any(|target| is_same(target.manager, guard.manager));
    let untouched = guards.iter().filter(|guard| !is_target(guard)).collect();
    Ok(Selection { targets, unguarded, untouched })
}

impl Selection<'_> {
    pub(super) fn has_several_listeners(&self) -> bool {
        let listeners = self.targets.iter().map(|target| target.manager.listener.path());
        listeners.collect::<BTreeSet<_>>().len() > 1
    }

    /// A warning for each listener that stays unguarded.
    pub(super) fn warnings(&self) -> BTreeSet<String> {
        let mut warnings = BTreeSet::new();
        for other in &self.unguarded {
            let remedy = match other.manager.listener_name() {
                "" => "give it a `name`, and run this again".to_owned(),
                name => format!("run this once with `--listener {name}`"),
            };
            warnings.insert(format!(
                "warning: {} has no Latchkey, so retries through it run again. To guard it, {remedy}.",
                other.listener()
            ));
        }
        warnings
    }

    /// The changes that note in the file which listeners the user has left out, so that a later run
    /// can tell them from new ones.
    pub(super) fn left_out_changes(&self) -> Vec<Change> {
        let names: BTreeSet<String> =
            self.unguarded.iter().map(|other| label(other.manager)).collect();
        let of_targets = self.targets.iter().map(|target| &target.manager.chain);
        let of_untouched = self.untouched.iter().map(|guard| &guard.manager.chain);

        let mut changes = Vec::new();
        for chain in of_targets.chain(of_untouched) {
            if names.is_empty() {
                changes.extend(chain.at(LEFT_OUT).map(|list| Change::remove(list.path())));
            } else {
                changes.push(Change::set(chain.path_of(LEFT_OUT), Vec::from_iter(names.clone())));
            }
        }
        changes
    }
}

/// A manager's path in the files identifies it.
fn is_same(one: &Manager<'_>, other: &Manager<'_>) -> bool {
    one.node.path() == other.node.path()
}

fn unguarded<'a>(targets: &[Target<'a>], guards: &[Guard<'a>]) -> Vec<Target<'a>> {
    let Some(first) = targets.first() else { return Vec::new() };
    let guarded =
        targets.iter().map(|target| target.manager).chain(guards.iter().map(|guard| guard.manager));

    let mut unguarded = Vec::new();
    for manager in &first.gateway.managers {
        let is_guarded = guarded.clone().any(|other| is_same(other, manager));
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

/// Whether Envoy gets listeners by LDS that are not in the files.
pub(super) fn lacks_listeners(gateway: &Gateway<'_>, source: &Source) -> bool {
    let mut bootstrap = gateway.bootstrap.iter();
    let has_lds = bootstrap.any(|root| root.at("dynamic_resources.lds_config").is_some());
    has_lds && !source.has_resource("Listener")
}

fn ensure_http_listener(gateway: &Gateway<'_>, source: &Source) -> Result<(), IntoError> {
    if !gateway.managers.is_empty() {
        return Ok(());
    }

    let (path, what, instead) = if lacks_listeners(gateway, source) {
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
    Err(refusal(Place { line: place.line.or(Some(1)), ..place }, what, instead))
}

fn refusal(place: Place, what: &str, instead: &str) -> IntoError {
    let mut refusals = Findings::default();
    refusals.add(Lint::CannotBeAdded, place, what, instead);
    IntoError::Refused(Box::new(refusals))
}

/// The managers that get the filter, each with its rules: the candidates that have it already, or
/// that route a rule's requests.
fn targets<'a>(
    gateway: &'a Gateway<'a>,
    guards: &'a [Guard<'a>],
    envoy: &Document,
    request: &IntoRequest,
) -> Result<Vec<Target<'a>>, IntoError> {
    let candidates = candidates(gateway, guards, envoy, request)?;
    let is_candidate =
        |guard: &&Guard<'_>| candidates.iter().any(|candidate| is_same(candidate, guard.manager));
    rules::ensure_removable(guards.iter().filter(is_candidate), envoy, request)?;

    let mut targets = Vec::new();
    let mut unreached = None;
    for manager in candidates {
        let guard = guards.iter().find(|guard| is_same(guard.manager, manager));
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
        return Err(unreached_refusal(&target));
    }
    Ok(targets)
}

fn unreached_refusal(target: &Target<'_>) -> IntoError {
    let place = target.place(&target.manager.node.path_of("route_config"));
    let paths = target.config.rules.iter().map(rules::paths_of).collect::<Vec<_>>().join(" or ");
    let what = format!("no route in this file sends requests for {paths} to a cluster");
    let instead = "the paths that your clients call, before any rewrite";
    refusal(place, &what, instead)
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
    if target.scope().lacks_routes()
        || manager.unsupported_routes().is_some()
        || filters::changes_paths(manager)
    {
        return true;
    }
    let mut reaches = target.config.rules.iter().map(|rule| target.reach(rule));
    reaches.any(|reach| reach.routes.iter().any(Route::forwards))
}
