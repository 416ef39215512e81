//! `latchkey check` on a running Envoy: runs the checks that need a `/config_dump`. Under Istio or
//! Envoy Gateway, it also replaces advice about files with advice about manifests.
//!
//! `latchkey envoy-config --for` prints those manifests in two stages: stage 1 prepares Envoy, and
//! stage 2 switches the filter on. `found.advise` replaces the advice of earlier findings.

mod draining;
mod loading;
mod new_routes;

pub(crate) use self::loading::POLICY_STATUS;
use super::{Findings, Lint};
use crate::lint::Severity;
use crate::read::{ControlPlane, Gateway};
use crate::source::Statistics;

/// What today's manifests fix. The usual advice is about files, which a control plane's user does
/// not have.
const FIXED_BY_MANIFESTS: [Lint; 9] = [
    Lint::BufferTooSmall,
    Lint::BufferTooSmallToStore,
    Lint::FailurePolicyNotReload,
    Lint::FrameLimitTooLow,
    Lint::InnerRouteDiffers,
    Lint::InternalListenerMissing,
    Lint::InternalListenersOff,
    Lint::StopIterationNotAllowed,
    Lint::UploadStalls,
];

const PRINT_AGAIN: &str =
    "print both stages again with `latchkey envoy-config --for` and `--envoy`, and apply them";

/// What advice about `envoy-config --into` lacks if no file has the listeners.
const OWN_CONTROL_PLANE: &str =
    "For listeners from your control plane, see docs/envoy-files.md#your-own-control-plane";

/// What a running Envoy can still lack although its files have it.
const FIXED_BY_RESTART: [Lint; 5] = [
    Lint::ClusterMissing,
    Lint::FilterNotFound,
    Lint::InnerRouteDiffers,
    Lint::InternalListenerMissing,
    Lint::InternalListenersOff,
];

const RESTART_IS_DUE: &str =
    concat!("If Envoy's files are up to date, ", crate::drain_and_restart!());

const CHANGE_MODE: &str = "give the rule `\"execute\": { \"cluster\": \"latchkey_execute\" }`. \
                           Then apply stage 1, wait for any new pods, and apply stage 2. See \
                           docs/kubernetes.md#change-the-mode";

pub(crate) const HIDDEN_SERVER: &str = "install the servers. If they run, Istio hides them from \
    this pod: add their namespace to the `egress` of the pod's Sidecar, as in `latchkey/*`. With \
    PILOT_FILTER_GATEWAY_CLUSTER_CONFIG, add a VirtualService that names them. See \
    docs/istio.md#let-the-pod-see-the-servers";

pub(crate) fn check<'a>(
    gateway: &'a Gateway<'a>,
    statistics: Option<&Statistics>,
    found: &mut Findings,
) {
    if !gateway.is_dump {
        return;
    }

    let errors = found.count(Severity::Error);
    loading::check(gateway, statistics, found);
    draining::check(gateway, statistics, found);
    if found.count(Severity::Error) > errors {
        // The list of routes assumes that the filter runs, which these errors put in doubt.
        found.routes.doubt();
    }

    let Some(control_plane) = gateway.control_plane() else {
        if gateway.has_served_listeners() {
            found.extend_advice(|finding| finding.instead.contains("--into"), OWN_CONTROL_PLANE);
        }
        found.extend_advice(|finding| FIXED_BY_RESTART.contains(&finding.lint), RESTART_IS_DUE);
        return;
    };
    new_routes::check(gateway, found);
    found.advise(&FIXED_BY_MANIFESTS, PRINT_AGAIN);
    found.advise(
        &[Lint::ClusterUpdateCuts, Lint::DirectSkipsRoute, Lint::DirectWithoutAddress],
        CHANGE_MODE,
    );
    if gateway.guards().is_empty() && gateway.discovered().is_empty() {
        found.advise(&[Lint::FilterNotFound], loading::without_filter(control_plane));
    }

    match control_plane {
        ControlPlane::Istio => {
            found.advise(
                &[Lint::ClusterMissing],
                &format!("apply stage 1 if the cluster is the rule's. Otherwise {HIDDEN_SERVER}"),
            );
            let instead =
                "`ENABLE_100_CONTINUE_HEADERS=false` on istiod, if your clients send this header";
            found.advise(&[Lint::ProxyContinue], instead);
        }
        ControlPlane::EnvoyGateway => found.advise(&[Lint::ClusterMissing], PRINT_AGAIN),
    }
}
