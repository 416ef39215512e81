//! Finds the name of a request's client: the authenticated caller, whose idempotency keys are kept
//! apart from those of all others.
//!
//! The rule says whether the name is fixed, or comes from a header, a JWT or a certificate. If it
//! comes from the service, the request has no name until `filter::logins` has the answer.

use latchkey_core::config::{ClientName, ClientRule, MissingClient, Rule};
use latchkey_core::http::problem::{Kind, Problem};
use latchkey_core::request::login::NoName;

use super::{Attributes, Headers, Plan};
use crate::responses::login_unavailable;

/// The longest name of a client, because every record stores the name. The subject of a certificate
/// or token is shorter.
const CLIENT_BYTES_MAX: usize = 512;

/// The name that all anonymous clients share. No named client can have it.
pub(super) const ANONYMOUS: &str = "";

/// Where `jwt_authn` puts what it has verified.
const JWT_METADATA: [&str; 3] = ["metadata", "filter_metadata", "envoy.filters.http.jwt_authn"];

/// Envoy's attribute for the certificate that the client showed.
const URI_SAN: [&str; 2] = ["connection", "uri_san_peer_certificate"];

/// Why a request has no usable name.
enum Fault {
    Missing,
    Repeated,
    NotText,
    TooLong,
    /// The rule has no realm, but this name begins with one.
    InOtherRealm(String),
}

/// The client's name, `None` if the request passes unguarded.
///
/// A rule's *realm* is a prefix that keeps the clients of two issuers apart: `acme` in the realm
/// `partners` has the name `partners:acme`.
pub(super) fn name(
    rule: &ClientRule,
    headers: &Headers,
    attributes: &dyn Attributes,
) -> Result<Option<String>, Problem> {
    read_name(rule, headers, attributes).map_err(|fault| invalid_name(rule, &fault))
}

/// The client's name under each previous version of `rule`. `None` where that version cannot have
/// stored a key for this client.
///
/// `Err` if keys may be stored under a name that the request must not use. Without a look under
/// that name, a retry would run again.
pub(super) fn previous_names(
    rule: &Rule,
    headers: &Headers,
    attributes: &dyn Attributes,
) -> Result<Vec<Option<String>>, Problem> {
    let read = |client: &ClientRule| read_name(client, headers, attributes);
    let is_own = |name: &String| {
        rule.clients().any(|client| matches!(read(client), Ok(Some(own)) if own == *name))
    };

    let mut names = Vec::new();
    for previous in &rule.previous {
        names.push(match read(&previous.client) {
            Ok(name) => name,
            Err(Fault::Missing | Fault::NotText | Fault::TooLong) => None,
            // The old login wrote `partners:acme`, and the realm now gives the same name.
            Err(Fault::InOtherRealm(name)) if is_own(&name) => Some(name),
            Err(fault @ (Fault::Repeated | Fault::InOtherRealm(_))) => {
                return Err(invalid_name(&previous.client, &fault));
            }
        });
    }
    Ok(names)
}

impl Plan {
    /// The error for a request that has a key and no client, whatever its body is.
    pub(crate) fn sure_refusal(&self) -> Option<&Problem> {
        self.client.as_ref().err().filter(|_| self.has_key)
    }

    /// Takes the service's `answer` about who calls. `version` is the index of the setting that has
    /// asked, among the rule's clients.
    pub(crate) fn set_name(&mut self, rule: &Rule, version: usize, answer: Result<String, NoName>) {
        let Some(client) = rule.clients().nth(version) else { return };
        let name = answer.map_err(|why| (why, no_name(rule, why))).map(|name| {
            let name =
                validate(client, name.into_bytes()).and_then(|valid| with_realm(client, valid));
            name.map_err(|fault| invalid_name(client, &fault))
        });

        let previous =
            version.checked_sub(1).and_then(|index| self.previous_clients.get_mut(index));
        match (name, previous) {
            (Ok(name), None) => self.client = name.map(Some),
            (Err((_, problem)), None) => self.client = Err(problem),
            (Ok(Ok(name)), Some(previous)) => *previous = Some(name),
            // The old login does not know this caller, who then has no old keys.
            (Err((NoName::Unauthenticated | NoName::Forbidden, _)), Some(_)) => {}
            // The request is refused already.
            (_, Some(_)) if self.client.is_err() => {}
            // Keys may be stored under a name that we cannot use now, so their retries must not run.
            (Ok(Err(problem)), Some(_)) => self.client = Err(problem),
            (Err(_), Some(_)) => self.client = Err(login_unavailable(None, rule.retry.backoff)),
        }
    }
}

