//! Judges the checklist items of `latchkey check --production` about the servers, their store, and who is on call.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use latchkey_api::overview::setup::ServerSetup;
use latchkey_api::overview::status::FindingKind;
use latchkey_api::results::RequestResult;
use latchkey_core::hex;
use latchkey_core::time::MINUTE_US;
use latchkey_envoy_files::{Endpoint, Filter};
use sha2::{Digest as _, Sha256};

use super::facts::{Facts, known};
use super::judgement::ItemResult::{Fail, Question, Unacceptable, Unknown};
use super::judgement::{Judgement, fails_if, unknown_if};
use crate::text::{age, span};

/// A night's job may run late.
const BACKUP_AGE_MAX_US: u64 = 26 * 60 * MINUTE_US;
const SCRAPE_AGE_MAX_US: u64 = 5 * MINUTE_US;

pub(super) fn durable_store(facts: &Facts<'_>) -> Judgement {
    if let Ok(Some(loss)) = facts.finding(FindingKind::DataLoss) {
        return Err(Unacceptable.with_remedy(format!("{}.", loss.text), &loss.remedy));
    }
    let setup = known(&facts.setup)?;
    if setup.is_memory_only {
        let what = "Redis has no append-only file and no replica, so a crash loses keys.";
        let remedy = "Run `CONFIG SET appendonly yes appendfsync always` in Redis, and only then put both into its configuration file.";
        return Err(Unacceptable.with_remedy(what, remedy));
    }
    // A managed service can keep its data safe in ways that its settings do not show.
    let if_safe = "Accept this item once you know that a crash or a failover loses no key. docs/store-details.md has the settings, and a table of managed services.";
    let status = known(&facts.status)?;
    let mut lines = status.findings.iter().chain(&status.notes);
    if let Some(risk) = lines.find(|line| line.kind == FindingKind::StoreAtRisk) {
        let result = if setup.evicts_keys { Fail } else { Unknown };
        let remedy = if risk.remedy.is_empty() { if_safe } else { &risk.remedy };
        return Err(result.with_remedy(format!("{}.", risk.text), remedy));
    }
    for ServerSetup { store, .. } in facts.servers()? {
        fails_if(store == "sqlite", "The keys are in a SQLite file, and so on only one machine.")?;
        if !store.starts_with("postgres") {
            return Err(Unknown.with_remedy("Redis does not say if it syncs each write.", if_safe));
        }
    }
    Ok("Postgres writes each key to disk.".to_owned())
}

pub(super) fn room(facts: &Facts<'_>) -> Judgement {
    let setup = known(&facts.setup)?;
    let megabytes = |bytes: u64| format!("{} MB", bytes.div_ceil(1_000_000));
    let used = if setup.used_bytes == 0 { "unknown".into() } else { megabytes(setup.used_bytes) };
    let free = setup.free_bytes.map_or("unknown".into(), megabytes);
    let sizes = format!("The store's size is {used}, and its free space is {free}.");
    fails_if(setup.is_nearly_full, format!("{sizes} It is nearly full."))?;
    Err(Question.because(format!("{sizes} Does it have room for all keys until they expire?")))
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
        "No server has saved the store's last write outside the store's folder, so only a running gateway would notice an old dump.",
    )?;
    Ok("No server starts on an empty store.".to_owned())
}

pub(super) fn two_servers(facts: &Facts<'_>) -> Judgement {
    let servers: Vec<_> =
        facts.servers()?.iter().filter(|server| server.listen.is_some()).collect();
    fails_if(
        servers.len() < 2,
        format!("{} server runs for gateways.", if servers.is_empty() { "No" } else { "Only one" }),
    )?;
    let all = facts.servers()?;
    let differ = |checksums: BTreeSet<u16>| checksums.len() > 1;
    fails_if(
        differ(servers.iter().filter_map(|server| server.token_checksum).collect()),
        "The servers accept different tokens of gateways.",
    )?;
    fails_if(
        differ(all.iter().filter_map(|server| server.secret_checksum).collect()),
        "The servers have different secrets.",
    )?;
    for filter in facts.filters()? {
        let is_listed = |server: &ServerSetup| {
            filter.servers.iter().any(|endpoint| may_lead_to(endpoint, server))
        };
        let mut useful: Vec<_> = filter
            .servers
            .iter()
            .filter(|endpoint| servers.iter().any(|server| may_lead_to(endpoint, server)))
            .collect();
        useful.dedup();
        if useful.len() >= 2 && servers.iter().filter(|server| is_listed(server)).count() >= 2 {
            let checked = servers.iter().filter(|server| server.is_checked_by_envoy);
            fails_if(
                checked.count() < 2,
                "The configuration names two servers, but no running Envoy checks both.",
            )?;
            continue;
        }
        // Behind a Service or a load balancer, only the gateways' calls show where an address leads.
        let is_address = |endpoint: &&Endpoint| {
            servers.iter().any(|server| {
                address(server).is_some_and(|own| endpoint.host.parse() == Ok(own.ip()))
            })
        };
        fails_if(
            useful.iter().any(is_address),
            "Envoy has the address of only one running server.",
        )?;
        let hash = hash(filter);
        let called = servers
            .iter()
            .filter(|server| server.configurations.iter().any(|seen| seen.hash == hash));
        unknown_if(
            called.count() < 2,
            "Two servers run, but gateways with this configuration have not called both.",
        )?;
    }
    Ok(format!("{} servers run, and Envoy can use them.", servers.len()))
}

