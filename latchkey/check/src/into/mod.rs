//! `latchkey envoy-config --into`: adds Latchkey to the Envoy configuration of a user.

use crate::endpoint::Endpoint;
use crate::finding::Findings;
use crate::input::{Document, InputError};

/// What the user asks for.
#[derive(Clone, Debug, Default)]
pub struct IntoRequest {
    /// The filter's configuration. Without it, the rules that are already in the file stay.
    pub rules: Option<Document>,
    /// Whether all rules only observe.
    pub observe: bool,
    /// Whether all rules execute attached.
    pub attached: bool,
    /// The only listener to change. Without it, all listeners that the rules' requests can reach.
    pub listener: Option<String>,
    /// The state endpoint of `latchkey serve`. Without it, an existing cluster stays, and a new
    /// one leads to `127.0.0.1:7400`.
    pub state: Option<Endpoint>,
    /// The directory with Envoy's certificates for the state endpoint, if it uses TLS.
    pub state_tls: Option<String>,
    /// The path of the filter's WebAssembly file. Without it, an existing filter keeps its path,
    /// and a new one gets `latchkey_plugin.wasm`.
    pub filter: Option<String>,
}

/// The user's file with Latchkey.
#[derive(Clone, Debug)]
pub struct Fitted {
    /// The whole new file. It equals the old one if nothing has to change.
    pub text: String,
    /// What was chosen or changed, and why. Each is one or more whole sentences.
    pub reasons: Vec<String>,
    /// The filter's configuration in the new file.
    pub rules: Document,
    /// The path of the filter's WebAssembly file in the new file.
    pub filter: String,
    /// What `latchkey check` finds in the new file: warnings and notes.
    pub findings: Findings,
}

/// Why the file stays as it is.
#[derive(Clone, Debug)]
pub enum IntoError {
    /// The file or the rules are invalid.
    Input(InputError),
    /// Latchkey cannot be added safely. Each finding is an error, with its line in the user's file
    /// and the way out.
    Refused(Findings),
}

impl From<InputError> for IntoError {
    fn from(error: InputError) -> Self {
        Self::Input(error)
    }
}

/// Adds Latchkey to Envoy's configuration, or updates it there.
///
/// # Errors
/// If an input is invalid, or if guarded requests would reach the service in another form.
pub fn into(envoy: &Document, _request: &IntoRequest) -> Result<Fitted, IntoError> {
    Err(InputError::whole(&envoy.name, "this build cannot change files".to_owned()).into())
}