fn no_name(rule: &Rule, why: NoName) -> Problem {
    let (status, cause) = match why {
        NoName::Unauthenticated | NoName::Redirected => (401, "The login is missing or invalid"),
        NoName::Forbidden => (403, "This login may not ask the service for its own name"),
        NoName::NotInAnswer => (401, "The service names no client for this login"),
        NoName::Failed(status) => return login_unavailable(status, rule.retry.backoff),
    };
    // A 403 comes for a valid login, so signing in again would not help.
    let remedy = if status == 403 { "Give the login that right" } else { "Authenticate" };
    let detail =
        format!("{cause}, so this attempt was not sent. {remedy}, and retry with the same key.");
    Problem::new(Kind::ClientUnknown, status, detail)
}

fn read_name(
    rule: &ClientRule,
    headers: &Headers,
    attributes: &dyn Attributes,
) -> Result<Option<String>, Fault> {
    let Some(name) = name_without_realm(rule, headers, attributes)? else { return Ok(None) };
    with_realm(rule, name).map(Some)
}

fn with_realm(rule: &ClientRule, name: String) -> Result<String, Fault> {
    let name = match &rule.realm {
        Some(realm) => format!("{realm}:{name}"),
        None => name,
    };

    if name.len() > CLIENT_BYTES_MAX {
        return Err(Fault::TooLong);
    }
    Ok(name)
}

fn name_without_realm(
    rule: &ClientRule,
    headers: &Headers,
    attributes: &dyn Attributes,
) -> Result<Option<String>, Fault> {
    let value = match &rule.name {
        ClientName::Fixed(client) => return Ok(Some(client.clone())),
        ClientName::Header(name) => {
            let mut values = headers.all(name);
            let value = values.next().map(<[u8]>::to_vec);
            if values.next().is_some() {
                return Err(Fault::Repeated);
            }
            value
        }
        ClientName::JwtClaim { payload, claim } => {
            let [metadata, filters, authn] = JWT_METADATA;
            attributes.get(&[metadata, filters, authn, payload, claim])
        }
        ClientName::UriSan => attributes.get(&URI_SAN),
        ClientName::Login(_) => None,
    };

    match value.filter(|value| !value.is_empty()) {
        Some(value) => validate(rule, value).map(Some),
        None => match rule.missing {
            MissingClient::Bypass => Ok(None),
            MissingClient::Anonymous => Ok(Some(ANONYMOUS.to_owned())),
            MissingClient::Reject => Err(Fault::Missing),
        },
    }
}

/// Checks that a client's name can be stored and shown. A numeric JWT claim arrives with NUL bytes,
/// so it is rejected.
fn validate(rule: &ClientRule, value: Vec<u8>) -> Result<String, Fault> {
    let name = String::from_utf8(value).map_err(|_| Fault::NotText)?;
    if name.chars().any(char::is_control) {
        return Err(Fault::NotText);
    }

    let realm = name.split_once(':').map(|(realm, _)| realm);
    if rule.other_realms.iter().any(|other_realm| Some(other_realm.as_str()) == realm) {
        return Err(Fault::InOtherRealm(name));
    }

    Ok(name)
}

fn invalid_name(rule: &ClientRule, fault: &Fault) -> Problem {
    let source = match &rule.name {
        ClientName::Header(name) => format!("`{name}`"),
        ClientName::JwtClaim { claim, .. } => format!("the token's claim `{claim}`"),
        ClientName::UriSan => "the certificate's URI".to_owned(),
        ClientName::Login(_) => "the service's answer".to_owned(),
        ClientName::Fixed(_) => "the rule".to_owned(),
    };
    let advice = match fault {
        Fault::Missing => "is missing. Authenticate",
        Fault::Repeated => "is repeated. Send it once",
        Fault::NotText => "is not text. Use a string in UTF-8 without control characters",
        Fault::TooLong => &format!("is too long. Use at most {CLIENT_BYTES_MAX} bytes"),
        // Do not advise another name. A retry would not find its key there, and would run again.
        Fault::InOtherRealm(_) => {
            "begins with the realm of other clients. Keep your name, tell the API's operator"
        }
    };

    let detail = format!("The client's name in {source} {advice}, and retry with the same key.");
    Problem::new(Kind::ClientUnknown, 400, detail)
}
