//! Which rules each configuration of the gateways enforces, which it only observes, and what it
//! pauses.

use std::collections::VecDeque;
use std::sync::Arc;

use latchkey_core::config::{PATH_BYTES_MAX, PATHS_MAX};
use latchkey_core::wire::TEXT_BYTES_MAX;
use serde::{Deserialize, Serialize};

/// The most filter configurations that are remembered. Workers resend their rules' names every ten
/// seconds.
const CONFIGURATIONS_MAX: usize = 256;

/// The most rules of a configuration.
const RULES_MAX: usize = 256;

/// The names of a configuration's rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuleModes {
    /// The names of the rules in enforce mode.
    pub enforcing: Vec<String>,
    /// The names of the rules in observe mode.
    pub observing: Vec<String>,
    /// The paths that an operator has paused.
    pub paused_paths: Vec<String>,
    /// The names of the rules that are about to enforce.
    pub paused_rules: Vec<String>,
}

impl RuleModes {
    /// Whether there are rules, and a filter can have this many, with names of these lengths.
    fn is_plausible(&self) -> bool {
        let count = self.enforcing.len() + self.observing.len();
        let mut names = self.enforcing.iter().chain(&self.observing).chain(&self.paused_rules);
        (1..=RULES_MAX).contains(&count)
            && names.all(|name| name.len() <= TEXT_BYTES_MAX)
            && self.paused_rules.len() <= RULES_MAX
            && self.paused_paths.len() <= PATHS_MAX
            && self.paused_paths.iter().all(|path| path.len() <= PATH_BYTES_MAX)
    }
}

/// A namespace, and the hash of a configuration in it.
#[derive(Debug, PartialEq, Eq)]
struct Configuration {
    namespace: String,
    hash: Vec<u8>,
}

/// The rules of each filter configuration, shared by all workers that run it. The latest entry
/// comes last.
#[derive(Debug, Default)]
pub(super) struct Configurations(VecDeque<(Configuration, Arc<RuleModes>)>);

impl Configurations {
    /// Remembers `rules`, unless there are none, or more than a filter can have.
    pub(super) fn note(&mut self, namespace: &str, hash: &[u8], rules: RuleModes) {
        if !rules.is_plausible() {
            return;
        }

        let configuration = Configuration { namespace: namespace.to_owned(), hash: hash.to_vec() };
        self.0.retain(|(other, _)| *other != configuration);
        if self.0.len() >= CONFIGURATIONS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((configuration, Arc::new(rules)));
    }

    pub(super) fn get(&self, namespace: &str, hash: &[u8]) -> Option<Arc<RuleModes>> {
        let mut latest_first = self.0.iter().rev();
        let (_, rules) =
            latest_first.find(|(known, _)| known.namespace == namespace && known.hash == hash)?;
        Some(Arc::clone(rules))
    }
}
