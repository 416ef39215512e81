//! `latchkey envoy-config --for`: the arguments that say what the manifests have to fit.

use std::path::PathBuf;

use clap::Args;
use latchkey_envoy_files::{RouteName, Stage};

/// The arguments for a control plane.
#[derive(Args, Debug)]
#[command(next_help_heading = "Envoy Gateway and Istio")]
#[group(requires = "platform")]
#[group(conflicts_with_all = ["into", "listen", "upstream", "no_authentication", "files"])]
pub(super) struct PlatformArguments {
    /// Read the names, routes and filters from this running Envoy, such as `http://127.0.0.1:19000`, or
    /// from a file with its dump. `-` reads standard input
    #[arg(long, value_name = "DUMP", conflicts_with_all = ["route", "xds_listener", "xds_routes"])]
    pub(super) envoy: Option<PathBuf>,

    /// Print only stage 1, which changes no request, or stage 2, which switches the filter on
    #[arg(long, value_name = "NUMBER")]
    pub(super) stage: Option<Stage>,

    /// Without --envoy: a route of Envoy Gateway that gets the filter. Repeat it for more routes
    #[arg(long, value_name = "NAMESPACE/NAME")]
    pub(super) route: Vec<RouteName>,
}
