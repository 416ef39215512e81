//! `latchkey check`: checks the Latchkey filter's own configuration. Finds mistakes in how a rule identifies clients,
//! reads keys and compares retries (its *fingerprint*), and rules that an earlier rule shadows.

mod effect;
pub(crate) mod flags;
mod logins;
mod losses;
mod orders;
mod parts;
mod proxies;
mod questions;
mod sessions;
mod waits;

use latchkey_core::config::{
    ClientName, ClientRule, Config, Execute, ExecuteTo, Host, KeyScope, Match, MissingClient,
    OnStateFailure, PathMatch, Rule, Target,
};
use latchkey_core::fingerprint::{BodyMode, HostMode};
use latchkey_core::record::OnAmbiguous;
use serde_json::Value;

use crate::finding::{Findings, Place};
use crate::lint::Lint;
pub(crate) use logins::{OWN_LOGINS, leaves_logins_to_service};
pub(crate) use orders::has_shared_client;
pub(crate) use waits::{new_wait_ms, with_waits};

/// How the names of headers with credentials end, without `-` and `_`. Clients renew credentials.
/// The filter hides more names, but a new warning would fail `--strict` for files that passed.
const CREDENTIALS: [&str; 9] = [
    "authorization",
    "cookie",
    "apikey",
    "accesskey",
    "authkey",
    "subscriptionkey",
    "token",
    "secret",
    "password",
];

/// Headers that describe one request or its connection, and not its client.
const OF_ONE_REQUEST: [&str; 4] = ["x-request-id", "traceparent", "x-forwarded-for", "x-real-ip"];

/// Checks the rules, which were read from `text`. `place` returns the place of a field.
pub(crate) fn check(
    config: &Config,
    text: &str,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    let written: Value = serde_json::from_str(text).unwrap_or_default();
    for (at, rule) in config.rules.iter().enumerate() {
        let place = |field: &str| place(&format!("rules[{at}]{field}"));
        client(rule, &rule.client, &place, found);
        for (at, old) in rule.previous.iter().enumerate() {
            // Entries repeat a client that has not changed.
            if rule.clients().take(at + 1).all(|it| *it != old.client) {
                client(rule, &old.client, &|it| place(&format!(".previous[{at}]{it}")), found);
            }
        }
        let written = &written["rules"][at];
        let has_keys = !rule.key.is_session;
        if has_keys {
            shared_names(&config.rules[..at], rule, &place, found);
            fingerprint(rule, &place, found);
            losses::check(rule, written, &place, found);
        }
        effect::check(config, rule, written, &place, found);
        orders::check(rule, written, &place, found);
        parts::check(rule, written, &place, found);
        sessions::check(rule, &config.rules[at + 1..], &place, found);
        if has_keys && passes_without_key(rule) && written["key"]["required"].is_null() {
            let what = format!("the rule `{}` does not say whether it requires a key", rule.name);
            let instead = r#"`"required": true` to reject requests without a key, or `false` to let them pass"#;
            found.add(Lint::KeyOptionalByDefault, place(".key"), what, instead);
        }
        if written["retry"]["budget"]
            .as_object()
            .is_some_and(|budget| !budget.contains_key("min_per_s"))
            && rule.retry.budget.rule.is_some_and(|limits| limits.min_per_s == 1)
        {
            let what = format!(
                "the budget of the rule `{}` lacks `min_per_s`, which lowers it from 10 to 1",
                rule.name
            );
            found.add(
                Lint::BudgetMinimumLowered,
                place(".retry.budget"),
                what,
                r#"`"min_per_s": 10`"#,
            );
        }
        endpoint_check(rule, &place, found);
        proxies::check(rule, &place, found);
        questions::check(rule, &place, found);
        if rule.on_state_failure == OnStateFailure::Pass {
            let what = "requests pass unguarded while the server is unreachable";
            let instead = "`\"on_state_failure\": \"reject\"`, unless a second attempt is harmless";
            found.add(Lint::StateFailurePasses, place(".on_state_failure"), what, instead);
        }
        // A request without a session goes on to the next rule.
        let mut earlier = config
            .rules
            .iter()
            .take(at)
            .filter(|it| !it.key.is_session || it.one_at_a_time() == rule.one_at_a_time());
        if let Some(by) = earlier.find(|it| covers(&it.matches, &rule.matches)) {
            let what = format!("the rule `{}` never matches: `{}` comes first", rule.name, by.name);
            let instead = format!("put `{}` before `{}`", rule.name, by.name);
            found.add(Lint::RuleShadowed, place(".match"), what, instead);
        }
    }
}

