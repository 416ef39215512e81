//! `envoy-config --into`: builds the Latchkey filter, and puts it before the router.
//!
//! A `Guard` is a Latchkey filter that the file already has. A filter is *attached* if it passes
//! requests on to the later filters, and does not send them upstream itself.
//!
//! Each index refers to the list in the user's file. Filters that are inserted before the same
//! index keep the order in which they were added.

use std::collections::BTreeSet;

use latchkey_core::config::Config;
use serde_json::{Value, json};

use super::edits::Edits;
use super::request::IntoRequest;
use super::target::Target;
use crate::edit::Change;
use crate::execution::filters;
use crate::input::{Document, InputError};
use crate::read::{Filter, Guard, Manager, ROUTE_REFRESHER};

const FILE: &str = "latchkey_plugin.wasm";
/// The JSON pointer to the Wasm plugin within an item of `http_filters`.
const PLUGIN: &str = "/typed_config/config";
const FILE_FIELD: &str = "vm_config.code.local.filename";
const VARIABLES_FIELD: &str = "vm_config.environment_variables.host_env_keys";

const COMMENT: &str = "Latchkey guards the requests that match its rules.";

/// Ends the comment above the first of our filters.
const NEW_FILTERS: &str = "Add your own filters above this line.";

/// Puts the filter with these `rules` before the router. An existing filter is updated, and moved if
/// necessary. Returns the path of its WebAssembly file, or `None` if the manager has no filters.
pub(super) fn place(
    target: &Target<'_>,
    rules: &Document,
    request: &IntoRequest,
    is_attached: bool,
    edits: &mut Edits,
) -> Result<Option<String>, InputError> {
    let all = &target.manager.filters;
    let Some(list) = target.manager.node.get("http_filters") else { return Ok(None) };
    let router = all.len().saturating_sub(1);
    // `end` is the index before which a new or moved Latchkey filter goes. An attached filter goes
    // before those that translate or sign requests, so that it sees what the client has sent.
    let end = match filters::first_translator(target.manager) {
        Some(translator) if is_attached => translator,
        Some(_) | None => router,
    };
    let kept_at = kept_index(all, is_attached);
    if kept_at.is_none() {
        move_cors_before(list.path(), all, end, edits);
    }

    let refresher = route_refresher(target.manager);
    let comment =
        if refresher.is_none() { format!("{COMMENT} {NEW_FILTERS}") } else { COMMENT.to_owned() };
    put_refresher(list.path(), all, refresher, kept_at, end, edits);

    let filter = match (target.guard, kept_at) {
        (Some(guard), Some(_)) => return update(guard, rules, request, edits).map(Some),
        (Some(guard), None) => {
            let moved = &guard.filter().node;
            edits.change(Change::remove(moved.path()));
            edits.explain("Latchkey now comes after all your filters.".to_owned());
            moved.value().clone()
        }
        (None, _) => new_filter(target),
    };
    let (filter, file) = with_rules(filter, rules, request)?;
    edits.change(Change::insert(list.path(), end, filter).with_comment(comment));
    Ok(Some(file))
}

