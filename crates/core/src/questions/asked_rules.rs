//! For which rules a server asks the service about unknown outcomes, and at which URLs.
//!
//! A gateway's rule can say `on_ambiguous: ask` although the server has no URL for it. The server
//! then answers as under `hold`: see [`Reply::hold_instead_of_asking`].

use std::time::Duration;

use crate::operation::{Reply, Verdict};
use crate::record::{OnAmbiguous, Subject};

/// Where a server asks the service about the unknown outcomes of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AskedRule {
    /// The service's URL that says whether a request took effect.
    pub url: String,
    /// Whether this is a dry run: operators see what the service says about unknown outcomes, but
    /// no key changes.
    pub is_trial: bool,
    /// Set if `url` is the service's own API, in which the server looks keys up: the index of that
    /// lookup in the server's settings. Such a key waits for a person too, and no client for it.
    pub lookup: Option<usize>,
}

impl AskedRule {
    /// Whether the service's answers decide each key, so that its client should come back.
    const fn decides(&self) -> bool {
        !self.is_trial && self.lookup.is_none()
    }
}

/// The URLs at which a server asks the service about each rule's unknown outcomes, from the
/// settings `ask` and `ask_trial`. Empty by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AskedRules {
    entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// The namespace in which the rule uses this `ask` URL. `None` means every namespace without a
    /// URL of its own.
    namespace: Option<String>,
    rule: String,
    asked: AskedRule,
}

/// Why a value of the setting `ask` or `ask_trial` is invalid. The error omits the URL, which can
/// contain a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AskedRuleError {
    /// The value does not begin with a rule's name and `=`.
    #[error(
        "a value does not begin with the name of a rule. Write `RULE=URL`, or \
         `NAMESPACE/RULE=URL` for one namespace"
    )]
    InvalidName,
    /// The `RULE=URL` setting has `*` in place of a rule or a namespace.
    #[error("`*` does not stand for all rules or namespaces. Write one `RULE=URL` for each rule")]
    Wildcard,
    /// The URL for asking the service about this rule's unknown outcomes is not an HTTP or HTTPS
    /// URL.
    #[error(
        "the address for `{0}` is invalid. Write a URL that begins with `https://` or `http://`"
    )]
    InvalidUrl(String),
    /// This rule already has a URL for asking the service about unknown outcomes.
    #[error(
        "`{0}` has two addresses. Name each rule once: for asking, for a trial or for a lookup"
    )]
    Repeated(String),
}

impl AskedRules {
    /// Reads the values of `ask` and of `ask_trial`. Each is `RULE=URL` or `NAMESPACE/RULE=URL`.
    ///
    /// # Errors
    /// If a value has another form, or a rule is named twice.
    pub fn parse(
        deciding: &[impl AsRef<str>],
        trials: &[impl AsRef<str>],
    ) -> Result<Self, AskedRuleError> {
        let mut rules = Self::default();
        for value in deciding {
            let is_trial = false;
            rules.add(value.as_ref(), is_trial)?;
        }
        for value in trials {
            let is_trial = true;
            rules.add(value.as_ref(), is_trial)?;
        }
        Ok(rules)
    }

    /// Adds one `RULE=URL` or `NAMESPACE/RULE=URL` setting. The first `/` ends the namespace, so
    /// the rule `v1/pay` is written `default/v1/pay=URL`. A rule whose name begins with `/`, as a
    /// path does, needs no namespace.
    ///
    /// # Errors
    /// If `value` has another form, or its rule already has a URL.
    pub fn add(&mut self, value: &str, is_trial: bool) -> Result<(), AskedRuleError> {
        let (name, url) = value.split_once('=').ok_or(AskedRuleError::InvalidName)?;
        self.insert(name, AskedRule { url: url.to_owned(), is_trial, lookup: None })
    }

