//! Judges the checklist items of `latchkey check --production` about the servers, their store, and
//! who is on call.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use latchkey_api::overview::setup::ServerSetup;
use latchkey_api::overview::status::FindingKind;
use latchkey_api::results::RequestResult;
use latchkey_core::hex;
use latchkey_core::time::MINUTE;
use latchkey_envoy_files::{Endpoint, Filter};
use sha2::{Digest as _, Sha256};

use super::facts::{Facts, known};
use super::judgement::ItemResult::{Fail, Question, Unacceptable, Unknown};
use super::judgement::{
    ACCEPT_IF_SAFE, Judgement, RUN_STATUS, WRITE_TO_DISK, fails_if, unknown_if,
};
use crate::text::age;

/// A night's job may run late.
const BACKUP_AGE_MAX: Duration = Duration::from_hours(26);
const SCRAPE_AGE_MAX: Duration = Duration::from_mins(5);

pub(super) fn durable_store(facts: &Facts<'_>) -> Judgement {
    if let Ok(Some(loss)) = facts.finding(FindingKind::DataLoss) {
        return Err(Unacceptable.with_remedy(format!("{}.", loss.text), RUN_STATUS));
    }

    let setup = known(&facts.setup)?;
    if setup.is_memory_only {
        let what = "Redis has no append-only file and no replica, so a crash loses keys.";
        return Err(Unacceptable.with_remedy(what, WRITE_TO_DISK));
    }

    // A managed service can keep its data safe in ways that its settings do not show.
    let status = known(&facts.status)?;
    let mut lines = status.findings.iter().chain(&status.notes);
    if let Some(risk) = lines.find(|line| line.kind == FindingKind::StoreAtRisk) {
        let result = if setup.evicts_keys { Fail } else { Unknown };
        let remedy = if risk.remedy.is_empty() { ACCEPT_IF_SAFE } else { RUN_STATUS };
        return Err(result.with_remedy(format!("{}.", risk.text), remedy));
    }

    // Servers that share a store have the same kind.
    match facts.servers()?[0].store.as_str() {
        "sqlite" => Err(Fail.because("The keys are in a SQLite file, and so on only one machine.")),
        scheme if scheme.starts_with("postgres") => Ok(()),
        _ => Err(Unknown.with_remedy("Redis does not say if it syncs each write.", ACCEPT_IF_SAFE)),
    }
}

pub(super) fn room(facts: &Facts<'_>) -> Judgement {
    let setup = known(&facts.setup)?;
    let megabytes = |bytes: u64| format!("{} MB", bytes.div_ceil(1_000_000));
    let used = if setup.used_bytes == 0 { "unknown".into() } else { megabytes(setup.used_bytes) };
    let free = setup.free_bytes.map_or("unknown".into(), megabytes);
    let sizes = format!("Store size: {used}. Free space: {free}.");
    fails_if(setup.is_nearly_full, format!("{sizes} The store is nearly full."))?;
    Err(Question.because(format!("{sizes} Will all keys fit?")))
}

pub(super) fn store_must_exist(facts: &Facts<'_>) -> Judgement {
    for server in facts.servers()? {
        fails_if(
            !server.store_must_exist,
            format!("{} would start on an empty store.", name(server)),
        )?;
    }
    unknown_if(
        !facts.servers()?.iter().any(|server| server.remembers_store),
        "No server has saved the store's last write outside the store's folder, so only a running \
         gateway would notice an old dump.",
    )
}

pub(super) fn two_servers(facts: &Facts<'_>) -> Judgement {
    let all = facts.servers()?;
    let servers: Vec<_> = all.iter().filter(|server| server.listen.is_some()).collect();
    fails_if(servers.len() < 2, "Fewer than two servers run for gateways.")?;

    let tokens: BTreeSet<_> = servers.iter().filter_map(|server| server.token_checksum).collect();
    fails_if(tokens.len() > 1, "The servers accept different tokens of gateways.")?;
    let secrets: BTreeSet<_> = all.iter().filter_map(|server| server.secret_checksum).collect();
    fails_if(secrets.len() > 1, "The servers have different secrets.")?;

    facts.filters()?.iter().try_for_each(|filter| can_use_two(filter, &servers))
}

