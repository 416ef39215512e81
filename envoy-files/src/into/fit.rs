//! Runs `envoy-config --into`: applies the planned edits to the user's files, and runs `latchkey check` on the result.

use super::listeners;
use super::request::{Fitted, IntoError, IntoRequest};
use crate::coverage::differences;
use crate::finding::{Finding, Findings, Place};
use crate::input::Document;
use crate::lint::{Lint, Severity};
use crate::network::Network;
use crate::read::Gateway;
use crate::source::Source;
use crate::{change, checks, coverage, removal};

const STOP_GUARDING: &str = ". If you mean to stop guarding them, add `--stop-guarding`";

/// Adds Latchkey to Envoy's configuration, or updates it there.
///
/// # Errors
/// If an input is invalid, or if guarded requests would reach the service in another form.
pub fn into(envoy: &Document, request: &IntoRequest) -> Result<Fitted, IntoError> {
    let source = Source::new(envoy, &request.resources)?;
    match fit(&source, &source, request) {
        Err(IntoError::Refused(refusals)) if !request.attached => {
            Err(IntoError::Refused(with_true_advice(refusals, &source, request)))
        }
        other => other,
    }
}

/// Where a refusal advises `--attached`, this says if that would be refused too, and why.
fn with_true_advice(mut refusals: Findings, source: &Source, request: &IntoRequest) -> Findings {
    let advises_flag = |it: &Finding| it.instead.contains("`--attached`");
    if !refusals.all().iter().any(advises_flag) {
        return refusals;
    }
    let Err(IntoError::Refused(attached)) =
        fit(source, source, &IntoRequest { attached: true, ..request.clone() })
    else {
        return refusals;
    };
    for refusal in refusals.take(advises_flag) {
        let instead = format!(
            "{}. `--attached` alone does not help, because of the other findings",
            refusal.instead
        );
        let remains =
            attached.all().iter().any(|it| it.lint == refusal.lint && it.place == refusal.place);
        refusals.push(if remains { refusal } else { Finding { instead, ..refusal } });
    }
    for Finding { lint, place, what, instead, .. } in attached.all() {
        refusals.add(*lint, place.clone(), what, instead);
    }
    refusals
}

/// `old` is what the user has passed, and `source` is the same, or lacks one of its Latchkey filters.
pub(super) fn fit(
    old: &Source,
    source: &Source,
    request: &IntoRequest,
) -> Result<Fitted, IntoError> {
    let (fitted, new) = fit_with(old, source, request, None)?;
    if fitted.findings.all().iter().all(|it| it.lint != Lint::ListeningFillsCluster) {
        return Ok(fitted);
    }
    // Only the new file shows which clusters the calls pass, so we plan again with their limits.
    let new_gateway = Gateway::new(&new.file().name, &new.yaml);
    let listening_max = checks::listening_max_that_fits(&new_gateway, new.file())?;
    Ok(fit_with(old, source, request, listening_max)?.0)
}

fn fit_with(
    old: &Source,
    source: &Source,
    request: &IntoRequest,
    listening_max: Option<u64>,
) -> Result<(Fitted, Source), IntoError> {
    // Only what this plan reads counts.
    source.yaml.unreadable.take();
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let plan = listeners::plan(&gateway, source, request, listening_max);
    gateway.ensure_readable()?;
    let plan = plan?;
    let Some((rules, filter)) = plan.first_filter.filter(|_| plan.refusals.all().is_empty()) else {
        return Err(IntoError::Refused(plan.refusals));
    };
    let new = removal::with_record(old, source.changed(&plan.changes)?)?;
    let mut reasons = plan.reasons;
    let findings = judge(source, &new, request, &mut reasons)?;

    // The errors of a rule that only observes count too, because it is meant to enforce one day.
    let mut refusals = Findings::default();
    for finding in findings.all().iter().filter(|it| it.lint.severity() == Severity::Error) {
        let (lint, what) = (finding.lint, &finding.what);
        let place = place_before(&gateway, request, &finding.place);
        let way_out = if has_lost_rule(finding) { STOP_GUARDING } else { plan.other_way_out };
        refusals.add(lint, place, what, format!("{}{way_out}", finding.instead));
    }
    if !refusals.all().is_empty() {
        return Err(IntoError::Refused(refusals));
    }
    if new.is_in_config_map() && gateway.guards().is_empty() {
        reasons.push(
            "The ConfigMap holds neither the filter nor the secret. Mount the filter into Envoy's pod, and \
             name its path with `--filter`. Give Envoy the secret's variables, and name the server with `--state`."
                .to_owned(),
        );
    }
    reasons.extend(differences::between(&gateway, &Gateway::new(&new.file().name, &new.yaml)));
    let (text, resources) = (new.file().text.clone(), new.files[1..].to_vec());
    Ok((Fitted { text, resources, reasons, rules, filter, findings }, new))
}

/// What `latchkey check` finds in `new`. The risks that the user has asked for become `reasons`.
fn judge(
    old: &Source,
    new: &Source,
    request: &IntoRequest,
    reasons: &mut Vec<String>,
) -> Result<Findings, IntoError> {
    new.yaml.unreadable.take();
    let gateway = Gateway::new(&new.file().name, &new.yaml);
    let mut findings = Findings::default();
    checks::check(&gateway, new.file(), None, Network::default(), &mut findings)?;
    let versions = change::Version::all_in(&gateway, new.file(), None)?;
    coverage::check(&gateway, &versions, &mut findings);
    let had_latchkey = !Gateway::new(&old.file().name, &old.yaml).guards().is_empty();
    if had_latchkey && !new.has_same_text(old) {
        change::compare(None, Some(new), change::Old::Envoy(old), &mut findings)?;
    }
    gateway.report_unreadable(&mut findings);

    if request.stops_guarding() {
        for Finding { what, keys, .. } in findings.take(has_lost_rule) {
            let keys = keys.unwrap_or_default();
            reasons.push(format!("Be aware that {what}. This concerns the keys {keys}."));
        }
    } else if request.observe {
        findings.remove(Lint::UnguardedNow);
    }
    // Going back to observing is the user's own decision.
    for switch in
        findings.take(|it| it.lint == Lint::KeysForgotten && it.place.path.ends_with(".mode"))
    {
        reasons.push(format!("Be aware that {}.", switch.what));
    }
    findings.sort();
    Ok(findings)
}

fn has_lost_rule(finding: &Finding) -> bool {
    finding.lint == Lint::UnguardedNow || finding.what == change::REJECTED_NOW
}

/// The place in the user's files for one in the new file. New items follow the old ones in their
/// lists, so the old ones keep their paths.
fn place_before(gateway: &Gateway<'_>, request: &IntoRequest, place: &Place) -> Place {
    match (place.path.split_once(": "), &request.rules) {
        (Some((_, field)), Some(rules)) => rules.places()(field),
        _ => gateway.place(&place.path, place.listener.as_deref()),
    }
}