/// With `once_per`, the order guards a request that has no key.
pub(crate) fn passes_without_key(rule: &Rule) -> bool {
    !rule.key.required && rule.once_per.is_none()
}

/// Two sources can give the same name to different clients. You choose fixed names yourself.
fn shared_names(
    earlier: &[Rule],
    rule: &Rule,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    let is_sent = |it: &&ClientRule| !matches!(it.name, ClientName::Fixed(_));
    let shares = |other: &&Rule| {
        let own = |it: &ClientRule| {
            rule.clients().filter(is_sent).any(|own| own.realm == it.realm && own.name != it.name)
        };
        !other.key.is_session && other.clients().filter(is_sent).any(own)
    };
    if let Some(other) = earlier.iter().find(shares) {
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

/// Says what happens to the request with which a sender checks a new endpoint.
fn endpoint_check(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    let sender = rule.source.map(|it| it.sender());
    let may_lack_id = sender.map_or(rule.is_for_events(), |it| it.without_id.is_some());
    let name = &rule.name;
    if may_lack_id && rule.key.required {
        let what = format!("the rule `{name}` returns 503 to a check that has no event id");
        let instead = r#"`"required": false`, if the sender has such a check. Requests without an id then pass unguarded"#;
        found.add(Lint::EndpointCheck, place(".key"), what, instead);
    } else if let Some(check) = sender.and_then(|it| it.endpoint_check) {
        let what = format!("the sender of the rule `{name}` checks new endpoints");
        found.add(Lint::EndpointCheck, place(".source"), what, check);
    }
}

/// Proposes settings for retries that differ from their first attempt.
fn fingerprint(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    const KEEP: &str = "Keep the old fingerprint in `fingerprint.previous`";
    let Some(recipe) = rule.fingerprints.first() else { return };
    let has_several = matches!(rule.matches.hosts[..], [Host::Below(_)] | [_, _, ..]);
    if has_several && recipe.host == HostMode::Compare && rule.key.scope != KeyScope::Url {
        let what =
            format!("the rule `{}` has several hosts, and a retry needs the same one", rule.name);
        let instead = format!(r#"`"host": "ignore"`, if they are one service. {KEEP}"#);
        found.add(Lint::HostCompared, place(".fingerprint"), what, instead);
    }
    if is_json_rpc(rule)
        && recipe.body != BodyMode::Ignore
        && !recipe.body_exclude.iter().any(|it| it == "id")
    {
        let what = format!("the rule `{}` seems to guard JSON-RPC, and compares `id`", rule.name);
        let instead = format!(
            r#"`"body": "json", "body_exclude": ["id"]`, once all gateways have this version. {KEEP}"#
        );
        found.add(Lint::RpcIdCompared, place(".fingerprint"), what, instead);
    }
}

fn is_json_rpc(rule: &Rule) -> bool {
    let is_rpc = |part: &str| ["rpc", "jsonrpc", "json-rpc", "mcp"].contains(&part);
    let by_path = rule.matches.paths.iter().any(|path| match path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => path.split('/').any(is_rpc),
        PathMatch::Regex(_) => false,
    });
    by_path || rule.key.body.iter().flatten().next().is_some_and(|it| it == "params")
}

/// Why one client does not always send the same value in `header`, if that is known.
fn how_it_changes(header: &str) -> Option<&'static str> {
    let joined = header.replace(['-', '_'], "");
    if CREDENTIALS.iter().any(|it| joined.ends_with(it)) {
        Some("changes with each new credential")
    } else if OF_ONE_REQUEST.contains(&header) {
        Some("a retry can have another value")
    } else {
        None
    }
}

fn client(rule: &Rule, client: &ClientRule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    if let ClientName::Header(header) = &client.name
        && let Some(change) = how_it_changes(header)
    {
        let what = format!("`{header}` names the clients, and {change}");
        let instead = format!(
            "a stable name: a header that the authentication filter sets, or `jwt_claim`. {OWN_LOGINS}"
        );
        found.add(Lint::ClientIsCredential, place(".client.header"), what, instead);
    }
    // One sender for each rule is how events are meant to be set up.
    if let ClientName::Fixed(name) = &client.name
        && !rule.is_for_events()
        && !leaves_logins_to_service(rule)
        // `order-numbers-guessable` says more.
        && (rule.once_per.is_none() || *client != rule.client)
    {
        let what = format!("all clients of the rule `{}` are `{name}`", rule.name);
        let instead = format!(
            "no change if there is one client, otherwise `client.header` or `client.jwt_claim`. {OWN_LOGINS}"
        );
        found.add(Lint::ClientsAreOne, place(".client.fixed"), what, instead);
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

/// The cluster and the timeout, in ms, of a rule that executes through an internal listener.
pub(crate) fn execute_cluster(rule: &Rule) -> Option<(&str, u32)> {
    match &rule.execute {
        Execute::Detached { to: ExecuteTo::Cluster(cluster), timeout_ms, .. } => {
            Some((cluster, *timeout_ms))
        }
        Execute::Detached { to: ExecuteTo::Direct, .. } | Execute::Attached => None,
    }
}

/// Whether the filter calls the cluster of the request's route itself.
pub(crate) fn is_direct(rule: &Rule) -> bool {
    matches!(rule.execute, Execute::Detached { to: ExecuteTo::Direct, .. })
}

/// The longest time that a client may wait under this rule, in ms.
pub(crate) fn client_wait_ms(rule: &Rule) -> u64 {
    let execution = match rule.execute {
        Execute::Detached { timeout_ms, .. } => timeout_ms,
        Execute::Attached => 0,
    };
    if rule.terms.on_ambiguous == OnAmbiguous::Ask {
        // A retry waits for the service's answer, and then runs.
        return u64::from(execution) + u64::from(rule.on_conflict.wait_ms);
    }
    execution.max(rule.on_conflict.wait_ms).into()
}

/// Whether `outer` matches every request that `inner` matches.
pub(crate) fn covers(outer: &Match, inner: &Match) -> bool {
    let is_covered = |path| outer.paths.iter().any(|by| covers_path(by, path, outer.ignore_case));
    let hosts = outer.hosts.is_empty()
        || (!inner.hosts.is_empty()
            && inner.hosts.iter().all(|it| outer.hosts.iter().any(|by| covers_host(by, it))));
    inner.methods.iter().all(|method| outer.methods.contains(method))
        && hosts
        && covers_condition(outer, inner)
        && (outer.ignore_case || !inner.ignore_case)
        && !inner.paths.is_empty()
        && inner.paths.iter().all(is_covered)
}

/// Whether `inner` asks for each part that `outer` asks for, with no other choices.
fn covers_condition(outer: &Match, inner: &Match) -> bool {
    outer.when.iter().flat_map(|when| &when.parts).all(|(part, allowed)| {
        let mut asked = inner.when.iter().flat_map(|when| &when.parts);
        asked.any(|(own, choices)| own == part && choices.iter().all(|it| allowed.contains(it)))
    })
}

fn covers_host(outer: &Host, inner: &Host) -> bool {
    match (outer, inner) {
        (Host::Exact(outer), Host::Exact(inner)) => outer == inner,
        (Host::Exact(_), Host::Below(_)) => false,
        (Host::Below(end), Host::Exact(inner)) => inner.len() > end.len() && inner.ends_with(end),
        (Host::Below(end), Host::Below(inner)) => inner.ends_with(end),
    }
}

fn has_path(listed: &PathMatch, path: &str) -> bool {
    let only = Match {
        methods: vec!["POST".to_owned()],
        paths: vec![listed.clone()],
        ..Match::NONE.clone()
    };
    only.matches(&Target::new(vec![b"POST"], b"", path.as_bytes()))
}

fn covers_path(outer: &PathMatch, inner: &PathMatch, ignore_case: bool) -> bool {
    // If case does not matter, the outer path is in lower case.
    let folded =
        |inner: &str| if ignore_case { inner.to_ascii_lowercase() } else { inner.to_owned() };
    // A template is its own example, because `{cart}` fits any name, and no fixed text.
    let has = |path: &str| has_path(outer, path);
    match (outer, inner) {
        (PathMatch::Prefix(outer), PathMatch::Prefix(inner) | PathMatch::Exact(inner)) => {
            folded(inner).starts_with(outer)
        }
        (PathMatch::Prefix(outer), PathMatch::Regex(inner)) => {
            folded(inner.template().unwrap_or("/")).starts_with(outer)
        }
        (PathMatch::Exact(outer), PathMatch::Exact(inner)) => *outer == folded(inner),
        (PathMatch::Regex(outer), PathMatch::Exact(inner)) => {
            outer.template().is_some() && has(inner)
        }
        (PathMatch::Regex(outer), PathMatch::Regex(inner)) => {
            outer == inner || outer.template().and(inner.template()).is_some_and(has)
        }
        (PathMatch::Exact(_), PathMatch::Prefix(_) | PathMatch::Regex(_))
        | (PathMatch::Regex(_), PathMatch::Prefix(_)) => false,
    }
}
