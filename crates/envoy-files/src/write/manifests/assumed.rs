//! `envoy-config --for` without `--envoy`: nothing is known about the Envoys, so the manifests get
//! the names in the flags, or the usual ones.

use latchkey_core::config::{Config, Rule};

use super::flags::Manifests;
use crate::coverage::differences;
use crate::planner::Mode;
use crate::rules::client_headers;
use crate::write::choices::{Choice, with_choices};
use crate::write::dump::Installation;
use crate::write::platform::{Platform, Stage};
use crate::write::site::{Inbound, Site};
use crate::{Document, Findings, InputError, Lint};

const SIDECAR_ASSUMED: &str = "the Sidecar and the patch of the service's cluster assume HTTP/1. \
                               To read the protocol from your Envoy, pass --envoy";

pub(super) fn installation(
    values: &Manifests,
    rules: &Document,
    config: &Config,
) -> Result<Installation, InputError> {
    let platform = values.platform;
    let target = values.target.clone().unwrap_or_else(|| platform.example());
    let mut site = Site::assumed(platform, target, &values.routes);
    if let (Some(name), Some(listener)) = (&values.xds_listener, site.listeners.first_mut()) {
        listener.name.clone_from(name);
    }

    if let Some(name) = &values.xds_routes {
        site.xds_routes.clone_from(name);
    }
    site.enable_assumed_routes();

    let mut notes = Vec::new();
    let calls_service =
        |rule: &Rule| Mode::written_in(rule) == Mode::Direct || rule.asks_who_calls();
    if platform == Platform::IstioSidecar && config.rules.iter().any(calls_service) {
        site.mesh.inbound = Some(Inbound::assumed());
        notes.push(SIDECAR_ASSUMED.to_owned());
    }

    let refusals = match values.client_header_set_by {
        Some(_) => Findings::default(),
        None => refuse_client_headers(rules, config),
    };

    let choices: Vec<Choice> = config.rules.iter().map(Choice::assumed).collect();
    let text = with_choices(&rules.text, config, &choices);
    let rules = Document { name: rules.name.clone(), text };
    // The choices must not make the rules invalid.
    rules.config()?;
    if refusals.all().is_empty() && values.stage != Some(Stage::Prepare) {
        notes.extend(differences::of_rules(config));
    }
    Ok(Installation { site, rules, refusals, warnings: Findings::default(), notes })
}

/// Without a dump, nothing shows that clients cannot send the header with their name themselves.
fn refuse_client_headers(rules: &Document, config: &Config) -> Findings {
    let mut refusals = Findings::default();
    for (index, rule) in config.rules.iter().enumerate() {
        let Some(header) = client_headers(rule).next() else { continue };

        let place = rules.places()(&format!("rules[{index}].client"));
        let what = format!("`{header}` names the clients, and nothing shows what sets that header");
        let instead = "--envoy with the running Envoy's dump, or --client-header-set-by with the name of \
             what overwrites that header in every request. If nothing does, know clients by \
             `jwt_claim` or `uri_san`";
        refusals.add(Lint::ClientForgeable, place, what, instead);
    }
    refusals
}
