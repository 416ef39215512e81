//! Writes flags of `latchkey envoy-config` and `latchkey up` into a rule. An example is
//! `--once-per`, which says where a request has the number of an order that may be paid only once.

use latchkey_core::config::{ClientName, Config, Part, Rule};
use serde_json::{Value, json};

use crate::edit::{self, Change};
use crate::input::{Document, InputError};
use crate::rules::fit_waits_to_timeouts;

const UNCLEAR_ORDERS: &str = "another rule already has `once_per`, so write this one into \
                              rules.json. Rules that pay the same orders need the same name in \
                              `orders`, and a rule for refunds needs another";

/// A field of a rule, and its new value. Null removes the field.
type Field = (&'static str, Value);

/// The values of the flags.
#[derive(Clone, Debug, Default)]
pub struct OrderFlags {
    /// The parts of `once_per`.
    pub once_per: Vec<String>,
    /// The rule's `label`.
    pub label: Option<String>,
    /// The rule's `one_at_a_time`.
    pub one_at_a_time: Option<String>,
    /// The headers and cookies by which the service itself checks logins.
    pub credentials: Vec<String>,
    /// These replace the rule's paths, and are no prefixes.
    pub whole_paths: Vec<String>,
    /// The value of `on_store_loss`.
    pub on_store_loss: Option<String>,
    /// The value of `execute.timeout_ms`.
    pub timeout_ms: Option<u32>,
}

impl OrderFlags {
    /// The name of all callers under `--credential`, unless the rule has a fixed name already.
    pub const SHARED_CLIENT: &str = "shop";

    /// Whether no flag is given.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.fit_any_rule() && self.on_store_loss.is_none() && self.timeout_ms.is_none()
    }

    /// Whether the flags can apply to all rules alike. Only `on_store_loss` and `timeout_ms` can.
    pub(crate) const fn fit_any_rule(&self) -> bool {
        self.once_per.is_empty()
            && self.label.is_none()
            && self.whole_paths.is_empty()
            && !self.replace_client()
    }

    /// Whether these flags decide who the client is, so that no `--client-…` flag is needed.
    #[must_use]
    pub const fn replace_client(&self) -> bool {
        self.one_at_a_time.is_some() || !self.credentials.is_empty()
    }

    /// Returns `rules` with these values in the rule at index `at`. The rest of the text stays.
    ///
    /// # Errors
    /// If a value is invalid, or does not fit the rule or the other rules.
    pub fn add_to(&self, rules: &Document, at: usize) -> Result<Document, InputError> {
        if self.is_empty() {
            return Ok(rules.clone());
        }

        let config = rules.config()?;
        let rule = &config.rules[at];
        let written = &rules.json()["rules"][at];
        self.refuse_commas()?;

        let mut fields = self.path_fields(written);
        fields.extend(self.client_fields(rule, written)?);
        fields.extend(self.plain_fields());
        if !self.once_per.is_empty() {
            if only_other_rules_have_orders(rule, &config) {
                return Err(InputError::whole(&rules.name, UNCLEAR_ORDERS.to_owned()));
            }
            if self.must_declare_strangers(rule) {
                fields.push(("open_to_strangers", false.into()));
            }
        }

        let changed = write_fields(rules, at, written, fields)?;
        if self.timeout_ms.is_none() {
            return Ok(changed);
        }
        // A duplicate must be able to wait for as long as the first request may now run.
        fit_waits_to_timeouts(&config, &changed)
    }

    /// The filter would take `body:a,body:b` for one field, and reject every request.
    fn refuse_commas(&self) -> Result<(), InputError> {
        if self.once_per.iter().any(|part| part.contains(',')) {
            let reason = "--once-per: has a comma. Repeat the flag for each part".to_owned();
            return Err(InputError::whole(Document::COMMAND_LINE, reason));
        }
        Ok(())
    }

    /// Whether the rule still has to say if *strangers*, callers without a login, can send its
    /// requests. With `once_per` and one client name for all callers, the filter demands that in
    /// `open_to_strangers`. The finding `order-numbers-guessable` then warns the user.
    fn must_declare_strangers(&self, rule: &Rule) -> bool {
        let is_client_shared = rule.client.may_be_shared() || !self.credentials.is_empty();
        is_client_shared && rule.open_to_strangers.is_none()
    }

    /// The fields that simply get the value of their flag.
    fn plain_fields(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        match &self.once_per[..] {
            [] => {}
            [part] => fields.push(("once_per", json!(part))),
            parts => fields.push(("once_per", json!(parts))),
        }
        fields.extend(self.label.as_ref().map(|label| ("label", json!(label))));
        fields.extend(self.one_at_a_time.as_ref().map(|part| ("one_at_a_time", json!(part))));
        fields.extend(self.on_store_loss.as_ref().map(|choice| ("on_store_loss", json!(choice))));
        fields.extend(self.timeout_ms.map(|ms| ("execute.timeout_ms", json!(ms))));
        fields
    }

    /// The fields that make the rule match exactly `whole_paths`.
    ///
    /// An entry of `paths` is a prefix unless it has a `{name}`, so other paths go into `match`.
    fn path_fields(&self, written: &Value) -> Vec<Field> {
        let mut matches = written["match"].clone();
        match &self.whole_paths[..] {
            [] => return Vec::new(),
            paths if paths.iter().all(|path| path.contains('{')) => {
                return vec![("paths", json!(paths))];
            }
            [path] => matches["path_exact"] = json!(path),
            paths => {
                let patterns: Vec<_> = paths.iter().map(|path| pattern(path)).collect();
                matches["path_regex"] = patterns.join("|").into();
            }
        }
        vec![("paths", Value::Null), ("match", matches)]
    }

    /// The fields that `--one-at-a-time` and `--credential` set or replace.
    fn client_fields(&self, rule: &Rule, written: &Value) -> Result<Vec<Field>, InputError> {
        let mut fields = Vec::new();
        let changes_to_sessions = self.one_at_a_time.is_some() && !rule.key.is_session;
        if changes_to_sessions {
            // These were written for keys, and would override the defaults for sessions.
            fields.extend(["key", "client", "on_conflict"].map(|field| (field, Value::Null)));
        }
        if self.credentials.is_empty() {
            return Ok(fields);
        }
        if !matches!(rule.client.name, ClientName::Fixed(_)) {
            fields.push(("client", json!({ "fixed": Self::SHARED_CLIENT })));
        }

        // The first entry has the current settings, and the others have earlier ones.
        let current_fingerprint = &rule.fingerprints[0];
        let mut headers = current_fingerprint.headers.clone();
        for credential in &self.credentials {
            let name = match credential.parse() {
                Ok(Part::Header(name)) => name,
                Ok(cookie @ Part::Cookie(_)) => cookie.to_string(),
                Ok(_) | Err(_) => {
                    let reason = "--credential: name one header or cookie, such as \
                        `header:authorization` or `cookie:sessionid`";
                    return Err(InputError::whole(Document::COMMAND_LINE, reason.to_owned()));
                }
            };
            if !headers.contains(&name) {
                headers.push(name);
            }
        }

        let mut fingerprint = written["fingerprint"].clone();
        fingerprint["headers"] = headers.into();
        fields.push(("fingerprint", fingerprint));
        Ok(fields)
    }
}

