//! `latchkey audit` without a subcommand: lists or exports the log.

use latchkey_api::Named as _;
use latchkey_api::audit::{
    Action, AuditCsvQuery, AuditEntry, AuditPage, AuditQuery, Phase, SUBJECT_HEADER, subject_header,
};
use latchkey_api::keys::{doubts, is_identity};

use super::AuditArguments;
use crate::commands::shared::csv::print_csv;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::output::{outcome_word, print, print_aside, print_json};
use crate::text;
use crate::text::short;

/// The longest reason in lists, in characters.
const REASON_SHOWN: usize = 60;

/// The API's default for the entries of a page.
const ENTRIES: usize = 100;

pub(super) fn run(arguments: &AuditArguments) -> Result<(), Failure> {
    let mut client = Client::new(&arguments.server)?;
    let mut query = AuditQuery {
        actor: arguments.actor.clone(),
        people: arguments.people.then_some(true),
        action: arguments.action,
        subject: arguments.subject.clone(),
        from: arguments.days.first(),
        to: arguments.days.to.clone(),
        subject_in_header: None,
        bulk_change: None,
        grouped: None,
        before: arguments.before,
        limit: arguments.limit,
    };

    // Any other text may be a client's key, which must not be in an address.
    if let Some(subject) = query.subject.take_if(|subject| !is_id(subject)) {
        client.set_header(SUBJECT_HEADER, subject_header(&subject));
        query.subject_in_header = Some(true);
    }

    if arguments.csv {
        return print_csv(&client, "/audit/csv", &AuditCsvQuery::from(query));
    }
    if arguments.export {
        return client.lines("/audit/export", &query, print_json);
    }

    let page = full_page(&client, &query)?;
    let AuditPage { entries, next } = &page;
    if arguments.server.json {
        print_json(&serde_json::to_string(&page).unwrap_or_default());
    } else if !entries.is_empty() {
        print(&entry_table(entries, arguments.wide));
    }

    let count = entries.len();
    let entries = if count == 1 { "entry" } else { "entries" };
    print_aside(&match next {
        Some(next) => {
            format!("{count} {entries} on this page. More: --before {next}\n")
        }
        None => format!("{count} {entries}.\n"),
    });
    Ok(())
}

/// Whether `text` is an identity or a token's id, or the beginning that lists show of them.
fn is_id(text: &str) -> bool {
    let is_short_id =
        (8..=12).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_short_id || is_identity(text)
}

/// Asks for pages until it has the wanted number of entries, or the log ends. The server looks at a
/// limited number of entries for each page, so a page can be short or empty.
fn full_page(client: &Client, query: &AuditQuery) -> Result<AuditPage, Failure> {
    let wanted = query.limit.unwrap_or(ENTRIES);
    let mut page = client.get::<AuditPage>("/audit", query)?.body;
    while page.next.is_some() && page.entries.len() < wanted {
        let limit = Some(wanted - page.entries.len());
        let rest = AuditQuery { before: page.next, limit, ..query.clone() };
        let older = client.get::<AuditPage>("/audit", &rest)?.body;
        page.entries.extend(older.entries);
        page.next = older.next;
    }
    Ok(page)
}

fn entry_table(entries: &[AuditEntry], wide: bool) -> String {
    let mut head = vec!["NUMBER", "WHEN", "WHO", "FROM", "ACTION", "SUBJECT", "OUTCOME", "REASON"];
    if wide {
        head.extend(["INTENT", "REQUEST"]);
    }
    head.push("LABEL");
    let has_expiries = entries.iter().any(|entry| entry.expired_key.is_some());
    if has_expiries {
        head.extend(["RULE", "CLIENT", "UPSTREAM KEY"]);
    }

    let mut table = Table::new(&head);
    for entry in entries {
        let subject = entry.subject.clone().unwrap_or_default();
        let subject = if !wide && is_identity(&subject) { short(&subject) } else { subject };
        let reason = &entry.reason;
        let mut cells = vec![
            entry.number.to_string(),
            text::time(entry.at_us),
            entry.who(),
            entry.address.clone(),
            action_with_flags(entry),
            subject,
            outcome(entry).to_owned(),
            if wide { reason.clone() } else { text::cut(reason, REASON_SHOWN) },
        ];
        if wide {
            let intent = entry.intent.map(|intent| intent.to_string()).unwrap_or_default();
            cells.extend([intent, entry.request.clone()]);
        }
        cells.push(entry.label.clone().unwrap_or_default());
        if has_expiries {
            let key = entry.expired_key.clone();
            cells.extend(
                key.map(|key| [key.rule, key.client, key.upstream_key]).unwrap_or_default(),
            );
        }
        table.add(cells);
    }
    table.lines()
}

/// The action as its command would be typed, such as `release --force`.
fn action_with_flags(entry: &AuditEntry) -> String {
    let action = if entry.action == Action::Forget { "delete" } else { entry.action.name() };
    let force = if entry.force { " --force" } else { "" };
    let days = entry.keep_days.map(|days| format!(" --days {days}")).unwrap_or_default();

    let kinds: Vec<_> = doubts::kinds(&entry.despite).iter().map(|kind| kind.name()).collect();
    let despite =
        if kinds.is_empty() { String::new() } else { format!(" --despite {}", kinds.join(",")) };

    format!("{action}{force}{days}{despite}")
}

/// The result, in one word. An *intent* is the entry that is written before a change.
fn outcome(entry: &AuditEntry) -> &'static str {
    match (entry.phase, entry.outcome) {
        (Phase::Intent, _) => "(intent)",
        (Phase::Outcome, Some(outcome)) => outcome.text(outcome_word),
        (Phase::Outcome, None) => match entry.action.known() {
            Some(action) => implied_outcome(action),
            // A newer version has written the entry.
            None => "unknown",
        },
    }
}

/// The result of an action whose entry has no outcome. Only changes of keys should have one.
const fn implied_outcome(action: Action) -> &'static str {
    match action {
        Action::Release | Action::Resolve | Action::Forget | Action::Keep | Action::Reopen => {
            "unknown"
        }
        Action::Expire => "undecided",
        Action::SeeBody
        | Action::CreateToken
        | Action::RevokeToken
        | Action::SignIn
        | Action::SignOut
        | Action::AcknowledgeLoss
        | Action::AcceptAudit
        | Action::Restore
        | Action::Settle
        | Action::RaiseBudget
        | Action::ShareReport
        | Action::EndSession
        | Action::ConfirmTokens
        | Action::WithdrawProposal
        | Action::DeclineProposal
        | Action::CheckDuplicate
        | Action::ChangeSelection
        | Action::RevokeReportLink => "done",
    }
}
