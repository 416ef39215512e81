//! Checks how a rule identifies clients.

use super::Field;
use crate::bounds::PATH_BYTES_MAX;
use crate::config::{ClientName, ClientRule, Login, Part, Source, raw};
use crate::fingerprint::is_credential_header;

/// The default metadata key of a verified JWT's payload. Most examples for Envoy's `jwt_authn` use
/// this name.
const JWT_PAYLOAD: &str = "jwt_payload";

/// The error message if a rule does not identify its client in exactly one way.
const CLIENT_CHOICES: &str =
    "use exactly one of `header`, `jwt_claim`, `uri_san`, `path` and `fixed`";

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

    let login = login(field, &raw);
    let name = match (raw.header, raw.jwt_claim, raw.uri_san, login, raw.fixed) {
        (Some(header), None, false, None, None) => {
            ClientName::Header(field.at("header").header(&header))
        }
        (None, Some(claim), false, None, None) => {
            field.at("jwt_claim").name(&claim);
            let payload = raw.jwt_payload.unwrap_or_else(|| JWT_PAYLOAD.to_owned());
            field.at("jwt_payload").name(&payload);
            ClientName::JwtClaim { payload, claim }
        }
        (None, None, true, None, None) => ClientName::UriSan,
        (None, None, false, Some(login), None) => ClientName::Login(login),
        (None, None, false, None, Some(fixed)) => {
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

/// The endpoint that says who calls, if the client has a `path`.
fn login(field: &Field<'_>, raw: &raw::Client) -> Option<Login> {
    let Some(path) = raw.path.clone() else {
        for (name, value) in [("field", &raw.field), ("method", &raw.method), ("host", &raw.host)] {
            if value.is_some() {
                field.at(name).error("only works with `path`");
            }
        }
        return None;
    };

    let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#');
    if !path.starts_with('/') || !is_plain || path.len() > PATH_BYTES_MAX {
        field.at("path").error("is no path of your service. Write one such as `/me`");
    }
    let method = raw.method.as_deref().unwrap_or("GET").to_ascii_uppercase();
    if !["GET", "POST"].contains(&method.as_str()) {
        field.at("method").error("must be `GET` or `POST`");
    }
    if let Some(host) = &raw.host {
        field.at("host").name(host);
    }
    if raw.missing.is_some() {
        field.at("missing").error("does not work with `path`, which needs a login. Remove it");
    }

    let part = raw.field.as_ref().and_then(|name| format!("body:{name}").parse::<Part>().ok());
    let steps = part.as_ref().and_then(Part::path).unwrap_or_default().to_vec();
    if steps.is_empty() || steps.iter().any(String::is_empty) {
        field.at("field").error("must say where the answer has the name, as `id` or `user.id` do");
    }
    Some(Login { method, host: raw.host.clone(), path, field: steps })
}
