//! Runs all checks of `latchkey check` on a user's files: the filter's rules, Envoy's
//! configuration, or both. Envoy's file has its own copy of the rules, which may be out of date.

use std::path::{Path, PathBuf};

use latchkey_core::config::{Config, Environment, read_secret};

use crate::finding::Findings;
use crate::input::{Document, InputError};
use crate::into::RulesCopy;
use crate::lint::{Lint, Severity};
use crate::network::Network;
use crate::read::Gateway;
use crate::source::Source;
use crate::{change, checks, coverage, into, read, rules};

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
    let old = old.map(read_old).transpose()?;
    check_source(filter.as_ref(), envoy.as_ref(), old.as_ref(), network)
}

/// Reads the configuration that a change replaces, with the rules from its folder.
fn read_old(path: &Path) -> Result<Document, InputError> {
    let old = Document::read_envoy(path)?;
    let has_stubs = path.is_file()
        && Source::new(&old, &[])
            .is_ok_and(|source| source.stubs.iter().any(|stub| stub.settings.is_none()));
    if !has_stubs {
        return Ok(old);
    }
    Ok(Source::read(path, &[])?.gathered()?.file().clone())
}

/// Checks only what the filter needs to start: valid rules in `envoy`, and their variables.
///
/// # Errors
/// Why it would not start.
pub fn check_start(
    envoy: &Path,
    resources: &[PathBuf],
    environment: Environment<'_>,
) -> Result<(), InputError> {
    let source = Source::read(envoy, resources)?;
    source.gathered()?;

    let document = source.file();
    let unusable = |reason| InputError::whole(&document.name, reason);
    let gateway = Gateway::new(&document.name, &source.yaml);
    let guards = gateway.guards();
    if guards.is_empty() && !gateway.may_have_more() {
        return Err(unusable("it has no Latchkey filter".to_owned()));
    }

    for guard in guards {
        let embedded = checks::embedded(&guard, document).map_err(|error| source.locate(error))?;
        let config =
            embedded.ok_or_else(|| InputError::unconfigured(document, guard.plugin.path()))?.config;

        let variables =
            guard.plugin.get("vm_config").and_then(|vm| vm.get("environment_variables"));
        let of_vm = |name: &str| {
            let variables = variables.as_ref()?;
            let mut written = variables.entries("key_values").into_iter();
            match written.find(|(other, _)| *other == name) {
                Some((_, value)) => value.value().as_str().map(str::to_owned),
                None => environment(name).filter(|_| guard.variables().contains(&name)),
            }
        };
        for secret in &config.secrets {
            read_secret(&secret.env, &of_vm).map_err(unusable)?;
        }
        config.token(&of_vm).map_err(unusable)?;
    }
    Ok(())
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

/// Like [`check_against`], for an Envoy whose files have been read.
pub(crate) fn check_source(
    filter: Option<&Document>,
    envoy: Option<&Source>,
    old: Option<&Document>,
    network: Network,
) -> Result<Findings, InputError> {
    let mut found = Findings::default();
    if let (Some(rules), Some(source)) = (filter, envoy) {
        check_rules_and_their_copy(rules, source, old, network, &mut found)?;
    } else {
        check_one_set(filter, envoy, old, network, &mut found)?;
    }
    found.sort();
    Ok(found)
}

/// Checks a `rules` file together with Envoy's file, which has its own copy of the rules.
///
/// Envoy runs that copy. So if the two differ, both are checked, and the findings are merged.
fn check_rules_and_their_copy(
    rules: &Document,
    source: &Source,
    old: Option<&Document>,
    network: Network,
    found: &mut Findings,
) -> Result<(), InputError> {
    if into::has_exact_copy(source, &rules.config()?) {
        return check_one_set(Some(rules), Some(source), old, network, found);
    }
    let every_listener = None;
    into::note_inherited(source, rules, every_listener, found);

    // With `--against`, the user tries a change that is yet to be made.
    let is_trial = old.is_some();
    match into::compare_rules(source, rules) {
        // Check only Envoy's copy, which is the more complete one.
        RulesCopy::Current => return check_one_set(None, Some(source), old, network, found),
        RulesCopy::Outdated if !is_trial => found.push(into::rules_outdated(source, rules)),
        RulesCopy::Outdated | RulesCopy::Unknown => {}
    }
    check_one_set(Some(rules), Some(source), old, network, found)?;

    // Now check the rules that Envoy runs. The file is valid, since the check above has read it. So
    // an error means that its filter has no rules, and then there is nothing to add.
    let Ok(mut running) = check_source(None, Some(source), None, network) else { return Ok(()) };
    if is_trial {
        let _warnings_and_notes = running.take(|finding| finding.severity() != Severity::Error);
    } else {
        // List the routes as the running rules cover them.
        found.routes = std::mem::take(&mut running.routes);
    }
    found.merge(running, &rules.name);
    Ok(())
}

/// Checks one set of rules: those of `filter`, or else those in `envoy`.
fn check_one_set(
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
        let gateway = Gateway::new(&document.name, &source.yaml);
        if gateway.guards().is_empty() {
            // The filter may be in a part that we could not read.
            gateway.ensure_readable()?;
        }

        checks::check(&gateway, document, config.as_ref(), network, found)
            .map_err(|error| source.locate(error))?;
        let versions = change::Version::all_in(&gateway, document, filter)?;
        coverage::check(&gateway, &versions, found);

        drop_what_into_will_mend(&gateway, config.as_ref(), found);
        into::check(&gateway, source, filter, found);
        checks::running::check(&gateway, source.statistics.as_ref(), found);
        gateway.report_unreadable(found);
    }

    if let Some(old) = old {
        change::check(filter, envoy, old, found)?;
    }
    Ok(())
}

/// Drops the findings about direct calls to the service, if `--into` has to run again anyway.
///
/// A rule without `execute` counts as calling its service directly. But `--into` will give it the
/// internal listener that the file already has.
fn drop_what_into_will_mend(gateway: &Gateway<'_>, config: Option<&Config>, found: &mut Findings) {
    let must_run_into = found.all().iter().any(|finding| finding.lint == Lint::RulesOutdated);
    let has_internal_listener = gateway.clusters().iter().any(read::is_generated);
    let mut all_rules = config.iter().flat_map(|config| &config.rules);
    let asks_for_direct_calls =
        all_rules.any(|rule| rules::is_direct(rule) && !rule.has_default_execute);

    if must_run_into && has_internal_listener && !asks_for_direct_calls {
        found.remove(Lint::DirectSkipsRoute);
        found.remove(Lint::ClientsLookInternal);
    }
}
