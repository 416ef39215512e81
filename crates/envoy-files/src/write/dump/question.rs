//! The options of `envoy-config --for` that decide how a `/config_dump` is read, as a `Question`.

use std::collections::BTreeMap;

use latchkey_core::config::Config;

use crate::input::{Document, InputError};
use crate::planner::RulePlan;
use crate::write::choices::{Choice, with_choices};
use crate::write::platform::{Platform, Stage, Target};

/// What the user asks for.
pub(in crate::write) struct Question<'a> {
    pub(in crate::write) dump: &'a Document,
    pub(in crate::write) platform: Platform,
    pub(in crate::write) target: Option<&'a Target>,
    pub(in crate::write) rules: &'a Document,
    pub(in crate::write) config: &'a Config,
    /// The proxy that the user has named, for each header that names clients.
    pub(in crate::write) headers_set_by: &'a BTreeMap<String, String>,
    /// The only stage to print.
    pub(in crate::write) stage: Option<Stage>,
    /// Istio's name for the cluster of the servers.
    pub(in crate::write) state_cluster: &'a str,
}

impl Question<'_> {
    pub(super) fn error(&self, reason: impl Into<String>) -> InputError {
        InputError::whole(&self.dump.name, reason.into())
    }

    /// Returns the `namespace` and `workload` that the dump shows as the target. Fails if
    /// `--target` names others, because either the flag or the dump is then a mistake.
    pub(super) fn confirm(&self, namespace: &str, workload: &str) -> Result<Target, InputError> {
        if self
            .target
            .is_some_and(|target| target.namespace != namespace || target.workload != workload)
        {
            return Err(self.error(format!(
                "this Envoy belongs to {namespace}/{workload}, and --target names something else. \
                 Omit --target, or pass the dump of the other Envoy"
            )));
        }

        Ok(Target {
            namespace: namespace.to_owned(),
            workload: workload.to_owned(),
            // Empty, because callers take the listeners from the dump instead.
            listener: String::new(),
        })
    }

    /// The user's rules, as these `plans` change them.
    pub(super) fn rules_with(&self, plans: &[RulePlan<'_>]) -> Document {
        let choices: Vec<Choice> = plans.iter().map(Choice::planned).collect();
        let text = with_choices(&self.rules.text, self.config, &choices);
        Document { name: self.rules.name.clone(), text }
    }
}