fn only_other_rules_have_orders(rule: &Rule, config: &Config) -> bool {
    rule.once_per.is_none() && config.rules.iter().any(|other| other.once_per.is_some())
}

/// Returns `rules` with `fields` in the rule at index `at`, whose JSON so far is `written`.
fn write_fields(
    rules: &Document,
    at: usize,
    written: &Value,
    fields: Vec<Field>,
) -> Result<Document, InputError> {
    let mut changes = Vec::new();
    for (field, value) in fields {
        let path = format!("rules[{at}].{field}");
        if !value.is_null() {
            changes.push(Change::set(path, value));
        } else if written.get(field).is_some() {
            changes.push(Change::remove(path));
        }
    }

    let text = edit::apply(rules, &changes)?;
    // Validate the result. With this document name, an error names the flag instead of a line.
    Document { name: Document::COMMAND_LINE.to_owned(), text: text.clone() }.config()?;
    Ok(Document { name: rules.name.clone(), text })
}

/// A regular expression for a whole path. It has no names, because two paths can have the same
/// `{name}`.
fn pattern(path: &str) -> String {
    // Every second piece is outside of braces: `/carts/{id}/pay` gives `/carts/` and `/pay`.
    let texts: Vec<_> = path.split(['{', '}']).step_by(2).map(regex_lite::escape).collect();
    // Like an entry of `paths`, a path with a `{name}` also takes an ending such as `.json`.
    let format = if texts.len() > 1 { r"(\.[^/.]+)?" } else { "" };
    texts.join("[^/]+") + format
}
