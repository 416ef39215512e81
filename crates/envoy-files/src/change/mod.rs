//! `latchkey check --against`: compares two configurations, and reports changes after which a retry
//! no longer finds its stored idempotency key, so that it runs again or is rejected.
//!
//! A `Version` is one Latchkey filter's configuration, old or new. `filter` is a file with the new
//! configuration, which replaces those that are embedded in Envoy's new file, `envoy`.

mod client_header;
mod clients;
mod earlier_filters;
mod naming;
mod orders;
mod parts;
mod protections;
mod remedy;
mod report;
mod requests;
mod rule;
mod sessions;
mod settings;
mod version;

use crate::finding::{Finding, Findings};
use crate::input::{Document, InputError};
use crate::lint::{Lint, Severity};
use crate::read::Gateway;
use crate::source::Source;
pub(crate) use protections::drops_protection;
use remedy::Remedies;
use report::Report;
use requests::Moves;

pub(crate) use version::Version;

/// A filter's configuration has these fields, and Envoy's has none of them.
const FILTER_FIELDS: [&str; 3] = ["namespace", "secrets", "rules"];

/// The configuration that a change replaces.
#[derive(Clone, Copy)]
pub(crate) enum Old<'a> {
    Filter(&'a Document),
    Envoy(&'a Source),
}

/// Compares each filter in `old` with those that replace it.
pub(crate) fn check(
    filter: Option<&Document>,
    envoy: Option<&Source>,
    old: &Document,
    found: &mut Findings,
) -> Result<(), InputError> {
    let source = as_envoy(old)?;
    compare(filter, envoy, source.as_ref().map_or(Old::Filter(old), Old::Envoy), found)
}

/// [`check`] for an `old` whose kind is known. Sets `found.keeps_keys` if the comparison adds no
/// error and no warning, and no filter that may name clients has changed.
pub(crate) fn compare(
    filter: Option<&Document>,
    envoy: Option<&Source>,
    old: Old<'_>,
    found: &mut Findings,
) -> Result<(), InputError> {
    let risks_before = risks(found);

    let (old, old_gateway) = match old {
        Old::Filter(file) => (file, None),
        Old::Envoy(source) => {
            (source.file(), Some(Gateway::new(&source.file().name, &source.yaml)))
        }
    };
    let olds = match &old_gateway {
        Some(gateway) => Version::all_in(gateway, old, None)?,
        None => vec![Version::of_file(old)?],
    };

    let gateway = envoy.map(|source| Gateway::new(&source.file().name, &source.yaml));
    let news = match (&gateway, envoy) {
        (Some(gateway), Some(envoy)) => Version::all_in(gateway, envoy.file(), filter)?,
        _ => filter.map(Version::of_file).into_iter().collect::<Result<_, _>>()?,
    };

    if let Some(gateway) = &old_gateway
        && (olds.is_empty() || hides_filter(gateway))
    {
        report_missing_filter(gateway, found);
    }
    if let Some(gateway) = &gateway
        && hides_filter(gateway)
    {
        report_missing_filter(gateway, found);
    }

    // Findings with a suggested fix wait here, one list for each new filter, until all are known.
    let mut remedies: Vec<_> = news.iter().map(Remedies::new).collect();
    for old in &olds {
        let successors = old.successors(&news, gateway.as_ref());
        if let Some(gateway) = &gateway
            && successors.is_empty()
            && !hides_filter(gateway)
        {
            settings::filter_gone(old, gateway, found);
        }

        for index in successors {
            // If `filter` is given, all filters share that configuration, so one fix has to fit all
            // of them.
            let remedies = &mut remedies[if filter.is_some() { 0 } else { index }];
            compare_versions(&mut Report { old, new: &news[index], found, remedies });
        }
    }

    for of_version in remedies {
        of_version.finish(found);
    }
    found.keeps_keys = risks(found) == risks_before;
    Ok(())
}

fn risks(findings: &Findings) -> usize {
    let is_risk = |finding: &&Finding| {
        finding.severity() != Severity::Note || finding.lint == Lint::ClientFilterChanged
    };
    findings.all().iter().filter(is_risk).count()
}

/// Whether Envoy may have a filter that the document does not show, because it comes from
/// `config_discovery`.
fn hides_filter(gateway: &Gateway<'_>) -> bool {
    !gateway.discovered().is_empty()
}

fn report_missing_filter(gateway: &Gateway<'_>, found: &mut Findings) {
    let what = "a Latchkey filter to compare is missing in this document";
    let instead = "pass the filter's JSON, or the address of a running Envoy that has the filter";
    found.add(Lint::ChangeNotJudged, gateway.place("", None), what, instead);
}

/// Compares one old filter with one that gets its requests.
fn compare_versions(report: &mut Report<'_>) {
    settings::check(report);
    client_header::check(report);
    clients::check_realms(report);

    let Moves { of_rules, newly_guarded } = requests::moves(report);
    for moved in of_rules {
        rule::check(&moved, report);
    }
    for (to, example) in newly_guarded {
        orders::not_covered(to, &example, report);
    }
}

/// Reads `document` as Envoy's configuration. `None` if it is the Latchkey filter's own
/// configuration.
fn as_envoy(document: &Document) -> Result<Option<Source>, InputError> {
    if document.config().is_ok() {
        return Ok(None);
    }
    // A document without a filter is no error here. The finding `change-not-judged` reports it.
    let source =
        Source::new(document, &[]).or_else(|error| Source::whole(document).or(Err(error)))?;
    // With one of these fields, the document is a filter's configuration, although an invalid one.
    Ok(FILTER_FIELDS.iter().all(|field| source.yaml.value.get(field).is_none()).then_some(source))
}
