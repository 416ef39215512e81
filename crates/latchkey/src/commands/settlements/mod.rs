//! `latchkey keys settle`: uploads a payment provider's export, to decide many keys whose outcome
//! is unknown. It shows the server's preview, starts that job (a *settlement*) on the server, and
//! waits for it.

mod arguments;
mod preview;

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use latchkey_api::Open;
use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::SuppliedResponse;
use latchkey_api::settlements::{
    ALL_LINES, FILE_BYTES_MAX, LineSelection, MatchBy, PreviewSettlement, RowAction, SettleChoices,
    Settlement, SettlementList, SettlementPreview, SettlementState, StartSettlement,
};
use latchkey_settlements::{encode_file, restore_columns};

use super::shared::failure::{EXIT_UNREACHABLE, Failure};
use super::shared::http::Client;
use super::shared::previewed;
use super::shared::response::read_body_file;
use super::shared::table::Table;
use super::shared::terminal;
use crate::output::{print, print_aside, print_json};
use crate::text;
use arguments::Condition;
use preview::{flag, shown};

pub(crate) use arguments::{HELP, SettleArguments};

/// How often the progress is read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long to wait for a server that restarts.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(arguments: &SettleArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.change.server)?;
    let post_action =
        |id, verb| client.post_without_body::<Settlement>(&format!("/settlements/{id}/{verb}"));

    if let Some(id) = &arguments.delete {
        report_deleted(&post_action(id, "delete")?, arguments);
        return Ok(());
    }
    if let Some(path) = &arguments.file {
        let file = read(path)?;
        return match start(&client, arguments, path, file.clone())? {
            Some(started) => finish(&client, arguments, started, &file),
            None => Ok(()),
        };
    }
    if let Some(id) = &arguments.stop {
        report(&post_action(id, "stop")?, arguments);
        return Ok(());
    }
    if let Some(id) = &arguments.resume {
        return finish(&client, arguments, post_action(id, "continue")?, "");
    }

    client.show("/settlements", &(), list)
}

/// Shows the preview, asks for confirmation, and starts the settlement. `None` for a dry run.
/// `file` is the content of `path`, in Base64.
fn start(
    client: &Client,
    arguments: &SettleArguments,
    path: &Path,
    file: String,
) -> Result<Option<Settlement>, Failure> {
    let SettleArguments { change, dry_run, output, .. } = arguments;
    if let Some(output) = output
        && is_same_file(output, path)
    {
        return Err(Failure::Usage(
            "--output would replace the provider's file. Choose another name.".to_owned(),
        ));
    }

    let with_csv = *dry_run && output.is_some();
    let asked = PreviewSettlement { file, choices: choices(arguments)?, with_csv };
    let mut preview: SettlementPreview = client.post("/settlements/preview", &asked)?;
    let column = preview.choices.column.as_deref().unwrap_or_default();
    if arguments.all_paid && !column.is_empty() {
        return Err(Failure::Usage(text::shown(&format!(
            "The column '{column}' has results, so some lines may not be paid. Nothing was changed. \
             Replace --all-paid with --paid and the value of finished work."
        ))));
    }
    preview.notes.extend(preview::age_warning(path, &asked.choices));
    if *dry_run {
        report_dry_run(preview, arguments)?;
        return Ok(None);
    }

    print_aside(&shown(&preview));
    if preview.changes == 0 {
        return Err(Failure::NotDone(why_nothing_changes(&preview, &asked.choices).to_owned()));
    }
    let digest = previewed::digest(&preview.seen);
    if arguments.previewed.as_ref().is_some_and(|previewed| *previewed != digest) {
        return Err(previewed::outdated(&digest));
    }
    // Without --label, --key or --upstream-key, the server has guessed how lines name their keys.
    if change.yes && arguments.previewed.is_none() && asked.choices.template.is_empty() {
        let flag = flag(&preview.choices);
        return Err(Failure::Usage(format!(
            "--yes does not confirm a guess. Pass {flag}. Nothing was changed."
        )));
    }

    terminal::check(change)?;
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;
    if let Some(output) = output {
        // Fails now, and not after the keys have changed.
        File::options()
            .create(true)
            .append(true)
            .open(output)
            .map_err(|why| unwritable(output, &why))?;
    }

    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    // `seen` stands for the previewed changes. The server makes no others.
    let SettlementPreview { choices, seen, .. } = preview;
    let start = StartSettlement { name, file: asked.file, choices, seen, reason };
    let started: Settlement = client.post("/settlements", &start).map_err(unknown_if_unclear)?;
    let id = text::shown(&started.id);
    print_aside(&format!("Started on the server. To stop it: latchkey keys settle --stop {id}\n"));
    Ok(Some(started))
}

