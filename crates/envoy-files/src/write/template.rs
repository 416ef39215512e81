//! Renders the `MiniJinja` templates in `templates/` for `latchkey envoy-config`.
//!
//! A line with only a `{% tag %}` prints nothing. Values are printed as they are, so a template
//! passes each text of the user through `yaml_string`, `quoted` or `yaml_list`. `indented` places a
//! part.
//!
//! After you change a template, update `deploy/` with `LATCHKEY_UPDATE=1 cargo test -p
//! latchkey-envoy-files`.

use std::sync::LazyLock;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{Environment, UndefinedBehavior};
use serde::Serialize;

use crate::input::InputError;

macro_rules! templates {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("templates/", $name, ".jinja"))),)*]
    };
}

/// Each template's name and text. Those in `by-hand/` are for users who edit Envoy's configuration
/// themselves: a test writes them to `deploy/`.
const TEMPLATES: &[(&str, &str)] = templates![
    "default-rules.json",
    "envoy.yaml",
    "envoy-gateway.yaml",
    "envoy-gateway/patches.yaml",
    "envoy-gateway/proxy.yaml",
    "envoy-gateway/wasm.yaml",
    "istio-gateway.yaml",
    "istio-sidecar.yaml",
    "istio/bootstrap.yaml",
    "istio/execute.yaml",
    "istio/filter.yaml",
    "istio/inbound-cluster.yaml",
    "istio/variables.yaml",
    "by-hand/execute-listener.yaml",
    "by-hand/tls-authority.yaml",
    "by-hand/tls-certificate.yaml",
    "by-hand/tls-cluster.yaml",
    "parts/context-remove.yaml",
    "parts/context-restore.yaml",
    "parts/context-save.yaml",
    "parts/execute-cluster.yaml",
    "parts/execute-extension.yaml",
    "parts/execute-listener.yaml",
    "parts/header-removal.yaml",
    "parts/heading.yaml",
    "parts/jwt-cluster.yaml",
    "parts/jwt-filter.yaml",
    "parts/log-fields.yaml",
    "parts/placeholder.yaml",
    "parts/secret-variable.yaml",
    "parts/start-v8.yaml",
    "parts/state-health.yaml",
    "parts/tls-authority.yaml",
    "parts/tls-certificate.yaml",
    "parts/tls-socket.yaml",
];

/// Fills in the template `name`. It fails if the template uses a name that `values` lacks.
pub(super) fn render(name: &str, values: &impl Serialize) -> Result<String, InputError> {
    static COMPILED: LazyLock<Result<Environment<'static>, minijinja::Error>> =
        LazyLock::new(environment);
    let bug = |error: &minijinja::Error| {
        InputError::whole(name, format!("Latchkey's template has a bug: {error}"))
    };
    let template = COMPILED.as_ref().map_err(bug)?.get_template(name);
    template.and_then(|template| template.render(Serde(values))).map_err(|error| bug(&error))
}

fn environment() -> Result<Environment<'static>, minijinja::Error> {
    let mut syntax = SyntaxConfig::builder();
    syntax.trim_blocks(true).lstrip_blocks(true).keep_trailing_newline(true);
    let mut environment = Environment::new();
    environment.set_syntax(syntax.build()?);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.add_filter("at_least", |number: u64, least: u64| number.max(least));
    environment.add_filter("commented", commented);
    environment.add_filter("indented", indented);
    environment.add_filter("quoted", quoted);
    environment.add_filter("yaml_list", |texts: Vec<String>| yaml_list(&texts));
    environment.add_filter("yaml_string", yaml_string);
    for (name, text) in TEMPLATES {
        environment.add_template(name, text)?;
    }
    Ok(environment)
}

/// The lines of `text`, each with `depth` spaces before it, none after it, and a line break.
fn indented(text: &str, depth: usize) -> String {
    let mut lines = String::new();
    // YAML takes a lone CR for a line break too.
    for line in text.lines().flat_map(|line| line.split('\r')) {
        lines += format!("{}{line}", " ".repeat(depth)).trim_end();
        lines.push('\n');
    }
    lines
}

/// The lines of `text` as a YAML comment.
fn commented(text: &str) -> String {
    let mut lines = String::new();
    for line in indented(text, 1).lines() {
        lines += &format!("#{line}\n");
    }
    lines
}

/// Words that YAML reads as other types than strings.
const NOT_STRINGS: [&str; 9] = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"];

/// A YAML string, with quotes if it needs them.
pub(super) fn yaml_string(text: &str) -> String {
    let plain = |character: char| character.is_ascii_alphanumeric() || "_-.".contains(character);
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.chars().all(plain)
        && !NOT_STRINGS.contains(&text.to_ascii_lowercase().as_str());
    if is_plain { text.to_owned() } else { quoted(text) }
}

/// A YAML string with quotes, which is a JSON string.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// A YAML list of strings, on one line.
fn yaml_list(texts: &[String]) -> String {
    let items: Vec<String> = texts.iter().map(|text| yaml_string(text)).collect();
    format!("[ {} ]", items.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_value_is_an_error() {
        let error = render("parts/tls-socket.yaml", &serde_json::json!({})).unwrap_err();
        assert!(error.to_string().contains("undefined value"), "{error}");
    }

    #[test]
    fn indented_lines_end_without_spaces() {
        assert_eq!(indented("a: \r\n\n  b\rc", 2), "  a:\n\n    b\n  c\n");
    }

    #[test]
    fn words_need_no_quotes() {
        let text = ["latchkey", "x-a.b", "No", "1e3", "a: b"].map(yaml_string);
        assert_eq!(text, ["latchkey", "x-a.b", "\"No\"", "\"1e3\"", "\"a: b\""]);
    }
}
