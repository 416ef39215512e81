//! The gateway of `latchkey up`.

use super::template::replace_all;
use super::{LOG_END, LOG_START, Values, between, needs_api_key, render_gateway};
use crate::{Document, Findings, InputError, Lint, check};

const ACCESS_LOG: &str = r#"
          access_log:
          - name: envoy.access_loggers.stderr
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StderrAccessLog
              log_format:
                omit_empty_values: true
                text_format_source:
                  inline_string: "%REQ(:METHOD)% %PATH(NQ)% %RESPONSE_CODE% %DURATION% ms %FILTER_STATE(wasm.latchkey_outcome:PLAIN)%\n"
"#;

/// A configuration of Envoy that logs each request.
pub struct Local {
    /// The YAML.
    pub text: String,
    /// What `latchkey check` finds in it.
    pub findings: Findings,
}

/// Makes it, with Envoy's admin endpoint at `admin_port`.
///
/// # Errors
/// If the filter's configuration is invalid.
pub fn local(values: &Values, config: &Document, admin_port: u16) -> Result<Local, InputError> {
    let edits = [
        (between(LOG_START, LOG_END), ACCESS_LOG.to_owned()),
        ("port_value: 9901 } }\n\noverload", format!("port_value: {admin_port} }} }}\n\noverload")),
    ];
    let text =
        replace_all(&render_gateway(values, Some(config), needs_api_key(Some(config)))?, &edits);
    let envoy = Document { name: "envoy.yaml".to_owned(), text };
    let mut findings = check(None, Some(&envoy))?;
    // `latchkey up` has its own warning, for the case that other machines can reach it.
    findings.remove(Lint::AuthenticationMissing);
    Ok(Local { findings, text: envoy.text })
}