/// Moves the CORS filters that come after the index `end` before it. Otherwise browsers could not
/// read Latchkey's replays.
fn move_cors_before(list: &str, all: &[Filter<'_>], end: usize, edits: &mut Edits) {
    for cors in all[end..].iter().filter(|filter| filter.kind == "Cors") {
        edits.change(Change::remove(cors.node.path()));
        edits.change(Change::insert(list, end, cors.node.value().clone()));
        edits.explain(format!("The filter `{}` now comes before Latchkey.", cors.name()));
    }
}

/// The index of the existing Latchkey filter, if it can stay there.
fn kept_index(all: &[Filter<'_>], is_attached: bool) -> Option<usize> {
    let index = all.iter().position(|filter| filter.our_plugin().is_some())?;
    // An attached filter bypasses no later filter, so it stays where the user has put it.
    if is_attached {
        return Some(index);
    }

    let is_last = all[index + 1..].iter().all(|filter| filter.is_carrier() || filter.is_router());
    // A move rewrites the filter's fields, which fails if they are spelled like `typedConfig`.
    let can_move = all[index].node.value().pointer(PLUGIN).is_some();
    (is_last || !can_move).then_some(index)
}

/// A filter that only makes Envoy choose the route again. `None` unless one of the user's filters
/// may have discarded the route.
///
/// Envoy chooses a discarded route again only when a filter looks up its per-route configuration.
/// A Wasm filter never does, so Latchkey would call the old route's cluster. A `header_mutation`
/// does, so an empty one goes before Latchkey.
fn route_refresher(manager: &Manager<'_>) -> Option<Value> {
    let kind =
        "type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation";
    let is_needed =
        filters::of_user(manager).any(|filter| filters::may_discard_route(manager, filter));
    is_needed.then(|| json!({ "name": ROUTE_REFRESHER, "typed_config": { "@type": kind } }))
}

/// Puts the `refresher`, if one is needed, directly before Latchkey. That stays at the index `kept_at`,
/// or goes before the index `end`. Removes our other filters around Latchkey.
fn put_refresher(
    list: &str,
    all: &[Filter<'_>],
    refresher: Option<Value>,
    kept_at: Option<usize>,
    end: usize,
    edits: &mut Edits,
) {
    let mut missing = refresher;
    for (index, old) in all.iter().enumerate().filter(|(_, filter)| filter.is_carrier()) {
        let is_in_place = old.name() == ROUTE_REFRESHER && kept_at == Some(index + 1);
        edits.change(match missing.take_if(|_| is_in_place) {
            Some(refresher) => Change::set(old.node.path(), refresher),
            None => Change::remove(old.node.path()),
        });
    }

    if let Some(refresher) = missing {
        let comment = format!("Latchkey makes Envoy choose the route again. {NEW_FILTERS}");
        edits.change(Change::insert(list, kept_at.unwrap_or(end), refresher).with_comment(comment));
    }
}

/// Gives a filter that stays in its place the new rules. Returns the path of its WebAssembly file.
pub(super) fn update(
    guard: &Guard<'_>,
    rules: &Document,
    request: &IntoRequest,
    edits: &mut Edits,
) -> Result<String, InputError> {
    let plugin = &guard.plugin;
    let config = rules.config()?;
    if guard.filter().our_rules() != Some(rules.json()) {
        edits.change(Change::set(plugin.path_of("configuration"), configuration(rules)));
    }

    let passed = plugin.texts(VARIABLES_FIELD);
    let set = plugin.entries("vm_config.environment_variables.key_values");
    for name in variables(&config) {
        if !passed.contains(&name) && set.iter().all(|(other, _)| *other != name) {
            edits.change(Change::append(plugin.path_of(VARIABLES_FIELD), name.into()));
        }
    }

    let old_file = plugin.text(FILE_FIELD);
    if let Some(file) = &request.filter
        && old_file.is_some()
    {
        edits.change(Change::set(plugin.path_of(FILE_FIELD), file.as_str()));
    }
    Ok(request.filter.as_deref().or(old_file).unwrap_or(FILE).to_owned())
}

/// Gives `filter` the `rules`, their variables, and the requested WebAssembly file. Also returns that
/// file's path.
fn with_rules(
    mut filter: Value,
    rules: &Document,
    request: &IntoRequest,
) -> Result<(Value, String), InputError> {
    let config = rules.config()?;
    let mut file = None;
    if let Some(plugin) = filter.pointer_mut(PLUGIN).filter(|plugin| plugin.is_object()) {
        plugin["configuration"] = configuration(rules);
        if let Some(passed) = plugin.pointer_mut("/vm_config/environment_variables/host_env_keys") {
            *passed = variables(&config).into_iter().collect();
        }
        if let Some(name) = plugin.pointer_mut("/vm_config/code/local/filename") {
            if let Some(requested) = &request.filter {
                *name = requested.as_str().into();
            }
            file = name.as_str().map(str::to_owned);
        }
    }

    Ok((filter, file.unwrap_or_else(|| FILE.to_owned())))
}

/// A filter without its rules. It has the same VM as the file's other Latchkey filters.
fn new_filter(target: &Target<'_>) -> Value {
    let guards = target.gateway.guards();
    let file = guards.iter().find_map(|guard| guard.plugin.text(FILE_FIELD)).unwrap_or(FILE);
    json!({
        "name": "latchkey",
        "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm",
            "config": {
                "name": "latchkey",
                "root_id": "latchkey",
                "allow_on_headers_stop_iteration": true,
                "failure_policy": "FAIL_RELOAD",
                "vm_config": {
                    "vm_id": "latchkey",
                    "runtime": "envoy.wasm.runtime.v8",
                    "code": { "local": { "filename": file } },
                    "environment_variables": { "host_env_keys": [] },
                },
            },
        },
    })
}

pub(super) fn configuration(rules: &Document) -> Value {
    let text = format!("{}\n", rules.text.trim());
    json!({ "@type": "type.googleapis.com/google.protobuf.StringValue", "value": text })
}

/// The environment variables that the filter reads.
fn variables(config: &Config) -> BTreeSet<&str> {
    let secrets = config.secrets.iter().map(|secret| secret.env.as_str());
    secrets.chain(config.state.token_env.as_deref()).collect()
}
