//! `latchkey keys settle`: uploads a payment provider's export, to decide many keys whose outcome is unknown.
//! It shows the server's preview, starts that job (a *settlement*) on the server, and waits for it.

mod arguments;
mod preview;

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use latchkey_admin_api::{encode_file, restore_columns};
use latchkey_api::Open;
use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::SuppliedResponse;
use latchkey_api::settlements::{
    FILE_BYTES_MAX, LineSelection, MatchBy, PreviewSettlement, RowAction, SettleChoices,
    Settlement, SettlementList, SettlementPreview, SettlementState, StartSettlement,
};

use super::shared::failure::{EXIT_UNREACHABLE, Failure};
use super::shared::http::Client;
use super::shared::response::read_body_file;
use super::shared::table::Table;
use super::shared::terminal;
use crate::output::{print, print_aside, print_json};
use crate::text;
use arguments::Condition;
use preview::{flag, shown};

pub(crate) use arguments::{HELP, SettleArguments};

/// How often the progress is read.
const LOOK: Duration = Duration::from_millis(250);

/// How long to wait for a server that restarts.
const RESTART: Duration = Duration::from_secs(60);

pub(crate) fn run(arguments: &SettleArguments) -> Result<(), Failure> {
    let client = Client::new(&arguments.change.server)?;
    let switch =
        |id, verb| client.post_without_body::<Settlement>(&format!("/settlements/{id}/{verb}"));
    if let Some(id) = &arguments.delete {
        report_deleted(&switch(id, "delete")?, arguments);
        return Ok(());
    }
    let file = arguments.file.as_deref().map(read).transpose()?.unwrap_or_default();
    let started = match (&arguments.file, &arguments.stop, &arguments.resume) {
        (Some(path), ..) => start(&client, arguments, path, file.clone())?,
        (_, Some(id), _) => {
            report(&switch(id, "stop")?, arguments);
            None
        }
        (_, _, Some(id)) => Some(switch(id, "continue")?),
        (None, None, None) => return client.show("/settlements", &(), list),
    };
    started.map_or(Ok(()), |it| finish(&client, arguments, it, file))
}

