//! `latchkey check --production`: goes through a readiness checklist on the running system, and prints the results.
//! An item passes only if the configuration or the servers show that it holds.

mod facts;
mod judgement;
mod rules;
mod servers;
mod traffic;

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum as _};
use latchkey_api::text::many;
use latchkey_envoy_files::{InputError, Network, Output, with_checked_filters};
use serde::Serialize;
use serde_json::json;

use self::facts::{Facts, Running};
use self::judgement::{Flaw, Judgement};
use super::CheckArguments;
use crate::commands::shared::arguments::ServerArguments;
use crate::explanations::checklist::Item;
use crate::explanations::plain;
use crate::text;

const USUAL_FILE: &str = "envoy.yaml";

#[derive(Args, Debug)]
#[command(next_help_heading = "Before production")]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub(super) struct ProductionArguments {
    /// Go through the production checklist on the running system. It reads --envoy, by default envoy.yaml, and asks
    /// the server with the token in LATCHKEY_ADMIN_TOKEN
    #[arg(long, group = "input", conflicts_with_all = ["filter", "requests"])]
    pub(super) production: bool,
    /// Let this item pass, because you have settled it in another way. Repeatable
    #[arg(
        long,
        value_name = "ID",
        value_delimiter = ',',
        requires = "production",
        hide_possible_values = true
    )]
    accept: Vec<Item>,
    /// The server's admin API [default: http://127.0.0.1:7072]
    #[arg(long, value_name = "URL", env = "LATCHKEY_SERVER")]
    server: Option<String>,
    /// The authority of the server's certificate
    #[arg(long, value_name = "FILE", env = "LATCHKEY_CA_FILE")]
    ca_file: Option<String>,
    /// A file with your token
    #[arg(long, value_name = "FILE", requires = "production")]
    token_file: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum ItemResult {
    Pass,
    Fail,
    Unknown,
    Accepted,
    Question,
}

#[derive(Serialize)]
struct Line {
    id: Item,
    result: ItemResult,
    what: String,
    remedy: Option<String>,
}

pub(super) fn run(arguments: &CheckArguments, network: Network) -> Result<Output, InputError> {
    let ProductionArguments { accept, server, ca_file, token_file, .. } = &arguments.production;
    let envoy = arguments.envoy.as_deref().unwrap_or(Path::new(USUAL_FILE));
    if arguments.envoy.is_none() && !envoy.exists() {
        return Err(InputError::whole(
            USUAL_FILE,
            "no such file. Name Envoy's file or its admin address with --envoy".to_owned(),
        ));
    }
    let server = ServerArguments {
        server: server.clone(),
        ca_file: ca_file.as_ref().map(PathBuf::from),
        token_file: token_file.clone(),
        json: false,
    };
    with_checked_filters(
        envoy,
        &arguments.resources,
        arguments.against.as_deref(),
        network,
        |filters, findings| {
            let running = Running::ask(&server);
            let note = match &running {
                Ok(running) => running.status.must_act.then(|| {
                    let findings: Vec<_> = running
                        .status
                        .findings
                        .iter()
                        .map(|finding| text::shown(&finding.text))
                        .collect();
                    format!(
                        "Besides this list, `latchkey status` needs you now:\n  {}",
                        findings.join("\n  ")
                    )
                }),
                Err(failure) => Some(format!("The server could not be asked: {failure}")),
            };
            let facts = Facts { filters, findings, running: running.ok() };
            let lines: Vec<_> = Item::value_variants()
                .iter()
                .map(|item| Line::of(*item, &facts, accept.contains(item), envoy))
                .collect();
            let open = lines
                .iter()
                .filter(|line| matches!(line.result, ItemResult::Fail | ItemResult::Unknown))
                .count();
            let stdout = if arguments.json {
                format!("{:#}\n", json!({"passed": open == 0, "items": lines, "note": note}))
            } else {
                report(&lines, note, open)
            };
            Output { stdout, stderr: String::new(), code: (open > 0).into() }
        },
    )
}

