//! `latchkey check` finds mistakes that break a guarantee before Envoy runs, and `latchkey
//! envoy-config` writes a configuration without them.
//!
//! The filter's own code reads the filter's configuration. In Envoy's configuration, this crate
//! only looks for what can break a guarantee. `docs/check.md` explains each finding.
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job |
//! |---|---|
//! | `lint`, `node`, `yaml`, `endpoint`, `route_list` | The kinds of findings, reading values, YAML with its lines, addresses, and the list of routes. |
//! | `finding`, `input`, `output` | Findings, reading files, and printing. |
//! | `edit`, `read`, `rules` | Change a text and keep its layout, understand Envoy's configuration, and check or edit the filter's rules. |
//! | `source`, `execution`, `network` | The files of one Envoy, what a detached execution lacks, and slow links. |
//! | `checks` | What `latchkey check` finds around each filter. |
//! | `change`, `removal` | Compare two configurations, and take Latchkey out of one. |
//! | `coverage`, `write` | List which routes are guarded and what that changes, hand the rules to other commands, and print our files from templates. |
//! | `into` | Plans `--into` and `--remove`. |
//! | `deprecated` | The functions that only programs for earlier releases call. |

#![forbid(unsafe_code)]

use std::path::{Path, PathBuf};

use source::Source;

#[macro_use]
mod lint;

mod change;
mod checks;
mod coverage;
mod deprecated;
mod edit;
mod endpoint;
mod execution;
mod finding;
mod input;
mod into;
mod network;
mod node;
mod output;
mod read;
mod removal;
mod route_list;
mod rules;
mod source;
mod write;
mod yaml;

pub use coverage::differences::{DIFFERENCES, Difference};
pub use coverage::filters::{Filter, NamedRule, with_checked_filters, with_filters_of_files};
pub use deprecated::*;
pub use endpoint::Endpoint;
pub use finding::{Finding, Findings, Fix, Place};
pub use input::{Document, InputError};
pub use into::{Fitted, IntoError, IntoRequest, Removed, into, remove};
pub use lint::{Lint, RESTART, Severity};
pub use network::Network;
pub use output::{EXIT_UNUSABLE, Output, as_lines, brief, human, json, report, report_for_people};
pub use rules::flags::OrderFlags;
pub use source::read_resources;
pub use write::{
    IMAGE, Local, Manifests, Platform, RouteName, STATE_SERVICE, Stage, Target, UpstreamTls,
    Values, default_rules, has_only_senders, local, manifests, new_envoy_file, prints_api_keys,
    reads_client_header, secret_variables, with_servers,
};

/// Checks files, and compares them with the configuration in `old` and with `network`.
/// `resources` are the files from which `envoy` loads listeners, routes and clusters.
///
/// # Errors
/// If a file is unreadable or invalid.
pub fn findings_in_files(
    filter: Option<&Path>,
    envoy: Option<&Path>,
    resources: &[PathBuf],
    old: Option<&Path>,
    network: Network,
) -> Result<Findings, InputError> {
    if envoy == old && old == Some(Path::new("-")) {
        let reason = "only one of --envoy and --against can read it. Pass a file".to_owned();
        return Err(InputError::whole("standard input", reason));
    }

    let filter = filter.map(Document::read).transpose()?;
    let envoy = envoy.map(|path| Source::read(path, resources)).transpose()?;
    let old = old.map(Document::read_envoy).transpose()?;
    check_source(filter.as_ref(), envoy.as_ref(), old.as_ref(), network)
}

/// Checks the filter's configuration and Envoy's. Without `filter`, it uses the configuration that
/// is embedded in `envoy`.
///
/// # Errors
/// If one of them is invalid.
pub fn check(filter: Option<&Document>, envoy: Option<&Document>) -> Result<Findings, InputError> {
    check_against(filter, envoy, None, Network::default())
}

/// Like [`check`], and finds what happens to the keys that were stored under `old`, which is a
/// configuration of the filter or of Envoy. It also finds timeouts that are too short for
/// `network`.
///
/// # Errors
/// If one of them is invalid.
pub fn check_against(
    filter: Option<&Document>,
    envoy: Option<&Document>,
    old: Option<&Document>,
    network: Network,
) -> Result<Findings, InputError> {
    let envoy = envoy.map(|document| Source::new(document, &[])).transpose()?;
    check_source(filter, envoy.as_ref(), old, network)
}

