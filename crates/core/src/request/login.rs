//! Asks a request's own service who calls: which headers the call gets, and what its answer means.
//!
//! Alice sends a payment with her token. The gateway calls `GET /me` with that token, and reads
//! `{"id": 17}`. Her keys then belong to the client `17`, whichever token her retry has.

use serde_json::Value;

use crate::config::{Login, Rule};
use crate::fingerprint::{
    Secret, chooses_account, is_credential_header, is_of_login, names_caller,
};
use crate::request::headers::is_lookalike;

/// The largest answer that the gateway reads.
pub const ANSWER_BYTES_MAX: usize = 256 * 1024;

/// Marks the call, so that a cluster can tell it from the requests of internal clients.
pub const MARK_HEADER: &str = "latchkey-login";

/// A client's certificate, as Envoy has verified it.
const CERTIFICATE_HEADER: &str = "x-forwarded-client-cert";

/// What a service knows about the client's connection, apart from the `x-forwarded-` headers. Some
/// services bind a session to its browser, or check the origin of a POST.
const CONNECTION_HEADERS: [&str; 5] =
    ["forwarded", "x-real-ip", "x-envoy-external-address", "user-agent", "origin"];

/// A call that asks who has sent a request.
#[derive(Debug)]
pub struct LoginCall<'a> {
    /// The cluster of the request's route.
    pub cluster: &'a str,
    /// All headers of the call.
    pub headers: Vec<(&'a str, &'a str)>,
    field: &'a [String],
}

/// Why the service has named no client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoName {
    /// The request has no credential, or the service has answered with 401.
    Unauthenticated,
    /// The service has answered with a redirect, usually to a login page.
    Redirected,
    /// The service has answered with 403.
    Forbidden,
    /// The answer lacks the field.
    NotInAnswer,
    /// The call has failed, perhaps with this status.
    Failed(Option<u16>),
}

impl<'a> LoginCall<'a> {
    /// The call for a request with these `headers`. `None` if it has no credential, because a
    /// service may give all strangers one name.
    #[must_use]
    pub fn new(
        login: &'a Login,
        rule: &Rule,
        cluster: &'a str,
        headers: &'a [(String, String)],
    ) -> Option<Self> {
        let mut passed = vec![
            (":method", login.method.as_str()),
            (":path", login.path.as_str()),
            ("accept", "application/json"),
            (MARK_HEADER, "1"),
        ];

        let mut has_credential = false;
        for (name, value) in headers {
            if name == ":authority" {
                passed.push((name, login.host.as_deref().unwrap_or(value)));
                continue;
            }
            if rule.keys().any(|key| key.headers.contains(name)) || is_lookalike(name, rule) {
                continue;
            }

            let is_credential = is_credential(name, rule);
            has_credential |= is_credential && !value.is_empty();
            if is_credential || describes_caller(name, login) {
                passed.push((name, value));
            }
        }
        has_credential.then_some(Self { cluster, headers: passed, field: &login.field })
    }

    /// Stands for the whole call. Only equal calls have the same digest, which shows no credential.
    #[must_use]
    pub fn digest(&self, secret: &Secret) -> [u8; 16] {
        let field = self.field.join(".");
        let headers = self.headers.iter().flat_map(|(name, value)| [*name, *value]);
        secret.login_digest([self.cluster, &field].into_iter().chain(headers))
    }
}

fn is_credential(name: &str, rule: &Rule) -> bool {
    let compared = rule.fingerprints.first().map_or(&[][..], |recipe| &recipe.headers);
    names_caller(name.as_bytes())
        || is_of_login(name)
        || name == CERTIFICATE_HEADER
        || compared.iter().any(|listed| listed == name)
}

/// Whether the call has the request's header `name`, and the service may take the caller's name from
/// it.
#[must_use]
pub fn may_choose_name(name: &str, rule: &Rule) -> bool {
    // A service can take its tenant from the host.
    is_credential(name, rule)
        || chooses_account(name)
        || ["x-forwarded-host", "forwarded"].contains(&name)
}

