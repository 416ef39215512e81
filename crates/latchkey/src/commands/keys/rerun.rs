//! `latchkey keys rerun`: deletes the keys of stored errors, so that their retries reach the service
//! again.

use clap::Args;
use latchkey_api::keys::requests::listing;
use latchkey_api::keys::rerun::{Rerun, RerunPreview, RerunResult, StoredErrors, WARNING};
use latchkey_core::time::StoreTime;

use super::filters::EndpointFilters;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::since::{time, until};
use crate::commands::shared::{previewed, terminal};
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
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub since: Option<StoreTime>,

    /// Only responses stored until then, written like --since
    #[arg(long, value_name = "TIME", value_parser = until)]
    pub until: Option<StoreTime>,

    /// Show the preview, and change nothing
    #[arg(long)]
    pub dry_run: bool,

    /// Change nothing unless the keys are those for which --dry-run has printed this digest
    #[arg(long, value_name = "DIGEST", conflicts_with = "dry_run")]
    pub previewed: Option<String>,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &RerunArguments) -> Result<(), Failure> {
    let change = &arguments.change;
    if !arguments.dry_run {
        terminal::check(change)?;
    }
    let client = Client::new(&change.server)?;

    let parts = preview_all(&client, arguments)?;
    let digest = previewed::digest_of_keys(parts.iter().flat_map(|part| part.keys.clone()));
    if arguments.dry_run {
        print_command(&parts, digest);
        return Ok(());
    }
    if parts.is_empty() {
        let why = "Nothing was changed. `latchkey keys errors` lists the rules and statuses.";
        return Err(Failure::NotDone(why.to_owned()));
    }
    if arguments.previewed.as_ref().is_some_and(|previewed| *previewed != digest) {
        return Err(previewed::outdated(&digest));
    }

    print_aside(&format!("{WARNING}\n"));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;

    let mut needs_approval = false;
    for part in parts {
        let rerun = Rerun { errors: selection(arguments), keys: part.keys, reason: reason.clone() };
        needs_approval |= send(&client, &rerun, change.server.json)?.needs_approval > 0;
    }
    if needs_approval {
        return Err(Failure::NotDone("Some keys wait for a second operator.".to_owned()));
    }
    Ok(())
}

/// Prints the preview, which comes in several parts if there are many keys. Returns the parts that
/// have keys.
fn preview_all(client: &Client, arguments: &RerunArguments) -> Result<Vec<RerunPreview>, Failure> {
    let mut errors = selection(arguments);
    let mut parts = Vec::new();
    loop {
        let part: RerunPreview = client.post("/stored-errors/preview", &errors)?;
        print_preview(&part, arguments);
        errors.after.clone_from(&part.next);
        if !part.keys.is_empty() {
            parts.push(part);
        }
        if errors.after.is_none() {
            return Ok(parts);
        }
    }
}

/// The preview is the result of a dry run, and otherwise only a message.
fn print_preview(preview: &RerunPreview, arguments: &RerunArguments) {
    let text = lines(&preview.sentences(text::time)) + &listing(&preview.requests);
    if !arguments.dry_run {
        print_aside(&text);
    } else if arguments.change.server.json {
        print_json(&serde_json::json!(preview).to_string());
    } else {
        print(&text);
    }
}

/// Prints a command for the period of the previewed keys, so that later errors do not stop it.
fn print_command(parts: &[RerunPreview], digest: String) {
    let first = parts.iter().filter_map(|part| part.first_at_us).min();
    let last = parts.iter().filter_map(|part| part.last_at_us).max();
    let (Some(first), Some(last)) = (first, last) else { return };

    let command = previewed::command(&[
        ("--since", text::exact_time(first)),
        ("--until", text::exact_time(last)),
        ("--previewed", digest),
    ]);
    print_aside(&format!("Nothing was changed.\nTo let them run again:\n  {command}\n"));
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
        host: arguments.endpoint.host.clone(),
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

    use super::*;

    #[test]
    fn a_time_without_its_zone_is_rejected() {
        assert_eq!(time("1970-01-01T00:01:00Z"), Ok(StoreTime::from_unix_s(60)));
        assert!(time("2h").is_ok());
        assert!(time("2026-05-04 14:00:00").is_err());
    }
}
