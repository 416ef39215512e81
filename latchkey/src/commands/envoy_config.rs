//! `latchkey envoy-config`, and the files that its output needs.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::ArgPredicate::IsPresent;
use latchkey_check::{
    Document, Endpoint, IMAGE, Manifests, Output, Platform, STATE_SERVICE, Target, Values,
    envoy_config, envoy_config_without_authentication, has_only_senders, manifests, variables,
};

use crate::embedded::{FILTER, FILTER_FILE};
use crate::{api_keys, environment};

pub(crate) const HELP: &str = "\
Exit codes are those of `latchkey check`. Exit code 1 still prints the configuration.

Clients' API keys come from LATCHKEY_API_KEYS, as CLIENT:KEY,CLIENT:KEY. Without it, a gateway on loopback
takes the public keys of the manual, and any other gets a random key in latchkey.env.

Examples:
  latchkey envoy-config > envoy.yaml
  latchkey envoy-config --upstream payments.internal:8080 --state latchkey.internal:7070
  latchkey envoy-config --config filter.json --filter /etc/envoy/latchkey_plugin.wasm
  latchkey envoy-config --for envoy-gateway --target default/eg/http --state-tls /run/tls
  latchkey envoy-config --for istio-gateway --target istio-ingress/ingress/80 --config filter.json
  latchkey envoy-config --for istio-sidecar --target payments/payments/8080";

/// The arguments of `envoy-config`.
#[derive(Args, Debug)]
pub struct EnvoyConfigArguments {
    /// Print manifests for envoy-gateway, istio-gateway or istio-sidecar
    #[arg(long = "for", value_name = "PLATFORM", conflicts_with_all = ["listen", "upstream"])]
    pub platform: Option<Platform>,

    /// With --for: the namespace, name and listener or port of what to guard
    #[arg(long, value_name = "NAMESPACE/NAME/PORT", requires = "platform")]
    pub target: Option<Target>,

    /// IP address and port for clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:10000")]
    pub listen: SocketAddr,

    /// Host and port of your service
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    pub upstream: Endpoint,

    /// Host and port of `latchkey serve`. With --for, its Service is the default
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7070")]
    #[arg(default_value_if("platform", IsPresent, STATE_SERVICE))]
    pub state: Endpoint,

    /// Use TLS for --state, with the certificates in this directory on Envoy's machine
    #[arg(long, value_name = "DIRECTORY")]
    pub state_tls: Option<String>,

    /// With --for envoy-gateway: Envoy's name for the listener if it is not --target, such as tcp-80
    #[arg(long, value_name = "NAME", requires = "platform")]
    pub xds_listener: Option<String>,

    /// With --for: Envoy's name for a gateway's routes if it is not the usual one, such as http-80
    #[arg(long, value_name = "NAME", requires = "platform")]
    pub xds_routes: Option<String>,

    /// Path of the filter on Envoy's machine. With --for, its image
    #[arg(long, value_name = "FILE", default_value = "latchkey_plugin.wasm")]
    #[arg(default_value_if("platform", IsPresent, IMAGE))]
    pub filter: String,

    /// Ask nobody for an API key. Every caller then reaches every route of your service
    #[arg(long, conflicts_with = "platform")]
    pub no_authentication: bool,

    /// Write the filter and the secret to this directory [default: that of the output's file]
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "platform")]
    pub files: Option<PathBuf>,

    /// The filter's configuration, JSON
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

pub(crate) fn run(arguments: EnvoyConfigArguments) -> Output {
    let EnvoyConfigArguments { listen, upstream, state, state_tls, filter, .. } = arguments;
    let config = arguments.config.as_deref();
    if let Some(platform) = arguments.platform {
        let EnvoyConfigArguments { target, xds_listener, xds_routes, .. } = arguments;
        let values =
            Manifests { platform, target, xds_listener, xds_routes, state, state_tls, filter };
        return manifests(&values, config);
    }
    let needs_filter = filter == FILTER_FILE;
    let folder = arguments.files.or_else(folder_of_output);
    // A pipe can be read only once, which is left to the printing.
    let document = config.filter(|it| it.is_file()).and_then(|it| Document::read(it).ok());
    let api_keys = if arguments.no_authentication {
        Ok(Vec::new())
    } else if document.as_ref().is_some_and(has_only_senders) {
        api_keys::given()
    } else {
        api_keys::find(listen, folder.as_deref())
    };
    let api_keys = match api_keys {
        Ok(keys) => keys,
        Err(why) => {
            return Output { stdout: String::new(), stderr: format!("latchkey: {why}\n"), code: 2 };
        }
    };
    let has_keys = !api_keys.is_empty();
    let print = if arguments.no_authentication {
        envoy_config_without_authentication
    } else {
        envoy_config
    };
    let mut output =
        print(&Values { listen, upstream, state, state_tls, filter, api_keys }, config);
    if has_keys {
        output.stderr += "latchkey: the configuration contains API keys, so keep it private\n";
    }
    if let Some(folder) = folder.filter(|_| !output.stdout.is_empty()) {
        let filter = needs_filter.then(|| write_filter(&folder.join(FILTER_FILE)));
        for note in filter.into_iter().chain(write_secrets(&folder.join(environment::FILE), config))
        {
            output.stderr += &format!("latchkey: {note}\n");
        }
    }
    output
}

/// The folder of the file that standard output goes to. A pipe or a terminal has none.
fn folder_of_output() -> Option<PathBuf> {
    let file = fs::canonicalize("/dev/stdout").ok().filter(|it| it.is_file())?;
    // Only Linux shows the file's name.
    Some(if file.starts_with("/dev/fd") { Path::new(".") } else { file.parent()? }.to_owned())
}

/// Returns what it did. A gateway may be using the file, and servers are upgraded first, so it stays.
fn write_filter(file: &Path) -> String {
    let name = file.display();
    match fs::read(file) {
        Ok(found) if found == FILTER => format!("the filter is in {name}"),
        Ok(_) => format!(
            "{name} is not this version's filter. To replace it, delete it and run this again"
        ),
        Err(_) => match fs::write(file, FILTER) {
            Ok(()) => format!("wrote the filter to {name}"),
            Err(error) => cannot_write(file, &error),
        },
    }
}

/// Returns what it did. Variables that are set already stay out of the file.
fn write_secrets(file: &Path, config: Option<&Path>) -> Option<String> {
    let mut names = variables(config.map(Document::read).transpose().ok()?.as_ref()).ok()?;
    names.retain(|name| std::env::var_os(name).is_none());
    (!names.is_empty()).then(|| match environment::keep(file, &names) {
        Ok(_) => format!(
            "{} has {}. Keep it, and load it for Envoy and the server: set -a; . ./{}; set +a",
            file.display(),
            names.join(" and "),
            environment::FILE
        ),
        Err(error) => cannot_write(file, &error),
    })
}

fn cannot_write(file: &Path, error: &std::io::Error) -> String {
    format!("cannot write {}: {error}. Choose another directory with --files", file.display())
}
