//! Builds the `curl` command that `latchkey up` prints for you to try, so that it matches one of the filter's rules.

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
    /// For the first rule that has orders, sessions or a condition. `paths` are the values of `--path`.
    pub(super) fn new(config: &Config, paths: &[String]) -> Self {
        let rule = config.rules.iter().find(|rule| rule.once_per.is_some() || rule.key.is_session);
        let rule = rule.or(config.rules.first().filter(|rule| rule.matches.when.is_some()));
        let matches = rule.map_or(Match::NONE, |rule| &rule.matches);
        let wanted = matches
            .when
            .iter()
            .flat_map(|when| &when.parts)
            .filter(|(_, choices)| !choices.contains(&Choice::Present(false)));
        let of_rule = rule.and_then(|rule| match rule.matches.paths.first()? {
            PathMatch::Prefix(prefix) if sample::PATH.starts_with(prefix) => None,
            PathMatch::Prefix(path) | PathMatch::Exact(path) => Some(path.as_str()),
            PathMatch::Regex(regex) => regex.template(),
        });
        Self {
            path: paths.first().map(String::as_str).or(of_rule).unwrap_or(sample::PATH).to_owned(),
            order: rule.and_then(|rule| Some(rule.once_per.clone()?.parts)).unwrap_or_default(),
            session: rule.and_then(Rule::one_at_a_time).cloned(),
            conditions: wanted
                .map(|(part, choices)| {
                    (part.clone(), choices.iter().find_map(Choice::text).map(str::to_owned))
                })
                .collect(),
            method: matches
                .methods
                .first()
                .filter(|_| matches.methods.iter().all(|method| method != "POST"))
                .cloned(),
            host: matches.hosts.first().map(|host| match host {
                Host::Exact(host) => host.clone(),
                Host::Below(end) => format!("www{end}"),
            }),
        }
    }

    /// A `curl` command that pays with `key`. The key is also the value of each part.
    pub(super) fn curl(&self, address: &str, key: &str, api_key: Option<&str>) -> String {
        let mut headers =
            Vec::from_iter(self.session.is_none().then(|| format!("idempotency-key: {key}")));
        headers.extend(api_key.map(|api_key| format!("x-api-key: {api_key}")));
        let mut parameters = Vec::new();
        let mut body = json!({ "amount": 1200, "currency": "EUR", "reference": key });
        let mut values: Vec<_> = self
            .conditions
            .iter()
            .map(|(part, value)| (part, value.as_deref().unwrap_or(key)))
            .collect();
        for part in self.order.iter().chain(&self.session) {
            if values.iter().all(|(known, _)| *known != part) {
                values.push((part, key));
            }
        }
        let (mut path, mut cookies) = (self.path.clone(), Vec::new());
        for (part, value) in values {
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
        headers.extend((!cookies.is_empty()).then(|| format!("cookie: {}", cookies.join("; "))));
        headers.extend(self.host.as_ref().map(|host| format!("host: {host}")));
        let mut path = path.split(['{', '}']).step_by(2).collect::<Vec<_>>().join(key);
        if path.contains(|sign: char| !sign.is_ascii_alphanumeric() && !"/-_.".contains(sign)) {
            path = quoted(&path);
        }
        let mut command = format!("curl -i http://{address}{path}");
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
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte);
    text.bytes()
        .map(
            |byte| {
                if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }
            },
        )
        .collect()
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
