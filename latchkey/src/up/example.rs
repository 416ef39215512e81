//! The request that `latchkey up` invites you to send.

use latchkey_core::config::{Config, Part, PathMatch, Rule};
use serde_json::{Value, json};

use super::sample;

/// What the request needs to fit its rule.
pub(super) struct Example {
    /// It can have a `{name}`.
    pub(super) path: String,
    /// The parts of `once_per`.
    pub(super) order: Vec<Part>,
    pub(super) session: Option<Part>,
}

impl Example {
    /// For the first rule that has orders or sessions. `paths` are the values of `--path`.
    pub(super) fn new(config: &Config, paths: &[String]) -> Self {
        let rule = config.rules.iter().find(|rule| rule.once_per.is_some() || rule.key.is_session);
        let of_rule = rule.and_then(|rule| match rule.matches.paths.first()? {
            PathMatch::Prefix(prefix) if sample::PATH.starts_with(prefix) => None,
            PathMatch::Prefix(path) | PathMatch::Exact(path) => Some(path.as_str()),
            PathMatch::Regex(regex) => regex.template(),
        });
        Self {
            path: paths.first().map(String::as_str).or(of_rule).unwrap_or(sample::PATH).to_owned(),
            order: rule.and_then(|rule| Some(rule.once_per.clone()?.parts)).unwrap_or_default(),
            session: rule.and_then(Rule::one_at_a_time).cloned(),
        }
    }

    /// A `curl` command that pays with `key`. The key is also the value of each part.
    pub(super) fn curl(&self, address: &str, key: &str, api_key: Option<&str>) -> String {
        let mut headers =
            Vec::from_iter(self.session.is_none().then(|| format!("idempotency-key: {key}")));
        headers.extend(api_key.map(|api_key| format!("x-api-key: {api_key}")));
        let mut parameters = Vec::new();
        let mut body = json!({ "amount": 1200, "currency": "EUR", "reference": key });
        for part in self.order.iter().chain(&self.session) {
            match part {
                Part::Header(name) => headers.push(format!("{name}: {key}")),
                Part::Cookie(name) => headers.push(format!("cookie: {name}={key}")),
                Part::Query(name) => parameters.push(format!("{name}={key}")),
                Part::Field(path) => set(&mut body, path, key),
                Part::Path(_) | Part::Body => {}
            }
        }
        let mut path = self.path.split(['{', '}']).step_by(2).collect::<Vec<_>>().join(key);
        if path.contains(|sign: char| !sign.is_ascii_alphanumeric() && !"/-_.".contains(sign)) {
            path = quoted(&path);
        }
        let mut command = format!("curl -i http://{address}{path}");
        if !parameters.is_empty() {
            command += &quoted(&format!("?{}", parameters.join("&")));
        }
        for header in headers {
            command += &format!(" -H {}", quoted(&header));
        }
        format!(
            "{command} \\\n    -H 'content-type: application/json' -d {}",
            quoted(&body.to_string())
        )
    }
}

fn set(body: &mut Value, path: &[String], value: &str) {
    let mut field = body;
    for name in path {
        if !field.is_object() {
            *field = json!({});
        }
        field = &mut field[name];
    }
    *field = value.into();
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