/// Whether the header `name` is no credential, but can change the service's answer.
fn describes_caller(name: &str, login: &Login) -> bool {
    // A token against forgery changes often, and only a POST needs it.
    let is_needed_token = login.method != "GET" && is_credential_header(name);
    name.starts_with("x-forwarded-")
        || CONNECTION_HEADERS.contains(&name)
        || chooses_account(name)
        || is_needed_token
}

/// The name in the `field` of the service's answer.
///
/// # Errors
/// Why there is none.
pub fn read_name(field: &[String], status: Option<u16>, body: &[u8]) -> Result<String, NoName> {
    match status {
        Some(200..=299) => {}
        Some(300..=399) => return Err(NoName::Redirected),
        Some(401) => return Err(NoName::Unauthenticated),
        Some(403) => return Err(NoName::Forbidden),
        Some(_) | None => return Err(NoName::Failed(status)),
    }

    let answer: Value = serde_json::from_slice(body).map_err(|_| NoName::Failed(None))?;
    match json_field(&answer, field) {
        Some(Value::String(name)) if !name.is_empty() => Ok(name.clone()),
        // 0 and -1 are usual ids of guests.
        Some(Value::Number(name)) if name.as_u64().is_some_and(|id| id > 0) => Ok(name.to_string()),
        Some(_) | None => Err(NoName::NotInAnswer),
    }
}

/// The value at these `steps`, each of which is a member's name or an index.
#[must_use]
pub fn json_field<'v>(root: &'v Value, steps: &[String]) -> Option<&'v Value> {
    steps.iter().try_fold(root, |parent, step| match parent.as_array() {
        Some(items) => items.get(step.parse::<usize>().ok()?),
        None => parent.get(step),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn digest(cluster: &str, headers: &[(&str, &str)]) -> Option<[u8; 16]> {
        let rules = br#"{"rules": [{"paths": ["/"], "client": {"path": "/me", "field": "id"}}]}"#;
        let rule = Config::from_json(rules).unwrap().rules.remove(0);
        let headers: Vec<_> = headers.iter().map(|&(name, it)| (name.into(), it.into())).collect();
        let (_, login) = rule.logins().next().unwrap();
        let secret = Secret::new("1".to_owned(), b"secret");
        Some(LoginCall::new(login, &rule, cluster, &headers)?.digest(&secret))
    }

    #[test]
    fn only_requests_that_the_service_cannot_tell_apart_share_a_call() {
        let token = ("authorization", "Bearer 1");
        let first = digest("eu", &[token]).unwrap();
        for name in [":path", "idempotency-key", "x-request-id", "if-match", "x-csrf-token"] {
            assert_eq!(digest("eu", &[token, (name, "a")]), Some(first), "{name}");
        }

        assert_ne!(digest("us", &[token]), Some(first));
        let others =
            [":authority", "cookie", "x-api-key", "x-tenant-id", "x-forwarded-proto", "forwarded"];
        for name in others {
            assert_ne!(digest("eu", &[token, (name, "a")]), Some(first), "{name}");
        }
    }

    #[test]
    fn a_request_without_a_credential_gets_no_call() {
        assert_eq!(digest("eu", &[("x-forwarded-for", "127.0.0.1"), ("cookie", "")]), None);
    }

    #[test]
    fn only_a_text_or_a_positive_whole_number_in_a_success_is_a_name() {
        let field = ["users", "0", "id"].map(str::to_owned);
        let read = |status, id: &str| {
            read_name(
                &field,
                status,
                format!(r#"{{"id": 1, "users": [{{"id": {id}}}]}}"#).as_bytes(),
            )
        };
        assert_eq!(read(Some(200), r#""a\u00e4""#), Ok("aä".to_owned()));
        assert_eq!(read(Some(200), "9007199254740993"), Ok("9007199254740993".to_owned()));
        for id in ["null", "true", "1.5", "1e30", "\"\"", "[1]", "{}", "0", "-1"] {
            assert_eq!(read(Some(200), id), Err(NoName::NotInAnswer), "{id}");
        }

        assert_eq!(read(Some(302), "1"), Err(NoName::Redirected));
        assert_eq!(read(Some(200), "<html>"), Err(NoName::Failed(None)));
        assert_eq!(read(Some(404), "1"), Err(NoName::Failed(Some(404))));
        assert_eq!(read(None, "1"), Err(NoName::Failed(None)));
    }
}