/// Starts a settlement, unless you only want its preview.
fn start(
    client: &Client,
    arguments: &SettleArguments,
    path: &Path,
    file: String,
) -> Result<Option<Settlement>, Failure> {
    let SettleArguments { change, dry_run, output, .. } = arguments;
    if output
        .as_ref()
        .and_then(|it| it.canonicalize().ok())
        .is_some_and(|it| path.canonicalize().is_ok_and(|path| path == it))
    {
        return Err(Failure::Usage(
            "--output would replace the provider's file. Choose another name.".to_owned(),
        ));
    }
    let table_path = output.as_ref().filter(|_| *dry_run);
    let with_csv = table_path.is_some();
    let asked = PreviewSettlement { file, choices: choices(arguments)?, with_csv };
    let mut preview: SettlementPreview = client.post("/settlements/preview", &asked)?;
    preview.notes.extend(preview::age_warning(path, &asked.choices));
    if let Some(table_path) = table_path {
        let csv = preview.csv.take().ok_or_else(|| {
            Failure::NotDone("The server is too old to return the table. Upgrade it.".to_owned())
        })?;
        std::fs::write(table_path, csv).map_err(|why| unwritable(table_path, &why))?;
    }
    if *dry_run {
        match change.server.json {
            true => print_json(&serde_json::to_string(&preview).unwrap_or_default()),
            false => print(&shown(&preview)),
        }
        return Ok(None);
    }
    print_aside(&shown(&preview));
    if preview.changes == 0 {
        let SettleChoices { template, paid, unpaid, .. } = &asked.choices;
        let why = if preview.actions.iter().any(|count| count.action == RowAction::PaidTwice) {
            "Nothing to change. An order was paid more than once: see the table above."
        } else if template.is_empty() || paid.len() + unpaid.len() == 0 {
            "Nothing to change. Name the keys with --label or --key, and say what the values mean \
             with --paid and --unpaid."
        } else {
            "Nothing to change. The preview above says why."
        };
        return Err(Failure::NotDone(why.to_owned()));
    }
    if change.yes && asked.choices.template.is_empty() {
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
    let SettlementPreview { choices, seen, .. } = preview;
    let start = StartSettlement { name, file: asked.file, choices, seen, reason };
    let started: Settlement = client.post("/settlements", &start).map_err(unknown)?;
    let id = text::shown(&started.id);
    print_aside(&format!("Started on the server. To stop it: latchkey keys settle --stop {id}\n"));
    Ok(Some(started))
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

fn choices(it: &SettleArguments) -> Result<SettleChoices, Failure> {
    let names = [
        (MatchBy::Label, &it.label),
        (MatchBy::Key, &it.key),
        (MatchBy::UpstreamKey, &it.upstream_key),
    ];
    let (by, template) =
        names.into_iter().find_map(|(by, it)| Some((by, it.clone()?))).unwrap_or_default();
    let body = it.body_file.as_deref().map(read_body_file).transpose()?.or_else(|| it.body.clone());
    let mut headers = it.headers.clone();
    if body.is_some() && !headers.iter().any(|it| it.name == "content-type") {
        headers.push(HeaderLine {
            name: "content-type".to_owned(),
            value: "application/json".to_owned(),
        });
    }
    let response =
        (!headers.is_empty()).then(|| SuppliedResponse { headers, body: body.unwrap_or_default() });
    Ok(SettleChoices {
        by,
        template,
        client: it.client.clone().unwrap_or_default(),
        rule: it.rule.clone().unwrap_or_default(),
        column: it.column.clone(),
        paid: it.paid.clone(),
        unpaid: it.unpaid.clone(),
        status: it.status,
        response,
        keep_columns: it.keep_columns.clone(),
        ignore: it.ignore.clone(),
        contains: it.contains,
        only: selection(&it.only)?,
        time_column: it.time_column.clone(),
        time_zone: it.time_zone.clone().unwrap_or_default(),
        exported_at: it.exported_at.clone().unwrap_or_default(),
        sheet: it.sheet.clone().unwrap_or_default(),
    })
}

fn selection(conditions: &[Condition]) -> Result<Option<LineSelection>, Failure> {
    let Some(first) = conditions.first() else { return Ok(None) };
    if conditions.iter().any(|other| other.column.to_lowercase() != first.column.to_lowercase()) {
        let why = "--only names several columns. Use one column, with as many values as you need.";
        return Err(Failure::Usage(why.to_owned()));
    }
    let values = conditions.iter().map(|condition| condition.value.clone()).collect();
    Ok(Some(LineSelection { column: first.column.clone(), values }))
}

/// Waits until the settlement ends, and reports it. `sent_file` is in Base64, and empty without a file.
fn finish(
    client: &Client,
    arguments: &SettleArguments,
    mut it: Settlement,
    sent_file: String,
) -> Result<(), Failure> {
    let mut answered = Instant::now();
    while it.state == SettlementState::Running {
        std::thread::sleep(LOOK);
        let all = match client.get::<SettlementList>("/settlements", &()) {
            Ok(response) => response.body.settlements,
            Err(why) if why.exit_code() == EXIT_UNREACHABLE && answered.elapsed() < RESTART => {
                continue;
            }
            Err(why) => return Err(lost(&why)),
        };
        answered = Instant::now();
        let now = all.into_iter().find(|other| other.id == it.id);
        let now = now.ok_or_else(|| lost(&"The server no longer lists it."))?;
        if now.done != it.done {
            print_aside(&format!("{} of {} keys\n", now.done, now.changes));
        }
        it = now;
    }
    report(&it, arguments);
    let again = format!("latchkey keys settle --continue {}", text::shown(&it.id));
    if let Some(output) = &arguments.output {
        let file =
            client.text(&format!("/settlements/{}/result", it.id)).map_err(|why| lost(&why))?;
        // The server keeps only some columns.
        let sheet = arguments.sheet.as_deref().unwrap_or_default();
        let file = restore_columns(&file, sent_file, sheet).unwrap_or(file);
        std::fs::write(output, file).map_err(|why| lost(&unwritable(output, &why)))?;
    } else if it.state == SettlementState::Done {
        print_aside(&format!("For the result of each line: {again} --output result.csv\n"));
    }
    match it {
        Settlement { unknown: 1.., .. } => Err(Failure::Unknown(format!(
            "We don't know whether {} keys were changed. Settle the file again.",
            it.unknown
        ))),
        Settlement { state: Open::Known(SettlementState::Stopped), .. } => {
            Err(Failure::NotDone(format!("Stopped. To go on: {again}")))
        }
        Settlement { state: Open::Unknown(state), .. } => Err(Failure::Unknown(format!(
            "The settlement is {state}. Upgrade this command line, and run: {again}"
        ))),
        Settlement { failed: 1.., .. } => {
            Err(Failure::NotDone(format!("{} of the lines could not be settled.", it.failed)))
        }
        _ => Ok(()),
    }
}

fn report_deleted(settlement: &Settlement, arguments: &SettleArguments) {
    if arguments.change.server.json {
        print_json(&serde_json::to_string(settlement).unwrap_or_default());
    } else {
        print(&format!("Deleted the settlement of {}.\n", text::shown(&settlement.name)));
    }
}

fn report(it: &Settlement, arguments: &SettleArguments) {
    if arguments.change.server.json {
        print_json(&serde_json::to_string(it).unwrap_or_default());
    } else {
        print(&format!(
            "{}: {}\n",
            it.state.text(SettlementState::label),
            text::shown(&it.summary)
        ));
    }
}

fn list(SettlementList { settlements }: SettlementList) {
    let mut table = Table::new(&["ID", "STARTED", "WHO", "FILE", "STATE", "RESULT"]);
    for it in settlements {
        let state = it.state.text(SettlementState::label).to_owned();
        table.add([it.id, text::time(it.started_at_us), it.actor, it.name, state, it.summary]);
    }
    table.print("No settlements in the last 7 days.\n");
}

/// A start that got no clear response may have happened.
fn unknown(failure: Failure) -> Failure {
    if matches!(failure, Failure::Unreachable(_) | Failure::ErrorResponse { status: 500, .. }) {
        lost(&failure)
    } else {
        failure
    }
}

fn lost(why: &dyn std::fmt::Display) -> Failure {
    Failure::Unknown(format!(
        "{why} Keys may have changed. Check with `latchkey keys settle --list`."
    ))
}

fn unwritable(path: &Path, why: &std::io::Error) -> Failure {
    Failure::Usage(format!("--output {}: {why}.", path.display()))
}
