//! The options, result and error types of `envoy-config --into`, which adds Latchkey to a user's
//! Envoy configuration.

use crate::endpoint::Endpoint;
use crate::finding::Findings;
use crate::input::{Document, InputError};
use crate::rules::flags::OrderFlags;

/// What the user asks for.
#[derive(Clone, Debug, Default)]
pub struct IntoRequest {
    /// The filter's configuration. Without it, the rules that are already in the file stay.
    pub rules: Option<Document>,
    /// Whether `rules` only has the `paths` and the `client` of one rule, as flags give them. All
    /// other settings of the rules in the file then stay.
    pub is_from_flags: bool,
    /// The flags about orders, such as `--once-per`. They apply to the rule that the other flags
    /// mean, or to the only rule of the file.
    pub order: OrderFlags,
    /// Whether all rules only observe.
    pub observe: bool,
    /// Whether all rules enforce. Without this and `observe`, each rule has the mode that it is
    /// written with.
    pub enforce: bool,
    /// Whether Envoy's own router sends the requests of all rules (*attached*), and not the filter.
    pub attached: bool,
    /// The name of a proxy in front of Envoy that overwrites the header that names clients.
    pub client_header_set_by: Option<String>,
    /// The only listener to change. Without it, all listeners that the rules' requests can reach.
    pub listener: Option<String>,
    /// The state endpoint of `latchkey serve`. Without it, an existing cluster stays, and a new
    /// one leads to `127.0.0.1:7070`.
    pub state: Option<Endpoint>,
    /// The servers after `state`.
    pub more_servers: Vec<Endpoint>,
    /// The directory with Envoy's certificates for the state endpoint, if it uses TLS.
    pub state_tls: Option<String>,
    /// The path of the filter's WebAssembly file. Without it, an existing filter keeps its path,
    /// and a new one gets `latchkey_plugin.wasm`.
    pub filter: Option<String>,
    /// The files from which Envoy loads listeners and clusters.
    pub resources: Vec<Document>,
    /// The paths to take out of the rules in the file.
    pub removed_paths: Vec<String>,
    /// The names of the rules to take out of the file.
    pub removed_rules: Vec<String>,
    /// Whether new rules may leave out requests that the old ones guard.
    pub may_stop_guarding: bool,
    /// Whether listeners without Latchkey stay without it, if another one has it.
    pub keeps_listeners: bool,
    /// Whether Envoy goes on running. The edits then leave out what the rules can do without, such
    /// as higher limits.
    pub is_live: bool,
}

impl IntoRequest {
    /// A request that adds Latchkey to no further listener.
    pub(super) fn for_same_listeners(rules: Option<Document>) -> Self {
        Self { rules, keeps_listeners: true, ..Self::default() }
    }

    /// The `mode` that a flag gives all rules.
    pub(super) const fn mode(&self) -> Option<&'static str> {
        match (self.observe, self.enforce) {
            (true, _) => Some("observe"),
            (false, true) => Some("enforce"),
            (false, false) => None,
        }
    }

    pub(super) const fn stops_guarding(&self) -> bool {
        self.may_stop_guarding || !self.removed_paths.is_empty() || !self.removed_rules.is_empty()
    }
}

/// The user's file with Latchkey.
#[derive(Clone, Debug)]
pub struct Fitted {
    /// The whole new file. It equals the old one if nothing has to change.
    pub text: String,
    /// The request's files of resources, as they have to be now.
    pub resources: Vec<Document>,
    /// What was chosen or changed, and why. Each is one or more whole sentences.
    pub reasons: Vec<String>,
    /// The filter's configuration in the new file.
    pub rules: Document,
    /// The path of the filter's WebAssembly file in the new file.
    pub filter: String,
    /// The warnings and notes of `latchkey check` that the old file did not have.
    pub findings: Findings,
    /// The number of findings that the old file had too.
    pub unchanged_findings: usize,
    /// A warning for each protection that the change drops, with advice on how to keep it.
    pub dropped: Vec<String>,
    /// Risks that last, and that each run repeats.
    pub warnings: Vec<String>,
    /// Whether an Envoy that runs with the old files can load the new listeners without a restart.
    pub can_reload: bool,
    /// Whether routes come by RDS and could not be read, so that only a running Envoy shows them.
    pub lacks_routes: bool,
}

/// The user's file without Latchkey.
#[derive(Clone, Debug)]
pub struct Removed {
    /// The whole new file.
    pub text: String,
    /// The files of resources, as they have to be now.
    pub resources: Vec<Document>,
    /// What the user has to know. Each is one or more whole sentences.
    pub reasons: Vec<String>,
}

/// Why the file stays as it is.
#[derive(Clone, Debug)]
pub enum IntoError {
    /// The file or the rules are invalid.
    Input(InputError),
    /// Latchkey cannot be added safely. Each finding is an error, with its line in the user's file
    /// and the way out.
    Refused(Box<Findings>),
}

impl From<InputError> for IntoError {
    fn from(error: InputError) -> Self {
        Self::Input(error)
    }
}
