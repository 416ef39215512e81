//! `envoy-config --into`: puts together the edits for the whole file: those of each connection
//! manager, and then those of the clusters and listeners that the managers share.

use std::collections::BTreeSet;

use super::edits::Edits;
use super::listeners::{self, Selection};
use super::manager::{self, Neighbours, Placed};
use super::request::{IntoError, IntoRequest};
use super::{clusters, limits, resources};
use crate::checks::execute_clusters;
use crate::finding::{Finding, Findings};
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::read::Gateway;
use crate::source::Source;

const OTHER_LISTENER: &str = ". If this listener needs no guard, name another with `--listener`";

/// The edits for a request, and what the file has after them.
pub(super) struct FileEdits {
    pub(super) edits: Edits,
    /// The configuration of the first Latchkey filter.
    pub(super) rules: Document,
    /// The path of that filter's WebAssembly file.
    pub(super) wasm_file: String,
    /// The names of the internal listeners.
    pub(super) internal_listeners: Vec<String>,
    /// Sentences that each run repeats, because they are about a risk that lasts.
    pub(super) warnings: BTreeSet<String>,
    /// Whether some routes come by RDS, and are not in the files.
    pub(super) lacks_routes: bool,
    /// The end of each refusal's advice. Empty unless Latchkey goes into several listeners.
    pub(super) other_way_out: &'static str,
}

/// Returns all edits for the request.
///
/// `listening_max` limits the calls that wait for a late response, in the filters whose
/// configuration does not set this limit.
///
/// # Errors
/// If an input is invalid, or there are reasons to refuse the request.
pub(super) fn edit<'a>(
    gateway: &'a Gateway<'a>,
    source: &Source,
    request: &IntoRequest,
    listening_max: Option<u64>,
) -> Result<FileEdits, IntoError> {
    let guards = gateway.guards();
    let mut selection = listeners::select(gateway, &guards, source, request)?;

    let mut edits = Edits::default();
    if listeners::lacks_listeners(gateway, source) {
        let reason = "Listeners that come by LDS do not get Latchkey. If they are in a file, name it \
                      with `--resources`.";
        edits.explain(reason.to_owned());
    }
    for change in selection.left_out_changes() {
        edits.change(change);
    }
    for target in &mut selection.targets {
        if let Some(listening_max) = listening_max {
            limits::lower_listening(target, listening_max, &mut edits)?;
        }
        if target.guard.is_none() && !guards.is_empty() {
            edits.explain(format!("Latchkey now guards {} too.", target.listener()));
        }
    }

    let (placed, internal_listeners) = edit_targets(gateway, &selection, request, &mut edits)?;

    let other_way_out = if selection.has_several_listeners() { OTHER_LISTENER } else { "" };
    let first = match placed.first() {
        Some(first) if edits.refusals.all().is_empty() => first,
        Some(_) | None => return Err(refused(&edits.refusals, other_way_out)),
    };

    let has_chosen_listener = request.listener.is_some();
    Ok(FileEdits {
        edits,
        rules: first.rules.clone(),
        wasm_file: first.wasm_file.clone(),
        internal_listeners,
        warnings: if has_chosen_listener { BTreeSet::new() } else { selection.warnings() },
        lacks_routes: placed.iter().any(|filter| filter.lacks_routes),
        other_way_out,
    })
}

/// Edits each target, and then what the targets share. Returns their filters, and the names of
/// their internal listeners.
fn edit_targets(
    gateway: &Gateway<'_>,
    selection: &Selection<'_>,
    request: &IntoRequest,
    edits: &mut Edits,
) -> Result<(Vec<Placed>, Vec<String>), InputError> {
    let untouched = selection.untouched.iter();
    let kept: Vec<String> = untouched.flat_map(|guard| execute_clusters(guard)).collect();
    let has_several_chains = selection.targets.len() > 1;

    let mut placed = Vec::new();
    let mut listeners = Vec::new();
    for target in &selection.targets {
        let neighbours = Neighbours { kept: &kept, listeners: &listeners, has_several_chains };
        let Some(mut filter) = manager::edit(target, request, &neighbours, edits)? else {
            continue;
        };
        listeners.extend(filter.new_listener.take());
        placed.push(filter);
    }

    let calls: Vec<_> = placed.iter().flat_map(|filter| &filter.calls).collect();
    let has_unknown_calls =
        !selection.untouched.is_empty() || placed.iter().any(|filter| filter.is_hand_written);
    clusters::remove_internal_header(gateway, &calls, has_unknown_calls, edits);
    clusters::delay_health_checks(gateway, edits);

    let mut state_clusters = Vec::new();
    for filter in &placed {
        let name = filter.rules.config()?.state.cluster;
        if !state_clusters.contains(&name) {
            state_clusters.push(name);
        }
    }
    resources::edit(gateway, request, &state_clusters, &listeners, &kept, edits)?;

    Ok((placed, listeners.into_iter().map(|listener| listener.name).collect()))
}

fn refused(refusals: &Findings, other_way_out: &str) -> IntoError {
    let mut all = Findings::default();
    for refusal in refusals.all() {
        // The advice about a proxy's header already names `--listener`.
        let end = if refusal.lint == Lint::ClientForgeable { "" } else { other_way_out };
        all.push(Finding { instead: format!("{}{end}", refusal.instead), ..refusal.clone() });
    }
    IntoError::Refused(Box::new(all))
}