/// Prints the preview with the command that confirms it, and writes its table to `--output`.
fn report_dry_run(
    mut preview: SettlementPreview,
    arguments: &SettleArguments,
) -> Result<(), Failure> {
    if let Some(output) = &arguments.output {
        let csv = preview.csv.take().ok_or_else(|| {
            Failure::NotDone("The server is too old to return the table. Upgrade it.".to_owned())
        })?;
        std::fs::write(output, csv).map_err(|why| unwritable(output, &why))?;
    }

    if arguments.change.server.json {
        print_json(&serde_json::to_string(&preview).unwrap_or_default());
    } else {
        print(&shown(&preview));
    }
    if preview.changes > 0 {
        let command = previewed::command(&[("--previewed", previewed::digest(&preview.seen))]);
        print_aside(&format!("Nothing was changed.\nTo settle them:\n  {command}\n"));
    }
    Ok(())
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    let (Ok(one), Ok(other)) = (one.canonicalize(), other.canonicalize()) else { return false };
    one == other
}

fn why_nothing_changes(preview: &SettlementPreview, choices: &SettleChoices) -> &'static str {
    let SettleChoices { template, paid, unpaid, .. } = choices;
    if preview.actions.iter().any(|count| count.action == RowAction::PaidTwice) {
        "Nothing to change. An order was paid more than once: see the table above."
    } else if paid.is_empty() && unpaid.is_empty() && preview.choices.column.as_deref() == Some("")
    {
        "Nothing to change. If the file lists only finished work, add --all-paid."
    } else if template.is_empty() || (paid.is_empty() && unpaid.is_empty()) {
        "Nothing to change. Name the keys with --label or --key, and say what the values mean \
         with --paid and --unpaid."
    } else {
        "Nothing to change. The preview above says why."
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    let wrong = |why: String| Failure::Usage(format!("{}: {why}.", path.display()));
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|why| wrong(why.to_string()))?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(wrong("the file is larger than 8 MiB. Split it".to_owned()));
    }
    Ok(encode_file(&bytes))
}

fn choices(arguments: &SettleArguments) -> Result<SettleChoices, Failure> {
    let (by, template) = match (&arguments.label, &arguments.key, &arguments.upstream_key) {
        (Some(template), _, _) => (MatchBy::Label, template.clone()),
        (_, Some(template), _) => (MatchBy::Key, template.clone()),
        (_, _, Some(template)) => (MatchBy::UpstreamKey, template.clone()),
        (None, None, None) => (MatchBy::default(), String::new()),
    };

    // Without a column for the result, all lines have the same value.
    let paid = if arguments.all_paid { vec![ALL_LINES.to_owned()] } else { arguments.paid.clone() };

    Ok(SettleChoices {
        by,
        template,
        client: arguments.client.clone().unwrap_or_default(),
        rule: arguments.rule.clone().unwrap_or_default(),
        column: arguments.column.clone(),
        paid,
        unpaid: arguments.unpaid.clone(),
        status: arguments.status,
        response: response(arguments)?,
        keep_columns: arguments.keep_columns.clone(),
        ignore: arguments.ignore.clone(),
        contains: arguments.contains,
        only: selection(&arguments.only)?,
        time_column: arguments.time_column.clone(),
        time_zone: arguments.time_zone.clone().unwrap_or_default(),
        exported_at: arguments.exported_at.clone().unwrap_or_default(),
        sheet: arguments.sheet.clone().unwrap_or_default(),
        encoding: arguments.encoding.clone().unwrap_or_default(),
    })
}

/// The template of the response for paid keys. `None` without a body or a header.
fn response(arguments: &SettleArguments) -> Result<Option<SuppliedResponse>, Failure> {
    let body = match &arguments.body_file {
        Some(path) => Some(read_body_file(path)?),
        None => arguments.body.clone(),
    };

    let mut headers = arguments.headers.clone();
    if body.is_some() && !headers.iter().any(|header| header.name == "content-type") {
        headers.push(HeaderLine {
            name: "content-type".to_owned(),
            value: "application/json".to_owned(),
        });
    }

    if headers.is_empty() {
        return Ok(None);
    }
    Ok(Some(SuppliedResponse { headers, body: body.unwrap_or_default() }))
}

/// The lines that `--only COLUMN=VALUE` selects. `None` for all lines.
fn selection(conditions: &[Condition]) -> Result<Option<LineSelection>, Failure> {
    let Some(first) = conditions.first() else { return Ok(None) };
    if conditions.iter().any(|other| other.column.to_lowercase() != first.column.to_lowercase()) {
        let why = "--only names several columns. Use one column, with as many values as you need.";
        return Err(Failure::Usage(why.to_owned()));
    }
    let values = conditions.iter().map(|condition| condition.value.clone()).collect();
    Ok(Some(LineSelection { column: first.column.clone(), values }))
}

