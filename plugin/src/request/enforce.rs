//! Decides what an enforcing rule does with a request, by its key and its client. Observe mode asks
//! the same questions, to report what enforcing would have done.

use latchkey_core::config::{ClientName, Execute, KeyRule, Rule};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::problem::Problem;
use latchkey_core::key;
use latchkey_core::request::find_key;

use super::errors::{key_invalid, key_missing, not_guardable};
use super::{Attributes, Decision, Headers, Plan, client, masks};

/// Decides on a request in enforce mode. `index` is that of `rule`, and `has_key` says whether the
/// headers have a key. `Err` has the error for the client.
pub(super) fn decide(
    index: usize,
    rule: &Rule,
    has_key: bool,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let key_may_be_in_body = rule.keys().any(KeyRule::reads_body);

    // The responses of gRPC and upgrades cannot be replayed, so such a request is rejected if it
    // needs a key or has one. Its body may never end. So if the rule may read keys from the body,
    // the request counts as having none.
    if !headers.is_guardable() {
        let counts_as_unkeyed = key_may_be_in_body || !has_key;
        if counts_as_unkeyed && needs_no_key(rule) {
            return Ok(Decision::Unkeyed);
        }
        return Err(not_guardable(&headers));
    }

    if !has_key && !key_may_be_in_body && rule.key.required {
        return Err(key_missing(rule));
    }

    make_plan(index, rule, has_key, headers, attributes)
}

pub(super) const fn needs_no_key(rule: &Rule) -> bool {
    !rule.key.required && rule.once_per.is_none()
}

/// Finds the request's client, and plans to guard the request. Without a client, the request may be
/// rejected or bypassed.
pub(super) fn make_plan(
    index: usize,
    rule: &Rule,
    has_key: bool,
    headers: Headers,
    attributes: &dyn Attributes,
) -> Result<Decision, Problem> {
    let client = client::name(&rule.client, &headers, attributes);
    // The service's answer later replaces the error about the missing name.
    let asks = matches!(rule.client.name, ClientName::Login(_));
    let (client, previous_clients) = match client::previous_names(rule, &headers, attributes) {
        Ok(previous_clients) => (client, previous_clients),
        Err(problem) if asks => return Err(problem),
        // If the current name has an error too, report that one.
        Err(problem) => (client.and(Err(problem)), Vec::new()),
    };
    let has_no_old_name = previous_clients.iter().all(Option::is_none);

    // `Ok(None)` means that the rule finds no client, and lets such requests pass unguarded.
    let client = match client {
        Ok(None) if has_no_old_name && !rule.asks_who_calls() => {
            return bypass(rule, &headers);
        }
        Ok(client) => Ok(client),
        // Defer the error: only a request with a key needs a client, and the body may have no key
        // either.
        Err(problem) if !has_key || asks => Err(problem),
        Err(problem) => return Err(problem),
    };

    let mut headers = headers.into_text()?;
    // HTTP/2 accepts a method in lower case, but an internal listener's HTTP/1 codec rejects it.
    for (_, method) in headers.iter_mut().filter(|(name, _)| name == ":method") {
        method.make_ascii_uppercase();
    }

    let is_attached = rule.execute == Execute::Attached;
    let would_pass = !has_key && needs_no_key(rule) && !rule.keys().any(KeyRule::reads_body);
    let plan = Plan {
        rule: index,
        client,
        previous_clients,
        headers,
        is_attached,
        has_key,
        would_pass,
        pause: None,
    };
    Ok(Decision::Guard(Box::new(plan)))
}

/// Lets a request from an unidentified client pass unguarded. Rejects it if its key looks like a
/// template that the client has not filled in: see [`key::template`].
fn bypass(rule: &Rule, headers: &Headers) -> Result<Decision, Problem> {
    let request = find_key::Request::new(rule, &headers.0, &[]);
    if !rule.key.reads_body()
        && let Ok(Some(found)) = request.key(&rule.key)
        && let Some(shape) = key::template(found.key.as_str())
    {
        return Err(key_invalid(rule, &key::KeyError::Placeholder(shape)));
    }

    Ok(Decision::Bypass)
}

/// The client's name for display to operators, masked if it is a credential. Empty if the client is
/// unknown.
pub(crate) fn shown_client(
    rule: &Rule,
    headers: &Headers,
    attributes: &dyn Attributes,
    secrets: &[Secret],
) -> String {
    let client = client::name(&rule.client, headers, attributes).ok().flatten();
    masks::shown_client(&rule.client, &client.unwrap_or_default(), secrets)
}
