//! The rules to try on a browser's recorded requests, and what Envoy would add to a request before
//! the filter sees it.

use latchkey_core::config::{ClientName, Config, ConfigErrors, Rule};
use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER, SERVICE_TIME_HEADER};
use serde_json::{Value, json};

use super::host::{STAND_IN, STREAM_HEADER, WireMessage};
use crate::har::{Exchange, Message};

/// What Envoy's routes say about a request.
#[derive(Clone, Debug, Default)]
pub struct Route {
    /// The rule that the route's metadata names.
    pub rule: Option<String>,
    /// Whether Envoy may choose a route that names another rule, as by a header.
    pub is_uncertain: bool,
}

/// Finds the route for a method, a host and a path.
type Router<'a> = &'a dyn Fn(&str, &str, &str) -> Route;

/// A filter's configuration, with each rule set to enforce.
pub struct Rules<'a> {
    pub(crate) config: Config,
    pub(super) json: Vec<u8>,
    router: Router<'a>,
}

impl<'a> Rules<'a> {
    /// # Errors
    /// If the filter would not accept `written`.
    pub fn new(written: &Value, router: Router<'a>) -> Result<Self, ConfigErrors> {
        let config = Config::from_json(written.to_string().as_bytes())?;

        let mut played = written.clone();
        played["mode"] = json!("enforce");
        for rule in played.get_mut("rules").and_then(Value::as_array_mut).into_iter().flatten() {
            rule["mode"] = json!("enforce");
            // A recording has no service to ask who calls, and no keys under earlier names.
            if rule["client"].get("path").is_some() {
                rule["client"] = json!({ "jwt_claim": "sub" });
            }
            if let Some(previous) = rule.get_mut("previous").and_then(Value::as_array_mut) {
                previous.retain(|entry| entry["client"].get("path").is_none());
            }
        }
        let json = played.to_string().into_bytes();
        Config::from_json(&json)?;

        Ok(Self { config, json, router })
    }

    pub(crate) fn route(&self, exchange: &Exchange) -> Route {
        let (path, _) = exchange.path_and_query();
        (self.router)(&exchange.method, &exchange.host, path)
    }

    pub(crate) fn named(&self, name: Option<&str>) -> Option<&Rule> {
        let (_, rule) = self.config.rule_named(name?.as_bytes())?;
        Some(rule)
    }

    /// The request as the filter would get it from Envoy, with a made-up client name where needed,
    /// and with the id of its `stream`.
    pub(super) fn request(&self, exchange: &Exchange, stream: u32) -> WireMessage {
        let Exchange { method, scheme, host, target, .. } = exchange;
        let stream = stream.to_string();

        let mut request = exchange.request.clone();
        for rule in self.config.rules.iter().filter(|rule| needs_stand_in(rule, exchange)) {
            if let ClientName::Header(name) = &rule.client.name {
                request.add_missing(name, STAND_IN.to_owned());
            }
        }
        request.add_missing("x-forwarded-proto", scheme.clone());

        let head = [
            (":method", method),
            (":scheme", scheme),
            (":authority", host),
            (":path", target),
            (STREAM_HEADER, &stream),
        ];
        on_wire(&head.map(|(name, value)| (name, value.as_str())), &request)
    }
}

/// Whether the request needs a made-up client name, because the real one comes from Envoy's
/// authentication, which a browser's recording lacks. A missing credential gets none, because the
/// browser itself would have sent it.
pub(crate) fn needs_stand_in(rule: &Rule, exchange: &Exchange) -> bool {
    match &rule.client.name {
        ClientName::Header(name) => {
            exchange.request.header(name).is_none() && !rule.client.is_credential
        }
        ClientName::JwtClaim { .. } | ClientName::UriSan | ClientName::Login(_) => true,
        ClientName::Fixed(_) => false,
    }
}

/// A response with the headers that Envoy adds when the service has answered. Without them, the
/// filter would take it for Envoy's own error.
pub(super) fn response(status: u16, message: &Message) -> WireMessage {
    let head = [
        (":status", &*status.to_string()),
        (SERVICE_TIME_HEADER, "1"),
        (DETAILS_HEADER, "via_upstream"),
        (ATTEMPTS_HEADER, "1"),
    ];
    on_wire(&head, message)
}

fn on_wire(first: &[(&str, &str)], message: &Message) -> WireMessage {
    let length = message.bytes().len().to_string();
    let own = message.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let headers = first.iter().copied().chain(own).chain([("content-length", length.as_str())]);
    WireMessage {
        headers: headers.map(|(name, value)| (name.into(), value.into())).collect(),
        body: message.bytes().to_vec(),
    }
}