    /// Adds the server's lookup with this `index`. `name` is as in [`Self::add`].
    ///
    /// # Errors
    /// If `name` is invalid, or its rule already has a URL.
    pub fn add_lookup(
        &mut self,
        name: &str,
        url: &str,
        index: usize,
    ) -> Result<(), AskedRuleError> {
        self.insert(name, AskedRule { url: url.to_owned(), is_trial: false, lookup: Some(index) })
    }

    fn insert(&mut self, name: &str, asked: AskedRule) -> Result<(), AskedRuleError> {
        let (namespace, rule) = match name.split_once('/') {
            Some(("", _)) | None => (None, name),
            Some((namespace, rule)) => (Some(namespace), rule),
        };

        // Detect a bare URL in place of `RULE=URL`: it may have been split at a `=` in its query.
        let is_url = name.contains("://");
        if is_url || !is_visible_ascii(rule) || !namespace.is_none_or(is_visible_ascii) {
            return Err(AskedRuleError::InvalidName);
        }
        if rule == "*" || namespace == Some("*") {
            return Err(AskedRuleError::Wildcard);
        }

        if !is_http_url(&asked.url) {
            return Err(AskedRuleError::InvalidUrl(name.to_owned()));
        }

        if self.entry(namespace, rule).is_some() {
            return Err(AskedRuleError::Repeated(name.to_owned()));
        }
        self.entries.push(Entry {
            namespace: namespace.map(str::to_owned),
            rule: rule.to_owned(),
            asked,
        });
        Ok(())
    }

    /// Where to ask the service about keys of `rule` in `namespace`. A URL for that namespace
    /// overrides a general one.
    #[must_use]
    pub fn find(&self, namespace: &str, rule: &str) -> Option<&AskedRule> {
        self.entry(Some(namespace), rule).or_else(|| self.entry(None, rule))
    }

    /// [`Self::find`] for one key. A session has no record in an API, so it is never looked up.
    #[must_use]
    pub fn for_key(&self, subject: &Subject) -> Option<&AskedRule> {
        let asked = self.find(&subject.namespace, &subject.rule)?;
        (asked.lookup.is_none() || !subject.is_session()).then_some(asked)
    }

    /// Whether unknown outcomes under `rule` in `namespace` are resolved by asking the service.
    #[must_use]
    pub fn decides(&self, namespace: &str, rule: &str) -> bool {
        self.find(namespace, rule).is_some_and(AskedRule::decides)
    }

    /// Whether no rule has a URL for asking the service, in `ask` or in `ask_trial`.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// All URLs for asking the service about unknown outcomes, in the order in which they were
    /// configured.
    pub fn addresses(&self) -> impl Iterator<Item = &AskedRule> {
        self.entries.iter().map(|entry| &entry.asked)
    }

    /// Each rule's namespace if it has one, its name, and its URL for asking the service about
    /// unknown outcomes.
    pub fn rules(&self) -> impl Iterator<Item = (Option<&str>, &str, &AskedRule)> {
        self.entries
            .iter()
            .map(|entry| (entry.namespace.as_deref(), entry.rule.as_str(), &entry.asked))
    }

    /// The names of the rules whose unknown outcomes are resolved by asking the service, in at
    /// least one namespace. A name can repeat.
    pub fn deciding_rules(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().filter(|entry| entry.asked.decides()).map(|entry| entry.rule.as_str())
    }

    fn entry(&self, namespace: Option<&str>, rule: &str) -> Option<&AskedRule> {
        self.entries
            .iter()
            .find(|entry| entry.rule == rule && entry.namespace.as_deref() == namespace)
            .map(|entry| &entry.asked)
    }
}