/// Whether a gateway with this `filter` can reach two of the running `servers`.
fn can_use_two(filter: &Filter<'_>, servers: &[&ServerSetup]) -> Judgement {
    let mut endpoints = BTreeSet::new();
    let mut listed_servers = BTreeSet::new();
    let mut lists_a_servers_ip = false;
    for server in servers {
        let Some(own) = address(server) else { continue };
        for endpoint in filter.servers.iter().filter(|endpoint| may_lead_to(endpoint, own)) {
            endpoints.insert((&endpoint.host, endpoint.port));
            listed_servers.insert(&server.id);
            lists_a_servers_ip |= endpoint.host.parse() == Ok(own.ip());
        }
    }

    if endpoints.len() >= 2 && listed_servers.len() >= 2 {
        let checked = servers.iter().filter(|server| server.is_checked_by_envoy).count();
        return fails_if(checked < 2, "No running Envoy checks the health of both servers.");
    }
    fails_if(lists_a_servers_ip, "Envoy has the address of only one running server.")?;

    // Behind a Service or a load balancer, only the gateways' calls show where an address leads.
    let hash = hash(filter);
    let calls = servers.iter().flat_map(|server| &server.configurations);
    let called = calls.filter(|seen| seen.hash == hash).count();
    unknown_if(called < 2, "Gateways with this configuration have not called both servers.")
}

/// Whether Envoy's `endpoint` may be the server that listens on `own`. A host name may lead to any
/// IP address, and a server on an unspecified address may have any.
fn may_lead_to(endpoint: &Endpoint, own: SocketAddr) -> bool {
    let is_other_host = endpoint.host.parse::<IpAddr>().is_ok_and(|listed| listed != own.ip());
    endpoint.port == own.port() && (own.ip().is_unspecified() || !is_other_host)
}

pub(super) fn backup(facts: &Facts<'_>) -> Judgement {
    let setup = known(&facts.setup)?;
    let at = setup.backup_at_us.ok_or_else(|| Fail.because("Latchkey knows of no backup."))?;
    let what = format!("The last backup was made {} ago.", age(at, setup.now_us));
    fails_if(setup.now_us.since(at) > BACKUP_AGE_MAX, what)
}

pub(super) fn access(facts: &Facts<'_>) -> Judgement {
    for server in facts.servers()? {
        fails_if(server.admits_anybody, format!("{} asks gateways for no token.", name(server)))?;
        fails_if(server.lacks_tls, format!("{} serves other machines without TLS.", name(server)))?;
    }
    Ok(())
}

/// Fails unless the gateways run this configuration, and no other in its namespace.
///
/// A gateway that stops does not tell the server, so the old configuration stays listed for a
/// while. It only counts if it has called since the new one began.
pub(super) fn changes(facts: &Facts<'_>) -> Judgement {
    let hashes: Vec<_> = facts.filters()?.iter().map(hash).collect();
    let now = known(&facts.setup)?.now_us;
    let mut live: Vec<_> =
        facts.servers()?.iter().flat_map(|server| &server.configurations).collect();
    live.retain(|seen| now.since(seen.seen_at_us) < MINUTE);

    for (filter, hash) in facts.filters()?.iter().zip(&hashes) {
        let began =
            live.iter().filter(|seen| seen.hash == *hash).map(|seen| seen.started_at_us).max();
        let Some(began) = began else {
            return Err(Fail.because("No gateway has used this configuration in the last minute."));
        };

        let mut others = live.iter().filter(|seen| {
            seen.namespace == filter.config().namespace && !hashes.contains(&seen.hash)
        });
        fails_if(
            others.any(|other| other.seen_at_us > began),
            "A gateway has run another configuration in the last minute.",
        )?;
    }

    let hour = &known(&facts.hour)?.wholes;
    unknown_if(
        hour.iter().any(|whole| whole.sums.count_of(RequestResult::RuleChanged) > 0),
        "In the last hour, a gateway could not read a stored key. It may have another secret or \
         rule than before.",
    )
}

pub(super) fn alerts(facts: &Facts<'_>) -> Judgement {
    let setup = known(&facts.setup)?;
    let mut scrapes = facts.servers()?.iter().filter_map(|server| server.scraped_at_us);
    if scrapes.any(|at| setup.now_us.since(at) < SCRAPE_AGE_MAX) {
        return Ok(());
    }

    let notifies = setup.servers.iter().any(|server| server.notifies);
    fails_if(!notifies, "Nobody would hear of a stuck key.")?;
    unknown_if(setup.was_notified.is_none(), "No notification has been sent yet.")?;
    fails_if(setup.was_notified == Some(false), "The last notification failed. The log says why.")
}

pub(super) fn on_call(facts: &Facts<'_>) -> Judgement {
    fails_if(
        !known(&facts.setup)?.has_operator,
        "Nobody can resolve a key on this server. That needs an operator's token, and the \
         gateways' secret.",
    )
}

/// The hash by which gateways tell servers which configuration they run.
fn hash(filter: &Filter<'_>) -> String {
    hex::encode(&Sha256::digest(filter.text().unwrap_or_default()))
}

fn address(server: &ServerSetup) -> Option<SocketAddr> {
    server.listen.as_ref()?.parse().ok()
}

fn name(server: &ServerSetup) -> String {
    match &server.listen {
        Some(address) => format!("The server at {address}"),
        None => "The server for operators".to_owned(),
    }
}
