//! `latchkey check`: finds mistakes in how a rule identifies clients.
//!
//! A rule's `client` says where a caller's name comes from. Keys are stored for each name, so a
//! name that changes hides a client's keys, and a shared name shares its keys.

use latchkey_core::config::{ClientName, ClientRule, MissingClient, Rule};
use latchkey_core::fingerprint::is_credential_header;

use super::logins::OWN_LOGINS;
use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// Headers that describe one request or its connection, and not its client.
const OF_ONE_REQUEST: [&str; 4] = ["x-request-id", "traceparent", "x-forwarded-for", "x-real-ip"];

/// Checks the rule's `client`, and those in `previous`, the list of its earlier settings.
pub(super) fn check(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    check_client(rule, &rule.client, place, found);

    for (index, old) in rule.previous.iter().enumerate() {
        // Entries repeat a client that has not changed, so skip one that was checked already.
        // `clients` begins with the current client, followed by those of `previous`.
        if rule.clients().take(index + 1).all(|known| *known != old.client) {
            let place = |field: &str| place(&format!(".previous[{index}]{field}"));
            check_client(rule, &old.client, &place, found);
        }
    }
}

fn check_client(
    rule: &Rule,
    client: &ClientRule,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    if let ClientName::Header(header) = &client.name
        && let Some(change) = how_it_changes(header)
    {
        let what = format!("`{header}` names the clients, and {change}");
        let instead = format!(
            "a stable name: a header that the authentication filter sets, or `jwt_claim`. \
             {OWN_LOGINS}"
        );
        found.add(Lint::ClientIsCredential, place(".client.header"), what, instead);
    }

    if client.missing == MissingClient::Anonymous && !rule.key.is_session {
        let what = "all clients without a name count as one client";
        let instead = if rule.once_per.is_some() {
            r#"`"missing": "reject"`, unless guests must be able to pay"#
        } else {
            r#"`"missing": "reject"`, or `bypass` if they need no guard"#
        };
        found.add(Lint::ClientsAnonymous, place(".client.missing"), what, instead);
    }
}

/// Why one client does not always send the same value in `header`, if that is known.
fn how_it_changes(header: &str) -> Option<&'static str> {
    if is_credential_header(header) {
        Some("changes with each new credential")
    } else if OF_ONE_REQUEST.contains(&header) {
        Some("a retry can have another value")
    } else {
        None
    }
}

/// Reports an `earlier` rule that reads client names from another source, but has the same `realm`
/// (a namespace for names). `alice` in a header and `alice` in a token would then share keys,
/// although they may be two clients. Fixed names do not count, because the user chooses them.
pub(super) fn check_shared_names(
    earlier: &[Rule],
    rule: &Rule,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    let mut with_keys = earlier.iter().filter(|other| !other.key.is_session);
    if let Some(other) = with_keys.find(|other| mixes_sources(rule, other)) {
        let what = format!(
            "the rules `{}` and `{}` take their clients' names from different sources",
            other.name, rule.name
        );
        let instead = format!(
            r#"`"realm": {:?}`, unless these are the same clients. For stored keys, keep the old `client` in `previous` until they have expired"#,
            rule.name.replace(':', "-")
        );
        found.add(Lint::ClientNamesShared, place(".client"), what, instead);
    }
}

/// Whether any two clients of these rules [`may_share_names`].
fn mixes_sources(rule: &Rule, other: &Rule) -> bool {
    rule.clients().any(|own| other.clients().any(|theirs| may_share_names(own, theirs)))
}

/// Whether both read the names of one realm from different parts of a request.
pub(crate) fn may_share_names(own: &ClientRule, theirs: &ClientRule) -> bool {
    let is_from_request = |client: &ClientRule| !matches!(client.name, ClientName::Fixed(_));
    is_from_request(own)
        && is_from_request(theirs)
        && own.realm == theirs.realm
        && own.name != theirs.name
}

/// All headers from which this rule reads a client's name, also under its `previous` settings.
pub(crate) fn client_headers(rule: &Rule) -> impl Iterator<Item = &str> {
    rule.clients().filter_map(|client| match &client.name {
        ClientName::Header(name) => Some(name.as_str()),
        ClientName::JwtClaim { .. }
        | ClientName::UriSan
        | ClientName::Login(_)
        | ClientName::Fixed(_) => None,
    })
}
