//! Checks how a rule identifies clients.

use super::Field;
use crate::config::{ClientName, ClientRule, Source, raw};
use crate::fingerprint::is_credential_header;

/// The default metadata key of a verified JWT's payload. Most examples for Envoy's `jwt_authn` use
/// this name.
const JWT_PAYLOAD: &str = "jwt_payload";

/// The error message if a rule does not identify its client in exactly one way.
const CLIENT_CHOICES: &str = "use exactly one of `header`, `jwt_claim`, `uri_san` and `fixed`";

pub(super) fn client(
    field: &Field<'_>,
    raw: Option<raw::Client>,
    source: Option<Source>,
) -> ClientRule {
    // Only a webhook `source` gives a default client: a wrong guess would let clients get each
    // other's responses.
    if raw.is_none() && source.is_none() {
        field.error(format!(
            "is missing. Say who the client is, such as {{ \"jwt_claim\": \"sub\" }}, and \
             {CLIENT_CHOICES}"
        ));
    }

    let sender = source.map(|source| source.name().to_owned());
    let raw = raw.unwrap_or_else(|| raw::Client { fixed: sender, ..raw::Client::default() });

    if raw.jwt_payload.is_some() && raw.jwt_claim.is_none() {
        field.at("jwt_payload").error("only works with `jwt_claim`");
    }

    let name = match (raw.header, raw.jwt_claim, raw.uri_san, raw.fixed) {
        (Some(header), None, false, None) => ClientName::Header(field.at("header").header(&header)),
        (None, Some(claim), false, None) => {
            field.at("jwt_claim").name(&claim);
            let payload = raw.jwt_payload.unwrap_or_else(|| JWT_PAYLOAD.to_owned());
            field.at("jwt_payload").name(&payload);
            ClientName::JwtClaim { payload, claim }
        }
        (None, None, true, None) => ClientName::UriSan,
        (None, None, false, Some(fixed)) => {
            field.at("fixed").name(&fixed);
            if raw.missing.is_some() {
                field.at("missing").error("has no effect with `fixed`. Remove it");
            }
            ClientName::Fixed(fixed)
        }
        _ => {
            field.error(CLIENT_CHOICES);
            // Any value will do, because a configuration with errors is discarded.
            ClientName::UriSan
        }
    };

    if let Some(realm) = &raw.realm {
        field.at("realm").name(realm);
        if realm.contains(':') {
            field.at("realm").error("contains `:`, which ends a realm. Remove it");
        }
    }

    let missing = raw.missing.unwrap_or_default();
    let is_credential = matches!(&name, ClientName::Header(header) if is_credential_header(header));
    // `keep_realms_apart` fills in `other_realms` once all rules are known.
    ClientRule { name, is_credential, missing, realm: raw.realm, other_realms: Vec::new() }
}
