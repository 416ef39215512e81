//! Reads a recorded request's key, order and session as the filter does, for the output of
//! `latchkey check --requests`. A secret value is shown as a number instead.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher as _;

use latchkey_core::config::{Part, Rule};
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
pub(super) struct Numbering(BTreeMap<String, HashMap<u64, usize>>);

impl Numbering {
    pub(super) fn labels(&mut self, rule: &Rule, exchange: &Exchange, call: &Call) -> Labels {
        let Exchange { method, host, target, request, .. } = exchange;
        let mut headers = vec![(":method", &**method), (":authority", host), (":path", target)];
        headers.extend(request.headers.iter().map(|(name, value)| (&**name, &**value)));
        let request = Request::new(rule, &headers, request.bytes());
        let key = request.key(&rule.key).ok().flatten().map(|found| found.key.as_str().to_owned());

        if let Some(part) = rule.one_at_a_time() {
            let session = key.map(|session| self.number(&format!("{part} {host}"), &session));
            return Labels { session, ..Labels::default() };
        }

        let mut labels = Labels::default();
        if let Some(once_per) = &rule.once_per {
            let whole = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
            let values = once_per.parts.chunks(1).map(|part| request.label_as(part, whole));
            let order = Vec::from_iter(values).join(" ");
            let is_secret = has_secret(&once_per.parts) || call.secrets.are_in(&order);
            labels.order =
                Some(if is_secret { self.number("order", &order) } else { printable(&order) });
        }
        if let Some(key) = key {
            let is_secret = rule.key.is_credential
                || rule.key.forms.iter().any(|form| has_secret(form))
                || call.secrets.are_in(&key);
            labels.key = Some(if is_secret { self.number("key", &key) } else { printable(&key) });
        }
        labels
    }

    /// A stand-in such as `#2` for a secret `value`. Equal values of one `kind` get the same
    /// number.
    fn number(&mut self, kind: &str, value: &str) -> String {
        let numbers = self.0.entry(kind.to_owned()).or_default();
        let hash = numbers.hasher().hash_one(value);
        let next = numbers.len() + 1;
        format!("#{}", numbers.entry(hash).or_insert(next))
    }
}

fn has_secret(parts: &[Part]) -> bool {
    parts.iter().any(|part| is_secret_part(&part.to_string()))
}
