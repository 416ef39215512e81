//! Builds the `curl` command that `latchkey up` prints for you to try, so that it matches one of
//! the filter's rules.
//!
//! A *part* is a place in a request, such as a header or a field of the body. A rule can read an
//! order's number (`once_per`), a session (`one_at_a_time`) or a condition from parts.

use latchkey_core::config::{Config, Host, Match, Part, PathMatch, Rule};
use latchkey_core::http::condition::Choice;
use serde_json::{Value, json};

use super::sample;

/// What the request needs to fit its rule.
pub(super) struct Example {
    /// It can have a `{name}`.
    pub(super) path: String,
    /// The parts of `once_per`.
    pub(super) order: Vec<Part>,
    pub(super) session: Option<Part>,
    /// The parts of `match.when`, each with a value that fits. Any value fits a part without one.
    conditions: Vec<(Part, Option<String>)>,
    /// Set if the rule does not guard POST.
    method: Option<String>,
    host: Option<String>,
}

impl Example {
    /// `paths` are the values of `--path`.
    pub(super) fn new(config: &Config, paths: &[String]) -> Self {
        let rule = special_rule(config);
        let matches = rule.map_or(Match::NONE, |rule| &rule.matches);

        let path = paths.first().map(String::as_str).or(rule.and_then(path_of));
        let guards_post = matches.methods.iter().any(|method| method == "POST");
        Self {
            path: path.unwrap_or(sample::PATH).to_owned(),
            order: rule.and_then(|rule| Some(rule.once_per.clone()?.parts)).unwrap_or_default(),
            session: rule.and_then(Rule::one_at_a_time).cloned(),
            conditions: conditions_of(matches),
            method: if guards_post { None } else { matches.methods.first().cloned() },
            host: matches.hosts.first().map(|host| match host {
                Host::Exact(host) => host.clone(),
                Host::Below(end) => format!("www{end}"),
            }),
        }
    }

    /// A `curl` command that pays with `key`. The key is also the value of each part.
    pub(super) fn curl(&self, address: &str, key: &str, api_key: Option<&str>) -> String {
        let mut headers = Vec::new();
        if self.session.is_none() {
            headers.push(format!("idempotency-key: {key}"));
        }
        if let Some(api_key) = api_key {
            headers.push(format!("x-api-key: {api_key}"));
        }

        let mut path = self.path.clone();
        let mut parameters = Vec::new();
        let mut cookies = Vec::new();
        let mut body = json!({ "amount": 1200, "currency": "EUR", "reference": key });
        for (part, value) in self.values(key) {
            match part {
                Part::Header(name) => headers.push(format!("{name}: {value}")),
                Part::Cookie(name) => cookies.push(format!("{name}={}", escaped(value))),
                Part::Query(name) => {
                    parameters.push(format!("{}={}", escaped(name), escaped(value)))
                }
                Part::Field(path) => set(&mut body, path, value),
                Part::Path(name) => path = path.replace(&format!("{{{name}}}"), &escaped(value)),
                Part::Body => {}
            }
        }
        if !cookies.is_empty() {
            headers.push(format!("cookie: {}", cookies.join("; ")));
        }
        if let Some(host) = &self.host {
            headers.push(format!("host: {host}"));
        }

        let mut command = format!("curl -i http://{address}{}", filled_path(&path, key));
        if !parameters.is_empty() {
            command += &quoted(&format!("?{}", parameters.join("&")));
        }
        if let Some(method) = &self.method {
            command += &format!(" -X {method}");
        }
        for header in headers {
            command += &format!(" -H {}", quoted(&header));
        }
        format!(
            "{command} \\\n    -H 'content-type: application/json' -d {}",
            quoted(&body.to_string())
        )
    }

    /// Each part that the request needs, with its value.
    fn values<'a>(&'a self, key: &'a str) -> Vec<(&'a Part, &'a str)> {
        let mut values = Vec::new();
        for (part, value) in &self.conditions {
            values.push((part, value.as_deref().unwrap_or(key)));
        }
        for part in self.order.iter().chain(&self.session) {
            if values.iter().all(|(known, _)| *known != part) {
                values.push((part, key));
            }
        }
        values
    }
}

/// The first rule with orders or sessions, or else the very first rule if it has a condition.
fn special_rule(config: &Config) -> Option<&Rule> {
    for rule in &config.rules {
        if rule.once_per.is_some() || rule.key.is_session {
            return Some(rule);
        }
    }
    config.rules.first().filter(|rule| rule.matches.when.is_some())
}

/// Replaces each `{name}` in `path` with `value`, and quotes the path if a shell needs that.
fn filled_path(path: &str, value: &str) -> String {
    // After the split, every second piece is a name.
    let fixed_pieces: Vec<_> = path.split(['{', '}']).step_by(2).collect();
    let path = fixed_pieces.join(value);

    let is_plain = path.chars().all(|sign| sign.is_ascii_alphanumeric() || "/-_.".contains(sign));
    if is_plain { path } else { quoted(&path) }
}

/// A path that `rule` guards. `None` if the sample's path fits, or if no path can be derived.
fn path_of(rule: &Rule) -> Option<&str> {
    match rule.matches.paths.first()? {
        PathMatch::Prefix(prefix) if sample::PATH.starts_with(prefix) => None,
        PathMatch::Prefix(path) | PathMatch::Exact(path) => Some(path.as_str()),
        PathMatch::Regex(regex) => regex.template(),
    }
}

/// The parts of `match.when` that a request must have, each with a value that fits.
fn conditions_of(matches: &Match) -> Vec<(Part, Option<String>)> {
    let mut conditions = Vec::new();
    for (part, choices) in matches.when.iter().flat_map(|when| &when.parts) {
        let may_be_absent = choices.contains(&Choice::Present(false));
        if !may_be_absent {
            let value = choices.iter().find_map(Choice::text).map(str::to_owned);
            conditions.push((part.clone(), value));
        }
    }
    conditions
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

fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            escaped += &format!("%{byte:02X}");
        }
    }
    escaped
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_fits_the_rules_method_and_condition() {
        let when = json!({ "query:route": "shop/pay now", "cookie:step": "2", "body:query": { "contains": "pay" } });
        let matches = json!({ "methods": ["PUT"], "when": when });
        let rule =
            json!({ "paths": ["/index.php"], "match": matches, "one_at_a_time": "cookie:sid" });
        let config = Config::from_json(json!({ "rules": [rule] }).to_string().as_bytes()).unwrap();
        let command = Example::new(&config, &[]).curl("127.0.0.1:1", "k", None);
        for piece in
            ["'?route=shop/pay%20now' -X PUT", "'cookie: step=2; sid=k'", r#""query":"pay""#]
        {
            assert!(command.contains(piece), "{command}");
        }
    }
}