fn may_lead_to(endpoint: &Endpoint, server: &ServerSetup) -> bool {
    let has_host = |own: IpAddr| {
        own.is_unspecified()
            || endpoint.host.parse::<IpAddr>().ok().is_none_or(|listed| listed == own)
    };
    address(server).is_some_and(|own| own.port() == endpoint.port && has_host(own.ip()))
}

pub(super) fn backup(facts: &Facts<'_>) -> Judgement {
    let setup = known(&facts.setup)?;
    let at_us = setup.backup_at_us.ok_or_else(|| Fail.because("Latchkey knows of no backup."))?;
    let what = format!("The last backup was made {} ago.", age(at_us, setup.now_us));
    fails_if(setup.now_us.saturating_sub(at_us) > BACKUP_AGE_MAX_US, &what)?;
    Ok(what)
}

pub(super) fn access(facts: &Facts<'_>) -> Judgement {
    for server in facts.servers()? {
        fails_if(server.admits_anybody, format!("{} asks gateways for no token.", name(server)))?;
        fails_if(server.lacks_tls, format!("{} serves other machines without TLS.", name(server)))?;
    }
    Ok("Only your gateways get in, and other machines need TLS.".to_owned())
}

/// Gateways do not sign off. So another configuration counts only if it has called since this one began.
pub(super) fn changes(facts: &Facts<'_>) -> Judgement {
    let hashes: Vec<_> = facts.filters()?.iter().map(hash).collect();
    let now_us = known(&facts.setup)?.now_us;
    let mut live: Vec<_> =
        facts.servers()?.iter().flat_map(|server| &server.configurations).collect();
    live.retain(|seen| now_us.saturating_sub(seen.seen_at_us) < MINUTE_US);
    for (filter, hash) in facts.filters()?.iter().zip(&hashes) {
        let began_us =
            live.iter().filter(|seen| seen.hash == *hash).map(|seen| seen.started_at_us).max();
        fails_if(began_us.is_none(), "No gateway has used this configuration in the last minute.")?;
        let mut others = live.iter().filter(|seen| {
            seen.namespace == filter.config().namespace && !hashes.contains(&seen.hash)
        });
        fails_if(
            others.any(|other| Some(other.seen_at_us) > began_us),
            "A gateway has run another configuration in the last minute.",
        )?;
    }
    let hour = &known(&facts.hour)?.wholes;
    unknown_if(
        hour.iter().any(|whole| whole.sums.count_of(RequestResult::RuleChanged) > 0),
        "In the last hour, a gateway could not read a stored key. It may have another secret or rule than before.",
    )?;
    Ok("The gateways run this configuration.".to_owned())
}

pub(super) fn alerts(facts: &Facts<'_>) -> Judgement {
    let (setup, servers) = (known(&facts.setup)?, facts.servers()?);
    let scraped_us = servers
        .iter()
        .filter_map(|server| Some(setup.now_us.saturating_sub(server.scraped_at_us?)))
        .min();
    if let Some(ago_us) = scraped_us.filter(|ago_us| *ago_us < SCRAPE_AGE_MAX_US) {
        return Ok(format!("Somebody collected the metrics {} ago.", span(ago_us)));
    }
    fails_if(
        !servers.iter().any(|server| server.notifies),
        "Nobody collects the metrics, and no server has a `notify_url`.",
    )?;
    unknown_if(
        setup.was_notified.is_none(),
        "No notification has been sent yet, so nothing shows that `notify_url` works. A stuck key for practice sends one.",
    )?;
    fails_if(
        setup.was_notified == Some(false),
        "The last notification did not arrive. The server's log says why.",
    )?;
    Ok("The last notification has arrived.".to_owned())
}

pub(super) fn on_call(facts: &Facts<'_>) -> Judgement {
    fails_if(
        !known(&facts.setup)?.has_operator,
        "Nobody can resolve a key on this server. That needs an operator's token, and the gateways' secret.",
    )?;
    Ok("An operator can decide stuck keys.".to_owned())
}

fn hash(filter: &Filter<'_>) -> String {
    hex::encode(&Sha256::digest(filter.text().unwrap_or_default()))
}

fn address(server: &ServerSetup) -> Option<SocketAddr> {
    server.listen.as_ref()?.parse().ok()
}

fn name(server: &ServerSetup) -> String {
    server
        .listen
        .as_ref()
        .map_or("The server for operators".to_owned(), |address| format!("The server at {address}"))
}
