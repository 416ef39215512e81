//! `latchkey envoy-config --into`: adds Latchkey to the Envoy configuration of a user.
//!
//! Latchkey becomes the last filter before the router. So each of the user's filters sees the request
//! and the response once, on the client's own stream, and none is copied. What is left is the work of
//! the router. If a route changes nothing, the filter calls its cluster (`direct`). Otherwise it calls
//! an internal listener, which is generated from the user's routes (`inner/`).
//!
//! `plan` collects the changes, `edit/` makes them in the text, and `latchkey check` judges the result.

mod clusters;
mod cors;
mod direct;
mod filter;
mod filters;
mod findings;
mod header;
mod inner;
mod jwt;
mod limits;
mod manager;
mod obstacles;
mod plan;
mod reach;
mod replies;
mod resources;
mod rules;

pub(crate) use findings::check;
use plan::Plan;

use crate::endpoint::Endpoint;
use crate::finding::{Findings, Place};
use crate::input::{Document, InputError};
use crate::lint::{Lint, Severity};
use crate::network::Network;
use crate::order_flags::OrderFlags;
use crate::read::Gateway;
use crate::{change, checks, coverage, edit};

/// What the user asks for.
#[derive(Clone, Debug, Default)]
pub struct IntoRequest {
    /// The filter's configuration. Without it, the rules that are already in the file stay.
    pub rules: Option<Document>,
    /// Whether `rules` only has the `paths` and the `client` of one rule, as flags give them. All
    /// other settings of the rules in the file then stay.
    pub is_from_flags: bool,
    /// For the rule that the flags mean, or for the only rule of the file.
    pub order: OrderFlags,
    /// Whether all rules only observe.
    pub observe: bool,
    /// Whether all rules execute attached.
    pub attached: bool,
    /// The only listener to change. Without it, all listeners that the rules' requests can reach.
    pub listener: Option<String>,
    /// The state endpoint of `latchkey serve`. Without it, an existing cluster stays, and a new
    /// one leads to `127.0.0.1:7070`.
    pub state: Option<Endpoint>,
    /// The directory with Envoy's certificates for the state endpoint, if it uses TLS.
    pub state_tls: Option<String>,
    /// The path of the filter's WebAssembly file. Without it, an existing filter keeps its path,
    /// and a new one gets `latchkey_plugin.wasm`.
    pub filter: Option<String>,
}

/// The user's file with Latchkey.
#[derive(Clone, Debug)]
pub struct Fitted {
    /// The whole new file. It equals the old one if nothing has to change.
    pub text: String,
    /// What was chosen or changed, and why. Each is one or more whole sentences.
    pub reasons: Vec<String>,
    /// The filter's configuration in the new file.
    pub rules: Document,
    /// The path of the filter's WebAssembly file in the new file.
    pub filter: String,
    /// What `latchkey check` finds in the new file: warnings and notes.
    pub findings: Findings,
}

/// Why the file stays as it is.
#[derive(Clone, Debug)]
pub enum IntoError {
    /// The file or the rules are invalid.
    Input(InputError),
    /// Latchkey cannot be added safely. Each finding is an error, with its line in the user's file
    /// and the way out.
    Refused(Findings),
}

impl From<InputError> for IntoError {
    fn from(error: InputError) -> Self {
        Self::Input(error)
    }
}

/// Adds Latchkey to Envoy's configuration, or updates it there.
///
/// # Errors
/// If an input is invalid, or if guarded requests would reach the service in another form.
pub fn into(envoy: &Document, request: &IntoRequest) -> Result<Fitted, IntoError> {
    let fitted = fit(envoy, request, None)?;
    if fitted.findings.all().iter().all(|it| it.lint != Lint::ListeningFillsCluster) {
        return Ok(fitted);
    }
    // Only the new file shows which clusters the calls pass, so we plan again with their limits.
    let new = Document { name: envoy.name.clone(), text: fitted.text };
    let new_yaml = new.yaml()?;
    let new_gateway = Gateway::new(&new.name, &new_yaml);
    let listening_max = checks::listening_max_that_fits(&new_gateway, &new)?;
    fit(envoy, request, listening_max)
}

/// `listening_max` is for the filters whose configuration does not set this limit.
fn fit(
    envoy: &Document,
    request: &IntoRequest,
    listening_max: Option<u64>,
) -> Result<Fitted, IntoError> {
    let yaml = envoy.yaml()?;
    let gateway = Gateway::new(&envoy.name, &yaml);
    let plan = Plan::new(&gateway, envoy, request, listening_max)?;
    let Some((rules, filter)) = plan.first_filter.filter(|_| plan.refusals.all().is_empty()) else {
        return Err(IntoError::Refused(plan.refusals));
    };
    let new = Document { name: envoy.name.clone(), text: edit::apply(envoy, &plan.changes)? };
    let new_yaml = new.yaml()?;
    let new_gateway = Gateway::new(&new.name, &new_yaml);
    let mut findings = Findings::default();
    checks::check(&new_gateway, &new, None, Network::default(), &mut findings)?;
    let versions = change::Version::all_in(&new_gateway, &new, None)?;
    coverage::check(&new_gateway, &versions, &mut findings);
    if new.text != envoy.text && !gateway.guards().is_empty() {
        change::check(None, Some(&new), envoy, &mut findings)?;
        if request.observe {
            findings.remove(Lint::UnguardedNow);
        }
    }
    // Going back to observing is the user's own decision.
    let mut reasons = plan.reasons;
    for switch in
        findings.take(|it| it.lint == Lint::KeysForgotten && it.place.path.ends_with(".mode"))
    {
        reasons.push(format!("Be aware that {}.", switch.what));
    }
    findings.sort();

    // The errors of a rule that only observes count too, because it is meant to enforce one day.
    let mut refusals = Findings::default();
    for error in findings.all().iter().filter(|it| it.lint.severity() == Severity::Error) {
        let place = place_before(&gateway, request, &error.place);
        let instead = format!("{}{}", error.instead, plan.other_way_out);
        refusals.add(error.lint, place, &error.what, instead);
    }
    if !refusals.all().is_empty() {
        return Err(IntoError::Refused(refusals));
    }
    Ok(Fitted { text: new.text, reasons, rules, filter, findings })
}

/// The place in the user's files for one in the new file. New items follow the old ones in their
/// lists, so the old ones keep their paths.
fn place_before(gateway: &Gateway<'_>, request: &IntoRequest, place: &Place) -> Place {
    match (place.path.split_once(": "), &request.rules) {
        (Some((_, field)), Some(rules)) => rules.places()(field),
        _ => gateway.place(&place.path, place.listener.as_deref()),
    }
}
