//! Starts a root context: reads its configuration, its secrets and the server's token.

use std::rc::Rc;

use latchkey_core::config::{Config, SecretRef};
use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
use latchkey_core::wire::{TEXT_BYTES_MAX, state_v1 as wire};
use sha2::{Digest, Sha256};

use super::backlog::Backlog;
use super::long_calls::LongCalls;
use super::reports::Reports;
use super::state_streams::StateStreams;
use super::{Running, TICK_MS};
use crate::engine::Engine;
use crate::filter::host::{Host, IdMap};
use crate::filter::shared::Shared;

/// The filter's version, with the Git commit if the build provides it: `1.2.3+0123456789ab`.
const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// A secret shorter than this can be guessed.
const SECRET_BYTES_MIN: usize = 16;

impl Running {
    /// Builds the state of root context `id` from the filter's configuration `json`, and starts its
    /// timer. `Err` has the reason for Envoy's log.
    pub(super) fn start(id: u32, host: Rc<dyn Host>, json: &[u8]) -> Result<Self, String> {
        let config = Config::from_json(json).map_err(|error| error.to_string())?;
        let secrets = config
            .secrets
            .iter()
            .map(|reference| read_secret(host.as_ref(), reference))
            .collect::<Result<Vec<_>, _>>()?;
        let token = read_token(host.as_ref(), &config)?;

        let worker = random_id(host.as_ref())?;
        // Each request gets an id for its claim. The worker's sequence of these ids starts here.
        let first_execution = random_id(host.as_ref())?;
        // Streams wake the root context through this queue. Envoy shares queues between workers, so
        // the name must be unique.
        let queue = host.register_queue(&format!("latchkey-{}", hex::encode(&worker)));
        let node = node_id(host.as_ref());

        // How this worker introduces itself in each call to the server.
        let gateway = wire::Gateway {
            node: node.clone(),
            worker: worker.to_vec(),
            filter_version: VERSION.to_owned(),
            configuration_hash: Sha256::digest(json).to_vec(),
            namespace: config.namespace.clone(),
            reports_results: true,
            ..wire::Gateway::default()
        };
        let state_streams = StateStreams::new(&config.state.cluster);
        let engine = Engine::new(config.clone(), secrets.clone(), gateway);
        let shared =
            Shared::new(config, secrets, node, worker, first_execution, queue, Rc::clone(&host));

        host.set_tick_period_ms(TICK_MS);
        Ok(Self {
            id,
            host,
            shared: Rc::new(shared),
            engine,
            authorization: token.map(|token| format!("Bearer {token}")),
            pending: IdMap::default(),
            state_streams,
            // Half of the random id is enough to tell this worker's entry from the others'.
            long_calls: LongCalls::new(u128::from_le_bytes(worker) as u64),
            reports: Reports::new(worker),
            backlog: Backlog::default(),
            owes_done: false,
            tick_ms: TICK_MS,
        })
    }
}

fn read_secret(host: &dyn Host, reference: &SecretRef) -> Result<Secret, String> {
    let name = &reference.env;
    let secret = read_variable(host, name)?;
    if secret.len() < SECRET_BYTES_MIN {
        let length = secret.len();
        return Err(format!(
            "the secret in {name} has {length} bytes. Use at least {SECRET_BYTES_MIN}"
        ));
    }

    // Only warn, and keep the character: stored keys may depend on it.
    if secret.ends_with('\r') {
        host.warn(&format!(
            "latchkey: the secret in {name} has a Windows line end. Retries of keys that were \
             stored without it get 503"
        ));
    }

    Ok(Secret::new(reference.id.clone(), secret.as_bytes()))
}

/// The token for calls to the server. `None` if none is configured, or an optional one is not set.
fn read_token(host: &dyn Host, config: &Config) -> Result<Option<String>, String> {
    let Some(name) = config.state.token_env.as_deref() else { return Ok(None) };
    let token = match read_variable(host, name) {
        Ok(token) => token,
        Err(_) if config.state.token_optional => return Ok(None),
        Err(error) => return Err(error),
    };

    if token.contains(['\r', '\n']) {
        return Err(format!(
            "the token in {name} has a line end. Remove it, or save its file with Unix line ends"
        ));
    }
    Ok(Some(token))
}

fn random_id(host: &dyn Host) -> Result<[u8; 16], String> {
    let mut id = [0; 16];
    if !host.random(&mut id) {
        return Err("the host has no randomness".to_owned());
    }
    Ok(id)
}

/// The name under which the server knows this gateway.
fn node_id(host: &dyn Host) -> String {
    host.property(&["xds", "node", "id"])
        .and_then(|node| String::from_utf8(node).ok())
        .filter(|node| !node.is_empty() && node.len() <= TEXT_BYTES_MAX)
        .unwrap_or_else(|| "envoy".to_owned())
}

fn read_variable(host: &dyn Host, name: &str) -> Result<String, String> {
    host.environment(name).ok_or_else(|| {
        format!(
            "the environment variable {name} is not set. Set it where Envoy starts, and list it \
             in vm_config.environment_variables"
        )
    })
}
