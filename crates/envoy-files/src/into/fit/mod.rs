//! Runs `envoy-config --into`: applies the edits to the user's files, and runs
//! `latchkey check` on the result.

mod reloading;
mod remove;
mod sharing;

use self::reloading::can_reload;
pub use self::remove::remove;
use self::sharing::{note_second_table, share_routes};
use super::file::{self, FileEdits};
use super::request::{Fitted, IntoError, IntoRequest};
use super::rules::inherited::note_inherited;
use crate::coverage::differences;
use crate::finding::{Finding, Findings, Place};
use crate::input::Document;
use crate::lint::{Lint, Severity};
use crate::network::Network;
use crate::read::Gateway;
use crate::source::Source;
use crate::{change, checks, coverage, removal};

const STOP_GUARDING: &str = ". If you mean to stop guarding them, add `--stop-guarding`";

/// What the caller wants to know about the new file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    AllFindings,
    /// This saves the costly comparison of routes and rules, which finds no errors.
    Errors,
}

/// Adds Latchkey to Envoy's configuration, or updates it there.
///
/// # Errors
/// If an input is invalid, or if guarded requests would reach the service in another form.
pub fn into(envoy: &Document, request: &IntoRequest) -> Result<Fitted, IntoError> {
    let source = Source::new(envoy, &request.resources)?;
    let before = source.gathered()?;
    let (mut fitted, new) = fit(&source, &source, request, Wanted::AllFindings)?;

    // Run once more without any request for a change. The findings and reasons of that run are
    // those that the user has already been told, so they need not be printed again.
    let nothing =
        IntoRequest { listener: request.listener.clone(), ..IntoRequest::for_same_listeners(None) };
    if let Ok((unchanged, refreshed)) = fit(&source, &source, &nothing, Wanted::AllFindings) {
        let known: Vec<_> = unchanged.findings.all().iter().map(identity).collect();
        let is_known = |finding: &Finding| known.as_slice().contains(&identity(finding));
        fitted.unchanged_findings = fitted.findings.take(is_known).len();
        if refreshed.has_same_text(&before) && !new.has_same_text(&before) {
            fitted.reasons.retain(|reason| !unchanged.reasons.contains(reason));
        }
    }

    if let Some(rules) = &request.rules
        && !request.is_from_flags
    {
        let mut inherited = Findings::default();
        note_inherited(&source, rules, request.listener.as_deref(), &mut inherited);
        for Finding { lint, what, instead, .. } in inherited.all() {
            fitted.reasons.push(format!("note[{}]: {what}: {instead}.", lint.id()));
        }
    }
    Ok(fitted)
}

/// What identifies a finding across two runs, although lines move. It includes the severity, so a
/// finding that the switch to enforce makes worse counts as new.
fn identity(finding: &Finding) -> (Severity, &str, &str) {
    (finding.severity(), &finding.what, &finding.place.path)
}

/// Finds the edits for the request in `source`, applies them in memory, and checks the result. Returns what
/// to tell the user, and the new files.
///
/// `old` is what the user has passed. `source` is the same, except after `--remove --listener`,
/// where it lacks one Latchkey filter.
pub(super) fn fit(
    old: &Source,
    source: &Source,
    request: &IntoRequest,
    wanted: Wanted,
) -> Result<(Fitted, Source), IntoError> {
    let (fitted, new) = fit_with(old, source, request, wanted, None)?;
    if fitted.findings.all().iter().all(|finding| finding.lint != Lint::ListeningFillsCluster) {
        return Ok((fitted, new));
    }

    // The filter's calls that wait for a late response (*listening*) could fill a cluster's circuit
    // breaker. Only the new file shows which clusters they pass, so plan again with a limit that
    // fits these clusters.
    let new_gateway = Gateway::new(&new.file().name, &new.yaml);
    let listening_max = checks::listening_max_that_fits(&new_gateway, new.file())?;
    fit_with(old, source, request, wanted, listening_max)
}

