//! Gathers what `latchkey check --production` judges: Envoy's configuration, and what the running
//! servers report.

use std::thread::sleep;
use std::time::{Duration, Instant};

use latchkey_api::overview::setup::{RENEWED_EVERY_S, ServerSetup, Setup};
use latchkey_api::overview::status::{Finding, FindingKind, Status};
use latchkey_api::statistics::{By, Statistics, StatisticsQuery};
use latchkey_core::config::Rule;
use latchkey_envoy_files::Filter;
use serde::{Serialize, de::DeserializeOwned};

use super::judgement::ItemResult::Unknown;
use super::judgement::{Judgement, RUN_CHECK, RUN_STATUS};
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::output::{is_terminal, print_aside};

/// The pause between two looks at the list of servers.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// A server that has not renewed its entry for this long has stopped.
const SILENCE: Duration = Duration::from_secs(3 * RENEWED_EVERY_S);

/// What the items of the checklist are judged by. Each request to the server can fail alone, and
/// then only the items that need its response become `Unknown`.
pub(super) struct Facts<'a> {
    filters: &'a [Filter<'a>],
    /// The store's settings, and how each server that runs right now describes itself.
    pub(super) setup: Result<Setup, String>,
    pub(super) status: Result<Status, String>,
    /// The last hour's sums for each rule and client.
    pub(super) hour: Result<Statistics, String>,
}

impl<'a> Facts<'a> {
    pub(super) fn gather(filters: &'a [Filter<'a>], server: &ServerArguments) -> Self {
        let query = StatisticsQuery {
            minutes: Some(60),
            by: Some(By::Client),
            spans: Some(false),
            ..StatisticsQuery::default()
        };
        let client = Client::new(server);
        Self {
            filters,
            setup: live_setup(&client),
            status: get(&client, "/status", &()),
            hour: get(&client, "/statistics", &query),
        }
    }

    pub(super) fn finding(&self, kind: FindingKind) -> Judgement<Option<&Finding>> {
        Ok(known(&self.status)?.findings.iter().find(|finding| finding.kind == kind))
    }

    pub(super) fn servers(&self) -> Judgement<&[ServerSetup]> {
        let servers = &known(&self.setup)?.servers;
        if servers.is_empty() {
            return Err(Unknown.with_remedy("No server can write to the store.", RUN_STATUS));
        }
        Ok(servers)
    }

    pub(super) fn filters(&self) -> Judgement<&[Filter<'_>]> {
        if self.filters.is_empty() {
            return Err(Unknown.with_remedy("Envoy has no Latchkey filter.", RUN_CHECK));
        }
        Ok(self.filters)
    }

    pub(super) fn rules(&self) -> Judgement<impl Iterator<Item = &Rule>> {
        Ok(self.filters()?.iter().flat_map(|filter| &filter.config().rules))
    }

    /// The worst flaw among the rules.
    pub(super) fn each_rule(&self, judge: impl Fn(&Rule) -> Judgement) -> Judgement {
        let flaws = self.rules()?.filter_map(|rule| judge(rule).err());
        flaws.min_by_key(|flaw| flaw.result).map_or(Ok(()), Err)
    }
}

/// The response, or the result `Unknown` for the item that needs it.
pub(super) fn known<T>(response: &Result<T, String>) -> Judgement<&T> {
    response.as_ref().map_err(|_| Unknown.with_remedy("The server could not be asked.", RUN_STATUS))
}

fn get<T: DeserializeOwned>(
    client: &Result<Client, Failure>,
    path: &str,
    query: &impl Serialize,
) -> Result<T, String> {
    let client = client.as_ref().map_err(Failure::to_string)?;
    Ok(client.get(path, query).map_err(|failure| failure.to_string())?.body)
}

/// The setup, with only the servers that are alive.
///
/// Each server renews an entry in the store every few seconds. One that was killed a moment ago
/// still has a fresh entry, so this waits, and keeps only the servers that renew theirs.
fn live_setup(client: &Result<Client, Failure>) -> Result<Setup, String> {
    let first: Setup = get(client, "/setup", &())?;
    let began = Instant::now();
    if is_terminal() {
        print_aside("Waiting for each server.\n");
    }

    loop {
        sleep(POLL_INTERVAL);
        let mut setup: Setup = get(client, "/setup", &())?;
        setup.servers.retain(|server| setup.now_us.since(server.seen_at_us) <= SILENCE);
        let recently_seen = setup.servers.len();
        // An entry has the time of its renewal, so it differs from the first one once it is
        // renewed.
        setup.servers.retain(|server| !first.servers.contains(server));

        let have_all_renewed = recently_seen > 0 && setup.servers.len() == recently_seen;
        if have_all_renewed || began.elapsed() > SILENCE {
            return Ok(setup);
        }
    }
}