/// Waits until the settlement ends, and reports it. `sent_file` is in Base64, and empty without a
/// file.
fn finish(
    client: &Client,
    arguments: &SettleArguments,
    started: Settlement,
    sent_file: &str,
) -> Result<(), Failure> {
    let settlement = wait_for_end(client, started)?;
    report(&settlement, arguments);

    let again = format!("latchkey keys settle --continue {}", text::shown(&settlement.id));
    if let Some(output) = &arguments.output {
        let file = client
            .text(&format!("/settlements/{}/result", settlement.id))
            .map_err(|why| result_unknown(&why))?;
        // The server keeps only some columns.
        let sheet = arguments.sheet.as_deref().unwrap_or_default();
        let encoding = arguments.encoding.as_deref().unwrap_or_default();
        let file = restore_columns(&file, sent_file, sheet, encoding).unwrap_or(file);
        std::fs::write(output, file).map_err(|why| result_unknown(&unwritable(output, &why)))?;
    } else if settlement.state == SettlementState::Done {
        print_aside(&format!("For the result of each line: {again} --output result.csv\n"));
    }

    match settlement {
        Settlement { unknown: 1.., .. } => Err(Failure::Unknown(format!(
            "We don't know whether {} keys were changed. Settle the file again.",
            settlement.unknown
        ))),
        Settlement { state: Open::Known(SettlementState::Stopped), .. } => {
            Err(Failure::NotDone(format!("Stopped. To go on: {again}")))
        }
        Settlement { state: Open::Unknown(state), .. } => Err(Failure::Unknown(format!(
            "The settlement is {state}. Upgrade this command line, and run: {again}"
        ))),
        Settlement { failed: 1.., .. } => Err(Failure::NotDone(format!(
            "{} of the lines could not be settled.",
            settlement.failed
        ))),
        _ => Ok(()),
    }
}

fn wait_for_end(client: &Client, mut settlement: Settlement) -> Result<Settlement, Failure> {
    let mut last_response = Instant::now();
    while settlement.state == SettlementState::Running {
        std::thread::sleep(POLL_INTERVAL);
        let all = match client.get::<SettlementList>("/settlements", &()) {
            Ok(response) => response.body.settlements,
            Err(why)
                if why.exit_code() == EXIT_UNREACHABLE
                    && last_response.elapsed() < RESTART_TIMEOUT =>
            {
                continue;
            }
            Err(why) => return Err(result_unknown(&why)),
        };
        last_response = Instant::now();

        let Some(current) = all.into_iter().find(|other| other.id == settlement.id) else {
            return Err(result_unknown(&"The server no longer lists it."));
        };
        if current.done != settlement.done {
            print_aside(&format!("{} of {} keys\n", current.done, current.changes));
        }
        settlement = current;
    }
    Ok(settlement)
}

fn report_deleted(settlement: &Settlement, arguments: &SettleArguments) {
    if arguments.change.server.json {
        print_json(&serde_json::to_string(settlement).unwrap_or_default());
    } else {
        print(&format!("Deleted the settlement of {}.\n", text::shown(&settlement.name)));
    }
}

fn report(settlement: &Settlement, arguments: &SettleArguments) {
    if arguments.change.server.json {
        print_json(&serde_json::to_string(settlement).unwrap_or_default());
    } else {
        print(&format!(
            "{}: {}\n",
            settlement.state.text(SettlementState::label),
            text::shown(&settlement.summary)
        ));
    }
}

fn list(SettlementList { settlements }: SettlementList) {
    let mut table = Table::new(&["ID", "STARTED", "WHO", "FILE", "STATE", "RESULT"]);
    for settlement in settlements {
        let state = settlement.state.text(SettlementState::label).to_owned();
        table.add([
            settlement.id,
            text::time(settlement.started_at_us),
            settlement.actor,
            settlement.name,
            state,
            settlement.summary,
        ]);
    }
    table.print("No settlements in the last 7 days.\n");
}

/// A start that got no clear response may have happened.
fn unknown_if_unclear(failure: Failure) -> Failure {
    if matches!(failure, Failure::Unreachable(_) | Failure::ErrorResponse { status: 500, .. }) {
        result_unknown(&failure)
    } else {
        failure
    }
}

fn result_unknown(why: &dyn std::fmt::Display) -> Failure {
    Failure::Unknown(format!(
        "{why} Keys may have changed. Check with `latchkey keys settle --list`."
    ))
}

fn unwritable(path: &Path, why: &std::io::Error) -> Failure {
    Failure::Usage(format!("--output {}: {why}.", path.display()))
}
