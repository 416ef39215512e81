//! `latchkey check --production`: goes through a readiness checklist on the running system, and
//! prints the results. An item passes only if the configuration or the servers show that it holds,
//! and fails only for what they show.

mod facts;
mod judgement;
mod rules;
mod servers;
mod traffic;

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum as _};
use latchkey_api::text::many;
use latchkey_envoy_files::{Filter, Findings, InputError, Network, Output, with_checked_filters};
use serde::Serialize;
use serde_json::json;

use self::facts::Facts;
use self::judgement::{Flaw, ItemResult, Judgement};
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

#[derive(Serialize)]
struct Line {
    id: Item,
    result: ItemResult,
    what: String,
    remedy: Option<String>,
}

pub(super) fn run(arguments: &CheckArguments, network: Network) -> Result<Output, InputError> {
    let ProductionArguments { server, ca_file, token_file, .. } = &arguments.production;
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

    let check = |filters: &[Filter<'_>], findings: &Findings| {
        check_items(&Facts::gather(filters, &server), findings, arguments, envoy)
    };
    with_checked_filters(envoy, &arguments.resources, arguments.against.as_deref(), network, check)
}

fn check_items(
    facts: &Facts<'_>,
    findings: &Findings,
    arguments: &CheckArguments,
    envoy: &Path,
) -> Output {
    let mut lines = Vec::new();
    for &item in Item::value_variants() {
        let judgement = judge(item, facts, findings);
        lines.push(Line::of(item, judgement, &arguments.production.accept, envoy));
    }

    // Results are ordered from the worst, so this counts failures and unknown items.
    let open = lines.iter().filter(|line| line.result <= ItemResult::Unknown).count();
    let stdout = if arguments.json {
        format!("{:#}\n", json!({"passed": open == 0, "items": lines, "note": note(facts)}))
    } else {
        report(&lines, facts, open)
    };
    Output { stdout, stderr: String::new(), code: (open > 0).into() }
}

/// What to say above the list: the first failed call to the server, or else the findings of
/// `latchkey status` if an operator must act.
fn note(facts: &Facts<'_>) -> Option<String> {
    let status = match (&facts.setup, &facts.hour, &facts.status) {
        (Ok(_), Ok(_), Ok(status)) => status,
        (Err(failure), _, _) | (_, Err(failure), _) | (_, _, Err(failure)) => {
            return Some(format!("The server could not be asked: {failure}"));
        }
    };
    if !status.must_act {
        return None;
    }

    let texts: Vec<_> = status.findings.iter().map(|line| text::shown(&line.text)).collect();
    Some(format!("Besides this list, `latchkey status` needs you now:\n  {}", texts.join("\n  ")))
}

/// Judges one item, by its own test and by the `findings` of `latchkey check`. The worst flaw
/// decides. The text names the others too, so that whoever accepts the item has seen them.
fn judge(item: Item, facts: &Facts<'_>, findings: &Findings) -> Judgement {
    let own = match item {
        Item::Routes => traffic::routes(facts),
        // These two need only a filter here. The findings of `latchkey check`, below, decide them.
        Item::Clients | Item::Orders => facts.filters().map(drop),
        Item::Retention => facts.each_rule(rules::retention),
        Item::Timeout => traffic::timeout(facts),
        Item::UnknownOutcomes => facts.each_rule(rules::unknown_outcomes),
        Item::DurableStore => servers::durable_store(facts),
        Item::StoreMustExist => servers::store_must_exist(facts),
        Item::TwoServers => servers::two_servers(facts),
        Item::Room => servers::room(facts),
        Item::Backup => servers::backup(facts),
        Item::StateFailure => facts.each_rule(rules::state_failure),
        Item::Access => servers::access(facts),
        Item::Changes => servers::changes(facts),
        Item::ClientKeys => facts.each_rule(|rule| traffic::client_keys(facts, rule)),
        Item::Alerts => servers::alerts(facts),
        Item::OnCall => servers::on_call(facts),
        Item::Enforced => facts.each_rule(rules::enforced),
        // Ask about a service that sheds load with 503 only if a rule would then hold the key.
        Item::Shedding if facts.rules().is_ok_and(|mut all| all.all(rules::decides_503)) => Ok(()),
        Item::Statuses | Item::Proxies | Item::Drain | Item::Restarts | Item::Shedding => {
            // Only the user can know these. The question is the item's requirement.
            Err(ItemResult::Question.because(item.requirement()))
        }
    };

    let mut flaws = rules::flaws(item, findings);
    if flaws.is_empty() {
        return own;
    }
    if let Err(flaw) = own {
        flaws.push(flaw);
    }
    flaws.sort_by_key(|flaw| flaw.result);
    let what = flaws.iter().map(|flaw| flaw.what.as_str()).collect::<Vec<_>>().join(" ");
    Err(Flaw { what, ..flaws.remove(0) })
}

