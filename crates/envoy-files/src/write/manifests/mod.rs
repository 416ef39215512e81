//! `envoy-config --for`: generates Kubernetes manifests for Istio or Envoy Gateway. `deploy/` has
//! the default ones.
//!
//! They come in two stages. The first changes no request, and the second switches the filter on.
//! Neither has anything that protects the user's routes, so deleting them takes away only Latchkey.
//!
//! A *dump* is the `/config_dump` of a running Envoy, which `dump/` reads. Without one, the usual
//! names are `assumed`. `findings` judges the result, and `render` fills in the templates.

mod assumed;
mod findings;
mod flags;
mod render;

use self::findings::check_gateway;
pub use self::flags::{Manifests, STATE_SERVICE};
use self::flags::{headers_set_by, istio_cluster};
use self::render::render;
use super::default_rules::default_rules;
use super::dump::{self, Question};
use super::image;
use super::platform::{Platform, Stage};
use crate::{Document, InputError, Output};

const PREFER_SIDECAR: &str = "if your service has a sidecar, use --for istio-sidecar instead. Only \
    the last proxy knows whether a request has reached the service. Behind a guarded gateway, each \
    request that arrives while the service restarts becomes a stuck key";

const SIDECAR_REPLACES: &str = "only one Sidecar applies to a pod. If the pod, its namespace or \
                                the mesh has one, copy its `egress` and `outboundTrafficPolicy` \
                                into the printed one, or the pod loses these limits";

/// Writes the manifests around the filter's configuration in `file`, or around the default rules.
pub(super) fn print(values: &Manifests, file: Option<&Document>) -> Result<Output, InputError> {
    flags::check(values)?;
    let rules = match file {
        Some(file) => file.clone(),
        None => default_rules(Some(values.platform))?,
    };
    // Errors must point at the user's own text, so check the text before changing it.
    let config = rules.config()?;

    let installation = match &values.dump {
        Some(dump) => dump::read(&Question {
            dump,
            platform: values.platform,
            target: values.target.as_ref(),
            rules: &rules,
            config: &config,
            headers_set_by: &headers_set_by(values, &config),
            stage: values.stage,
            state_cluster: &istio_cluster(&values.state),
        })?,
        None => assumed::installation(values, &rules, &config)?,
    };

    let mut notes = installation.notes;
    if !installation.refusals.all().is_empty() {
        return Ok(Output::generated(String::new(), &installation.refusals, &notes));
    }

    let mut findings = crate::check(file, None)?;
    for warning in installation.warnings.all() {
        findings.push(warning.clone());
    }
    if values.platform != Platform::IstioSidecar {
        check_gateway(&rules, &installation.rules.config()?, &installation.site, &mut findings);
    }

    // A dump does not show whether the service's pods have sidecars.
    if matches!(values.platform, Platform::IstioGateway | Platform::IstioGatewayApi)
        && values.stage != Some(Stage::Switch)
    {
        notes.push(PREFER_SIDECAR.to_owned());
    }
    if installation.site.mesh.inbound.is_some() && values.stage != Some(Stage::Switch) {
        notes.push(SIDECAR_REPLACES.to_owned());
    }

    let text = render(values, &installation.site, installation.rules)?;
    // Stage 1 needs no image.
    if text.contains(&values.filter) {
        notes.extend(image::check(&values.filter, values.dump.is_some())?);
    }
    Ok(Output::generated(text, &findings, &notes))
}
