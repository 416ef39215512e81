//! Prepares the local gateway of `latchkey up`: chooses addresses, and writes Envoy's files and the
//! secrets.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use latchkey_core::config::Config;
use latchkey_envoy_files::{
    Document, Endpoint, Findings, Lint, UpstreamTls, Values, human, local, reads_client_header,
    secret_variables,
};
use latchkey_state::stores::tls::certificates;

use super::addresses::{chosen, dashboard_url, free, reachable, service};
use super::arguments::UpArguments;
use super::child::log;
use super::example::Example;
use super::{questions, rules, sample};
use crate::embedded::{FILTER, FILTER_FILE};
use crate::{api_keys, environment};

/// The ports of the gateway and the dashboard, unless the user chooses others.
const DEFAULT_GATEWAY_PORT: u16 = 10000;
const DEFAULT_DASHBOARD_PORT: u16 = 7072;

pub(super) const ENVOY_FILE: &str = "envoy.yaml";

/// What the server and Envoy start with.
pub(super) struct Gateway {
    pub(super) folder: PathBuf,
    pub(super) listen: SocketAddr,
    /// The service's address, or its URL if that has `https://`.
    pub(super) upstream: String,
    pub(super) state: SocketAddr,
    pub(super) dashboard: SocketAddr,
    pub(super) envoy_admin: SocketAddr,
    /// The filter's secrets, then its token, each with the name of its variable.
    pub(super) variables: Vec<(String, String)>,
    /// An API key for the printed example, if a rule needs the client's name.
    pub(super) api_key: Option<String>,
    pub(super) example: Example,
}

struct Addresses {
    listen: SocketAddr,
    dashboard: SocketAddr,
    state: SocketAddr,
    envoy_admin: SocketAddr,
    upstream: SocketAddr,
}

impl Addresses {
    /// Finds free ports, and starts the sample service if there is no other.
    async fn choose(arguments: &UpArguments, example: &Example) -> Result<Self> {
        // The sample service must not get one of these ports, so hold them until it has started.
        let reserved_ports = [
            chosen("--listen", arguments.listen, DEFAULT_GATEWAY_PORT)?,
            chosen("--admin-listen", arguments.admin_listen, DEFAULT_DASHBOARD_PORT)?,
            free(0)?,
            free(0)?,
        ];
        let listen = reserved_ports[0].local_addr()?;
        let dashboard = reserved_ports[1].local_addr()?;
        let state = reserved_ports[2].local_addr()?;
        let envoy_admin = reserved_ports[3].local_addr()?;
        let upstream = match &arguments.upstream {
            Some(upstream) => service(&upstream.endpoint)?,
            None => sample::start(&example.path, &dashboard_url(dashboard)).await?,
        };
        drop(reserved_ports);

        ensure!(
            reachable(listen) != upstream,
            "the gateway and your service cannot both use {upstream}. Pass another --listen"
        );
        if !listen.ip().is_loopback() {
            log(
                "up",
                "other machines can reach this gateway, and it does not verify clients. Your \
                 service must do that",
            );
        }
        Ok(Self { listen, dashboard, state, envoy_admin, upstream })
    }
}

