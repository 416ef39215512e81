//! Generates and checks the bootstrap of the local Envoy that `latchkey up` runs.

use super::bootstrap::{self, Values, Variant};
use super::reads_client_header;
use crate::{Document, Findings, InputError, Lint, check};

/// A configuration of Envoy that logs each request.
pub struct Local {
    /// The YAML.
    pub text: String,
    /// What `latchkey check` finds in it.
    pub findings: Findings,
}

/// Generates Envoy's configuration around the filter's `config`, with Envoy's admin endpoint at
/// `admin_port`, and checks it.
///
/// # Errors
/// If the filter's configuration is invalid.
pub fn local(values: &Values, config: &Document, admin_port: u16) -> Result<Local, InputError> {
    let authenticates = reads_client_header(&config.config()?);
    let variant = Variant { authenticates, admin_port, is_for_up: true };
    let text = bootstrap::render(values, config, variant)?;
    let envoy = Document { name: "envoy.yaml".to_owned(), text };
    let mut findings = check(None, Some(&envoy))?;
    // `latchkey up` has its own warning, for the case that other machines can reach it.
    findings.remove(Lint::AuthenticationMissing);
    Ok(Local { findings, text: envoy.text })
}
