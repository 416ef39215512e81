//! Reads a recorded request's key, order and session as the filter does, for the output of `latchkey check --requests`.
//! A secret value is shown as a number instead.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use latchkey_core::config::{Config, Part, Rule};
use latchkey_core::request::find_key::Request;
use serde::Serialize;

use crate::call::Call;
use crate::har::Exchange;
use crate::secrets::{is_secret_part, printable};

#[derive(Default, Serialize)]
pub(crate) struct Labels {
    pub(crate) key: Option<String>,
    pub(crate) order: Option<String>,
    pub(crate) session: Option<String>,
}

/// Numbers the different values of each kind, by their hashes.
#[derive(Default)]
pub(super) struct Numbering(BTreeMap<String, BTreeMap<u64, usize>>);

impl Numbering {
    /// Pages carry the session too, so they show whether it stays the same.
    pub(super) fn note_sessions(&mut self, config: &Config, exchange: &Exchange) {
        for rule in config.rules.iter().filter(|rule| is_on_each_page(rule)) {
            if let Some(session) = read(rule, exchange, |request| key_of(rule, request)) {
                self.number(sessions_of(rule, exchange), &session);
            }
        }
    }

    pub(super) fn sessions_so_far(&self, rule: &Rule, exchange: &Exchange) -> usize {
        self.0
            .get(&sessions_of(rule, exchange))
            .filter(|_| is_on_each_page(rule))
            .map_or(0, BTreeMap::len)
    }

    pub(super) fn labels(&mut self, rule: &Rule, exchange: &Exchange, call: &Call) -> Labels {
        let key = read(rule, exchange, |request| key_of(rule, request));
        if rule.key.is_session {
            return Labels {
                session: key.map(|session| self.number(sessions_of(rule, exchange), &session)),
                ..Labels::default()
            };
        }
        let mut show = |kind: &str, value: String, is_secret: bool| {
            if is_secret || call.secrets.are_in(&value) {
                self.number(kind.to_owned(), &value)
            } else {
                printable(&value)
            }
        };
        let has_secret =
            |parts: &[Part]| parts.iter().any(|part| is_secret_part(&part.to_string()));
        let order = rule.once_per.as_ref().and_then(|once_per| {
            let values = read(rule, exchange, |request| {
                let whole = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
                Some(
                    once_per
                        .parts
                        .chunks(1)
                        .map(|part| request.label_as(part, whole))
                        .collect::<Vec<_>>()
                        .join(" "),
                )
            });
            Some(show("order", values?, has_secret(&once_per.parts)))
        });
        let is_key_secret =
            rule.key.is_credential || rule.key.forms.iter().any(|form| has_secret(form));
        Labels { key: key.map(|key| show("key", key, is_key_secret)), order, session: None }
    }

    fn number(&mut self, kind: String, value: &str) -> String {
        let (numbers, mut hasher) = (self.0.entry(kind).or_default(), DefaultHasher::new());
        value.hash(&mut hasher);
        let next = numbers.len() + 1;
        format!("#{}", numbers.entry(hasher.finish()).or_insert(next))
    }
}

fn is_on_each_page(rule: &Rule) -> bool {
    matches!(rule.one_at_a_time(), Some(Part::Cookie(_) | Part::Header(_)))
}

fn sessions_of(rule: &Rule, exchange: &Exchange) -> String {
    format!("{:?} {}", rule.one_at_a_time(), exchange.host)
}

fn key_of(rule: &Rule, request: &Request<'_, &str>) -> Option<String> {
    Some(request.key(&rule.key).ok()??.key.as_str().to_owned())
}

fn read(
    rule: &Rule,
    exchange: &Exchange,
    find: impl FnOnce(&Request<'_, &str>) -> Option<String>,
) -> Option<String> {
    let mut headers = vec![
        (":method", exchange.method.as_str()),
        (":authority", &exchange.host),
        (":path", &exchange.target),
    ];
    headers.extend(
        exchange.request.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())),
    );
    find(&Request { headers: &headers, body: exchange.request.bytes(), matches: &rule.matches })
}
