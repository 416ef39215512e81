//! `latchkey envoy-config`: prints an Envoy configuration with Latchkey in it, and writes the files
//! that it needs.

mod files;
mod into;
mod pairing;
mod platform;

use std::error::Error;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::builder::ArgPredicate::IsPresent;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use latchkey_envoy_files::{
    Document, EXIT_UNUSABLE, Endpoint, IMAGE, InputError, Manifests, Output, Platform,
    STATE_SERVICE, Target, Values, as_lines, default_rules, has_only_senders, manifests,
    new_envoy_file, prints_api_keys, secret_variables, with_servers,
};

use crate::api_keys;
use crate::environment::hide_from_git;
use crate::order_arguments::OrderArguments;
use crate::upstream::Upstream;

pub(crate) const HELP: &str = "\
Exit codes are those of `latchkey check`. Exit code 1 still prints the configuration, except with --into,
where it means that nothing was printed or changed. --for prints nothing if the manifests would be unsafe.
Exit code 2 also means that a file could not be written.

Clients' API keys come from LATCHKEY_API_KEYS, as CLIENT:KEY,CLIENT:KEY. Without it, a gateway on loopback
uses the manual's example keys, and any other gets a random key in latchkey.env.

Examples:
  latchkey envoy-config --into envoy.yaml --config rules.json --write
  latchkey envoy-config --into envoy.yaml --remove --diff
  latchkey envoy-config > new-envoy.yaml
  latchkey envoy-config --upstream payments.internal:8080 --state latchkey.internal:7070
  latchkey envoy-config --config rules.json --filter /etc/envoy/latchkey_plugin.wasm
  latchkey envoy-config --for envoy-gateway --envoy http://127.0.0.1:19000 --config rules.json --stage 1 --output stage-1.yaml
  latchkey envoy-config --for envoy-gateway --target default/eg/http --filter $REGISTRY/filter:$VERSION --state-tls /run/tls
  latchkey envoy-config --for istio-gateway --target istio-ingress/ingress/80 --filter $REGISTRY/filter:$VERSION --config rules.json
  latchkey envoy-config --for istio-sidecar --target payments/payments/8080 --filter $REGISTRY/filter:$VERSION";

/// The arguments of `envoy-config`.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("setup").args(["into", "platform"]).multiple(true)))]
#[command(group(ArgGroup::new("written").args(["into", "filter"]).multiple(true)))]
pub struct EnvoyConfigArguments {
    /// Print manifests for envoy-gateway, istio-gateway, istio-gateway-api or istio-sidecar
    #[arg(long = "for", value_name = "PLATFORM", conflicts_with_all = ["listen", "upstream"])]
    pub platform: Option<Platform>,

    /// With --for: the namespace, name and listener or port of what to guard
    #[arg(long, value_name = "NAMESPACE/NAME/PORT", requires = "platform")]
    pub target: Option<Target>,

    /// IP address and port for clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:10000")]
    pub listen: SocketAddr,

    /// Host and port of your service, or its address with https://
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    upstream: Upstream,

    /// For https://: the CA certificates to trust, a PEM file on Envoy's machine [default:
    /// `SSL_CERT_FILE`, or this system's]
    #[arg(long, value_name = "FILE", conflicts_with = "setup")]
    upstream_ca: Option<PathBuf>,

    /// Host and port of `latchkey serve`. Repeat it for each server. With --for, their Service is the default
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7070")]
    #[arg(default_value_if("platform", IsPresent, STATE_SERVICE))]
    #[arg(default_value_if("into", IsPresent, None::<&str>))]
    #[arg(value_delimiter = ',')]
    pub state: Vec<Endpoint>,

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
    #[arg(default_value_if("into", IsPresent, None::<&str>))]
    pub filter: Option<String>,

    /// Do not require API keys. Every caller then reaches every route of your service
    #[arg(long, conflicts_with = "platform")]
    pub no_authentication: bool,

