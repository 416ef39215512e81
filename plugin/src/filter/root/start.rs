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

/// The filter's version, with the Git commit if the build provides it: `0.2.0+0123456789ab`.
const VERSION: &str = match option_env!("LATCHKEY_BUILD_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// A secret shorter than this can be guessed.
const SECRET_BYTES_MIN: usize = 16;

impl Running {
    pub(super) fn start(id: u32, host: Rc<dyn Host>, json: &[u8]) -> Result<Self, String> {
        let config = Config::from_json(json).map_err(|error| error.to_string())?;
        let secret = |at: &SecretRef| secret(host.as_ref(), at);
        let secrets: Vec<_> = config.secrets.iter().map(secret).collect::<Result<_, _>>()?;
        let token = config.state.token_env.as_deref();
        let token = token.map(|name| environment(host.as_ref(), name));
        let token = token.filter(|it| it.is_ok() || !config.state.token_optional).transpose()?;
        if token.as_ref().is_some_and(|token| token.contains(['\r', '\n'])) {
            let name = config.state.token_env.as_deref().unwrap_or_default();
            return Err(format!(
                "the token in {name} has a line end. Remove it, or save its file with Unix line ends"
            ));
        }
        let (mut worker, mut first_execution) = ([0; 16], [0; 16]);
        if !host.random(&mut worker) || !host.random(&mut first_execution) {
            return Err("the host has no randomness".to_owned());
        }
        let queue = host.register_queue(&format!("latchkey-{}", hex::encode(&worker)));
        let node = host
            .property(&["xds", "node", "id"])
            .and_then(|node| String::from_utf8(node).ok())
            .filter(|node| !node.is_empty() && node.len() <= TEXT_BYTES_MAX)
            .unwrap_or_else(|| "envoy".to_owned());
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
            token: token.map(|token| format!("Bearer {token}")),
            pending: IdMap::default(),
            state_streams,
            long_calls: LongCalls::new(u128::from_le_bytes(worker) as u64),
            reports: Reports::new(worker),
            backlog: Backlog::default(),
            owes_done: false,
            tick_ms: TICK_MS,
        })
    }
}

fn secret(host: &dyn Host, at: &SecretRef) -> Result<Secret, String> {
    let secret = environment(host, &at.env)?;
    if secret.len() < SECRET_BYTES_MIN {
        return Err(format!(
            "the secret in {} has {} bytes. Use at least {SECRET_BYTES_MIN}",
            at.env,
            secret.len()
        ));
    }
    // Stored keys may depend on that character, so it stays.
    if secret.ends_with('\r') {
        let effect = "Retries of keys that were stored without it get 503";
        host.warn(&format!("latchkey: the secret in {} has a Windows line end. {effect}", at.env));
    }
    Ok(Secret::new(at.id.clone(), secret.as_bytes()))
}

fn environment(host: &dyn Host, name: &str) -> Result<String, String> {
    host.environment(name).ok_or_else(|| {
        format!(
            "the environment variable {name} is not set. Set it where Envoy starts, and list it in \
             vm_config.environment_variables"
        )
    })
}
