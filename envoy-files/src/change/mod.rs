//! What a change of the configuration does to stored keys: `latchkey check --against`.

mod naming;
mod orders;
mod remedy;
mod report;
mod requests;
mod rule;
mod settings;
mod version;

use crate::finding::Findings;
use crate::input::{Document, InputError};
use crate::lint::{Lint, Severity};
use crate::read::Gateway;
use crate::yaml::Yaml;
use remedy::Remedies;
use report::Report;
use requests::Moves;
pub(crate) use version::Version;

/// A filter's configuration has these fields, and Envoy's has none of them.
const FILTER_FIELDS: [&str; 3] = ["namespace", "secrets", "rules"];

/// Compares each filter in `old` with those that replace it.
pub(crate) fn check(
    filter: Option<&Document>,
    envoy: Option<&Document>,
    old: &Document,
    found: &mut Findings,
) -> Result<(), InputError> {
    let risks = |it: &Findings| it.count(Severity::Error) + it.count(Severity::Warning);
    let risks_before = risks(found);
    let old_yaml = as_envoy(old)?;
    let old_gateway = old_yaml.as_ref().map(|it| Gateway::new(&old.name, it));
    let olds = match &old_gateway {
        Some(gateway) => Version::all_in(gateway, old, None)?,
        None => vec![Version::of_file(old)?],
    };
    let yaml = envoy.map(Document::yaml).transpose()?;
    let gateway = envoy.zip(yaml.as_ref()).map(|(envoy, yaml)| Gateway::new(&envoy.name, yaml));
    let news = match gateway.as_ref().zip(envoy) {
        Some((gateway, envoy)) => Version::all_in(gateway, envoy, filter)?,
        None => filter.map(Version::of_file).into_iter().collect::<Result<_, _>>()?,
    };
    let unseen = [
        old_gateway.as_ref().filter(|it| olds.is_empty() || !it.discovered().is_empty()),
        gateway.as_ref().filter(|it| !it.discovered().is_empty()),
    ];
    for gateway in unseen.into_iter().flatten() {
        let what = "a Latchkey filter to compare is missing in this document";
        let instead =
            "pass the filter's JSON, or the address of a running Envoy that has the filter";
        found.add(Lint::ChangeNotJudged, gateway.place("", None), what, instead);
    }
    let mut remedies: Vec<_> = news.iter().map(Remedies::new).collect();
    for old in &olds {
        let successors = old.successors(&news, gateway.as_ref());
        if let Some(gateway) = &gateway
            && successors.is_empty()
            && gateway.discovered().is_empty()
        {
            settings::filter_gone(old, gateway, found);
        }
        for at in successors {
            // All filters share a file, so one fix has to fit all of them.
            let remedies = &mut remedies[if filter.is_some() { 0 } else { at }];
            let mut report = Report { old, new: &news[at], found, remedies };
            settings::check(&mut report);
            let Moves { of_rules, newly_guarded } = requests::moves(&mut report);
            for moved in of_rules {
                rule::check(&moved, &mut report);
            }
            for (to, example) in newly_guarded {
                orders::not_covered(to, &example, &mut report);
            }
        }
    }
    remedies.into_iter().for_each(|it| it.finish(found));
    found.keeps_keys = risks(found) == risks_before;
    Ok(())
}

/// The content, unless it is a filter's configuration.
fn as_envoy(document: &Document) -> Result<Option<Yaml>, InputError> {
    if document.config().is_ok() {
        return Ok(None);
    }
    let yaml = document.yaml()?;
    Ok(FILTER_FIELDS.iter().all(|it| yaml.value.get(it).is_none()).then_some(yaml))
}
