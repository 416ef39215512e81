//! `latchkey keys errors` lists the stored errors and redirects that retries keep getting, as after
//! a bad deploy. `latchkey keys rerun` deletes their keys, so that the retries reach the service
//! again.

use clap::Args;
use latchkey_api::keys::stored_errors::{
    ReplayedErrorList, Rerun, RerunPreview, RerunResult, StoredErrors, WARNING,
};

use super::filters::EndpointFilters;
use crate::commands::shared::arguments::{ChangeArguments, Watched};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::since::{time_us, until_us};
use crate::commands::shared::table::Table;
use crate::commands::shared::terminal;
use crate::output::{print, print_aside, print_json};
use crate::text;

/// The arguments of `keys rerun`.
#[derive(Args, Debug)]
pub struct RerunArguments {
    /// The rule
    #[arg(long, value_name = "NAME")]
    pub rule: String,

    /// The stored status: a 4xx, or a redirect
    #[arg(long, value_name = "N")]
    pub status: u16,

    /// For a redirect: its exact Location header
    #[arg(long, value_name = "TEXT")]
    pub location: Option<String>,

    /// Only this namespace
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,

    /// Only keys of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Which endpoint.
    #[command(flatten)]
    pub endpoint: EndpointFilters,

    /// Only responses stored since then: a time in UTC such as 2026-05-04T14:00:00Z, or an age such as 2h
    #[arg(long, value_name = "TIME", value_parser = time_us)]
    pub since: Option<u64>,

    /// Only responses stored until then, written like --since
    #[arg(long, value_name = "TIME", value_parser = until_us)]
    pub until: Option<u64>,

    /// Show the preview, and change nothing
    #[arg(long)]
    pub dry_run: bool,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn list(watched: &Watched) -> Result<(), Failure> {
    Client::new(&watched.server)?.show("/stored-errors", &(), print_list)
}

fn print_list(ReplayedErrorList { errors, is_cut }: ReplayedErrorList) {
    let heads = ["NAMESPACE", "RULE", "STATUS", "REPLAYS", "FIRST", "LAST", "RERUN", "IN A RUN"];
    let mut table = Table::new(&heads);
    for error in errors {
        table.add([
            error.namespace,
            error.rule,
            error.status.to_string(),
            error.replays.to_string(),
            text::time(error.first_at_us),
            text::time(error.last_at_us),
            error.rerun_at_us.map(text::time).unwrap_or_default(),
            error.run.to_string(),
        ]);
    }
    table.print("No stored error was replayed in the last day.\n");
    if is_cut {
        print_aside("The list is full. Errors with older replays may be missing.\n");
    }
}

pub(super) fn rerun(arguments: &RerunArguments) -> Result<(), Failure> {
    let change = &arguments.change;
    if !arguments.dry_run {
        terminal::check(change)?;
    }
    let client = Client::new(&change.server)?;

    let mut errors = selection(arguments);
    let mut has_found_keys = false;
    let mut needs_approval = false;
    // A preview has a limited size, so many keys take several rounds.
    loop {
        let preview: RerunPreview = client.post("/stored-errors/preview", &errors)?;
        print_preview(&preview, arguments);

        if !arguments.dry_run && !preview.keys.is_empty() {
            has_found_keys = true;
            print_aside(&format!("{WARNING}\n"));
            let reason = terminal::reason(change)?;
            terminal::confirm(change)?;
            let rerun = Rerun { errors: errors.clone(), keys: preview.keys, reason };
            needs_approval |= send(&client, &rerun, change.server.json)?.needs_approval > 0;
        }

        if preview.next.is_none() {
            break;
        }
        errors.after = preview.next;
    }

    if needs_approval {
        return Err(Failure::NotDone("Some keys wait for a second operator.".to_owned()));
    }
    if !arguments.dry_run && !has_found_keys {
        let why = "Nothing was changed. `latchkey keys errors` lists the rules and statuses.";
        return Err(Failure::NotDone(why.to_owned()));
    }
    Ok(())
}

/// The preview is the result of a dry run, and otherwise only a message.
fn print_preview(preview: &RerunPreview, arguments: &RerunArguments) {
    if !arguments.dry_run {
        print_aside(&lines(&preview.sentences(text::time)));
    } else if arguments.change.server.json {
        print_json(&serde_json::json!(preview).to_string());
    } else {
        print(&lines(&preview.sentences(text::time)));
    }
}

fn selection(arguments: &RerunArguments) -> StoredErrors {
    StoredErrors {
        rule: arguments.rule.clone(),
        status: arguments.status,
        namespace: arguments.namespace.clone(),
        location: arguments.location.clone(),
        from_us: arguments.since,
        until_us: arguments.until,
        client: arguments.client.clone(),
        method: arguments.endpoint.method.clone(),
        path: arguments.endpoint.path.clone(),
        after: None,
    }
}

fn send(client: &Client, rerun: &Rerun, as_json: bool) -> Result<RerunResult, Failure> {
    let unknown = || {
        let why = "The result is unknown. Run the command again: it lists the keys that are left.";
        Failure::Unknown(why.to_owned())
    };
    let result: RerunResult = match client.post("/stored-errors/rerun", rerun) {
        Err(Failure::Unreachable(_)) => return Err(unknown()),
        other => other?,
    };
    if as_json {
        print_json(&serde_json::json!(result).to_string());
    } else {
        print(&lines(&result.sentences()));
    }
    if result.unknown > 0 { Err(unknown()) } else { Ok(result) }
}

fn lines(sentences: &[String]) -> String {
    sentences.iter().map(|sentence| text::shown(sentence) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::SECOND_US;

    use super::*;

    #[test]
    fn a_time_without_its_zone_is_rejected() {
        assert_eq!(time_us("1970-01-01T00:01:00Z"), Ok(60 * SECOND_US));
        assert!(time_us("2h").is_ok());
        assert!(time_us("2026-05-04 14:00:00").is_err());
    }
}
