//! `latchkey check`: checks the Wasm plugin's settings, such as `failure_policy` and environment
//! variables, and finds routes that disable the filter or name an unknown rule.

use latchkey_core::config::NO_RULE;

use super::{Case, Embedded, Findings, Lint};
use crate::read::RULE;

/// `embedded` is the filter's configuration in this document.
pub(super) fn check(case: &Case<'_>, embedded: Option<&Embedded>, found: &mut Findings) {
    let plugin = &case.guard.plugin;
    check_environment(case, found);
    check_routes(case, found);

    match embedded {
        None => {
            let what = "the filter has no configuration here";
            let instead = "embed the file as a StringValue";
            let place = case.place(&plugin.path_of("configuration"));
            found.add(Lint::ConfigurationDiffers, place, what, instead);
        }
        Some(Embedded { at, config, .. }) if config != case.config => {
            let what = "the embedded configuration differs from the file";
            let instead = "run `latchkey envoy-config` with the file as `--config`";
            found.add(Lint::ConfigurationDiffers, case.place(at), what, instead);
        }
        Some(_) => {}
    }
}

pub(super) fn check_enforced(case: &Case<'_>, found: &mut Findings) {
    let plugin = &case.guard.plugin;
    if !plugin.is_true("allow_on_headers_stop_iteration") {
        let place = case.place(&plugin.path_of("allow_on_headers_stop_iteration"));
        let what = "allow_on_headers_stop_iteration is not true";
        let instead = "allow_on_headers_stop_iteration: true";
        found.add(Lint::StopIterationNotAllowed, place, what, instead);
    }
    check_failure_policy(case, found);
}

/// Routes that name an unknown rule or turn the filter off.
fn check_routes(case: &Case<'_>, found: &mut Findings) {
    for route in case.gateway.all_routes(case.guard.manager).unwrap_or_default() {
        let Some(rule) = route.node.at(RULE) else { continue };
        let name = rule.value().as_str().unwrap_or_default();
        if name != NO_RULE && case.config.rules.iter().all(|known| known.name != name) {
            let what = format!("this route names the unknown rule `{name}`");
            let instead = format!("the name of a rule, or `{NO_RULE}`");
            found.add(Lint::RouteNamesNoRule, case.place(rule.path()), what, instead);
        }
    }

    let ours = case.guard.filter();
    for rule in &case.config.rules {
        for off in case.routes(rule).iter().filter(|route| !route.runs(ours)) {
            let what = format!("the filter is off on a route of the rule `{}`", rule.name);
            let path = off
                .per_filter(ours.name())
                .map_or_else(String::new, |config| config.path().to_owned());
            let instead = format!(
                "`metadata: {{ filter_metadata: {{ latchkey: {{ rule: \"{NO_RULE}\" }} }} }}` \
                 if this is intended"
            );
            found.add(Lint::FilterOffOnRoute, case.place(&path), what, instead);
        }
    }
}

fn check_failure_policy(case: &Case<'_>, found: &mut Findings) {
    const INSTEAD: &str = "failure_policy: FAIL_RELOAD";
    let plugin = &case.guard.plugin;
    let policy = plugin.text("failure_policy");
    let open = plugin.is_true("fail_open") || policy == Some("FAIL_OPEN");
    if open {
        let field = if policy.is_some() { "failure_policy" } else { "fail_open" };
        let place = case.place(&plugin.path_of(field));
        let what = "the filter fails open";
        found.add(Lint::FailurePolicyOpen, place, what, INSTEAD);
    } else if policy != Some("FAIL_RELOAD") {
        let place = case.place(&plugin.path_of("failure_policy"));
        let what = format!("failure_policy is {}", policy.unwrap_or("not set"));
        found.add(Lint::FailurePolicyNotReload, place, what, INSTEAD);
    }
}

fn check_environment(case: &Case<'_>, found: &mut Findings) {
    let plugin = &case.guard.plugin;
    let passed = case.guard.variables();
    let secrets = case.config.secrets.iter().map(|secret| secret.env.as_str());
    let wanted = secrets.chain(case.config.state.token_env.as_deref());
    let missing: Vec<&str> = wanted.filter(|name| !passed.contains(name)).collect();
    if missing.is_empty() {
        return;
    }

    let missing = missing.join(", ");
    let place = case.place(&plugin.path_of("vm_config.environment_variables.host_env_keys"));
    let what = format!("the VM does not get {missing}");
    let instead = format!("environment_variables: {{ host_env_keys: [ {missing} ] }}");
    found.add(Lint::EnvironmentNotPassed, place, what, instead);
}
