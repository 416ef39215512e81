//! Gathers what `latchkey check --production` judges: Envoy's configuration, and what the running servers report.

use std::thread::sleep;
use std::time::{Duration, Instant};

use latchkey_api::overview::setup::{RENEWED_EVERY_S, ServerSetup, Setup};
use latchkey_api::overview::status::{Finding, FindingKind, Status};
use latchkey_api::statistics::{By, Statistics, StatisticsQuery, Whole};
use latchkey_core::config::Rule;
use latchkey_core::time::SECOND_US;
use latchkey_envoy_files::{Filter, Findings};

use super::judgement::{Flaw, Judgement, unknown_if};
use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::output::{is_for_people, print_aside};

/// A server that has not renewed its entry for this long has stopped.
const SILENCE_S: u64 = 3 * RENEWED_EVERY_S;

pub(super) struct Facts<'a> {
    pub(super) filters: &'a [Filter<'a>],
    pub(super) findings: &'a Findings,
    pub(super) running: Option<Running>,
}

pub(super) struct Running {
    /// With only the servers that run right now.
    pub(super) setup: Setup,
    pub(super) status: Status,
    /// The last hour's sums for each rule and client.
    pub(super) hour: Vec<Whole>,
}

impl Running {
    pub(super) fn ask(server: &ServerArguments) -> Result<Self, Failure> {
        let client = Client::new(server)?;
        let setup = live_setup(&client)?;
        let query = StatisticsQuery {
            minutes: Some(60),
            by: Some(By::Client),
            spans: Some(false),
            ..StatisticsQuery::default()
        };
        Ok(Self {
            setup,
            status: client.get("/status", &())?.body,
            hour: client.get::<Statistics>("/statistics", &query)?.body.wholes,
        })
    }

    pub(super) fn finding(&self, kind: FindingKind) -> Option<&Finding> {
        self.status.findings.iter().chain(&self.status.notes).find(|finding| finding.kind == kind)
    }
}

/// A server that was killed a moment ago still has a fresh entry. So each server must renew its entry while we wait.
fn live_setup(client: &Client) -> Result<Setup, Failure> {
    let (first, began) = (client.get::<Setup>("/setup", &())?.body, Instant::now());
    if is_for_people() {
        print_aside("Waiting for a sign of life from each server.\n");
    }
    let is_live = |server: &ServerSetup| {
        !first
            .servers
            .iter()
            .any(|old| (&old.id, old.seen_at_us) == (&server.id, server.seen_at_us))
    };
    loop {
        sleep(Duration::from_millis(300));
        let mut setup: Setup = client.get("/setup", &())?.body;
        let is_decided = |server: &ServerSetup| {
            is_live(server)
                || setup.now_us.saturating_sub(server.seen_at_us) > SILENCE_S * SECOND_US
        };
        if setup.servers.iter().any(is_live) && setup.servers.iter().all(is_decided)
            || began.elapsed().as_secs() > SILENCE_S
        {
            setup.servers.retain(is_live);
            return Ok(setup);
        }
    }
}

impl Facts<'_> {
    pub(super) fn running(&self) -> Judgement<&Running> {
        self.running.as_ref().ok_or(Flaw::NoServer)
    }

    pub(super) fn servers(&self) -> Judgement<&[ServerSetup]> {
        let servers = &self.running()?.setup.servers;
        unknown_if(servers.is_empty(), "No server can write to the store.")?;
        Ok(servers)
    }

    pub(super) fn filters(&self) -> Judgement<&[Filter<'_>]> {
        unknown_if(self.filters.is_empty(), "Envoy has no Latchkey filter.")?;
        Ok(self.filters)
    }

    pub(super) fn rules(&self) -> Judgement<impl Iterator<Item = &Rule>> {
        Ok(self.filters()?.iter().flat_map(|filter| &filter.config().rules))
    }
}