impl Reply {
    /// Changes this reply from `ask` (the service resolves an unknown outcome) to `hold` (an
    /// operator does), for a server that does not let the service [decide](AskedRules::decides) the
    /// rule's keys. Otherwise the client would keep retrying for an outcome that nobody looks up.
    ///
    /// The record keeps its stored settings, so the server asks the service once the rule has a URL
    /// for that.
    pub fn hold_instead_of_asking(&mut self) {
        if let Self::NotClaimed(verdict) | Self::Fenced(verdict) = self
            && let Verdict::Asking { last_status, has_open_call } = *verdict
        {
            *verdict = if has_open_call {
                // A gateway still waits for a late answer, so the key counts as running. `Asking`
                // has neither an age nor a lease to pass on, so both are 0.
                Verdict::InProgress { age: Duration::ZERO, lease_left: Duration::ZERO }
            } else {
                Verdict::Held { last_status }
            };
        }

        // Change a granted claim's `on_ambiguous` too: the gateway uses it for its first response
        // to an unknown outcome.
        if let Self::Claimed(claimed) = self
            && claimed.terms.on_ambiguous == OnAmbiguous::Ask
        {
            claimed.terms.on_ambiguous = OnAmbiguous::Hold;
        }
    }
}

/// Whether `url` has the scheme `http` or `https`, and then a host.
fn is_http_url(url: &str) -> bool {
    let after_scheme = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let Some(rest) = after_scheme else { return false };
    is_visible_ascii(rest) && !rest.starts_with(['/', '?', '#'])
}

/// Whether `text` is not empty, and has only printable ASCII without spaces.
fn is_visible_ascii(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(deciding: &[&str], trials: &[&str]) -> Result<AskedRules, AskedRuleError> {
        AskedRules::parse(deciding, trials)
    }

    #[test]
    fn an_ask_url_for_one_namespace_overrides_the_url_for_all_namespaces() {
        let rules =
            parse(&["pay=http://127.0.0.1/all?a=b"], &["eu/pay=https://127.0.0.2/eu"]).unwrap();
        assert_eq!(rules.find("us", "pay").unwrap().url, "http://127.0.0.1/all?a=b");
        assert_eq!(rules.find("eu", "pay").unwrap().url, "https://127.0.0.2/eu");
        assert!(rules.decides("us", "pay"));
        assert!(!rules.decides("eu", "pay"), "a trial decides nothing");
        assert!(!rules.decides("us", "refund"));
    }

    #[test]
    fn the_ask_setting_needs_a_namespace_before_a_rule_name_with_a_slash() {
        let rules = parse(&["default/v1/pay=http://127.0.0.1/"], &[]).unwrap();
        assert!(rules.decides("default", "v1/pay"));
        assert!(!rules.decides("other", "v1/pay"));
    }

    #[test]
    fn the_ask_setting_needs_no_namespace_before_a_rule_name_that_begins_with_a_slash() {
        let rules = parse(&["/v1/pay=http://127.0.0.1/"], &[]).unwrap();
        assert!(rules.decides("default", "/v1/pay"));
    }

    #[test]
    fn the_ask_setting_rejects_a_wildcard_as_rule_or_namespace() {
        for value in ["*=http://127.0.0.1/", "*/pay=http://127.0.0.1/", "eu/*=http://127.0.0.1/"] {
            assert_eq!(parse(&[value], &[]), Err(AskedRuleError::Wildcard), "{value}");
        }
    }

    #[test]
    fn an_invalid_ask_setting_is_rejected_without_its_url_in_the_error() {
        let url = "http://127.0.0.1/?token=secret";
        for name in ["", "=", "eu/=", "p y="] {
            let error = parse(&[&format!("{name}{url}")], &[]);
            assert_eq!(error, Err(AskedRuleError::InvalidName), "{name}");
        }
        for url in
            ["", "127.0.0.1", "ftp://127.0.0.1", "http://", "http:///a", "http://127.0.0.1/a b"]
        {
            let error = parse(&[&format!("pay={url}")], &[]);
            assert_eq!(error, Err(AskedRuleError::InvalidUrl("pay".to_owned())), "{url}");
        }
    }

    #[test]
    fn a_second_ask_url_for_the_same_rule_is_rejected() {
        let error = parse(&["pay=http://127.0.0.1/a"], &["pay=http://127.0.0.1/b"]);
        assert_eq!(error, Err(AskedRuleError::Repeated("pay".to_owned())));
    }
}