impl Line {
    fn of(id: Item, judgement: Judgement, accepted: &[Item], envoy: &Path) -> Self {
        let Err(Flaw { result, what, remedy }) = judgement else {
            let what = plain(id.requirement());
            return Self { id, result: ItemResult::Pass, what, remedy: None };
        };

        let edits_envoy_file = remedy.is_none() && id.edits_envoy_file();
        let mut remedy = plain(remedy.unwrap_or(&id.remedy()));
        if result == ItemResult::Unacceptable {
            remedy += " --accept does not cover this.";
        } else if accepted.contains(&id) {
            return Self { id, result: ItemResult::Accepted, what, remedy: None };
        }

        remedy = remedy.replace("--envoy FILE", &format!("--envoy {}", envoy.display()));
        if envoy.is_file() {
            remedy = remedy.replace("--into FILE", &format!("--into {}", envoy.display()));
        } else if edits_envoy_file {
            remedy += " Under a control plane, use `envoy-config --for` instead of `--into`.";
        }
        Self { id, result, what, remedy: Some(remedy) }
    }
}

/// Whether an item that has passed says anything about these rules.
#[expect(clippy::wildcard_enum_match_arm, reason = "most items apply to all rules")]
fn applies(item: Item, facts: &Facts<'_>) -> bool {
    let mut rules = facts.rules().into_iter().flatten();
    match item {
        Item::Orders => rules.any(|rule| rule.once_per.is_some() || rule.key.is_session),
        Item::Retention | Item::UnknownOutcomes => rules.any(|rule| !rule.key.is_session),
        // This question passes only if no rule raises it.
        Item::Shedding => false,
        _ => true,
    }
}

fn report(lines: &[Line], facts: &Facts<'_>, open: usize) -> String {
    let mut report = note(facts).map(|note| format!("{note}\n\n")).unwrap_or_default();
    for Line { id, result, what, remedy } in lines {
        let word = match result {
            ItemResult::Pass if !applies(*id, facts) => continue,
            ItemResult::Pass => "ok",
            ItemResult::Unacceptable | ItemResult::Fail => "FAIL",
            ItemResult::Unknown => "UNKNOWN",
            ItemResult::Accepted => "accepted",
            ItemResult::Question => "question",
        };
        report += &format!("{word:8}  {:16}  {}\n", id.id(), text::shown(what));
        let shows_remedy = *result != ItemResult::Question || *id == Item::Shedding;
        if shows_remedy && let Some(remedy) = remedy {
            report += &format!("{:28}{}\n", "", text::shown(remedy));
        }
    }

    let verdict = match open {
        0 => "Ready for production, if you can answer each question with yes.".to_owned(),
        _ => format!(
            "Not ready: {} left. If one is settled otherwise, pass --accept ID.",
            many(open as u64, "item")
        ),
    };
    format!("{report}\n{verdict}\n`latchkey explain ID` explains each item.\n")
}
