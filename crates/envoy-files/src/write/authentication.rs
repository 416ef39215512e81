//! `latchkey envoy-config`: chooses how the generated Envoy authenticates clients: by API key, JWT
//! or certificate.
//!
//! Each rule says where the filter finds a client's name, and Envoy has to put the name there. A
//! *sender* is a service that calls the gateway with webhooks (*events*). It has no such
//! credentials.

use latchkey_core::config::{ClientName, Config, Rule};
use serde::Serialize;

use crate::checks::CERTIFICATE_HEADER;
use crate::rules::{client_headers, leaves_logins_to_service};

/// Headers with a login that the service checks itself. Envoy must pass them on unchanged.
pub(super) const SERVICES_CREDENTIALS: [&str; 3] =
    ["authorization", "cookie", "proxy-authorization"];

/// What the template knows as `authentication`. The default asks nobody for anything.
#[derive(Default, Serialize)]
pub(super) struct Authentication<'a> {
    has_api_keys: bool,
    /// The headers into which Envoy writes the name of the client that owns the API key.
    client_headers: Vec<&'a str>,
    /// The names under which rules read a token's payload.
    jwt_payloads: Vec<&'a str>,
    has_certificates: bool,
    /// Whether a rule reads the client's certificate from [`CERTIFICATE_HEADER`].
    has_certificate_header: bool,
}

impl<'a> Authentication<'a> {
    /// What the rules need. API keys protect the service if the rules ask for nothing else.
    pub(super) fn new(config: &'a Config) -> Self {
        let mut all = Self::default();
        for client in config.rules.iter().flat_map(Rule::clients) {
            match &client.name {
                ClientName::Header(name) if name == CERTIFICATE_HEADER => {
                    all.has_certificates = true;
                    all.has_certificate_header = true;
                }
                ClientName::Header(name) => add_new(&mut all.client_headers, name),
                ClientName::JwtClaim { payload, .. } => add_new(&mut all.jwt_payloads, payload),
                ClientName::UriSan => all.has_certificates = true,
                ClientName::Login(_) | ClientName::Fixed(_) => {}
            }
        }

        let has_own_logins = config.rules.iter().any(Rule::asks_who_calls);
        all.has_api_keys = !all.client_headers.is_empty()
            || (all.jwt_payloads.is_empty() && !all.has_certificates && !has_own_logins);
        // Envoy overwrites each of `client_headers` with the client's name. A rule may read
        // `authorization`, but overwriting that header would destroy the login.
        all.client_headers.retain(|name| !SERVICES_CREDENTIALS.contains(name));
        all
    }

    /// Switches API keys on, and tokens and certificates off. Those two would need an issuer or
    /// files from the user, and `latchkey up` runs the configuration as it is.
    pub(super) fn ready_to_run(self) -> Self {
        let Self { client_headers, .. } = self;
        Self { has_api_keys: true, client_headers, ..Self::default() }
    }

    pub(super) fn has_api_keys(&self) -> bool {
        self.has_api_keys
    }

    /// What the user has to do before the gateway lets these clients in.
    pub(super) fn next_steps(&self, config: &Config) -> Vec<&'static str> {
        let mut steps = Vec::new();
        if !self.jwt_payloads.is_empty() {
            steps.push(
                "Envoy accepts no token until you fill in your issuer. See the lines marked CHANGE \
                 in jwt_authn and in the cluster `latchkey_jwks`",
            );
        }
        if self.has_certificates {
            steps.push(
                "Envoy needs tls.crt and tls.key, and your clients' authority in clients-ca.crt. \
                 It does not start without these files",
            );
        }

        if self.has_api_keys && config.rules.iter().any(leaves_logins_to_service) {
            steps.push(
                "this gateway asks callers for an API key. If your service checks all logins \
                 itself, add --no-authentication",
            );
        }
        if config.rules.iter().any(|rule| is_open(rule) && rule.matches.when.is_some()) {
            steps.push(
                "routes do not read `match.when`, so the first rule for a path decides about \
                 authentication. A sender's route lets all requests for its path in, and your \
                 service must check them",
            );
        }
        steps
    }
}

fn add_new<'a>(names: &mut Vec<&'a str>, name: &'a str) {
    if !names.contains(&name) {
        names.push(name);
    }
}

/// Whether a rule reads the client's name that the template's authentication sets.
#[must_use]
pub fn reads_client_header(config: &Config) -> bool {
    config.rules.iter().flat_map(client_headers).next().is_some()
}

pub(super) fn has_only_senders(config: &Config) -> bool {
    config.rules.iter().all(is_open)
}

/// Whether the rule's routes are open to callers without authentication: it is for a sender of
/// events, and reads no client's name from a header.
pub(super) fn is_open(rule: &Rule) -> bool {
    rule.is_for_events() && client_headers(rule).next().is_none()
}
