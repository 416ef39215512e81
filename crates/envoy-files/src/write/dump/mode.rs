//! `envoy-config --for`: asks the planner for the rules' modes, and tells the user the result.
//!
//! Envoy ends a direct call when the control plane replaces its cluster, as it does for a new
//! backend. So a rule that names no mode first tries the internal listener, unless the running
//! filter already calls directly: its user has to ask for the change.

use super::question::Question;
use super::scope::internal_listener;
use crate::planner::{self, AttachReason, Mode, RulePlan, Scope};
use crate::write::platform::Platform;
use crate::write::site::Running;

const THROUGH_LISTENER: &str = "guarded requests execute through an internal listener, so that \
                                they survive a change of their backends. Print and apply both \
                                stages again when you add or remove a guarded route or a listener";

const ATTACHED: &str = "rules without `execute.mode` are attached, because a later route may set a \
                        header from the client's certificate. A client that hangs up then leaves \
                        a stuck key";

/// The mode to ask for if a rule names none.
#[derive(Clone, Copy)]
pub(super) enum DefaultMode {
    InternalListener,
    /// `why` ends the note for the user.
    Direct {
        why: &'static str,
    },
}

/// The preferred default, and the one to try if the checks refuse its result.
pub(super) fn defaults(running: &Running) -> [DefaultMode; 2] {
    if running.calls_directly {
        [DefaultMode::Direct { why: "the running filter does so" }, DefaultMode::InternalListener]
    } else {
        let why = "an internal listener does not fit these routes";
        [DefaultMode::InternalListener, DefaultMode::Direct { why }]
    }
}

/// Plans each rule.
pub(super) fn plan<'a>(
    question: &Question<'_>,
    scope: &Scope<'a>,
    default: DefaultMode,
) -> Vec<RulePlan<'a>> {
    let is_default_direct = matches!(default, DefaultMode::Direct { .. })
        && allows_direct_default(question.platform, scope);
    let written = question.rules.json();

    let mut plans = Vec::new();
    for (index, rule) in question.config.rules.iter().enumerate() {
        let wanted = if rule.has_default_execute && is_default_direct {
            Mode::Direct
        } else {
            Mode::written_in(rule)
        };
        plans.push(planner::plan(scope, rule, &written["rules"][index], wanted));
    }
    plans
}

/// Whether the manifests may give direct calls to a rule that has not asked for them.
fn allows_direct_default(platform: Platform, scope: &Scope<'_>) -> bool {
    // The user applies our internal listener first, and then the filter that calls it. Between
    // these two stages, and after them, we must not go back to direct calls.
    if internal_listener(scope).is_some() {
        return false;
    }
    // To remove `x-envoy-internal` at a gateway, a patch would replace all HTTP options that Istio
    // gives the service's cluster.
    !matches!(platform, Platform::IstioGateway | Platform::IstioGatewayApi)
}

/// The notes on each mode that the user has not chosen, and on the retries that the rules end.
pub(super) fn notes(plans: &[RulePlan<'_>], default: DefaultMode) -> Vec<String> {
    let mut notes = Vec::new();
    for plan in plans {
        match plan.attach_reasons.first() {
            Some(AttachReason::FutureCertificateRoute) => notes.push(ATTACHED.to_owned()),
            Some(AttachReason::ReadsConnection(setting)) => notes.push(format!(
                "the rule `{}` is attached, because {} needs a value that only the client's \
                 listener has. A client that hangs up then leaves a stuck key",
                plan.rule.name,
                setting.path()
            )),
            None if plan.is_direct_call_unsafe() && !plan.rule.has_default_execute => {
                notes.push(plan.unsafe_direct_call_note());
            }
            None => {}
        }
    }
    notes.dedup();

    let has_chosen =
        |mode| plans.iter().any(|plan| plan.rule.has_default_execute && plan.mode == mode);
    if let DefaultMode::Direct { why } = default
        && has_chosen(Mode::Direct)
    {
        notes.push(if has_chosen(Mode::InternalListener) {
            format!("some rules execute directly, because {why}. The others would skip a setting")
        } else {
            format!("guarded requests execute directly, because {why}")
        });
    }
    if has_chosen(Mode::InternalListener) {
        notes.push(THROUGH_LISTENER.to_owned());
    }

    notes.extend(plans.iter().filter_map(|plan| plan.retries.choice_for(&plan.rule)));
    notes
}
