//! Asks a server whether one gateway observes a rule that another enforces, or is about to. A retry
//! at the first would run again.

use std::collections::BTreeSet;

use latchkey_api::gateways::{GatewayList, GatewayQuery, GatewayWorker, WORKER_SILENCE_MAX_S};
use latchkey_envoy_files::RulesFile;

use super::gateway::hash;
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;

pub(super) const NOT_SEEN: &str =
    "No gateway with the paused rules has called this server. Check --server";

pub(super) struct Fleet {
    client: Client,
    namespaces: BTreeSet<String>,
    /// The hashes of the paused rules, and of the final ones.
    hashes: BTreeSet<String>,
    rules: Vec<String>,
    /// The ids of the workers that have ended, as the operator says.
    gone: BTreeSet<String>,
}

/// What keeps the rules from enforcing.
pub(super) enum Obstacle {
    /// No gateway has told this server of the new rules.
    NotSeen,
    /// These gateways have the old rules.
    Observing(String),
    /// These gateways have reports to send.
    Finishing(String),
}

impl Fleet {
    /// `files` have the paused rules, and perhaps the final ones, and `rules` names those whose mode changes.
    pub(super) fn new<'a>(
        server: &ServerArguments,
        files: impl Iterator<Item = &'a RulesFile>,
        rules: &[String],
    ) -> Result<Self, Failure> {
        let mut fleet = Self {
            client: Client::new(server)?,
            namespaces: BTreeSet::new(),
            hashes: BTreeSet::new(),
            rules: rules.to_vec(),
            gone: BTreeSet::new(),
        };
        for file in files {
            let written: serde_json::Value = serde_json::from_str(file.rules()).unwrap_or_default();
            fleet.namespaces.extend(written["previous_namespace"].as_str().map(str::to_owned));
            fleet.namespaces.insert(file.config()?.namespace);
            fleet.hashes.insert(hash(file));
        }
        Ok(fleet)
    }

    /// The workers in our namespaces, apart from those that have ended.
    fn workers(&self) -> Result<Vec<GatewayWorker>, Failure> {
        let query = GatewayQuery { all_servers: Some(true) };
        let GatewayList { mut workers, .. } = self.client.get("/gateways", &query)?.body;
        workers.retain(|worker| {
            let has_ended = is_silent(worker) && self.gone.contains(&worker.worker);
            self.namespaces.contains(&worker.namespace) && !has_ended
        });
        Ok(workers)
    }

    /// Leaves out the workers of these gateways that are silent now. One that falls silent later is
    /// not what the operator has meant.
    pub(super) fn without_gone(mut self, nodes: &[String]) -> Result<Self, Failure> {
        let mut workers = self.workers()?;
        workers.retain(|worker| is_silent(worker) && nodes.contains(&worker.node));
        self.gone = workers.into_iter().map(|worker| worker.worker).collect();
        Ok(self)
    }

    /// Fails if a worker that observes has stopped calling, because it may still take payments. A
    /// new worker with its name proves no restart, since replicas often share a name.
    pub(super) fn obstacle(&self) -> Result<Option<Obstacle>, Failure> {
        let workers = self.workers()?;
        let mut observing = BTreeSet::new();
        let mut finishing = BTreeSet::new();
        for worker @ GatewayWorker { node, silent_s, .. } in &workers {
            let observes = !self.hashes.contains(&worker.configuration_hash)
                && self.has_any(&worker.observing_rules);
            if (observes || worker.finishes_observing) && is_silent(worker) {
                return Err(Failure::NotDone(format!(
                    "A gateway named {node} has observed requests, and has not called for \
                     {silent_s} s. If it has stopped or restarted, run this again with \
                     `--gone {node}`."
                )));
            }
            if observes {
                observing.insert(node.as_str());
            } else if worker.finishes_observing {
                finishing.insert(node.as_str());
            }
        }

        let has_new_rules =
            |it: &GatewayWorker| !is_silent(it) && self.hashes.contains(&it.configuration_hash);
        Ok(if !observing.is_empty() {
            Some(Obstacle::Observing(names(observing)))
        } else if !finishing.is_empty() {
            Some(Obstacle::Finishing(names(finishing)))
        } else {
            (!workers.iter().any(has_new_rules)).then_some(Obstacle::NotSeen)
        })
    }

    /// Fails if any gateway has finished the switch. Its keys count, even if it has stopped since.
    pub(super) fn ensure_none_enforces(&self) -> Result<(), Failure> {
        let mut workers = self.workers()?;
        let is_ours = |worker: &GatewayWorker| {
            self.hashes.contains(&worker.configuration_hash)
                || self.has_any(&worker.observing_rules)
        };
        if !workers.iter().any(is_ours) {
            return Err(Failure::NotDone(format!("{NOT_SEEN}.")));
        }

        workers.retain(|worker| self.has_any(&worker.enforcing_rules));
        if workers.is_empty() {
            return Ok(());
        }
        Err(Failure::NotDone(format!(
            "These gateways already enforce, and retries of their keys would run again here: {}. \
             Apply the enforcing rules here too.",
            names(workers.iter().map(|worker| worker.node.as_str()).collect())
        )))
    }

    fn has_any(&self, rules: &[String]) -> bool {
        rules.iter().any(|rule| self.rules.contains(rule))
    }
}

const fn is_silent(worker: &GatewayWorker) -> bool {
    worker.silent_s > WORKER_SILENCE_MAX_S
}

fn names(nodes: BTreeSet<&str>) -> String {
    Vec::from_iter(nodes).join(", ")
}