    /// Write the filter and the secret to this directory [default: the output file's directory]
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "platform")]
    pub files: Option<PathBuf>,

    /// Your rules, as JSON. This is not the server's TOML file
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// The proxy in front of Envoy that overwrites the client ID header.
    /// Envoy then lets that header in, unless one of its own filters writes it
    #[arg(long, value_name = "NAME", requires = "setup", value_parser = NonEmptyStringValueParser::new())]
    client_header_set_by: Option<String>,

    /// Change the file of --into, and keep the old one as FILE.bak. With only --filter, write the filter there
    #[arg(long, requires = "written")]
    #[arg(conflicts_with_all = ["platform", "listen", "upstream", "no_authentication"])]
    write: bool,

    #[command(flatten)]
    order: OrderArguments,

    #[command(flatten)]
    control_plane: platform::PlatformArguments,

    #[command(flatten)]
    existing: into::IntoArguments,
}

pub(crate) fn run(arguments: EnvoyConfigArguments) -> Output {
    let servers = &arguments.state;
    let has_duplicate = (1..servers.len()).any(|index| servers[..index].contains(&servers[index]));
    if has_duplicate {
        return unusable("--state names one server twice. Name each server once");
    }

    if let Some(file) = &arguments.existing.into {
        return into::run(file, &arguments).unwrap_or_else(|why| unusable(&why));
    }
    if arguments.write {
        return write_only_filter(&arguments).unwrap_or_else(|why| unusable(&why));
    }

    if overwrites_input(&arguments) {
        return unusable("--output would replace a file that the command reads. Name another file");
    }
    let has_platform = arguments.platform.is_some();
    let file = arguments.control_plane.output.clone();
    let output = generate(arguments).unwrap_or_else(|error| unusable(&error.to_string()));
    if has_platform { platform::write(output, file.as_deref()) } else { output }
}

fn overwrites_input(arguments: &EnvoyConfigArguments) -> bool {
    let real_path = |path: &Option<PathBuf>| fs::canonicalize(path.as_ref()?).ok();
    let Some(output) = real_path(&arguments.control_plane.output) else { return false };
    let inputs = [&arguments.config, &arguments.control_plane.envoy].map(real_path);
    inputs.contains(&Some(output))
}

/// For an init container, which gives Envoy's pod the filter.
fn write_only_filter(arguments: &EnvoyConfigArguments) -> Result<Output, String> {
    if arguments.config.is_some() || !arguments.order.flags(&[]).is_empty() {
        return Err("to write rules, name Envoy's file with --into".to_owned());
    }

    let folder = arguments.files.as_deref().unwrap_or(Path::new(""));
    if arguments.filter.iter().any(|filter| pairing::is_taken(&folder.join(filter))) {
        return Err("--filter names a file with other content. Choose a new name".to_owned());
    }
    let notes = files::write(folder, arguments.filter.as_deref(), &[])?;
    Ok(Output { stdout: String::new(), stderr: as_lines(&notes), code: 0 })
}

/// The rules of --config, or else the default rule with flags such as --once-per.
fn rules(arguments: &EnvoyConfigArguments) -> Result<Document, InputError> {
    match &arguments.config {
        Some(file) => Document::read(file),
        // `&[]` keeps the paths of the default rule, and 0 is its index.
        None => arguments.order.flags(&[]).add_to(&default_rules(arguments.platform)?, 0),
    }
}

/// Generates the manifests of `--for`, or else a new Envoy file.
fn generate(arguments: EnvoyConfigArguments) -> Result<Output, Box<dyn Error>> {
    let rules = rules(&arguments)?;
    // Both flags have a default, except with --into, which does not get here.
    let (Some(state), Some(filter)) = (arguments.state.first().cloned(), arguments.filter.clone())
    else {
        return Err("pass --state and --filter".into());
    };

    match arguments.platform {
        Some(platform) => generate_manifests(arguments, platform, &rules, state, filter),
        None => generate_envoy_file(arguments, &rules, state, filter),
    }
}

fn generate_manifests(
    arguments: EnvoyConfigArguments,
    platform: Platform,
    rules: &Document,
    state: Endpoint,
    filter: String,
) -> Result<Output, Box<dyn Error>> {
    if arguments.state.len() > 1 {
        return Err("with --for, pass one --state: the Service in front of all servers".into());
    }

    let platform::PlatformArguments { envoy, stage, route, .. } = arguments.control_plane;
    let values = Manifests {
        platform,
        dump: envoy.as_deref().map(Document::read_envoy).transpose()?,
        stage,
        target: arguments.target,
        routes: route,
        xds_listener: arguments.xds_listener,
        xds_routes: arguments.xds_routes,
        client_header_set_by: arguments.client_header_set_by,
        state,
        state_tls: arguments.state_tls,
        filter,
    };
    Ok(manifests(&values, Some(rules)))
}