impl Gateway {
    /// Writes the files to `folder`, and starts the sample service if there is no other.
    pub(super) async fn prepare(
        arguments: &UpArguments,
        rules: Document,
        upstream_tls: Option<UpstreamTls>,
        folder: PathBuf,
    ) -> Result<Self> {
        let names = secret_variables(&rules)?;
        let config = Config::from_json(rules.text.as_bytes())?;
        questions::check(&arguments.ask, &arguments.ask_trial, &config)?;
        let example = Example::new(&config, &arguments.path);

        let Addresses { listen, dashboard, state, envoy_admin, upstream } =
            Addresses::choose(arguments, &example).await?;

        let mut api_keys = Vec::new();
        let mut api_key = None;
        if reads_client_header(&config) {
            api_keys = api_keys::find(listen, Some(&folder)).map_err(anyhow::Error::msg)?;
            api_key = Some(api_keys.first().map_or("acme-demo-key", |(_, key)| key).to_owned());
        }

        let upstream_endpoint = match &upstream_tls {
            // A provider's addresses change, so Envoy resolves its name.
            Some(tls) if !upstream.ip().is_loopback() => tls.server.clone(),
            Some(_) | None => endpoint(upstream),
        };
        let url = upstream_tls.as_ref().map(|tls| format!("https://{}", tls.host_header()));
        let values = Values {
            api_keys,
            listen,
            upstream: upstream_endpoint,
            upstream_tls,
            state: endpoint(state),
            state_tls: None,
            filter: FILTER_FILE.to_owned(),
        };
        let envoy = local(&values, &rules, envoy_admin.port())?;

        let upstream = url.unwrap_or_else(|| upstream.to_string());
        let example_rules = rules::with_old_keys(rules::built_in(arguments)?, &folder);
        let own_service = arguments.upstream.is_some().then_some(upstream.as_str());
        let secrets = write_files(&folder, &envoy.text, &example_rules, own_service, &names)
            .with_context(|| format!("cannot write to {}", folder.display()))?;

        print_findings(arguments, &envoy.findings);
        let is_strict = false;
        ensure!(
            envoy.findings.exit_code(is_strict) == 0,
            "these rules do not work here. Correct them, or adapt the output of \
             `latchkey envoy-config`"
        );

        let variables = names.into_iter().zip(secrets).collect();
        Ok(Self {
            folder,
            listen,
            upstream,
            state,
            dashboard,
            envoy_admin,
            variables,
            api_key,
            example,
        })
    }
}

/// Returns the values of the `secret_names`. `own_service` is `None` for the sample service.
fn write_files(
    folder: &Path,
    envoy_text: &str,
    example_rules: &Document,
    own_service: Option<&str>,
    secret_names: &[String],
) -> std::io::Result<Vec<String>> {
    std::fs::write(folder.join(FILTER_FILE), FILTER)?;
    std::fs::write(folder.join(ENVOY_FILE), envoy_text)?;
    std::fs::write(folder.join(rules::EXAMPLE_FILE), &example_rules.text)?;
    if let Some(upstream) = own_service {
        remember(&folder.join("upstream"), upstream)?;
    }
    environment::keep(&folder.join(environment::FILE), secret_names)
}

fn endpoint(address: SocketAddr) -> Endpoint {
    Endpoint { host: address.ip().to_string(), port: address.port() }
}

pub(super) fn upstream_tls(arguments: &UpArguments) -> Result<Option<UpstreamTls>> {
    let Some(upstream) = &arguments.upstream else { return Ok(None) };
    let mut tls = upstream.tls(arguments.upstream_ca.as_deref()).map_err(anyhow::Error::msg)?;
    if let Some(UpstreamTls { authorities, .. }) = &mut tls {
        let pem = std::fs::read(&authorities).map_err(|error| error.to_string());
        if let Err(why) = pem.and_then(|pem| certificates(&pem)) {
            bail!(
                "cannot use {}: {why}. Pass a PEM file with --upstream-ca",
                authorities.display()
            );
        }
        // Envoy starts in the data directory.
        *authorities = std::path::absolute(&authorities)?;
    }
    Ok(tls)
}

/// The built-in rule has findings that do no harm on one machine, so only those about its flags are
/// shown.
fn print_findings(arguments: &UpArguments, findings: &Findings) {
    if arguments.config.is_none() {
        let shown = [Lint::OrderNumbersGuessable, Lint::OrderIsSession, Lint::BareWord];
        for finding in findings.all().iter().filter(|finding| shown.contains(&finding.lint)) {
            log("up", &format!("{}. Use {}", finding.what, finding.instead));
        }
    } else if !findings.all().is_empty() {
        crate::output::print_aside(&human(findings));
    }
}

/// Warns if the service has another address than the last time. It may be another service.
fn remember(file: &Path, upstream: &str) -> std::io::Result<()> {
    if let Ok(last) = std::fs::read_to_string(file)
        && last != upstream
    {
        log(
            "up",
            &format!(
                "keys from {last} are still replayed. For another service, pass another --data-dir"
            ),
        );
    }
    std::fs::write(file, upstream)
}
