//! Reads what the manifests need from the `/config_dump` of a running Envoy.
//!
//! `envoy_gateway` and `istio` find the names, and `mode` chooses how rules execute. `preview` then puts
//! Latchkey into a copy of the dump, and `latchkey check` judges that copy.
//!
//! The dump may already have Latchkey. The result must then be the same as before, because the user
//! applies it over the earlier one.

mod envoy_gateway;
mod istio;
mod mode;
mod preview;
mod question;
mod scope;

pub(super) use self::preview::NAME_THE_SETTER;
pub(super) use self::question::Question;
use super::choices::Choice;
use super::platform::Platform;
use super::site::Site;
use super::surroundings::first_execute_cluster;
use crate::read::Gateway;
use crate::{Document, Findings, InputError};

/// From this minor version, a running Envoy can take its first Wasm filter.
const STARTS_V8_ANY_TIME: u64 = 38;

/// What to print.
pub(super) struct Plan {
    pub(super) site: Site,
    /// The filter's configuration, with what the rules left to the gateway.
    pub(super) rules: Document,
    /// Why nothing may be printed.
    pub(super) refusals: Findings,
    pub(super) notes: Vec<String>,
}

pub(super) fn read(question: &Question<'_>) -> Result<Plan, InputError> {
    let yaml = question.dump.yaml()?;
    let gateway = Gateway::new(&question.dump.name, &yaml);
    if yaml.value.get("configs").is_none() || gateway.may_have_more() {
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
    site.starts_v8 = scope::minor_version(&gateway) < STARTS_V8_ANY_TIME;
    let mut notes = Vec::new();
    let mut choices = mode::choose(question, &scope, &mut notes);
    let mut preview = |choices: &[Choice]| {
        let rules = question.rules_with(choices);
        if first_execute_cluster(&rules.config()?).is_some() {
            mode::share_routes(question, &scope, &mut site)?;
        }
        preview::refusals(question, &scope, &yaml.value, &site, &rules).map(|it| (rules, it))
    };
    let (mut rules, mut refusals) = preview(&choices)?;
    // An internal listener chooses the route again, which some filters before Latchkey need.
    let can_change = question.platform != Platform::IstioSidecar;
    if can_change && !refusals.all().is_empty() && choices.iter().any(|it| it.is_direct) {
        for choice in &mut choices {
            choice.is_direct = false;
        }
        if let Some(better) = preview(&choices).ok().filter(|(_, it)| it.all().is_empty()) {
            notes = vec![mode::through_listener("a direct call would differ from the route's")];
            (rules, refusals) = better;
        }
    }
    if !refusals.all().is_empty() {
        notes = vec!["printed nothing, because payments would not be safe".to_owned()];
    } else if !question.platform.is_istio() {
        envoy_gateway::finish(question, &scope, &rules, &mut site, &mut notes)?;
    }
    Ok(Plan { site, rules, refusals, notes })
}