fn check_source(
    filter: Option<&Document>,
    envoy: Option<&Source>,
    old: Option<&Document>,
    network: Network,
) -> Result<Findings, InputError> {
    let mut found = Findings::default();
    if let (Some(rules), Some(source)) = (filter, envoy) {
        check_both(rules, source, old, network, &mut found)?;
    } else {
        check_with(filter, envoy, old, network, &mut found)?;
    }
    found.sort();
    Ok(found)
}

/// Checks a `rules` file together with Envoy's file, which has its own copy of the rules.
///
/// Envoy runs that copy. So if the two differ, both are checked, and the findings are merged.
fn check_both(
    rules: &Document,
    source: &Source,
    old: Option<&Document>,
    network: Network,
    found: &mut Findings,
) -> Result<(), InputError> {
    if into::has_exact_copy(source, &rules.config()?) {
        return check_with(Some(rules), Some(source), old, network, found);
    }
    into::note_inherited(source, rules, None, found);

    // With `--against`, the user tries a change that is yet to be made.
    let is_trial = old.is_some();
    // Whether Envoy's file has these rules, apart from the fields that `--into` fills in.
    match into::has_rules(source, rules) {
        // Check only Envoy's copy, which is the more complete one.
        Some(true) => {
            check_with(None, Some(source), old, network, found)?;
            if found.count(Severity::Error) == 0 {
                into::note_chosen_timeouts(source, rules, found);
            }
            return Ok(());
        }
        Some(false) if !is_trial => found.push(into::rules_outdated(source, rules)),
        Some(false) | None => {}
    }
    check_with(Some(rules), Some(source), old, network, found)?;

    // Now check the rules that Envoy runs. After the check above, this fails only for a filter that
    // has no configuration to judge.
    let Ok(mut running) = check_source(None, Some(source), None, network) else { return Ok(()) };
    // For a trial, keep only the errors of the running rules. Otherwise list the routes as the
    // running rules cover them.
    if is_trial {
        running.take(|finding| finding.severity() != Severity::Error);
    } else {
        found.routes = std::mem::take(&mut running.routes);
    }
    found.merge(running, &rules.name);
    Ok(())
}

/// Checks one set of rules: those of `filter`, or else those in `envoy`.
fn check_with(
    filter: Option<&Document>,
    envoy: Option<&Source>,
    old: Option<&Document>,
    network: Network,
    found: &mut Findings,
) -> Result<(), InputError> {
    let config = filter.map(Document::config).transpose()?;
    if let (Some(document), Some(config)) = (filter, &config) {
        rules::check(config, &document.text, &document.places(), found);
        network.check_filter(config, &document.places(), found);
    }

    if let Some(source) = envoy {
        let document = source.file();
        let gateway = read::Gateway::new(&document.name, &source.yaml);
        if gateway.guards().is_empty() {
            // The filter may be in a part that we could not read.
            gateway.ensure_readable()?;
        }

        checks::check(&gateway, document, config.as_ref(), network, found)
            .map_err(|error| source.locate(error))?;
        let versions = change::Version::all_in(&gateway, document, filter)?;
        coverage::check(&gateway, &versions, found);

        // A rule without `execute` counts as calling its cluster directly, but `--into` would give
        // it the internal listener that it has generated. If the user has to run `--into` again
        // anyway, drop the findings about direct calls.
        let mut all_rules = config.iter().flat_map(|config| &config.rules);
        let leaves_choice =
            all_rules.all(|rule| rule.has_default_execute || !rules::is_direct(rule));
        let is_outdated = found.all().iter().any(|finding| finding.lint == Lint::RulesOutdated);
        if is_outdated && leaves_choice && gateway.clusters().iter().any(read::is_generated) {
            found.remove(Lint::DirectSkipsRoute);
            found.remove(Lint::ClientsLookInternal);
        }

        into::check(&gateway, source, filter, found);
        checks::running::check(&gateway, source.statistics.as_ref(), found);
        gateway.report_unreadable(found);
    }

    if let Some(old) = old {
        change::check(filter, envoy, old, found)?;
    }
    Ok(())
}
