//! `envoy-config --for` with `--envoy`: reads what the Kubernetes manifests need from a running
//! Envoy's `/config_dump`. Users apply them in two stages: stage 1 prepares Envoy, and stage 2
//! switches the filter on.
//!
//! `envoy_gateway` and `istio` find the names, and where the filter will run. `mode` asks the planner
//! how the rules call the upstream (*execute*), with up to two defaults for rules that name no mode.
//! `preview` puts Latchkey into a copy of the dump, and the first result that `latchkey check`
//! accepts there is chosen.
//!
//! The dump may already have Latchkey. The result must then be the same as before, because the user
//! applies it over the earlier one. If the rules have changed, stage 1 keeps what the running
//! filter needs.

mod envoy_gateway;
mod istio;
mod mode;
mod patches;
mod preview;
mod question;
mod scope;
mod shared_routes;

use std::collections::BTreeSet;

use self::mode::DefaultMode;
use self::preview::Preview;
pub(super) use self::question::Question;
use super::platform::{Platform, Stage};
use super::site::{Running, Site};
use super::surroundings::first_execute_cluster;
use crate::checks::is_removed_early;
use crate::planner::{Scope, forgeable_headers};
use crate::read::Gateway;
use crate::rules::{execute_cluster, is_direct};
use crate::{Document, Findings, InputError};

/// From this minor version, a running Envoy can take its first Wasm filter.
const STARTS_V8_ANY_TIME: u64 = 38;

/// What to print.
pub(super) struct Installation {
    pub(super) site: Site,
    /// The filter's configuration, with what the rules left to the gateway.
    pub(super) rules: Document,
    /// Why nothing may be printed.
    pub(super) refusals: Findings,
    /// What the user should know about the result in this Envoy.
    pub(super) warnings: Findings,
    pub(super) notes: Vec<String>,
}

/// A part of stage 1 that has not reached an Envoy.
struct MissingPart {
    what: String,
    /// Whether only a new pod can have it.
    needs_new_pod: bool,
}

/// One way to execute the rules, and what `latchkey check` would find with it.
struct Trial {
    notes: Vec<String>,
    rules: Document,
    preview: Preview,
}

impl Trial {
    fn is_safe(&self) -> bool {
        self.preview.refusals.all().is_empty()
    }
}

/// Reads the dump, chooses a safe way to execute the rules, and returns what to print. If no way is
/// safe, the result has `refusals`.
pub(super) fn read(question: &Question<'_>) -> Result<Installation, InputError> {
    let yaml = question.dump.yaml()?;
    let gateway = Gateway::new(&question.dump.name, &yaml);
    if !gateway.is_dump || gateway.may_have_more() {
        return Err(question.error(
            "this is not a whole /config_dump. Pass the address of Envoy's admin endpoint, or \
             what `istioctl proxy-config all POD -o json` prints",
        ));
    }

    let (scope, mut site) = if question.platform.is_istio() {
        istio::read(question, &gateway)?
    } else {
        envoy_gateway::read(question, &gateway)?
    };
    site.starts_v8 = gateway.minor_version() < STARTS_V8_ANY_TIME;
    site.running = running(&gateway);
    site.removed_headers = removed_headers(question, &scope);

    let [best, other] = mode::defaults(&site.running);
    let mut try_default = |default: DefaultMode| {
        let plans = mode::plan(question, &scope, default);
        let rules = question.rules_with(&plans);
        let has_listener = first_execute_cluster(&rules.config()?).is_some();
        if has_listener && question.platform != Platform::IstioSidecar {
            shared_routes::choose(question, &scope, &mut site)?;
        }
        let preview = preview::judge(question, &scope, &yaml.value, &site, &rules)?;
        Ok::<_, InputError>(Trial { notes: mode::notes(&plans, default), rules, preview })
    };

    // If neither way is safe, the user learns why the better one is not.
    let mut trial = try_default(best);
    if !trial.as_ref().is_ok_and(Trial::is_safe)
        && let Ok(second) = try_default(other)
        && second.is_safe()
    {
        trial = Ok(second);
    }

    let Trial { mut notes, rules, preview } = trial?;
    let Preview { refusals, warnings, differences } = preview;
    if !refusals.all().is_empty() {
        let notes = vec!["printed nothing, because requests would not be safe".to_owned()];
        return Ok(Installation { site, rules, refusals, warnings, notes });
    }

    if question.stage != Some(Stage::Prepare) {
        notes.extend(differences);
    }
    finish(question, &scope, &rules, &mut site, &mut notes)?;
    Ok(Installation { site, rules, refusals, warnings, notes })
}

/// The headers that callers must not send, under the new rules or those of the running filter.
fn removed_headers(question: &Question<'_>, scope: &Scope<'_>) -> BTreeSet<String> {
    let running = scope.gateway.running_configs();
    let old_rules = running.iter().flat_map(|config| &config.rules);
    let has_proxy = |header: &str| question.headers_set_by.contains_key(header);
    let is_removed_now =
        |header: &&str| scope.managers.iter().any(|manager| is_removed_early(manager, header));

    let mut headers = forgeable_headers(scope, &question.config.rules, has_proxy);
    let still_read = forgeable_headers(scope, old_rules, has_proxy);
    headers.extend(still_read.into_iter().filter(is_removed_now));
    headers.into_iter().map(str::to_owned).collect()
}

/// What the Latchkey filters that already run in this Envoy need.
fn running<'a>(gateway: &'a Gateway<'a>) -> Running {
    let configs = gateway.running_configs();
    let rules = || configs.iter().flat_map(|config| &config.rules);
    let guards = gateway.running_guards();
    // A filter that was removed needs no secret in new pods.
    let variables = gateway.guards().into_iter().flat_map(|guard| guard.variables());

    Running {
        has_filter: !guards.is_empty(),
        calls_directly: rules().any(is_direct),
        execute_clusters: rules()
            .filter_map(execute_cluster)
            .map(|(name, _)| name.to_owned())
            .collect(),
        variables: variables.map(str::to_owned).collect(),
    }
}

/// Adds what depends on the final `rules`, and refuses to switch the filter on in an Envoy that is
/// not ready for it.
fn finish(
    question: &Question<'_>,
    scope: &Scope<'_>,
    rules: &Document,
    site: &mut Site,
    notes: &mut Vec<String>,
) -> Result<(), InputError> {
    if first_execute_cluster(&rules.config()?).is_none() {
        shared_routes::keep(scope, site);
    }

    let missing = if question.platform.is_istio() {
        istio::finish(question, scope, rules, site, notes)?
    } else {
        envoy_gateway::finish(scope, rules, site, notes)?
    };
    let Some(MissingPart { what, needs_new_pod }) = missing else { return Ok(()) };

    // A file with both stages updates a running filter at once.
    let is_update = question.stage.is_none() && site.running.has_filter;
    if question.stage == Some(Stage::Switch) || (is_update && needs_new_pod) {
        let page = if question.platform.is_istio() { "istio" } else { "envoy-gateway" };
        return Err(question.error(format!(
            "{what}, so stage 2 would make guarded requests fail. Finish stage 1, wait for the new \
             pods, and read one of them. See docs/{page}.md#4-add-the-filter"
        )));
    }
    if question.stage.is_none() && needs_new_pod {
        notes.push(format!(
            "{what}. So do not apply this file as a whole, but print one stage at a time"
        ));
    }
    Ok(())
}
