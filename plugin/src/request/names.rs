//! The names of a request's key: the present one, and those from before the rule changed.

use latchkey_core::config::{Config, KeyScope, Rule, Target, plain_host};
use latchkey_core::fingerprint::Recipe;
use latchkey_core::http::problem::Problem;
use latchkey_core::record::Subject;
use latchkey_core::request::find_key;
use latchkey_core::wire::PREVIOUS_MAX;

use super::{Plan, description, key_invalid, key_missing};

/// The longest name in DNS, with a port.
const HOST_BYTES_MAX: usize = 260;

impl Plan {
    /// Each name once, with the recipes of its keys. None if the request has no key and needs none.
    pub(super) fn names<'r>(
        &mut self,
        config: &Config,
        rule: &'r Rule,
        body: &[u8],
    ) -> Result<Vec<(Subject, Vec<&'r Recipe>)>, Problem> {
        let request = find_key::Request { headers: &self.headers, body };
        let own = request.key(&rule.key);
        let old: Vec<_> =
            rule.previous.iter().map(|it| request.key(&it.key).ok().flatten()).collect();
        // Clients do not move their keys at the same moment as the rule.
        let key = match (&own, old.iter().flatten().next()) {
            (Ok(Some(key)), _) | (_, Some(key)) => key,
            (Err(error), None) => return Err(key_invalid(rule, error)),
            (Ok(None), None) if rule.key.required => return Err(key_missing(rule)),
            (Ok(None), None) => return Ok(Vec::new()),
        };
        let client = std::mem::replace(&mut self.client, Ok(None))?;
        let present =
            (key.clone(), (&config.namespace, &client, rule.key.scope, &rule.fingerprints));
        let previous = rule.previous.iter().zip(&old).zip(&self.previous_clients).map(
            |((it, old), client)| {
                let key = old.as_ref().unwrap_or(key).clone();
                (key, (&it.namespace, client, it.key.scope, &it.fingerprints))
            },
        );
        let namings: Vec<_> = [present].into_iter().chain(previous).collect();
        let mut former = Vec::new();
        for (key, rest) in &namings {
            former.extend(key.former_names().into_iter().map(|name| (name, *rest)));
        }
        let label = request.label(&rule.label);
        let mut names = Vec::<(Subject, Vec<&Recipe>)>::new();
        for (key, (namespace, client, scope, recipes)) in namings.into_iter().chain(former) {
            let Some(client) = client.clone() else { continue };
            let subject = Subject {
                namespace: namespace.clone(),
                rule: rule.name.clone(),
                key: key.key.as_str().to_owned(),
                scope: key.scope(self.scope(scope).as_deref()),
                host: self.unusual_host(),
                request: description::request(rule, &self.headers, &key.other_parts),
                request_id: description::request_id(rule, &self.headers),
                label: label.clone(),
                client,
            };
            match names.iter_mut().find(|(it, _)| *it == subject) {
                Some((_, known)) => known.extend(recipes),
                None => names.push((subject, recipes.iter().collect())),
            }
        }
        names.truncate(PREVIOUS_MAX + 1);
        Ok(names)
    }

    fn unusual_host(&self) -> String {
        let host = Some(self.first(":authority"))
            .filter(|it| it.len() <= HOST_BYTES_MAX && *it != plain_host(it));
        String::from_utf8_lossy(host.unwrap_or_default()).into_owned()
    }

    /// What a key belongs to besides its client.
    fn scope(&self, scope: KeyScope) -> Option<String> {
        if scope == KeyScope::Client {
            return None;
        }
        let methods = self.methods().into_iter().map(str::as_bytes).collect();
        let path = self.first(":path");
        let target = Target::new(methods, self.first(":authority"), path);
        let endpoint = target.endpoint();
        if scope == KeyScope::Endpoint {
            return Some(endpoint);
        }
        let query = path.splitn(2, |byte| *byte == b'?').nth(1).unwrap_or_default();
        Some(format!("{endpoint} {} {}", target.host(), String::from_utf8_lossy(query)))
    }
}
