//! Tells a bootstrap, an xDS file and a `/config_dump` apart, and builds the error for any other
//! input.

use serde_json::Value;

use crate::input::{Document, InputError};
use crate::node::{Node, has_placeholder};
use crate::yaml::ParseError;

/// A bootstrap that does anything has one of these.
const BOOTSTRAP_FIELDS: [&str; 2] = ["static_resources", "dynamic_resources"];

/// How the statements of Jinja and ERB begin.
const STATEMENTS: [&str; 2] = ["{%", "<%"];

/// A kind of Envoy's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The file that Envoy starts with.
    Bootstrap,
    /// A file for discovery, such as `lds.yaml`.
    Resources,
    /// What Envoy's `/config_dump` returns.
    Dump,
}

impl Kind {
    pub(super) fn of(value: &Value) -> Option<Self> {
        let root = Node::root(value);
        // Kustomize and Helm have `resources` too, but without types.
        let is_typed = |list: &str| {
            let Some(items) = value[list].as_array() else { return false };
            value["kind"].is_null() && items.iter().all(|item| item.get("@type").is_some())
        };

        if BOOTSTRAP_FIELDS.iter().any(|field| root.get(field).is_some()) {
            Some(Self::Bootstrap)
        } else if is_typed("configs") {
            Some(Self::Dump)
        } else {
            is_typed("resources").then_some(Self::Resources)
        }
    }
}

/// The error for a text that the YAML parser has rejected with this `error`. If a line of an
/// unrendered template is the likely cause, the error says that instead.
pub(super) fn unparsable(document: &Document, error: ParseError) -> InputError {
    let Some(number) = template_line(&document.text, &error) else {
        return InputError::whole(&document.name, error.reason);
    };

    let reason = "this is a template, and not yet YAML. Render it first, for example with `helm \
                  template` or `envsubst`, and pipe the result into `--into -`. See \
                  docs/envoy-files.md#templates";
    InputError { line: Some(number), ..InputError::whole(&document.name, reason.to_owned()) }
}

/// The number of the first line whose template syntax can explain the parser's `error`.
fn template_line(text: &str, error: &ParseError) -> Option<u64> {
    for (number, line) in (1..).zip(text.lines()) {
        // `${PORT}` is valid YAML in most places, so it is the cause only if the parser names
        // its line.
        let may_be_valid = line.contains('$') && !line.contains("{{");
        let is_named = error.line == Some(number);
        if has_template_syntax(line) && (is_named || !may_be_valid) {
            return Some(number);
        }
    }
    None
}

/// Quotes and comments do not count, because they hide a placeholder from the parser.
fn has_template_syntax(line: &str) -> bool {
    let code = line.split('#').next().unwrap_or_default();
    // Quotes alternate, so every second piece is outside of them.
    let mut unquoted = code.split(['"', '\'']).step_by(2);
    unquoted
        .any(|piece| has_placeholder(piece) || STATEMENTS.iter().any(|sign| piece.contains(sign)))
}

/// The error for a file that only has these documents, of which none is Envoy's.
pub(super) fn foreign(file: &Document, documents: &[Value]) -> InputError {
    let has = |field: &str| documents.iter().any(|document| document.get(field).is_some());
    let reason = if documents.is_empty() {
        "it is empty. Pass Envoy's configuration"
    } else if has("apiVersion") {
        "it has resources of Kubernetes, but no ConfigMap with Envoy's configuration. For Envoy \
         Gateway or Istio, print manifests with `latchkey envoy-config --for`, and check the \
         running Envoy"
    } else if has("rules") {
        "this looks like the filter's configuration, and not like Envoy's. Pass it to `latchkey \
         check` without `--envoy`, or to `latchkey envoy-config` with `--config`"
    } else {
        "this is not Envoy's configuration, because it has no `static_resources`, \
         `dynamic_resources` or list of `resources`. Pass the file that Envoy starts with"
    };
    InputError::whole(&file.name, reason.to_owned())
}