/// Also writes the filter and the secrets next to the output, if it knows that folder. `state` is
/// the first server of `--state`.
fn generate_envoy_file(
    arguments: EnvoyConfigArguments,
    rules: &Document,
    state: Endpoint,
    filter: String,
) -> Result<Output, Box<dyn Error>> {
    let upstream_tls = arguments.upstream.tls(arguments.upstream_ca.as_deref())?;
    let folder = arguments.files.clone().or_else(files::folder_of_output);
    let filter = FilterFile::choose(filter, folder.as_deref(), rules);
    let api_keys = choose_api_keys(&arguments, rules, folder.as_deref())?;

    let values = Values {
        listen: arguments.listen,
        upstream: arguments.upstream.endpoint,
        upstream_tls,
        state,
        state_tls: arguments.state_tls,
        filter: filter.name.clone(),
        api_keys,
    };
    let mut output = new_envoy_file(&values, rules, !arguments.no_authentication)?;
    let more_servers = &arguments.state[1..];
    if !more_servers.is_empty() {
        output.stdout = with_servers(output.stdout, &values, rules, more_servers)?;
    }

    if !values.api_keys.is_empty() {
        if let Some(file) = files::file_of_output() {
            hide_from_git(&file);
        }
        output.stderr += "latchkey: the configuration contains API keys, so keep it private\n";
    }

    if let Some(folder) = folder {
        write_files(&folder, &filter, rules, &mut output)?;
    } else if filter.is_ours && pairing::is_taken(Path::new(&filter.name)) {
        // A pipe does not say where its output ends up.
        let note = format!(
            "{} here is not this version's filter. To write the new filter, add --files DIRECTORY",
            filter.name
        );
        output.stderr += &as_lines(&[note]);
    }
    Ok(output)
}

/// The WebAssembly file that a new configuration loads.
struct FilterFile {
    name: String,
    /// We only write a filter under one of the names that Latchkey's releases use.
    is_ours: bool,
    /// Tells the user why `name` differs from `--filter`, if it does.
    note: Option<String>,
}

impl FilterFile {
    /// If `folder` has another build under the name `wanted`, takes a name with our version.
    fn choose(wanted: String, folder: Option<&Path>, rules: &Document) -> Self {
        if let Some(folder) = folder
            && let Some(new) = pairing::replacement(folder, &wanted, rules, pairing::Pairing::New)
        {
            return Self { name: new.filter, is_ours: true, note: Some(new.note) };
        }

        let is_ours = pairing::is_own_name(&wanted) || pairing::is_name_of_a_release(&wanted);
        Self { name: wanted, is_ours, note: None }
    }
}

/// Each client with its API key.
fn choose_api_keys(
    arguments: &EnvoyConfigArguments,
    rules: &Document,
    folder: Option<&Path>,
) -> Result<Vec<(String, String)>, String> {
    if arguments.no_authentication || !prints_api_keys(rules) {
        Ok(Vec::new())
    } else if has_only_senders(rules) {
        // Senders of webhooks have no API key, so do not create one.
        api_keys::given()
    } else {
        api_keys::find(arguments.listen, folder)
    }
}

/// Writes the filter and the secrets to `folder`, and reports the result in `output`.
fn write_files(
    folder: &Path,
    filter: &FilterFile,
    rules: &Document,
    output: &mut Output,
) -> Result<(), InputError> {
    if let Some(note) = &filter.note {
        output.stderr += &as_lines(&[note]);
    }

    let variables = secret_variables(rules)?;
    let filter_to_write = filter.is_ours.then_some(filter.name.as_str());
    match files::write(folder, filter_to_write, &variables) {
        Ok(notes) => output.stderr += &as_lines(&notes),
        Err(why) => {
            output.code = EXIT_UNUSABLE;
            output.stderr += &as_lines(&[why]);
        }
    }
    Ok(())
}

fn unusable(why: &str) -> Output {
    Output { stdout: String::new(), stderr: format!("latchkey: {why}\n"), code: EXIT_UNUSABLE }
}
