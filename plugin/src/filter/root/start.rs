//! Starts a root context: reads its configuration, its secrets and the server's token.

use std::rc::Rc;

use latchkey_core::config::{Config, RuleMode, SecretRef, read_secret, read_token};
use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
use latchkey_core::observe;
use latchkey_core::wire::{TEXT_BYTES_MAX, state_v1 as wire};
use sha2::{Digest, Sha256};

use super::backlog::Backlog;
use super::long_calls::LongCalls;
use super::reports::Reports;
use super::state_streams::StateStreams;
use super::{Running, TICK_MS};
use crate::engine::Engine;
use crate::filter::host::{Host, IdMap};
use crate::filter::revisions::Revision;
use crate::filter::shared::Shared;

/// The filter's version, with the Git commit if the build provides it: `1.2.3+0123456789ab`.
const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

impl Running {
    /// Builds the state of root context `id` from the filter's configuration `json`, and starts its
    /// timer. `file` names the file of its own that has these rules. `Err` has the reason for Envoy's
    /// log.
    pub(super) fn start(
        id: u32,
        host: Rc<dyn Host>,
        json: &[u8],
        file: Option<&str>,
    ) -> Result<Self, String> {
        let config = Config::from_json(json).map_err(|error| error.to_string())?;
        let secrets = config
            .secrets
            .iter()
            .map(|reference| load_secret(host.as_ref(), reference))
            .collect::<Result<Vec<_>, _>>()?;
        let token = config.token(&|name| host.environment(name))?;

        let worker = random_id(host.as_ref())?;
        // Each request gets an id for its claim. The worker's sequence of these ids starts here.
        let first_execution = random_id(host.as_ref())?;
        // Streams wake the root context through this queue. Envoy shares queues between workers, so
        // the name must be unique.
        let queue = host.register_queue(&format!("latchkey-{}", hex::encode(&worker)));
        let node = node_id(host.as_ref());
        let revision = file.and_then(|name| Revision::start(host.as_ref(), name, &config, worker));
        let known_as = revision.as_ref().map_or(worker, |revision| revision.worker());

        // How this worker introduces itself in each call to the server.
        let gateway = wire::Gateway {
            node: node.clone(),
            worker: known_as.to_vec(),
            generation: revision.as_ref().map_or(0, |revision| revision.generation()),
            filter_version: VERSION.to_owned(),
            configuration_hash: Sha256::digest(json).to_vec(),
            // Until the first tick knows better.
            finishes_observing: revision.is_some(),
            namespace: config.namespace.clone(),
            reports_results: true,
            ..wire::Gateway::default()
        };
        let state_streams = StateStreams::new(&config.state.cluster);
        let engine = Engine::new(config.clone(), secrets.clone(), gateway);
        let mut shared =
            Shared::new(config, secrets, node, worker, first_execution, queue, Rc::clone(&host));
        shared.revision = revision;
        if shared.config.rules.iter().any(|rule| rule.mode == RuleMode::Observe) {
            shared.written_rules = observe::written_rules(json);
        }

        host.set_tick_period_ms(TICK_MS);
        Ok(Self {
            id,
            host,
            shared: Rc::new(shared),
            parked: Rc::default(),
            engine,
            authorization: token.map(|token| format!("Bearer {token}")),
            pending: IdMap::default(),
            login_calls: IdMap::default(),
            state_streams,
            // Half of the random id is enough to tell this worker's entry from the others'.
            long_calls: LongCalls::new(u128::from_le_bytes(worker) as u64),
            reports: Reports::new(worker, known_as),
            backlog: Backlog::default(),
            owes_done: false,
            tick_ms: TICK_MS,
        })
    }
}

/// Checks the `variables` in a stand-in's configuration. One secret is enough, because the rules say
/// which they need, and can change without a restart.
pub(super) fn check_variables(host: &dyn Host, variables: &[u8]) -> Result<(), String> {
    let environment = |name: &str| host.environment(name);
    let variables = String::from_utf8_lossy(variables);
    let (secrets, token) = variables.split_once(';').unwrap_or((&variables, ""));

    let mut secret = Err(String::new());
    for name in secrets.split(' ') {
        secret = secret.or_else(|_| read_secret(name, &environment));
    }
    secret?;

    let is_optional = true;
    read_token(token, is_optional, &environment).map(drop)
}

fn load_secret(host: &dyn Host, reference: &SecretRef) -> Result<Secret, String> {
    let name = &reference.env;
    let secret = read_secret(name, &|name| host.environment(name))?;

    // Only warn, and keep the character: stored keys may depend on it.
    if secret.ends_with('\r') {
        host.warn(&format!(
            "latchkey: the secret in {name} has a Windows line end. Retries of keys that were \
             stored without it get 503"
        ));
    }

    Ok(Secret::new(reference.id.clone(), secret.as_bytes()))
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