/// One pass of [`fit`]. `listening_max` limits the calls that wait for a late response.
fn fit_with(
    old: &Source,
    source: &Source,
    request: &IntoRequest,
    wanted: Wanted,
    listening_max: Option<u64>,
) -> Result<(Fitted, Source), IntoError> {
    // Forget the unreadable values so far. Only a value that these edits need may stop it.
    source.yaml.unreadable.take();
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let result = file::edit(&gateway, source, request, listening_max);
    gateway.ensure_readable()?;
    let FileEdits {
        edits,
        rules,
        wasm_file,
        internal_listeners,
        warnings,
        lacks_routes,
        other_way_out,
    } = result?;

    let gathered = source.gathered()?;
    let new = share_routes(gathered.changed(&edits.changes)?, &internal_listeners)?;
    let new = removal::with_record(&old.gathered()?, new)?;
    let mut findings = check_result(&gathered, &new, wanted)?;
    let dropped = take_dropped(&mut findings, request);

    // The errors of a rule that only observes count too, because it is meant to enforce one day.
    let mut refusals = Findings::default();
    for finding in
        findings.all().iter().filter(|finding| finding.lint.severity() == Severity::Error)
    {
        let place = place_before(&gateway, request, &finding.place);
        let way_out = if has_lost_rule(finding) { STOP_GUARDING } else { other_way_out };
        refusals.add(finding.lint, place, &finding.what, format!("{}{way_out}", finding.instead));
    }
    if !refusals.all().is_empty() {
        return Err(IntoError::Refused(Box::new(refusals)));
    }

    let mut reasons = edits.reasons;
    reasons.extend(note_second_table(&new, &internal_listeners));
    if !edits.adjusted.is_empty() {
        reasons.push(format!("Also set: `{}`.", Vec::from_iter(edits.adjusted).join("`, `")));
    }
    if !edits.limits.is_empty() {
        reasons.push(format!("Changed limits: {}.", Vec::from_iter(edits.limits).join(", ")));
    }
    if new.is_in_config_map() && gateway.guards().is_empty() {
        let reason = "The pod also needs the filter and the secrets: docs/kubernetes.md";
        reasons.push(reason.to_owned());
    }
    reasons.extend(differences::between(&gateway, &Gateway::new(&new.file().name, &new.yaml)));

    let fitted = Fitted {
        text: new.file().text.clone(),
        // The first file is Envoy's own, which is in `text`.
        resources: new.files[1..].to_vec(),
        reasons,
        rules,
        filter: wasm_file,
        findings,
        unchanged_findings: 0,
        dropped,
        warnings: Vec::from_iter(warnings),
        can_reload: can_reload(source, &new),
        lacks_routes,
    };
    Ok((fitted, new))
}

/// What `latchkey check --against` finds in `new`.
pub(super) fn check_result(
    old: &Source,
    new: &Source,
    wanted: Wanted,
) -> Result<Findings, IntoError> {
    new.yaml.unreadable.take();
    let gateway = Gateway::new(&new.file().name, &new.yaml);
    let mut findings = Findings::default();
    checks::check(&gateway, new.file(), None, Network::default(), &mut findings)?;
    let versions = change::Version::all_in(&gateway, new.file(), None)?;
    if wanted == Wanted::AllFindings {
        coverage::check(&gateway, &versions, &mut findings);
    }

    let had_latchkey = !Gateway::new(&old.file().name, &old.yaml).guards().is_empty();
    if had_latchkey && !new.has_same_text(old) {
        change::compare(None, Some(new), change::Old::Envoy(old), &mut findings)?;
    }

    gateway.report_unreadable(&mut findings);
    findings.sort();
    Ok(findings)
}

/// Takes the findings about protections that the user chose to drop out of `findings`, and returns
/// them as warnings. Leaving requests without a rule only counts as chosen with a flag.
fn take_dropped(findings: &mut Findings, request: &IntoRequest) -> Vec<String> {
    let is_accepted = |finding: &Finding| {
        change::drops_protection(finding)
            || (request.stops_guarding() && has_lost_rule(finding))
            || (request.observe && finding.lint == Lint::UnguardedNow)
    };

    let mut warnings = Vec::new();
    for finding in findings.take(is_accepted) {
        let Finding { lint, what, instead, keys, .. } = &finding;
        let keys = match keys {
            Some(keys) if has_lost_rule(&finding) => format!(" This concerns the keys {keys}."),
            Some(_) | None => String::new(),
        };
        let warning = format!("warning[{}]: {what}.{keys} To prevent that, {instead}.", lint.id());
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    warnings
}

/// Whether the finding says that requests which the old rules guarded match no rule now.
fn has_lost_rule(finding: &Finding) -> bool {
    finding.lint == Lint::UnguardedNow || finding.is_unmatched
}

/// The place in the user's files for one in the new file. New items follow the old ones in their
/// lists, so the old ones keep their paths.
pub(super) fn place_before(gateway: &Gateway<'_>, request: &IntoRequest, place: &Place) -> Place {
    // A field of the embedded rules has the path "PATH IN ENVOY'S FILE: FIELD".
    match (place.path.split_once(": "), &request.rules) {
        (Some((_, field)), Some(rules)) => rules.places()(field),
        _ => gateway.place(&place.path, place.listener.as_deref()),
    }
}