/// `None` for a question.
fn judge(item: Item, facts: &Facts<'_>) -> Option<Judgement> {
    let own = match item {
        Item::Routes => traffic::routes,
        Item::Clients => rules::clients,
        Item::Orders => rules::orders,
        Item::Retention => rules::retention,
        Item::Timeout => traffic::timeout,
        Item::UnknownOutcomes => rules::unknown_outcomes,
        Item::DurableStore => servers::durable_store,
        Item::StoreMustExist => servers::store_must_exist,
        Item::TwoServers => servers::two_servers,
        Item::Room => traffic::room,
        Item::Backup => servers::backup,
        Item::StoreLoss => rules::store_loss,
        Item::Access => servers::access,
        Item::Changes => servers::changes,
        Item::ClientKeys => traffic::client_keys,
        Item::Alerts => servers::alerts,
        Item::OnCall => servers::on_call,
        Item::Enforced => rules::enforced,
        Item::Shedding => return rules::shedding(facts).map(Ok),
        Item::Statuses | Item::Proxies | Item::Drain | Item::Restarts => return None,
    };
    Some(rules::findings(item, facts).and_then(|()| own(facts)))
}

impl Line {
    fn of(id: Item, facts: &Facts<'_>, is_accepted: bool, envoy: &Path) -> Self {
        let (question, remedy) = id.explained();
        let mut remedy =
            plain(remedy).replace("--envoy FILE", &format!("--envoy {}", envoy.display()));
        if envoy.is_file() {
            remedy = remedy.replace("--into FILE", &format!("--into {}", envoy.display()));
        } else if remedy.contains("--into FILE") {
            remedy += " Under a control plane, change your rules or flags for `envoy-config --for` instead.";
        }
        let (result, what, remedy) = match judge(id, facts) {
            Some(Ok(what)) => return Self { id, result: ItemResult::Pass, what, remedy: None },
            Some(Err(Flaw::Fails(what))) => (ItemResult::Fail, what, remedy),
            Some(Err(Flaw::FailsWith { what, remedy })) => {
                (ItemResult::Fail, what, remedy.to_owned())
            }
            Some(Err(Flaw::Unknown(what))) => (ItemResult::Unknown, what, remedy),
            Some(Err(Flaw::NoServer)) => (
                ItemResult::Unknown,
                "The server could not be asked.".to_owned(),
                "Start it, or check --server and your token.".to_owned(),
            ),
            None => (ItemResult::Question, question.to_owned(), remedy),
        };
        if is_accepted {
            Self { id, result: ItemResult::Accepted, what, remedy: None }
        } else {
            Self { id, result, what, remedy: Some(remedy) }
        }
    }
}

fn report(lines: &[Line], note: Option<String>, open: usize) -> String {
    let mut report = note.map(|note| format!("{note}\n\n")).unwrap_or_default();
    for Line { id, result, what, remedy } in lines {
        let word = match result {
            ItemResult::Pass => "ok",
            ItemResult::Fail => "FAIL",
            ItemResult::Unknown => "UNKNOWN",
            ItemResult::Accepted => "accepted",
            ItemResult::Question => "question",
        };
        report += &format!("{word:8}  {:16}  {}\n", id.id(), text::shown(what));
        report.extend(
            remedy
                .iter()
                .filter(|_| *result != ItemResult::Question || *id == Item::Shedding)
                .map(|remedy| format!("{:28}{remedy}\n", "")),
        );
    }

    let verdict = match open {
        0 => "Ready for production, if you can answer each question with yes.".to_owned(),
        _ => format!(
            "Not ready: {} left. If you have settled an item in another way, pass --accept ID.",
            many(open as u64, "item")
        ),
    };
    format!("{report}\n{verdict}\n`latchkey explain ID` explains each item.\n")
}
