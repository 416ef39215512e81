//! What is guarded, what passes and what is rejected.

mod admission;
mod brief;
mod clients;
mod completion;
mod credentials;
mod properties;
mod sessions;

use latchkey_core::config::Config;
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::problem::Kind;
use latchkey_core::record::ExecutionId;
use serde_json::{Value, json};

use super::{Attributes, Decision, Guarded, Headers, Plan, Send, admit};

/// A configuration with one rule for `POST /payments`. `fields` override the rule's fields.
pub(super) fn config(fields: &Value) -> Config {
    let mut rule = json!({
        "name": "payments",
        "match": {"methods": ["POST"], "path_prefix": "/payments"},
        "client": {"fixed": "acme"},
        "execute": {"direct": true},
        "on_ambiguous": "hold",
    });
    for (name, value) in fields.as_object().unwrap() {
        rule[name] = value.clone();
    }
    let config = json!({
        "namespace": "test",
        "secrets": [{"id": "new", "env": "NEW"}, {"id": "old", "env": "OLD"}],
        "state": {"cluster": "latchkey"},
        "rules": [rule],
    });
    Config::from_json(config.to_string().as_bytes()).unwrap()
}

/// A POST to `/payments` with key `k1`. `lines` add or replace headers.
pub(super) fn request(lines: &[(&str, &[u8])]) -> Headers {
    let base: [(&str, &[u8]); 5] = [
        (":method", b"POST"),
        (":path", b"/payments"),
        (":authority", b"api.example"),
        (":scheme", b"https"),
        ("idempotency-key", b"k1"),
    ];
    let kept = base.iter().filter(|(name, _)| lines.iter().all(|(other, _)| other != name));
    let all = kept.chain(lines).map(|(name, value)| (name.as_bytes().to_vec(), value.to_vec()));
    Headers(all.collect())
}

pub(super) fn without(name: &str, lines: &[(&str, &[u8])]) -> Headers {
    let mut headers = request(lines);
    headers.0.retain(|(header, _)| header != name.as_bytes());
    headers
}

/// `Ok(true)` if the request is guarded, `Ok(false)` if it passes, or why it is rejected.
fn admitted(config: &Config, headers: &Headers) -> Result<bool, (u16, Kind)> {
    admitted_with(config, headers, &())
}

fn admitted_with(
    config: &Config,
    headers: &Headers,
    attributes: &dyn Attributes,
) -> Result<bool, (u16, Kind)> {
    match admit(config, headers.clone(), attributes).decision {
        Decision::ReadBody(_) => panic!("the rule has `match.when`"),
        Decision::Pass
        | Decision::Unmatched
        | Decision::Unkeyed
        | Decision::Bypass
        | Decision::Observe(_)
        | Decision::ObserveRefused(_) => Ok(false),
        Decision::Guard(_) => Ok(true),
        Decision::Reject(problem) => Err((problem.status, problem.kind)),
    }
}

fn plan(config: &Config, headers: &Headers) -> Plan {
    plan_with(config, headers, &())
}

fn plan_with(config: &Config, headers: &Headers, attributes: &dyn Attributes) -> Plan {
    let Decision::Guard(plan) = admit(config, headers.clone(), attributes).decision else {
        panic!("it is guarded")
    };
    *plan
}

/// Fake Envoy request attributes, as pairs of a slash-separated path and a value.
struct Known(&'static [(&'static str, &'static [u8])]);

impl Attributes for Known {
    fn get(&self, path: &[&str]) -> Option<Vec<u8>> {
        let path = path.join("/");
        self.0.iter().find(|(known, _)| *known == path).map(|(_, value)| value.to_vec())
    }
}

/// The headers and body of the gateway's own call to the upstream (detached mode).
fn sent(guarded: Guarded) -> (Vec<(String, String)>, Vec<u8>) {
    let Send::Detached { headers, body } = guarded.send else { panic!("it is detached") };
    (headers, body)
}

fn secrets() -> [Secret; 2] {
    ["new", "old"].map(|id| Secret::new(id.to_owned(), id.as_bytes()))
}

/// The request with all its fingerprints.
fn complete(config: &Config, headers: &Headers, body: &[u8]) -> Guarded {
    let mut it = brief(config, headers, body);
    it.digests.complete(&mut it.claim, &it.send, &config.rules[it.rule], &secrets());
    it
}

/// The request with its first claim.
fn brief(config: &Config, headers: &Headers, body: &[u8]) -> Guarded {
    let plan = plan(config, headers);
    plan.complete(config, &secrets(), ExecutionId([7; 16]), "gateway-1", body.to_vec())
        .unwrap()
        .unwrap()
}
